//! All replicas of a node: their server actors, founding, decommissioning, gauges and health.

pub(crate) mod backup_parts;
pub(crate) mod decommission;
pub(crate) mod founding;
pub(crate) mod founding_records;
pub(crate) mod gauges;
pub(crate) mod problems;
pub(crate) mod replicas;
pub(crate) mod server;
