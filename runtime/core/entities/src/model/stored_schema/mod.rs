//! The types that a program stores, and their differences from those of earlier programs. `schemas` has the JSON schemas of routes.

pub(crate) mod checked_kinds;
pub(crate) mod collection_marks;
pub(crate) mod declared;
pub(crate) mod later_fields;
pub(crate) mod refusals;
