//! Live reads on simulated nodes.

mod failures;
mod late_rows;
mod reads;
mod rooms;
mod sweep;
