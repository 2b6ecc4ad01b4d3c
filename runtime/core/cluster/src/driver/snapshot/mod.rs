//! Writes, transfers and installs the snapshots of a driver's machines.

pub(crate) mod frozen;
pub(crate) mod installation;
pub(crate) mod resumption;
pub(crate) mod thaw;
pub(crate) mod throttle;
pub(crate) mod transfer;
