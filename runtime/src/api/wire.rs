//! The format of messages between nodes: a header, and a value as MessagePack in one of two forms.
//!
//! A peer with the same schema gets compact arrays, and any other peer gets named maps.

pub use synod_wire::{DecodeError, EncodeError, Form, Schema, Shape, Wire, WireId, decode, encode, slice};
