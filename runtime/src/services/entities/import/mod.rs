//! Imports states and rows from lines of JSON, as `backup::json_export` writes them.
//!
//! The command checks a whole file (`check`, `columns`). A member sends its lines to their entities (`calls`), whose turns store them (`put`).

pub(crate) mod calls;
pub(crate) mod check;
pub(crate) mod columns;
mod line;
pub(crate) mod put;
