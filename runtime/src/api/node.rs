//! A node as a whole: its configuration, its life and its end.
//!
//! [`NodeOperations`] starts a [`Node`], and [`services`](crate::services) has what it then provides.

pub use crate::backup::offline::{MapFate, MapRemains, Remains, RestoreOptions};
pub use crate::extensions::{NodeOperations, StoppedNode, TlsFiles};
pub use crate::start::{
    LinkThread, Migration, NodeBuilder, RestingBackup, RestingFault, Restored, StartError,
};
pub use synod_cluster::ServiceError;
pub use synod_cluster::groups::{GroupError, Groups, Listed};
pub use synod_cluster::node::{
    BackupAccess, BackupError, BackupPart, ConfigError, CopySet, CopyState, Drain, Founders, HttpConfig,
    KeysError, KvConfig, LinkConfig, Machine, Node, NodeConfig, NodeFailure, Override, Problem, ProblemKind,
    Profile, RaftConfig, RedisConfig, Service, Serving, TlsConfig, TrialCopy,
};
pub use synod_cluster::replicated::Group;
pub use synod_storage::LogOptions;
