//! The ownership history of a shard, as its log records it. It is the same on every replica.
//!
//! A process that is to own a shard writes a claim into its log. The claim's index names the tenure that begins there, and ends every earlier one.
//! What an owner changes stands in rounds, which are numbered within the tenure. A round takes effect if its tenure lasts and the one before it has
//! taken effect, so an owner that was replaced changes nothing, and a round that is sent again counts once.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::types::LogIndex;

/// How many ended tenures are remembered, for owners that ask late what became of their last rounds.
const PAST: usize = 16;

/// The number of one owner's tenure. It is greater than all before it, so other systems can use its number as a fencing token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct OwnerEpoch(pub u64);

/// The owners of one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnershipHistory {
    /// The present tenure; zero before the first.
    tenure: OwnerEpoch,
    /// Who claimed it.
    owner: u64,
    /// How many of its rounds took effect.
    rounds: u64,
    /// The tenures before it, the latest one last, and how many rounds of each took effect.
    past: VecDeque<(OwnerEpoch, u64)>,
}

/// What becomes of a round that stands in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It takes effect.
    Accepted,
    /// It took effect before.
    Repeated,
    /// It has no effect: its tenure is over, or a round before it is missing.
    Refused,
}

/// What became of a round, as far as one replica has applied the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitStatus {
    /// It took effect.
    Accepted,
    /// It did not, and never will.
    Void,
    /// It may take effect still.
    Open,
    /// Its tenure ended so long ago that this is not known any more.
    Forgotten,
}

impl OwnershipHistory {
    /// The claim at `index` takes effect: `owner` owns the shard from here on.
    pub fn claim(&mut self, index: LogIndex, owner: u64) -> OwnerEpoch {
        if self.tenure != OwnerEpoch::default() {
            if self.past.len() == PAST {
                self.past.pop_front();
            }
            self.past.push_back((self.tenure, self.rounds));
        }
        (self.tenure, self.owner, self.rounds) = (OwnerEpoch(index.0), owner, 0);
        self.tenure
    }

    /// Says whether a round takes effect, and counts it then.
    pub fn admit(&mut self, tenure: OwnerEpoch, round: u64) -> Admission {
        if tenure != self.tenure || round > self.rounds + 1 {
            Admission::Refused
        } else if round <= self.rounds {
            Admission::Repeated
        } else {
            self.rounds = round;
            Admission::Accepted
        }
    }

    /// What became of a round.
    #[must_use]
    pub fn fate(&self, tenure: OwnerEpoch, round: u64) -> CommitStatus {
        if tenure == self.tenure {
            return if round <= self.rounds { CommitStatus::Accepted } else { CommitStatus::Open };
        }
        if tenure > self.tenure {
            return CommitStatus::Open;
        }
        match self.past.iter().find(|(past, _)| *past == tenure) {
            Some((_, rounds)) if round <= *rounds => CommitStatus::Accepted,
            Some(_) => CommitStatus::Void,
            None => CommitStatus::Forgotten,
        }
    }

    /// The present tenure.
    #[must_use]
    pub const fn tenure(&self) -> OwnerEpoch {
        self.tenure
    }

    /// Who claimed the present tenure; zero before the first.
    #[must_use]
    pub const fn owner(&self) -> u64 {
        self.owner
    }
}
