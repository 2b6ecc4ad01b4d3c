//! Live reads on simulated nodes.

mod failures;
mod reads;
mod rooms;
mod sweep;
