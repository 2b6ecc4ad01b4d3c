//! The format of messages between nodes: a header, and a value as MessagePack in one of two forms.
//!
//! Knows nothing of actors. Compact arrays are for peers with the same schema, named maps for all others; who has which is
//! told by manifests.

pub use synod_wire::{
    DEPTH_LIMIT, DecodeError, EncodeError, Form, Schema, Shape, Wire, WireId, decode, encode, slice,
};
