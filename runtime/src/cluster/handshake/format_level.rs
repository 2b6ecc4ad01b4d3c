//! [`FormatLevel`]: which formats the nodes of a cluster write.
//!
//! It only rises: at the founding, and by `synod upgrade finish`.

use serde::{Deserialize, Serialize};
use synod_transport::PeerName;

use super::capability::Capability;

/// For each level from 1 on, the capability that it needs and the fixes that wait for it.
const LEVELS: [(Capability, &str); 5] = [
    (
        Capability::FormatLevel1,
        "workflow histories that record what the function observed, so that races keep their winners; \
     results and idempotency keys that take no memory; \
     causal stores that compare their values and recover from wrong clocks",
    ),
    (Capability::SortedRows, "collections, indexes and transactions of entities"),
    (
        Capability::FormatLevel3,
        "new keys for the calls of a workflow whose id is used again, if the earlier one ends after the finish; \
     retries of transactions over several pools after a change of their messages; \
     large shards that write only their changes; \
     shares of callers for transactions and child workflows; \
     strict routes and their new keys",
    ),
    (
        Capability::FormatLevel4,
        "new entities that keep the state with which they began; \
     replicas of state machines that compare their states; \
     cached values that are checked against the fields of their key",
    ),
    (
        Capability::FormatLevel5,
        "followers of a collection that are told of a new row below their cursor; \
     workflows that leave no half-done work after a cancel, and keep the winner of a changed race with a borrowed loser; \
     aborted transactions that report a tell of their methods; \
     cached values that are checked against their type, which empties the caches of values with named fields",
    ),
];

/// Ends the refusal of a node that is too old.
pub(crate) const UPGRADE_ADVICE: &str = ": upgrade that node";

/// Level 0 has the formats of release 0.2.0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct FormatLevel(pub(crate) u8);

impl FormatLevel {
    pub(crate) const ZERO: Self = Self(0);
    pub(crate) const LATEST: Self = Self(LEVELS.len() as u8);

    /// The highest level that a node with these capabilities reads, as far as this build knows levels.
    pub(crate) fn read_by(capabilities: u64) -> Self {
        Self(LEVELS.iter().take_while(|(needed, _)| capabilities & needed.bit() != 0).count() as u8)
    }

    /// The fixes of the levels above this one.
    pub(crate) fn waiting_fixes(self) -> Vec<&'static str> {
        LEVELS.iter().skip(self.0.into()).map(|(_, fixes)| *fixes).collect()
    }
}

/// Checks that a node with these capabilities may be a member of a cluster at `level`.
pub(super) fn check_level(node: &PeerName, capabilities: u64, level: FormatLevel) -> Result<(), String> {
    if FormatLevel::read_by(capabilities) >= level {
        return Ok(());
    }
    Err(format!(
        "{node} runs a version of synod that is too old for the cluster's format level {}{UPGRADE_ADVICE}",
        level.0
    ))
}
