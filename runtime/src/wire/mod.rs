//! What travels between actors of different nodes: values as MessagePack in one of two forms, and the header before them.
//!
//! Knows nothing of actors. Compact arrays are for peers with the same schema, named maps for all others; who has which is
//! told by manifests.

mod codec;
mod codec_error;
mod decoder;
mod deserializer;
mod envelope;
mod exact;
mod fields;
mod form;
mod gather;
mod hollow;
mod load;
mod manifest;
mod row;
mod scan;
mod schema;
mod shapes;
pub mod slice;
mod tokens;
mod trace;
mod unknown;

pub use codec::{decode, encode};
pub(crate) use codec::{encode_body, encode_framed, encode_within, gather};
pub(crate) use codec_error::Unwritten;
pub use codec_error::{DecodeError, EncodeError};
pub(crate) use decoder::Decoder;
pub use envelope::{Call, Grant, Head, Reserved};
pub use fields::EnvelopeError;
pub use form::Form;
pub(crate) use gather::{FIELD_BYTES_MIN, Gathered};
pub use load::Load;
pub use manifest::{
    Agreed, Described, MANIFEST_BYTES_MAX, Manifest, MessageShape, message_number, split_number,
};
pub(crate) use manifest::{INITIAL_BYTES, PROTOCOL};
pub(crate) use row::{Part, Row, Rows};
pub use scan::DEPTH_LIMIT;
pub(crate) use scan::{check_nesting, has_hollow};
pub use schema::{Schema, Shape, Wire, WireId, is_first};
pub use trace::traced;
pub(crate) use unknown::{unknown_in, unknown_name};
