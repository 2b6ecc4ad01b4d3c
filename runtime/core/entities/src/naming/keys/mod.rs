//! The keys of collections and indexes, as bytes that sort like their values.
//!
//! A key is a flat list of parts, as in FoundationDB's tuple layer. Each part names its type, so tools can show a key without the program.

pub(crate) mod dates;
pub(crate) mod decoding;
pub(crate) mod encoding;
pub(crate) mod json;
pub(crate) mod order;
pub(crate) mod parts;
pub(crate) mod spelling;
#[cfg(test)]
mod tests;
pub(crate) mod typed;
