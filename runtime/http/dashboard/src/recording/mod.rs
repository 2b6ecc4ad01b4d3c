//! The samples, events and problems that each node keeps in memory, also while nobody looks.

mod changes;
pub(crate) mod counts;
pub(crate) mod events;
mod latest;
mod metrics_text;
pub(crate) mod problems;
pub(crate) mod recorder;
pub(crate) mod samples;
pub(crate) mod subjects;
mod usage;
