//! All replicas of a node: their server actors, founding, comparison, decommissioning, gauges and health.

pub(crate) mod adoption;
pub(crate) mod backup_parts;
pub(crate) mod catch_up;
pub(crate) mod compared_replica;
pub(crate) mod comparison;
pub(crate) mod comparison_server;
pub(crate) mod decommission;
pub(crate) mod evacuation;
pub(crate) mod facts;
pub(crate) mod founding;
pub(crate) mod founding_records;
pub(crate) mod gauges;
pub(crate) mod problems;
pub(crate) mod progress_server;
pub(crate) mod replicas;
pub(crate) mod server;
pub(crate) mod vote_repair;
