//! The numbers of proposals: totally ordered, and no two proposers ever use the same one.

use serde::{Deserialize, Serialize};

use crate::types::number;

number!(
    /// One life of a proposer. Drawn anew at each start, so that a proposer that has forgotten its ballots uses none of them again.
    ProposerId,
    "p"
);

/// The number of a proposal ("Paxos Made Simple" §2.2: "different proposers choose their numbers from disjoint sets").
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// Compared first.
    pub round: u64,
    /// Decides between ballots of the same round.
    pub proposer: ProposerId,
}

impl Ballot {
    /// Smaller than every ballot of a proposer.
    pub const ZERO: Self = Self { round: 0, proposer: ProposerId::ZERO };

    /// The same proposer's ballot in the next round.
    #[must_use]
    pub const fn next(self) -> Self {
        Self { round: self.round.saturating_add(1), proposer: self.proposer }
    }
}
