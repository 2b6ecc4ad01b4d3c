//! JSON schemas (draft 2020-12) of the JSON that HTTP clients send and receive, which is transcoded MessagePack.
//!
//! A `$ref` is a key in a table of types. Requests and answers have a table each, because serde may read another form than it writes.

pub(crate) mod builder;
pub(crate) mod declared;
pub(crate) mod forms;
pub(crate) mod parameters;
pub(crate) mod validation;
