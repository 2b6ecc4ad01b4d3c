//! synod in a program that has a plain tokio runtime, and no actix system.

mod apps;
mod changed_machine;
mod changed_program;
mod differing_machine;
mod nodes;
mod program;
pub(crate) mod usual_types;
