//! The results of erasing entities, listing erasures and purging disks.

use serde::{Deserialize, Serialize};
use synod_wire::error::AskError;

use crate::messages::erasure::Erasure;

/// Why an erasure failed. Only after [`ErasureError::Ask`] may it have taken effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ErasureError {
    /// The request was not delivered or not answered. A client gets `Denied`.
    #[error("{0}")]
    Ask(AskError),
    /// The kind, the id or the time breaks this rule.
    #[error("{0}")]
    Invalid(String),
    /// The host has no such kind, and its shard stores no such entity.
    #[error("there is no kind of entities called {0:?}")]
    NoKind(String),
}

/// Some erasures of a pool, unsorted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ErasurePage {
    /// At most 500.
    pub erasures: Vec<Erasure>,
    /// The `after` of the next page. `None` on the last one.
    pub next: Option<String>,
}

/// The state of a purge on the hosts of all pools.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PurgeReport {
    /// Pass it to the next call, to wait for the same purge.
    pub run: u64,
    /// The hosts whose disks no longer have what was erased before the run.
    pub purged: Vec<String>,
    /// The hosts that have not finished.
    pub running: Vec<String>,
    /// A sentence for each host that has failed or does not answer.
    pub failed: Vec<String>,
}
