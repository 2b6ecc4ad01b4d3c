//! Admission control for the program's routes, and for the routes to entities and workflows.
//!
//! `docs/operations/overload.md` describes the behaviour.
//!
//! A request gives up its slot when its answer begins, or when it has had the time for 16 calls to entities (up to 256 if calls are slow).
//! With calls of 5 ms, that is after 80 ms: such a request waits for something other than the cluster.
//! While requests wait, the node measures a call 50 times a second in each pool, and the slowest pool counts.

mod call_delay;
mod distances;
mod queue;
mod shedder;

pub use shedder::{AdmissionTicket, LoadShedder};
