//! Compares the types that a program stores with those of earlier programs, and classifies each change. It does no I/O.

pub mod accepted_changes;
pub mod alterations;
pub(crate) mod change;
pub mod comparison;
pub mod difference;
pub mod key_comparison;
pub mod kind_facts;
pub mod role;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod type_changes;
pub(crate) mod wording;
