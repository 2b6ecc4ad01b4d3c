//! Converts between JSON and the stored form of a type.
//!
//! JSON travels as MessagePack with the same structure, so a gateway needs no types, and a program no second copy of its serde code.

pub mod answer;
mod buffered;
pub(crate) mod codec;
mod hidden_bytes;
pub mod input;
pub(crate) mod signal;
pub(crate) mod stored;
mod type_guessing;
pub mod untyped;
