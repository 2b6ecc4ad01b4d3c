//! Chooses leaders when only fenced voters of a group reach its majority. It does no I/O.
//!
//! An unfenced voter would lose such a group at each break of a flapping link. Transactions need links between the hosts of all shards.

use synod_protocols::NodeId;

use crate::services::members::fencing::row::FenceRow;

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

    /// The fenced voter that has to lead, because no other one can. It has the fewest broken links to unfenced members.
    pub(crate) fn fenced_leader(&self, voters: &[NodeId]) -> Option<NodeId> {
        let able = || voters.iter().copied().filter(|it| self.can_lead(*it, voters));
        if self.links.is_empty() || able().any(|it| !self.fenced.contains(&it)) {
            return None;
        }
        able().min_by_key(|node| {
            let own = self.links.iter().filter(|it| it.0 == *node || it.1 == *node);
            own.filter(|it| !self.fenced.contains(&it.0) || !self.fenced.contains(&it.1)).count()
        })
    }

    /// The host of a shard in a pool that has these `fenced_leaders`.
    pub(crate) fn leader_beside(&self, fenced_leaders: &[NodeId], voters: &[NodeId]) -> Option<NodeId> {
        let fits = |node: &NodeId| {
            !self.fenced.contains(node)
                && self.can_lead(*node, voters)
                && fenced_leaders.iter().all(|it| self.has_link(*node, *it))
        };
        self.fenced_leader(voters).or_else(|| voters.iter().copied().find(fits))
    }

    fn can_lead(&self, node: NodeId, voters: &[NodeId]) -> bool {
        let reached = voters.iter().filter(|it| self.has_link(node, **it)).count();
        2 * reached > voters.len() && !self.bad_disks.contains(&node)
    }

    fn has_link(&self, one: NodeId, other: NodeId) -> bool {
        self.links.binary_search(&(one.min(other), one.max(other))).is_err()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_hosts_reach_the_leader_of_a_fenced_majority() {
        let [cut, free, near, far] = [0, 1, 2, 3].map(NodeId);
        let mut row = FenceRow { fenced: [near, far].into(), ..FenceRow::default() };
        assert_eq!(row.fenced_leader(&[near, far]), None);
        for (one, other) in [(near, cut), (cut, near), (cut, far), (far, free)] {
            row.add_link(one, other);
        }
        assert_eq!(row.fenced_leader(&[far, near, free]), None);
        assert_eq!(row.leader_beside(&[near], &[far, near, cut]), Some(near));
        assert_eq!(row.leader_beside(&[near], &[far, cut, free]), Some(free));
        row.bad_disks.insert(near);
        assert_eq!(row.fenced_leader(&[far, near, cut]), Some(far));
    }
}
