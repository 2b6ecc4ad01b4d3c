//! The types that a program stores, and their differences from those of earlier programs. `schemas` has the JSON schemas of routes.

pub(crate) mod accepted_changes;
mod alterations;
mod change;
pub(crate) mod checked_kinds;
pub(crate) mod collection_marks;
pub(crate) mod comparison;
pub(crate) mod declared;
pub(crate) mod difference;
pub(crate) mod key_comparison;
pub(crate) mod kind_facts;
pub(crate) mod later_fields;
pub(crate) mod refusals;
pub(crate) mod role;
pub(crate) mod schema_rows;
#[cfg(test)]
mod tests;
mod type_changes;
mod wording;
