//! [`FormatLevel`]: which formats the nodes of a cluster write.
//!
//! It only rises: at the founding, by `migrate`, and by `synod upgrade finish`.

use serde::{Deserialize, Serialize};
use synod_transport::PeerName;

use super::capability::Capability;

/// For each level above [`FormatLevel::BASE`], the capability that it needs and the fixes that wait for it.
const LEVELS: [(Capability, &str); 1] = [(
    Capability::FormatLevel5,
    "followers of a collection that are told of a new row below their cursor; \
     workflows that leave no half-done work after a cancel, and keep the winner of a changed race with a borrowed loser; \
     calls that wait for a permit, and that a cancel ends also after a failover; \
     aborted transactions that report a tell of their methods; methods that include messages in a transaction; \
     cached values that are checked against their type, which empties the caches of values with named fields",
)];

/// Ends the refusal of a node that is too old.
pub const UPGRADE_ADVICE: &str = ": upgrade that node";

/// The refusal of a directory below [`FormatLevel::BASE`].
pub const MIGRATION_ADVICE: &str = "the directory has data of a release before 0.4.0, or of an upgrade to 0.4.0 that \
    was not finished. Either run `synod upgrade finish` while all nodes run 0.4.0, or stop all nodes, copy their directories, \
    and run `migrate --config FILE --all-stopped` for each one";

/// Says which formats a cluster may write. Each level refuses the releases that cannot read them:
/// level 2 refuses 0.2.0, level 3 also 0.2.1, level 4 also 0.3.0, and level 5 also 0.4.0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FormatLevel(pub u8);

impl FormatLevel {
    /// The level of a node that has not learned its cluster's, and of data up to release 0.2.0.
    pub const ZERO: Self = Self(0);
    /// The level of the last release, 0.4.0. A node writes the formats of this level without waiting for `upgrade finish`.
    pub const BASE: Self = Self(4);
    pub const LATEST: Self = Self(Self::BASE.0 + LEVELS.len() as u8);

    /// The highest level that a node with these capabilities reads, as far as this build knows levels.
    pub(crate) fn read_by(capabilities: u64) -> Self {
        let has = |capability: Capability| capabilities & capability.bit() != 0;
        if !has(Capability::FormatLevel4) {
            return Self::ZERO;
        }
        Self(Self::BASE.0 + LEVELS.iter().take_while(|(needed, _)| has(*needed)).count() as u8)
    }

    /// The fixes of the levels above this one.
    pub fn waiting_fixes(self) -> Vec<&'static str> {
        LEVELS.iter().skip(self.0.saturating_sub(Self::BASE.0).into()).map(|(_, fixes)| *fixes).collect()
    }
}

/// Checks that a node with these capabilities may be a member of a cluster at `level`.
pub(super) fn check_level(node: &PeerName, capabilities: u64, level: FormatLevel) -> Result<(), String> {
    let level = level.max(FormatLevel::BASE);
    if FormatLevel::read_by(capabilities) >= level {
        return Ok(());
    }
    Err(format!(
        "{node} runs a version of synod that is too old for the cluster's format level {}{UPGRADE_ADVICE}",
        level.0
    ))
}
