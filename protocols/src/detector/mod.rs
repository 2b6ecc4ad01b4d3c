//! A failure detector: SWIM's probes with Lifeguard's local health.
//!
//! Each node probes a few others by datagram. When one does not answer, others are asked to probe it. When they get no answer either, the
//! node is suspected, and reported as unreachable once the suspicion has lasted. Any answer ends it. A node that finds itself slow waits
//! longer before it suspects others.
//!
//! Das, Gupta, Motivala: SWIM (DSN 2002), §3 and §4.2; Dadgar, Phillips, Currey: Lifeguard (DSN 2018), §IV; the rings are those of Suresh
//! and others: Rapid (ATC 2018), §4.1. Not membership: what follows from a report is decided elsewhere, by many nodes together.

mod config;
mod health;
#[cfg(feature = "sim")]
pub mod lab;
mod machine;
mod message;
mod rings;
mod round_trips;
mod state;
mod suspicion;
#[cfg(test)]
mod tests;

pub use config::{Config, ConfigError};
pub use message::{Command, Event, Message, Reply};
pub use rings::{all_subjects, subjects};
pub use round_trips::phi;
pub use state::Detector;
