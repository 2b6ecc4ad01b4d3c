//! The error of a query of an index.

use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// Why a query has no page. A query changes nothing, so you can always repeat it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire, thiserror::Error)]
#[non_exhaustive]
pub enum IndexError {
    /// The index is new or has changed, and some shards have not read all their entities yet.
    #[error(
        "the index is being built, with about {remaining} entities left in {shards} shards: try again later"
    )]
    #[non_exhaustive]
    Building {
        /// How many shards are not finished.
        shards: u32,
        /// About how many entities they still have to read.
        remaining: u64,
    },
    /// A host of release 0.2.1 cannot get the keys of an entity. `synod status` names it.
    #[error("the build of the index is stuck at an entity: see `synod status`")]
    Stuck,
    /// The hosts, or a host and the caller, have different versions of the index.
    #[error("the programs have different versions of the index: finish the rollout")]
    MixedVersions,
    /// A host of release 0.4.0 has just started, and has not learned the cluster's format level.
    #[error("a host does not serve indexes yet: try again")]
    UpgradeUnfinished,
    /// A host lacks the kind or the index. The text names the indexes that it has.
    #[error("{0}")]
    NoIndex(String),
    /// The caller is outside the cluster, and the kind is not open to clients.
    #[error("the kind is not open to clients")]
    Denied,
    /// A key, the limit or the cursor does not fit the index.
    #[error("the query is invalid: {0}")]
    Invalid(String),
    /// A shard did not answer before the deadline, or a transaction in the range was not decided.
    #[error("the index is unavailable: {0}")]
    Unavailable(String),
    /// The index has no keys for an entity, or `load` has no answer from one. [`allow_partial`](crate::features::indexes::query::IndexQuery::allow_partial) accepts that.
    #[error(
        "the result would leave out {}: mend or erase it (see `synod status`), or query with `allow_partial` (--allow-partial)",
        .id.as_ref().map_or_else(|| "an entity".to_owned(), |id| format!("the entity {id:?}"))
    )]
    #[non_exhaustive]
    Incomplete {
        /// The id of one such entity, if a host has named it. It may lie outside the range, and so belong to another user.
        id: Option<String>,
    },
}

impl IndexError {
    /// The error without the id of an entity, for a caller who may see only part of the index.
    #[doc(hidden)]
    #[must_use]
    pub fn without_id(self) -> Self {
        if matches!(self, Self::Incomplete { .. }) { Self::Incomplete { id: None } } else { self }
    }

    pub(crate) fn invalid(reason: impl ToString) -> Self {
        Self::Invalid(reason.to_string())
    }
}
