//! Admission control for the program's routes, and for the routes to entities and workflows.
//!
//! `docs/operations/overload.md` describes the behaviour.

mod call_delay;
mod distances;
mod queue;
mod shedder;

pub use shedder::{AdmissionTicket, LoadShedder};
