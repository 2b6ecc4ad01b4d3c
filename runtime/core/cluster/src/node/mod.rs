//! A node as a whole: its configuration, its life and its end.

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
pub use drivers::{Drivers, OpenedDisk};
pub use liveness::NAME as PAIRS;

pub use backup_part::{BackupError, BackupPart};
pub use backup_part::{DAMAGED, ENTITIES, READABLE_ENTITIES};
pub use config::{
    BackupAccess, ConfigError, HttpConfig, KV, KvConfig, LinkConfig, NodeConfig, Override, RaftConfig,
    RedisConfig, TlsConfig,
};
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
