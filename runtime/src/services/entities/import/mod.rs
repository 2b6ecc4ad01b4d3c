//! Imports states and rows from lines of JSON, as `backup::json_export` writes them.
//!
//! The command checks a whole file (`check`, `columns`). A member sends its lines to their entities (`calls`), whose turns store them (`put`).
//! Both sides read a value in the spelling that its type takes (`spelling`), and with all its digits (`exact_value`).
//! A patch has such lines for one entity, and a condition (`patch`).

pub(crate) mod calls;
mod cell;
pub(crate) mod check;
pub(crate) mod columns;
mod difference;
mod exact_value;
mod exchange;
mod json_text;
mod line;
mod omitted_fields;
pub(crate) mod patch;
mod patch_call;
mod postgres;
pub(crate) mod put;
mod spelling;
pub(super) mod spool;
