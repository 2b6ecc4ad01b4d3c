//! The members of an epoch: the nodes that keep the registers, and their disks.
//!
//! Members change in epochs. Each epoch has one value of [`Members`], which a quorum of the epoch before has chosen. An acceptor that knows an
//! epoch answers no request of an earlier one, and every ballot of an epoch is greater than those before it. Quorums of neighbouring epochs
//! meet: while members change, majorities of both sets decide (Raft §6), and the new set decides alone once it has every register.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use crate::paxos::ballot::Ballot;
use crate::quorum::{Joint, Majority, Tally};
use crate::small_code::CollectMap;
use crate::types::{NodeId, StoreId};

/// The bits of a ballot's round that count the rounds of one epoch. Those above are the epoch.
const ROUND_BITS: u32 = 40;
/// How many epochs a survivor skips, so that a lost member that returns is behind it.
const SKIPPED_EPOCHS: u64 = 1 << 16;

/// The members of one epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    epoch: u64,
    /// Those that decide. Disks are zero in the first epoch, where nodes find out about each other's disks by themselves.
    /// Later, zero marks a founder that has been silent since. It has no vote until it returns, like a member that lost its disk.
    now: BTreeMap<NodeId, StoreId>,
    /// Those that decided before, while members change. Zero for one that has lost its disk since: it counts as silent.
    before: BTreeMap<NodeId, StoreId>,
    /// The greatest version of a deleted key whose tombstone may be gone. A new value has a greater one.
    floor: u64,
    /// The first epoch whose tombstones are all there.
    needed: u64,
}

impl Members {
    /// The members with which a store begins.
    #[must_use]
    pub fn founders(nodes: &BTreeSet<NodeId>) -> Self {
        Self { now: nodes.iter().map(|node| (*node, StoreId::ZERO)).collect_map(), ..Self::default() }
    }

    /// The members of the next epoch: these nodes by these disks. Both sets decide if they differ.
    pub(crate) fn next(&self, now: BTreeMap<NodeId, StoreId>, before: BTreeMap<NodeId, StoreId>) -> Self {
        let before = if now == before { BTreeMap::new() } else { before };
        Self { epoch: self.epoch + 1, now, before, ..*self }
    }

    /// The same, but tombstones up to this version go if they are older than the epoch before.
    pub(crate) fn without_marks(self, floor: u64) -> Self {
        Self { needed: self.epoch - 1, floor: self.floor.max(floor), ..self }
    }

    /// The members once the new ones have every register.
    pub(crate) fn settled(&self) -> Self {
        Self { epoch: self.epoch + 1, before: BTreeMap::new(), ..self.clone() }
    }

    /// The members of a much later epoch, in which one node decides alone. No quorum has chosen them.
    pub(crate) fn alone(&self, node: NodeId, store: StoreId) -> Self {
        Self {
            epoch: self.epoch + SKIPPED_EPOCHS,
            now: [(node, store)].into(),
            before: BTreeMap::new(),
            ..*self
        }
    }

    /// How often members have changed, or tombstones were given up.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The nodes that decide, or will once they have every register.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.now.keys().copied()
    }

    /// Whether the members before still have to agree.
    #[must_use]
    pub fn is_changing(&self) -> bool {
        !self.before.is_empty()
    }

    /// Whether a node voted with this disk before members began to change.
    pub(crate) fn is_before(&self, node: NodeId, store: StoreId) -> bool {
        store != StoreId::ZERO && self.before.get(&node) == Some(&store)
    }

    /// See the field.
    pub(crate) const fn floor(&self) -> u64 {
        self.floor
    }

    /// Whether a tombstone with this ballot may be gone.
    pub(crate) const fn may_forget(&self, mark: Ballot) -> bool {
        epoch_of(mark) < self.needed
    }

    /// The disk by which a node decides.
    pub(crate) fn disk(&self, node: NodeId) -> Option<StoreId> {
        self.now.get(&node).copied()
    }

    /// Whether a node votes with this disk. Not for the first epoch.
    pub(crate) fn counts(&self, node: NodeId, store: StoreId) -> bool {
        store != StoreId::ZERO
            && (self.now.get(&node) == Some(&store) || self.before.get(&node) == Some(&store))
    }

    /// Every node that may vote.
    pub(crate) fn voters(&self) -> impl Iterator<Item = NodeId> + Clone {
        let before = self
            .before
            .iter()
            .filter(|(node, store)| **store != StoreId::ZERO && !self.now.contains_key(node));
        self.now.keys().chain(before.map(|(node, _)| node)).copied()
    }

    /// Whose agreement decides.
    pub(crate) fn quorum(&self) -> Joint {
        let outgoing = self.is_changing().then(|| self.outgoing());
        Joint::new(self.now.keys().copied().collect(), outgoing)
    }

    /// Whether a majority of the members before has done something.
    pub(crate) fn have_before(&self, done: &BTreeSet<NodeId>) -> bool {
        let outgoing = Majority::new(self.outgoing());
        outgoing.tally(|node| done.contains(&node).then_some(true)) == Tally::Won
    }

    /// One that has lost its disk stands there by a number that no node has.
    fn outgoing(&self) -> BTreeSet<NodeId> {
        let silent = |node: NodeId| NodeId(!node.0);
        let voter =
            |(node, store): (&NodeId, &StoreId)| if *store == StoreId::ZERO { silent(*node) } else { *node };
        self.before.iter().map(voter).collect()
    }

    /// The round before the first one of this epoch.
    pub(crate) const fn first_round(&self) -> u64 {
        self.epoch << ROUND_BITS
    }

    /// The bytes under which they are chosen: a version, the epoch, the floor, the first epoch with all tombstones, and two lists of nodes with their disks.
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_u8(VERSION);
        bytes.put_u64(self.epoch);
        bytes.put_u64(self.floor);
        bytes.put_u64(self.needed);
        for list in [&self.now, &self.before] {
            bytes.put_u16(u16::try_from(list.len()).unwrap_or(u16::MAX));
            for (node, store) in list.iter().take(usize::from(u16::MAX)) {
                bytes.put_u64(node.0);
                bytes.put_u64(store.0);
            }
        }
        bytes.freeze()
    }

    /// Reads what [`Members::encode`] wrote.
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        if bytes.try_get_u8().ok()? != VERSION {
            return None;
        }
        let (epoch, floor) = (bytes.try_get_u64().ok()?, bytes.try_get_u64().ok()?);
        let needed = bytes.try_get_u64().ok()?;
        let (now, before) = (take_list(&mut bytes)?, take_list(&mut bytes)?);
        (bytes.is_empty() && !now.is_empty()).then_some(Self { epoch, now, before, floor, needed })
    }
}

const VERSION: u8 = 1;

fn take_list(bytes: &mut &[u8]) -> Option<BTreeMap<NodeId, StoreId>> {
    let count = bytes.try_get_u16().ok()?;
    let mut pair = || Some((NodeId(bytes.try_get_u64().ok()?), StoreId(bytes.try_get_u64().ok()?)));
    (0..count).map(|_| pair()).collect()
}

/// The epoch of a ballot.
pub(crate) const fn epoch_of(ballot: Ballot) -> u64 {
    ballot.round >> ROUND_BITS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disks(list: &[(u64, u64)]) -> BTreeMap<NodeId, StoreId> {
        list.iter().map(|(node, store)| (NodeId(*node), StoreId(*store))).collect()
    }

    #[test]
    fn a_lost_disk_counts_as_silent_among_the_members_before() {
        let founders = Members::founders(&[1, 2, 3].map(NodeId).into());
        let members = founders.next(disks(&[(1, 11), (2, 12), (3, 33)]), disks(&[(1, 11), (2, 12), (3, 0)]));
        let tally = |votes: &[u64]| members.quorum().tally(|node| votes.contains(&node.0).then_some(true));
        assert_eq!(
            (tally(&[1, 3]), tally(&[2, 3]), tally(&[1, 2])),
            (Tally::Pending, Tally::Pending, Tally::Won)
        );
        assert!(members.counts(NodeId(3), StoreId(33)) && !members.counts(NodeId(3), StoreId(0)));
        let settled = members.settled();
        assert_eq!(settled.quorum().tally(|node| (node.0 != 2).then_some(true)), Tally::Won);
        assert_eq!(Members::decode(&members.encode()), Some(members));
    }

    #[test]
    fn bytes_of_something_else_are_no_members() {
        let whole = Members::founders(&[1, 2].map(NodeId).into()).encode();
        assert!((0..whole.len()).all(|end| Members::decode(&whole[..end]).is_none()));
        assert_eq!(Members::decode(&[&whole[..], b"x"].concat()), None);
    }
}
