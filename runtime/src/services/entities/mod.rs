//! Entities: a million states with names, each in one place, which survive the nodes that host them.
//!
//! Entities are spread over shards. A shard is a group that replicates a journal: what happened to its entities, and who owns it. The
//! leader's region owns the shard, keeps entities in memory and handles their messages. Nodes send messages along a lane for each
//! shard, so that they arrive in order wherever the shard is.
//!
//! The placement stands in the first map (`places`). On each host, `controller` starts and erases replicas and `steering` changes their voters.

mod annotations;
mod availability;
mod backlog;
mod batch;
mod change;
mod compass;
mod controller;
mod courier;
mod delivery;
mod duties;
mod entity;
mod error;
mod failed_sends;
mod handling;
mod host_probe;
mod journal;
mod kinds;
mod kit;
mod lane;
mod node;
mod options;
mod outbox;
mod pages;
mod paging;
mod parcel;
mod places;
mod plan;
mod receipts;
mod record;
mod region;
mod reminders;
mod residents;
mod rounds;
mod saving;
mod sent;
mod settings;
mod shelf;
mod signpost;
mod stays;
mod steering;
mod survey;
mod turn;
mod typed;
mod unrecorded;
mod words;

pub(crate) use entity::checked_name;
pub use entity::{EVENT_BYTES_MAX, Entity, Live, Receive};
pub use error::PlacementError;
pub use failed_sends::FailedSends;
pub use kinds::{Kinds, Reaches, Receiver};
pub use kit::{StoredStateError, TestEntity};
pub use node::Entities;
pub use options::EntityOptions;
pub(crate) use places::PLACEMENT_KEY;
pub use plan::{PlannedMove, PlannedNode, ShardPlan};
pub use sent::SentMessage;
pub use typed::{EntitiesOf, EntityKind, HostedEntity};
pub use words::{FailedSend, ShardStatus};
