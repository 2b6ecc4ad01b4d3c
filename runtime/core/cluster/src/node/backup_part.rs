//! The data that a service gives to a backup of the whole cluster, and the error of a backup or restore.

use std::{fmt, io};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};

/// An operator skips this to get all that is readable. Services give lines of text under this name, on what they have left out.
pub const DAMAGED: &str = "damaged";
/// The name under which nodes list all pools of entities.
pub const ENTITIES: &str = "entities";
/// The name under which a node gives them without their damaged parts.
pub const READABLE_ENTITIES: &str = "entities-readable";

/// One service's data in a backup. After a restore, [`Node::restored_part`](crate::node::handle::Node::restored_part) gives the same bytes.
pub struct BackupPart {
    #[doc(hidden)]
    pub name: String,
    #[doc(hidden)]
    pub section: u32,
    #[doc(hidden)]
    pub data: BoxStream<'static, io::Result<Bytes>>,
    #[doc(hidden)]
    pub silent: Vec<String>,
    /// Whether it is a shard of a cut that is a moment.
    #[doc(hidden)]
    pub is_moment: bool,
}

impl BackupPart {
    /// A part whose bytes come from `data`. The stream is read later and perhaps slowly, so it must not keep the service waiting.
    ///
    /// The backup fails after 20 s without an item. During long work, yield empty ones.
    pub fn new(
        name: impl Into<String>,
        data: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Self {
        Self { name: name.into(), section: 0, data: data.boxed(), silent: Vec::new(), is_moment: false }
    }

    /// Says that the part lacks what only these members have. The backup lists them as silent.
    #[doc(hidden)]
    #[must_use]
    pub fn without_members(self, silent: Vec<String>) -> Self {
        Self { silent, ..self }
    }
}

impl fmt::Debug for BackupPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupPart").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Why a backup was not taken, or a part of it not restored. A backup changes no data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// This node cannot give the part now, for example because it does not lead. The backup asks another node.
    #[error("no node that answers has its current data: most of its members may be down")]
    Elsewhere,
    /// The cluster has no such part to skip.
    #[error("cannot skip {name:?}: the parts to skip are {known}")]
    UnknownPart {
        /// The name that was given.
        name: String,
        /// The parts that it has, separated by commas.
        known: String,
    },
    /// A file of a backup does not have the bytes that were written. The text names it.
    #[error("{0}")]
    Damaged(String),
    /// This file belongs to another cluster than the files that were read before it.
    #[error("{0}: it is of another cluster than the segments")]
    OtherCluster(String),
    /// A disk or a bucket has failed, which says nothing about the backup.
    #[error("{0}")]
    Io(String),
    /// A declared state machine cannot be brought from its full backup to a later point.
    #[error("cannot fold {part}: {cause}")]
    Unfolded {
        /// Its part, such as `service/tickets`.
        part: String,
        /// What has failed.
        cause: String,
    },
    /// Anything else, in one sentence.
    #[error("{0}")]
    Failed(String),
}

impl BackupError {
    /// A failure with this cause.
    pub fn of(cause: impl fmt::Display) -> Self {
        Self::Failed(cause.to_string())
    }

    #[doc(hidden)]
    pub fn io(cause: io::Error) -> Self {
        Self::Io(cause.to_string())
    }
}
