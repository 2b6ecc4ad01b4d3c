//! The format of messages between nodes: a header, and a value as MessagePack in one of two forms.
//!
//! Knows nothing of actors. Compact arrays are for peers with the same schema, named maps for all others; who has which is
//! told by manifests.

mod encoding;
mod envelope;
mod fields;
mod fingerprint;
mod form;
mod frame_row;
pub(crate) mod json;
mod json_schema;
mod load;
mod manifest;
pub mod slice;

pub(crate) use encoding::codec::{
    Encodable, Verbatim, encode_body, encode_erased, encode_framed, encode_named, encode_within, gather,
};
pub use encoding::codec::{decode, encode};
pub(crate) use encoding::codec_error::Unwritten;
pub use encoding::codec_error::{DecodeError, EncodeError};
pub(crate) use encoding::decoder::Decoder;
pub(crate) use encoding::gather::{FIELD_BYTES_MIN, Gathered};
pub(crate) use encoding::json_features::SpeltNumbers;
#[doc(hidden)]
pub use encoding::json_features::{HAS_ARBITRARY_PRECISION, JSON_NUMBER, json_integer, normalize_json};
pub(crate) use encoding::json_reading::{from_hex, whole_number};
pub(crate) use encoding::kept_fields::with_unknown_fields;
pub(crate) use encoding::map_order::{in_order_of, unordered_hash};
pub(crate) use encoding::parameters::{LostArgument, MessageSource, check_parameters};
pub(crate) use encoding::probe::{
    Edit, Rewriter, Rewritten, edited, entries, is_empty, is_map, rename, text,
};
pub(crate) use encoding::renamed_fields::{check_decoded, check_names, check_names_within, without_renamed};
pub use encoding::scan::DEPTH_LIMIT;
pub(crate) use encoding::scan::{check_nesting, parts};
pub(crate) use encoding::unknown_fields::{is_alike, unknown_in, unknown_name};
pub(crate) use encoding::upgrade::{StructFinder, StructUpgrade};
pub(crate) use encoding::wide_header::{has_wide_header, widen_header};
#[doc(hidden)]
pub use envelope::{Call, Grant, Head, Reserved};
#[doc(hidden)]
pub use fields::EnvelopeError;
pub(crate) use fingerprint::examination::{DefaultFn, ExaminedType};
pub(crate) use fingerprint::field_facts::{
    DefaultConflict, FieldFacts, FieldWriting, LEFT_OUT, START, VARIES, VISITOR, WRITTEN,
};
#[doc(hidden)]
pub use fingerprint::json_type::{JsonType, JsonTypeFn};
pub(crate) use fingerprint::part_probe::{TraceFn, probe_type};
pub use fingerprint::schema::{Schema, Shape, Wire, WireId};
#[doc(hidden)]
pub use fingerprint::schema::{WireProbe, WithoutWire, is_first};
pub(crate) use fingerprint::schema_node::{DERIVED_VISITOR, FieldPresence, SchemaNode, UNCHECKED};
#[doc(hidden)]
pub use fingerprint::trace::traced;
pub(crate) use fingerprint::type_trace::{trace_key, trace_value};
pub use form::Form;
#[doc(hidden)]
pub use form::JsonForm;
pub(crate) use frame_row::{FrameRow, FrameRows, SharedSlice};
pub(crate) use json::answer::{AnswerType, JsonAnswer, encode_answer};
pub(crate) use json::codec::{JsonCodec, JsonRefusal, marked_as_json};
#[doc(hidden)]
pub use json::codec::{with_argument, with_literal_text};
pub(crate) use json::input::parser::{OBJECTS_MAX, TOO_MANY, VALUES_MAX};
pub(crate) use json::input::postgres::iso_time;
pub(crate) use json::input::tree::Input;
pub(crate) use json::signal::{check_arguments, decode_any_json};
pub(crate) use json::stored::{ProgramValue, StoredJson};
pub(crate) use json::untyped::widened;
pub(crate) use json_schema::builder::SchemaBuilder;
pub(crate) use json_schema::declared::JsonDirection;
#[doc(hidden)]
pub use json_schema::parameters::{parameter, takes};
#[doc(hidden)]
pub use json_schema::validation::FieldError;
#[doc(hidden)]
pub use load::Load;
#[doc(hidden)]
pub use manifest::{
    Agreed, Described, MANIFEST_BYTES_MAX, Manifest, MessageShape, message_number, split_number,
};
pub(crate) use manifest::{INITIAL_BYTES, PROTOCOL};
