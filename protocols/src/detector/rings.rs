//! Chooses the nodes that a node probes: all in a small cluster, its successors on a few rings in a large one.
//!
//! Each ring is a pseudo-random order of all nodes, the same on every node (Rapid §4.1). So each node is probed by a fixed number of
//! others, and the traffic of a node does not grow with the cluster.

use std::collections::{BTreeMap, BTreeSet};

use crate::prng::Prng;
use crate::small_code::CollectMap;
use crate::types::NodeId;

/// Up to this many nodes, each probes all others. Above, each probes its successors on this many rings.
const RINGS: usize = 10;

/// The nodes that `id` probes.
#[must_use]
pub fn subjects(id: NodeId, members: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let others = members.iter().copied().filter(|&member| member != id);
    if members.len() <= RINGS {
        return others.collect();
    }
    (0..RINGS as u64).filter_map(|ring| successor(ring, id, others.clone())).collect()
}

/// The [`subjects`] of every member. It sorts each ring once, instead of searching it for each member.
#[doc(hidden)]
#[must_use]
pub fn all_subjects(members: &BTreeSet<NodeId>) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
    if members.len() <= RINGS {
        return members.iter().map(|&id| (id, subjects(id, members))).collect_map();
    }
    let mut all = BTreeMap::<NodeId, BTreeSet<NodeId>>::new();
    for ring in 0..RINGS as u64 {
        let mut order: Vec<(u64, NodeId)> = members.iter().map(|&id| (place(ring, id), id)).collect();
        order.sort_unstable();
        for ((_, id), (_, next)) in order.iter().zip(order.iter().cycle().skip(1)) {
            all.entry(*id).or_default().insert(*next);
        }
    }
    all
}

fn place(ring: u64, node: NodeId) -> u64 {
    Prng::fork(ring, node.0).next_u64()
}

/// The node after `id` on a ring.
fn successor(ring: u64, id: NodeId, others: impl Iterator<Item = NodeId>) -> Option<NodeId> {
    let own = place(ring, id);
    // How far it is, once around the ring.
    others.min_by_key(|&other| (place(ring, other).wrapping_sub(own), other))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(size: u64) -> BTreeSet<NodeId> {
        (1..=size).map(NodeId).collect()
    }

    #[test]
    fn in_a_small_cluster_everybody_probes_everybody() {
        let members = cluster(10);
        assert_eq!(subjects(NodeId(4), &members).len(), 9);
        assert!(!subjects(NodeId(4), &members).contains(&NodeId(4)));
    }

    #[test]
    fn in_a_large_one_every_node_is_probed_by_about_ten() {
        let members = cluster(300);
        let mut observers: BTreeMap<NodeId, usize> = BTreeMap::new();
        for &member in &members {
            let subjects = subjects(member, &members);
            assert!((8..=10).contains(&subjects.len()));
            subjects.into_iter().for_each(|subject| *observers.entry(subject).or_default() += 1);
        }
        assert_eq!(observers.len(), 300);
        assert!(observers.values().all(|count| (7..=10).contains(count)), "{observers:?}");
    }

    #[test]
    fn the_subjects_of_all_are_those_that_each_computes() {
        for members in [0, 1, 2, 10, 11, 12, 300].map(cluster) {
            let each: BTreeMap<_, _> = members.iter().map(|&id| (id, subjects(id, &members))).collect();
            assert_eq!(all_subjects(&members), each);
        }
    }

    #[test]
    fn a_node_that_comes_changes_few_pairs() {
        let (before, after) = (cluster(100), cluster(101));
        let changed = before.iter().filter(|&&id| subjects(id, &before) != subjects(id, &after)).count();
        assert!(changed <= RINGS, "{changed} nodes probe others than before");
    }
}
