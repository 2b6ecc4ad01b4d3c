//! Fingerprints of the structure of types, by which two nodes agree on the compact form.

pub(crate) mod json_type;
pub(crate) mod schema;
pub(crate) mod standard_types;
pub(crate) mod trace;
