//! The replicas of each of the 256 partitions in one layout, and what a move has to copy.

use crate::ring::{Ring, RingNode};
use crate::store::quorum::config::{QuorumLevel, Replication};
use crate::store::quorum::layout::{Layout, RingMember};
use crate::types::NodeId;

/// The replicas of all partitions.
#[derive(Clone, Debug)]
pub(super) struct ReplicaTable(Vec<ReplicaSet>);

/// The replicas of one partition.
#[derive(Clone, Debug, Default)]
pub(super) struct ReplicaSet {
    /// In the ring, or in the target of the move. The first one collects the tombstones.
    pub(super) new: Vec<NodeId>,
    /// In the earlier ring, without those whose records are lost.
    pub(super) old: Vec<NodeId>,
    /// From how many of `old` each of `new` has to copy, itself included; 0 if the replicas stay the same.
    pub(super) sources: usize,
    /// Whether the move would break the level's promise.
    pub(super) is_blocked: bool,
    /// Whether so many replicas are lost that `old` may lack completed writes. At `eventual`, whether all are.
    pub(super) may_lack_writes: bool,
}

impl Layout {
    /// Sets of nodes, each with the number of them that have to work for all keys to be read and written.
    #[must_use]
    pub fn quorums(&self, replication: Replication) -> Vec<(Vec<NodeId>, usize)> {
        let answers = usize::from(replication.w.max(replication.r));
        // At `eventual`, other members stand in for all replicas but one.
        let needed = if replication.level == QuorumLevel::Quorum { answers } else { 1 };
        let mut quorums = Vec::new();
        if needed < answers {
            quorums.push((self.members().iter().map(|member| member.node).collect(), answers));
        }
        for ReplicaSet { new, old, .. } in ReplicaTable::new(self, replication).0 {
            let of_old = if self.accepts_loss() { needed.min(old.len()) } else { needed };
            for mut quorum in [(new, needed), (old, of_old)] {
                quorum.0.sort_unstable();
                if !quorum.0.is_empty() && !quorums.contains(&quorum) {
                    quorums.push(quorum);
                }
            }
        }
        quorums
    }
}

impl ReplicaTable {
    pub(super) fn new(layout: &Layout, replication: Replication) -> Self {
        let (new, old) = (place(layout.members(), replication.n), place(layout.previous(), replication.n));
        Self(new.iter().zip(&old).map(|(new, old)| ReplicaSet::new(layout, replication, new, old)).collect())
    }

    pub(super) fn of(&self, partition: u8) -> &ReplicaSet {
        &self.0[usize::from(partition)]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u8, &ReplicaSet)> {
        (0..=u8::MAX).zip(&self.0)
    }

    pub(super) fn may_lack_writes(&self) -> bool {
        self.0.iter().any(|set| set.may_lack_writes)
    }
}

impl ReplicaSet {
    fn new(layout: &Layout, replication: Replication, new: &[&RingMember], old: &[&RingMember]) -> Self {
        let mut set = Self {
            new: new.iter().map(|member| member.node).collect(),
            old: old.iter().filter(|member| layout.has_records(member)).map(|member| member.node).collect(),
            sources: 0,
            is_blocked: false,
            may_lack_writes: false,
        };
        let stays = old.len() == new.len() && set.new.iter().all(|node| set.old.contains(node));
        if old.is_empty() || stays {
            return set;
        }
        let copies = if replication.level == QuorumLevel::Quorum { replication.w } else { replication.n };
        set.may_lack_writes = old.len() - set.old.len() >= old.len().min(copies.into());
        set.is_blocked = set.may_lack_writes && !layout.accepts_loss();
        set.sources = set.old.len();
        if replication.level == QuorumLevel::Quorum && !layout.accepts_loss() {
            // So many meet every write quorum.
            set.sources = old.len().saturating_sub(replication.w.into()) + 1;
            // Nodes that were given up may still run in the old epoch. R of them would answer reads among themselves.
            let is_gone = |node| layout.holders().iter().all(|holder| holder.node != node);
            let gone = old.iter().filter(|member| is_gone(member.node)).count();
            set.is_blocked = set.sources > set.old.len() || gone >= replication.r.into();
        }
        set
    }

    /// Whether a node is a replica in either ring.
    pub(super) fn has(&self, node: NodeId) -> bool {
        self.new.contains(&node) || self.old.contains(&node)
    }
}

/// The replicas of each partition. A node's points depend on its id only, so a new disk moves nothing else.
fn place(members: &[RingMember], n: u8) -> Vec<Vec<&RingMember>> {
    let nodes =
        members.iter().map(|it| RingNode { zone: it.zone.clone(), ..RingNode::new(it.node.to_string()) });
    let Ok(ring) = Ring::new(nodes, Ring::POINTS) else { return vec![Vec::new(); 256] };
    let member = |node: &RingNode| {
        let id = NodeId(node.name.parse().ok()?);
        members.iter().find(|member| member.node == id)
    };
    let replicas = |partition| ring.owners(&[partition], n.into()).into_iter().filter_map(member).collect();
    (0..=u8::MAX).map(replicas).collect()
}
