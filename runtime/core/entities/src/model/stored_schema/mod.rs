//! The types that the kinds of a program store. `synod_wire::schema_changes` compares them with those of earlier programs.

pub(crate) mod checked_kinds;
pub(crate) mod collection_marks;
pub(crate) mod declared;
pub(crate) mod later_fields;
pub(crate) mod refusals;
