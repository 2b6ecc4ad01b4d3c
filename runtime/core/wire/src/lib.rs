//! The bytes that synod sends and stores: MessagePack in two forms, JSON, the schemas of types, and the errors of calls.
//!
//! Compact arrays go to peers with the same schema, and named maps to all others. Manifests tell a node which peer has which schema.
//!
//! This crate never opens a socket or a file, and knows neither actors nor nodes. It checks each limit before it takes memory.
//!
//! Programs use it through the crate `synod`. Its other public items serve the crates of synod, and change in any release.
#![allow(missing_docs)]

pub mod address;
mod encoding;
mod envelope;
pub mod error;
mod error_encoding;
mod fields;
mod fingerprint;
mod form;
mod frame_row;
pub mod json;
mod json_schema;
mod load;
mod manifest;
pub mod schema_changes;
pub mod scope;
pub mod slice;

pub use encoding::codec::{
    Encodable, Verbatim, encode_body, encode_erased, encode_framed, encode_named, encode_within, gather,
};
pub use encoding::codec::{decode, encode};
pub use encoding::codec_error::Unwritten;
pub use encoding::codec_error::{DecodeError, EncodeError};
pub use encoding::decoder::Decoder;
pub use encoding::gather::ValueWriter;
pub use encoding::gather::{FIELD_BYTES_MIN, Gathered};
pub use encoding::json_features::SpeltNumbers;
pub use encoding::json_features::{HAS_ARBITRARY_PRECISION, JSON_NUMBER, json_integer, normalize_json};
pub use encoding::json_reading::{from_hex, whole_number};
pub use encoding::kept_fields::with_unknown_fields;
pub use encoding::map_order::{in_order_of, unordered_hash};
pub use encoding::parameters::{LostArgument, MessageSource, check_parameters};
pub use encoding::probe::{Edit, Rewriter, Rewritten, edited, entries, is_empty, is_map, rename, text};
pub use encoding::renamed_fields::{check_decoded, check_names, check_names_within, without_renamed};
pub use encoding::scan::DEPTH_LIMIT;
pub use encoding::scan::{check_nesting, parts};
pub use encoding::unknown_fields::{is_alike, unknown_in, unknown_name};
pub use encoding::upgrade::{StructFinder, StructUpgrade};
pub use encoding::wide_header::{has_wide_header, widen_header};
pub use envelope::{Call, Grant, Head, Reserved};
pub use fields::EnvelopeError;
pub use fingerprint::examination::{DefaultFn, ExaminedType};
pub use fingerprint::field_facts::{FieldFacts, WRITTEN};
pub use fingerprint::json_type::{JsonType, JsonTypeFn};
pub use fingerprint::part_probe::{TraceFn, probe_type};
pub use fingerprint::schema::{Schema, Shape, Wire, WireId};
pub use fingerprint::schema::{WireProbe, WithoutWire, is_first};
pub use fingerprint::schema_node::{DERIVED_VISITOR, FieldPresence, SchemaNode, UNCHECKED};
pub use fingerprint::trace::traced;
pub use fingerprint::type_trace::{trace_key, trace_value};
pub use form::Form;
pub use form::JsonForm;
pub use frame_row::{FrameRow, FrameRows, SharedSlice};
pub use json::answer::{AnswerType, JsonAnswer, encode_answer};
pub use json::codec::{JsonCodec, JsonRefusal, marked_as_json};
pub use json::codec::{with_argument, with_literal_text};
pub use json::input::parser::{OBJECTS_MAX, TOO_MANY, VALUES_MAX};
pub use json::input::postgres::iso_time;
pub use json::input::tree::Input;
pub use json::signal::{check_arguments, decode_any_json};
pub use json::stored::{ProgramValue, StoredJson};
pub use json::untyped::widened;
pub use json_schema::builder::SchemaBuilder;
pub use json_schema::declared::JsonDirection;
pub use json_schema::parameters::{parameter, takes};
pub use json_schema::validation::FieldError;
pub use load::Load;
pub use manifest::{
    Agreed, Described, MANIFEST_BYTES_MAX, Manifest, MessageShape, message_number, split_number,
};
pub use manifest::{INITIAL_BYTES, PROTOCOL};

// The derives name `::synod::internal`, which the crate `synod` has for all crates above it.
extern crate self as synod;
mod internal {
    pub(crate) use crate as wire;
}
