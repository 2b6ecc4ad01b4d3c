//! Imports states and rows from lines of JSON, as `backup::json_export` writes them.
//!
//! The command checks a whole file (`check`, `columns`). A member sends its lines to their entities (`calls`), whose turns store them (`put`).
//! Both sides read a value in the form that its type asks for, and with all its digits (`wire::json::input`).
//! A patch has such lines for one entity, and a condition (`patch`).

pub(crate) mod calls;
pub(crate) mod check;
pub(crate) mod columns;
mod difference;
mod exchange;
mod line;
mod omitted_fields;
pub(crate) mod patch;
mod patch_call;
pub(crate) mod put;
pub(crate) mod spool;
