//! `synod bench registry`: how fast a change of the registry reaches callers, and what instances cost while nothing changes.

mod cluster;
pub(crate) mod command;
mod instances;
