//! The members of a store's ring in one epoch, and the safe steps from one epoch to the next.
//!
//! A controller takes these steps one at a time, on a record that is decided by consensus.

use serde::{Deserialize, Serialize};

use crate::types::{NodeId, StoreId};

/// The `since` of a member of the earlier ring that is never a source again, because its loss was accepted.
const GIVEN_UP: u64 = u64::MAX;

/// A node with one disk. The same node with another disk is another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RingMember {
    /// The node.
    pub node: NodeId,
    /// Its disk.
    pub disk: StoreId,
    /// Replicas of a key go to different zones while there are any. Empty if it does not matter.
    pub zone: String,
    /// The epoch in which it joined; 0 in the first ring. Its records from before make it no source.
    pub(super) since: u64,
}

/// The ring of one epoch. While keys move, it has the earlier ring as well.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    epoch: u64,
    members: Vec<RingMember>,
    previous: Option<Vec<RingMember>>,
    holders: Vec<RingMember>,
    accepts_loss: bool,
    /// The epoch with which the last move ended. Each holder of that time had the epoch before it on its disk.
    #[serde(default)]
    pub(super) finished: u64,
    /// Whether older copies of disks count again from this epoch on.
    #[serde(default)]
    pub(super) accepts_older_copies: bool,
}

impl RingMember {
    /// A node with its present disk.
    #[must_use]
    pub fn new(node: NodeId, disk: StoreId, zone: impl Into<String>) -> Self {
        Self { node, disk, zone: zone.into(), since: 0 }
    }
}

impl Layout {
    /// The first ring of an empty store, in epoch 1. It may have fewer than N members; W and R stay as they are.
    #[must_use]
    pub fn new(members: impl IntoIterator<Item = RingMember>) -> Self {
        let members = by_node(members.into_iter().map(|member| RingMember { since: 0, ..member }));
        Self { epoch: 1, holders: members.clone(), members, ..Self::default() }
    }

    /// Begins a move to these members, or gives a move in progress another target. That may be the earlier ring.
    ///
    /// The move does not wait for the nodes in `gone`, unless they are among `members`. Their records count as lost. The same holds for
    /// the earlier disk of a member. A disk of the earlier ring that returns before the move ends is a source again.
    #[must_use]
    pub fn begin(&self, members: impl IntoIterator<Item = RingMember>, gone: &[NodeId]) -> Self {
        let epoch = self.epoch + 1;
        // After an accepted loss, writes have completed without a quorum of the earlier ring.
        let sources = if self.accepts_loss { &[] } else { self.previous() };
        let members = by_node(members.into_iter().map(|member| {
            let known = self
                .holders
                .iter()
                .chain(sources)
                .find(|it| (it.node, it.disk) == (member.node, member.disk) && it.since != GIVEN_UP);
            RingMember { since: known.map_or(epoch, |known| known.since), ..member }
        }));
        let leaving = self.holders.iter().filter(|holder| !gone.contains(&holder.node));
        let holders = by_node(members.iter().chain(leaving).cloned());
        let previous = self.previous.clone().unwrap_or_else(|| self.members.clone());
        let mut next =
            Self { epoch, members, previous: Some(previous), holders, accepts_older_copies: false, ..*self };
        let loses_more = self.previous().iter().any(|it| self.has_records(it) && !next.has_records(it));
        if self.accepts_loss && loses_more {
            for lost in next.previous.iter_mut().flatten().filter(|it| !self.has_records(it)) {
                lost.since = GIVEN_UP;
            }
        }
        Self { accepts_loss: self.accepts_loss && !loses_more, ..next }
    }

    /// Lets a move go on with the replicas that are left, although completed writes may be missing from them.
    #[must_use]
    pub fn accept_loss(&self) -> Self {
        Self {
            epoch: self.epoch + 1,
            accepts_loss: self.is_moving(),
            accepts_older_copies: false,
            ..self.clone()
        }
    }

    /// Lets the holders that report `is_older_copy` count again, although deleted keys may come back from them.
    #[must_use]
    pub fn accept_older_copies(&self) -> Self {
        Self { epoch: self.epoch + 1, accepts_older_copies: true, ..self.clone() }
    }

    /// Ends a move. Safe only when each of [`Self::holders`] has reported `is_done` for this epoch, on its disk.
    #[must_use]
    pub fn finish(&self) -> Self {
        let (epoch, members) = (self.epoch + 1, self.members.clone());
        Self { epoch, holders: members.clone(), members, finished: epoch, ..Self::default() }
    }

    /// Rises with each step; 0 before the first ring.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The ring, or the target of the move, ascending by node.
    #[must_use]
    pub fn members(&self) -> &[RingMember] {
        &self.members
    }

    /// The members, and the nodes that are leaving and still have records, ascending by node.
    #[must_use]
    pub fn holders(&self) -> &[RingMember] {
        &self.holders
    }

    /// Whether keys are moving.
    #[must_use]
    pub const fn is_moving(&self) -> bool {
        self.previous.is_some()
    }

    /// Whether [`Self::accept_loss`] was called for this move, and no further source was lost since.
    #[must_use]
    pub const fn accepts_loss(&self) -> bool {
        self.accepts_loss
    }

    /// Whether this epoch began with [`Self::accept_older_copies`].
    #[must_use]
    pub const fn accepts_older_copies(&self) -> bool {
        self.accepts_older_copies
    }

    /// The ring from which keys move. Empty without a move.
    #[must_use]
    pub fn previous(&self) -> &[RingMember] {
        self.previous.as_deref().unwrap_or_default()
    }

    /// Whether a member of either ring still has its records.
    #[must_use]
    pub fn has_records(&self, member: &RingMember) -> bool {
        self.holders.iter().any(|it| (it.node, it.disk, it.since) == (member.node, member.disk, member.since))
    }
}

/// Sorts members, and keeps the first of each node.
fn by_node(members: impl Iterator<Item = RingMember>) -> Vec<RingMember> {
    let mut members: Vec<_> = members.collect();
    members.sort_by_key(|member| member.node);
    members.dedup_by_key(|member| member.node);
    members
}
