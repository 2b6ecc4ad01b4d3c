//! Child processes, ports, polling and HTTP calls for the tests of synod.
//!
//! A function panics where its test has to fail. Each wait in real time ends after [`TIMEOUT`], except in [`alone`].
//! Simulated clusters are not here, but in `synod::sim`.

mod capture;
pub mod http;
mod isolation;
mod polling;
mod ports;
mod postgres;
mod process;
mod process_tree;
mod traced_fields;

pub use capture::Capture;
pub use isolation::alone;
pub use polling::{TIMEOUT, eventually, poll_every, soon, until};
pub use ports::{Ports, silent_address};
pub use postgres::{PostgresFolder, PostgresServer};
pub use process::{Finished, Process, child_arguments, run, test_as_child};
pub use process_tree::{has_ended, signal};
pub use rustix::process::Signal;
pub use traced_fields::assert_mostly_traced;
