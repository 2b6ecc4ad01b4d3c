//! A program's declarations: its kinds, with their messages, workflows and indexes.
//!
//! Features read these declarations. Nothing here imports a feature.

pub(crate) mod exposure;
pub(crate) mod index_definition;
pub(crate) mod kind_types;
pub(crate) mod lax_rules;
mod program_schema;
pub(crate) mod registry;
mod renamed_kinds;
pub(crate) mod unique_definition;
pub(crate) mod workflow_definition;
