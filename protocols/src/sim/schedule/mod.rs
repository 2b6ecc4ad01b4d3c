//! Draws the configuration and the faults of a run from its seed.

pub(crate) mod network_faults;
pub(crate) mod plan;
pub(crate) mod process_faults;
pub(crate) mod profile;
pub(crate) mod sampler;
