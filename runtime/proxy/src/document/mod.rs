//! The document of routes: its syntax, its checks, and the table that matches requests. Nothing here does I/O.

pub(crate) mod access;
mod addresses;
pub(crate) mod answer;
pub(crate) mod cors;
pub(crate) mod error;
pub(crate) mod file_target;
mod fit;
pub(crate) mod header_edits;
pub(crate) mod issuer;
pub(crate) mod live_keys;
pub(crate) mod matcher;
pub(crate) mod mesh_names;
pub(crate) mod path_pattern;
mod renamed_kinds;
pub(crate) mod route;
pub(crate) mod run_scope;
mod separators;
pub(crate) mod signature;
pub(crate) mod sticky;
pub(crate) mod stored;
mod syntax;
pub(crate) mod table;
pub(crate) mod target;
pub(crate) mod template;
mod values;
