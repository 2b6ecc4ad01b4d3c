//! Reads the JSON and the table cells of an import as a program's type asks for them, and checks that the type has kept each value.
//!
//! `tree` holds the input with all its digits. `reader` is its deserializer, and `wanted` converts a part to the form that the type asks for.

pub(crate) mod exactness;
pub mod field_type;
pub(crate) mod parser;
pub(crate) mod postgres;
pub(crate) mod reader;
pub(crate) mod refusal;
pub(crate) mod tree;
mod wanted;
