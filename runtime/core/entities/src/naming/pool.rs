//! The name of a pool of shards, and the names of its groups, actors and rows.

use std::fmt;
use std::sync::Arc;

use synod_cluster::replicated::SHARD_GROUPS;

/// The row of the first map with the placement of the default pool. The rows of other pools are below it.
pub const PLACEMENT_KEY: &str = "synod/entities/placement";
const DEFAULT: &str = "default";

/// A pool. The default one has the names of release dea9174, which has no other.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolName(Option<Arc<str>>);

impl PoolName {
    pub fn new(name: &str) -> Self {
        Self((name != DEFAULT).then(|| name.into()))
    }

    pub(crate) const fn is_default(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or(DEFAULT)
    }

    /// A message about the pool's shards, which names the pool unless it is the default one.
    pub(crate) fn label(&self, text: &str) -> String {
        self.0.as_ref().map_or_else(|| text.to_owned(), |pool| format!("pool {pool}: {text}"))
    }

    /// The pool whose placement has this key.
    pub(crate) fn of_placement_key(key: &str) -> Option<Self> {
        match key.strip_prefix(PLACEMENT_KEY)? {
            "" => Some(Self::default()),
            rest => rest.strip_prefix('/').map(Self::new),
        }
    }

    pub(crate) fn placement_key(&self) -> String {
        self.0.as_ref().map_or_else(|| PLACEMENT_KEY.to_owned(), |pool| format!("{PLACEMENT_KEY}/{pool}"))
    }

    /// The name of a shard's replicated service.
    pub fn group(&self, shard: u32) -> String {
        format!("{SHARD_GROUPS}{}", self.shard(shard))
    }

    /// The name of the actor that answers for a shard on a node.
    pub(crate) fn region(&self, node: &str, shard: u32) -> String {
        format!("entities/{node}/{}", self.shard(shard))
    }

    /// The name of its part in a backup.
    pub fn backup_part(&self) -> String {
        format!("entities/{self}")
    }

    pub fn of_backup_part(part: &str) -> Option<Self> {
        part.strip_prefix("entities/").map(Self::new)
    }

    /// Whether a part of a backup is that of a pool.
    pub fn is_backup_part(part: &str) -> bool {
        part.starts_with("entities/")
    }

    fn shard(&self, shard: u32) -> String {
        self.0.as_ref().map_or_else(|| shard.to_string(), |pool| format!("{pool}/{shard}"))
    }
}

impl fmt::Display for PoolName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
