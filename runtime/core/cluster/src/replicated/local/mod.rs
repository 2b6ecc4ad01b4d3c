//! One replica on its own node: applies entries, saves snapshots and answers requests.

pub(crate) mod application;
pub(crate) mod host;
pub(crate) mod log_pins;
pub(crate) mod readback;
pub(crate) mod replica;
pub(crate) mod shared;
