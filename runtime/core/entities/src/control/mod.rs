//! Background tasks that start, move and check the replicas of shards.

pub(crate) mod availability;
pub(crate) mod claim;
pub(crate) mod controller;
mod fenced_shards;
mod flush_timing;
pub(crate) mod gauges;
pub(crate) mod host_probe;
pub(crate) mod kind_survey;
pub(crate) mod local_pool;
pub(crate) mod local_replicas;
mod merges;
mod purge;
pub(crate) mod purge_schedule;
pub(crate) mod reconfiguration;
mod replica_health;
mod run_merges;
mod shard_advice;
pub(crate) mod stored_problems;
pub(crate) mod table_upkeep;
mod write_pace;
