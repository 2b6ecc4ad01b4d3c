//! The background tasks that each member of a cluster runs.

pub(crate) mod announcer;
pub(crate) mod coordinator;
pub(crate) mod decommission;
pub(crate) mod demotion;
pub(crate) mod event_log;
pub(crate) mod fences;
pub(crate) mod follower;
pub(crate) mod identification;
pub(crate) mod link_monitor;
pub(crate) mod prober;
pub(crate) mod repair;
