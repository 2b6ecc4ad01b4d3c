//! Fingerprints of the structure of types, by which two nodes agree on the compact form, and the schemas and facts of stored types.

pub(crate) mod examination;
pub(crate) mod field_facts;
pub(crate) mod json_type;
pub(crate) mod part_probe;
mod present_time;
mod sample_value;
pub(crate) mod schema;
pub(crate) mod schema_node;
pub(crate) mod standard_types;
pub(crate) mod trace;
pub(crate) mod type_trace;
