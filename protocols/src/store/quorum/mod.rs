//! A store whose keys have N replicas on a ring, and whose requests wait for W or R of them.
//!
//! One machine serves one store at one node. It does not decide who is in the ring: a controller gives it each [`Layout`].
//! The README beside this module's source has the safety argument. DeCandia et al., "Dynamo" (SOSP 2007) §4.

mod command;
mod comparison;
mod config;
mod coordinator;
mod epochs;
mod handoff;
mod layout;
mod machine;
mod merkle;
mod message;
mod numbering;
mod placement;
mod quorums;
mod record;
mod replica;
mod returning;
mod scan;
#[cfg(feature = "sim")]
pub mod simulation;
mod state;
mod status;
mod sync;
mod table;
mod tasks;
mod tombstones;

pub use command::{KeyPosition, KeyWrite, QuorumCommand, QuorumReply, RequestOptions, StoreRefusal};
pub use config::{
    Config, KEY_BYTES_MAX, QuorumLevel, Replication, ReplicationError, SIBLINGS_MAX, VALUE_BYTES_MAX,
};
pub use layout::{Layout, RingMember};
pub use message::Message;
pub use record::{StoreMeta, StoreRecord, StoredKey};
pub use state::QuorumStore;
pub use status::{StoreCounters, StoreStatus};
