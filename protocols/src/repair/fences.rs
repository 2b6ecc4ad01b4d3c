//! Chooses the members to fence, so that the others have no broken link among them. It is a greedy vertex cover.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::NodeId;

/// The broken links between running members, and their duties in the first map.
#[derive(Clone, Debug)]
pub struct BrokenLinks {
    peers: BTreeMap<NodeId, BTreeSet<NodeId>>,
    leader: NodeId,
    voters: BTreeSet<NodeId>,
    /// Voters and witnesses.
    electors: BTreeSet<NodeId>,
}

impl BrokenLinks {
    /// A cluster whose links all work.
    #[must_use]
    pub fn new(leader: NodeId, voters: BTreeSet<NodeId>, witnesses: &BTreeSet<NodeId>) -> Self {
        Self { peers: BTreeMap::new(), leader, electors: &voters | witnesses, voters }
    }

    /// Adds a link. A link that fails in one direction is broken in both.
    pub fn add(&mut self, one: NodeId, other: NodeId) {
        if one != other {
            self.peers.entry(one).or_default().insert(other);
            self.peers.entry(other).or_default().insert(one);
        }
    }

    /// The members with a broken link.
    #[must_use]
    pub fn ends(&self) -> BTreeSet<NodeId> {
        self.peers.keys().copied().collect()
    }

    /// The members to fence. A quorum of the first map stays unfenced, even if that leaves a broken link.
    ///
    /// The member with most broken links goes first. Of equals, it is one without a vote, then one that was fenced `before`, then a follower.
    /// While the earlier fences cover all links, no other member is fenced. So a member that stops moves no fence.
    #[must_use]
    pub fn fences(&self, before: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let (ends, mut fenced) = (self.ends(), BTreeSet::new());
        let covers =
            |fenced: &BTreeSet<NodeId>| ends.difference(fenced).all(|it| self.peers[it].is_subset(fenced));
        if covers(before) && before.iter().all(|node| self.may_fence(*node, before)) {
            fenced = before & &ends;
        }
        self.cover(&ends, before, &mut fenced);
        if !covers(&fenced) {
            // Few electors may be fenced, and the links among them have no other end.
            fenced.clear();
            self.cover(&(&ends & &self.electors), before, &mut fenced);
            self.cover(&ends, before, &mut fenced);
        }
        fenced
    }

    /// The unfenced `members` whose links are worse than those of another one. Links that no fence covers count first.
    #[must_use]
    pub fn disadvantaged(&self, members: &BTreeSet<NodeId>, fenced: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let damage = |node: &NodeId| self.peers.get(node).map(|it| (it.difference(fenced).count(), it.len()));
        let least = members.difference(fenced).map(damage).min().flatten();
        let mut worse = BTreeSet::new();
        worse.extend(members.difference(fenced).copied().filter(|node| damage(node) > least));
        worse
    }

    /// Fences ends of the links `among` these members, and releases those whose peers are all fenced.
    fn cover(&self, among: &BTreeSet<NodeId>, before: &BTreeSet<NodeId>, fenced: &mut BTreeSet<NodeId>) {
        let open = among - fenced;
        let mut counts: Vec<(NodeId, usize)> =
            open.iter().map(|node| (*node, self.peers[node].intersection(&open).count())).collect();
        let rank = |(node, count): &&(NodeId, usize)| {
            let is_dispensable = (!self.electors.contains(node), !self.voters.contains(node));
            (*count, is_dispensable, before.contains(node), *node != self.leader)
        };
        while let Some(&(worst, _)) =
            counts.iter().filter(|(node, count)| *count > 0 && self.may_fence(*node, fenced)).max_by_key(rank)
        {
            fenced.insert(worst);
            counts.retain_mut(|(node, count)| {
                *count -= usize::from(self.peers[&worst].contains(node));
                *node != worst
            });
        }
        for node in among {
            if self.peers[node].is_subset(fenced) {
                fenced.remove(node);
            }
        }
    }

    fn may_fence(&self, node: NodeId, fenced: &BTreeSet<NodeId>) -> bool {
        let left = |of: &BTreeSet<NodeId>| of.difference(fenced).filter(|it| **it != node).count();
        !self.electors.contains(&node)
            || 2 * left(&self.electors) > self.electors.len() && left(&self.voters) > 0
    }
}
