//! The region, which handles the messages of one shard on the node that owns it.

pub(crate) mod backlog;
mod backup_hold;
pub(crate) mod delivery;
mod features;
mod fetching;
pub(crate) mod guarded_cell;
pub(crate) mod handling;
mod inspected_shard;
pub(crate) mod metrics;
pub(crate) mod owner_effects;
pub(crate) mod receipts;
pub(crate) mod region;
pub(crate) mod region_actor;
pub(crate) mod region_spawner;
mod reminder_scan;
pub(crate) mod reminders;
pub(crate) mod reply_batch;
pub(crate) mod resident_entities;
pub(crate) mod rounds;
pub(crate) mod saving;
pub(crate) mod side_messages;
mod surveys;
pub(crate) mod thread_regions;
pub(crate) mod turn;
mod turn_view;
pub(crate) mod unrecorded_replies;
mod workflow_gauges;
