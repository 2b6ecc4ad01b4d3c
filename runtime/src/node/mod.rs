//! A node as a whole: its configuration, its life and its end.
//!
//! What a node does stands in the services it runs ([`crate::services`]).

mod actor_health;
mod backup_part;
mod config;
mod data_check;
mod drivers;
mod error;
mod facts;
mod file;
mod founders;
mod gauges;
mod handle;
mod health;
mod key_type;
mod liveness;
mod machine;
mod overrides;
mod profile;
mod redis;
mod section;
mod service;
mod shutdown;
mod trial_copy;
mod validation;
mod value_errors;

pub use drivers::KeysError;
pub(crate) use drivers::{Drivers, OpenedDisk};
#[cfg(feature = "sim")]
pub(crate) use liveness::NAME as PAIRS;

pub use crate::services::ServiceError;
pub use crate::services::groups::{GROUP_KEYS, GroupError, Groups, Listed};
pub use crate::services::offline::{MapFate, MapRemains, Remains, RestoreOptions};
pub use crate::services::replicated::Group;
pub use crate::start::{
    LinkThread, Migration, NodeBuilder, RestingBackup, RestingFault, Restored, StartError,
};
pub use crate::storage::LogOptions;
pub use backup_part::{BackupError, BackupPart};
pub(crate) use backup_part::{DAMAGED, ENTITIES, READABLE_ENTITIES};
pub use config::{
    BackupAccess, ConfigError, HttpConfig, KV, KvConfig, LinkConfig, NodeConfig, Override, RaftConfig,
    RedisConfig, TlsConfig,
};
#[doc(hidden)]
pub use data_check::DataCheck;
pub use error::NodeFailure;
pub use facts::{CopySet, CopyState};
pub use founders::Founders;
pub use handle::Node;
pub use health::{Problem, ProblemKind};
pub use machine::Machine;
pub use profile::Profile;
pub use service::{Drain, Service, Serving};
pub use trial_copy::TrialCopy;
