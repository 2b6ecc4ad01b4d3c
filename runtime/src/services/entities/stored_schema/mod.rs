//! The types that a program stores, and their differences from those of earlier programs. `schemas` has the JSON schemas of routes.

pub(crate) mod collection_marks;
pub(crate) mod comparison;
pub(crate) mod declared;
pub(crate) mod difference;
pub(crate) mod key_comparison;
pub(crate) mod kind_facts;
pub(crate) mod pool_schemas;
pub(crate) mod refusals;
#[cfg(test)]
mod tests;
