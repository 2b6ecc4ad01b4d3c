//! Chooses leaders when only fenced voters of a group reach its majority. It does no I/O.
//!
//! An unfenced voter would lose such a group at each break of a flapping link. Transactions need links between the hosts of all shards.

use std::collections::BTreeSet;

use synod_protocols::NodeId;
use synod_protocols::shard::ShardPlace;

use crate::members::fencing::row::FenceRow;

/// Maximum number of links in the row. Further ones count as working.
const LINKS_MAX: usize = 256;

impl FenceRow {
    pub(crate) fn add_link(&mut self, one: NodeId, other: NodeId) {
        let link = (one.min(other), one.max(other));
        if let Err(at) = self.links.binary_search(&link) {
            self.links.insert(at, link);
            self.links.truncate(LINKS_MAX);
        }
    }

    /// The fenced voter that has to lead, because no other one can. It has the fewest broken links to unfenced `hosts`, and then to unfenced members.
    pub(crate) fn fenced_leader(&self, voters: &[NodeId], hosts: &BTreeSet<NodeId>) -> Option<NodeId> {
        let able = || voters.iter().copied().filter(|it| self.can_lead(*it, voters));
        if self.links.is_empty() || able().any(|it| !self.fenced.contains(&it)) {
            return None;
        }
        able().min_by_key(|node| {
            let own = self.links.iter().filter(|it| it.0 == *node || it.1 == *node);
            let ends = own.map(|it| if it.0 == *node { it.1 } else { it.0 });
            let unfenced = ends.filter(|it| !self.fenced.contains(it));
            (unfenced.clone().filter(|it| hosts.contains(it)).count(), unfenced.count())
        })
    }

    /// The fenced leader of each shard of a pool. A moving shard counts with its old voters, because the move may be stuck.
    pub fn fenced_leaders(&self, shards: &[ShardPlace]) -> Vec<Option<NodeId>> {
        let voters = |place: &ShardPlace| {
            let old = place.replicas.iter().filter(|it| place.moving.is_none() || it.since < place.epoch);
            old.map(|it| it.node).collect::<Vec<_>>()
        };
        let mut hosts = BTreeSet::new();
        hosts.extend(shards.iter().flat_map(voters));
        shards.iter().map(|place| self.fenced_leader(&voters(place), &hosts)).collect()
    }

    /// Whether `node` lacks a link to a fenced leader of the `shards`, while one of the `others` serves and reaches them all.
    pub fn misses_fenced_leader(&self, node: NodeId, others: &[NodeId], shards: &[ShardPlace]) -> bool {
        let leaders = self.fenced_leaders(shards);
        let reaches_all = |node: NodeId| leaders.iter().flatten().all(|it| self.has_link(node, *it));
        let serves =
            |node| [&self.fenced, &self.disadvantaged, &self.bad_disks].iter().all(|it| !it.contains(node));
        !reaches_all(node) && others.iter().any(|it| serves(it) && reaches_all(*it))
    }

    /// The unfenced host of a shard in a pool that has these `fenced_leaders`.
    pub fn leader_beside(&self, fenced_leaders: &[NodeId], voters: &[NodeId]) -> Option<NodeId> {
        let fits = |node: &NodeId| {
            !self.fenced.contains(node)
                && self.can_lead(*node, voters)
                && fenced_leaders.iter().all(|it| self.has_link(*node, *it))
        };
        voters.iter().copied().find(fits)
    }

    fn can_lead(&self, node: NodeId, voters: &[NodeId]) -> bool {
        let reached = voters.iter().filter(|it| self.has_link(node, **it)).count();
        2 * reached > voters.len() && !self.bad_disks.contains(&node)
    }

    pub fn has_link(&self, one: NodeId, other: NodeId) -> bool {
        self.links.binary_search(&(one.min(other), one.max(other))).is_err()
    }
}

#[cfg(test)]
mod tests {
    use synod_protocols::shard::{MoveReason, ShardReplica};

    use super::*;

    #[test]
    fn all_hosts_reach_the_leader_of_a_fenced_majority() {
        let [cut, free, near, far] = [0, 1, 2, 3].map(NodeId);
        let mut row = FenceRow { fenced: [near, far].into(), ..FenceRow::default() };
        let hosts = [cut, free].into();
        assert_eq!(row.fenced_leader(&[near, far], &hosts), None);
        for (one, other) in [(near, cut), (cut, near), (cut, far), (far, free)] {
            row.add_link(one, other);
        }
        assert_eq!(row.fenced_leader(&[far, near, free], &hosts), None);
        assert_eq!(row.fenced_leader(&[far, near, cut], &hosts), Some(near));
        assert_eq!(row.leader_beside(&[near], &[far, cut, free]), Some(free));
        row.bad_disks.insert(near);
        assert_eq!(row.fenced_leader(&[far, near, cut], &hosts), Some(far));
    }

    #[test]
    fn a_fenced_leader_rather_misses_a_member_without_shards_which_then_closes() {
        let [cut, host, spare, free, near, far] = [0, 1, 2, 3, 4, 5].map(NodeId);
        let mut row = FenceRow { fenced: [near, far].into(), ..FenceRow::default() };
        for (one, other) in [(near, cut), (far, cut), (far, host), (near, spare)] {
            row.add_link(one, other);
        }
        let mut shards = [[far, near, cut], [host, near, cut]].map(|nodes| {
            let replicas = nodes.map(|node| ShardReplica { node, since: 0, leaves: false }).to_vec();
            ShardPlace { replicas, epoch: 1, has_moved: true, moving: None }
        });
        assert_eq!(row.fenced_leaders(&shards), [Some(near), None]);
        shards[0].moving = Some(MoveReason::Repair);
        shards[0].replicas[0].leaves = true;
        shards[0].replicas.push(ShardReplica { node: free, since: 1, leaves: false });
        assert_eq!(row.fenced_leaders(&shards), [Some(near), None]);

        assert!(row.misses_fenced_leader(spare, &[free], &shards));
        assert!(!row.misses_fenced_leader(host, &[free], &shards));
        row.disadvantaged.insert(free);
        assert!(!row.misses_fenced_leader(spare, &[cut, free, far], &shards), "no node would serve");
    }
}
