//! Ranks the nodes of each shard: by fitness, then by the number of shards that they lead, then by the ring.

use std::collections::BTreeSet;

use crate::shard::placement::{Placement, REPLICAS, ShardPlace};
use crate::small_code::SortCold;
use crate::types::NodeId;

impl Placement {
    /// Deals the leaders evenly. [`Placement::founding`] keeps the order of the ring, on which all releases agree without a cluster.
    #[doc(hidden)]
    pub fn deal_leaders(&mut self) {
        let unfit = BTreeSet::new();
        self.order_replicas(&self.ranked_targets(&unfit), &unfit);
    }

    /// Deals the leaders of the `demoted` hosts evenly to the others. Call it after [`Placement::advance`]. No replica moves.
    #[doc(hidden)]
    pub fn demote(&mut self, demoted: &BTreeSet<NodeId>, unfit: &BTreeSet<NodeId>) {
        if demoted.is_empty() {
            return;
        }
        let avoided = demoted | unfit;
        let mut targets = self.ranked_targets(unfit);
        self.level_leaders(&mut targets, &avoided);
        self.order_replicas(&targets, &avoided);
    }

    /// The nodes that each shard is to have, its leader first. An `unfit` host keeps its replicas, and others get its new ones.
    pub(super) fn ranked_targets(&self, unfit: &BTreeSet<NodeId>) -> Vec<Vec<NodeId>> {
        let mut targets = self.ring_owners(self.shards.len(), REPLICAS + unfit.len());
        for (target, place) in targets.iter_mut().zip(&self.shards) {
            self.substitute(target, place, unfit);
        }
        // Beginning with the usual leaders, a fence moves few besides those of the fenced host.
        for unfit in [&BTreeSet::new(), unfit] {
            self.level_leaders(&mut targets, unfit);
        }
        targets
    }

    /// Puts the replicas of each shard into the order of its target.
    pub(super) fn order_replicas(&mut self, targets: &[Vec<NodeId>], unfit: &BTreeSet<NodeId>) {
        for (place, target) in self.shards.iter_mut().zip(targets) {
            let rank = |node| target.iter().position(|it| *it == node).unwrap_or(target.len());
            place.replicas.sort_cold_by_key(|it| (it.leaves, unfit.contains(&it.node), rank(it.node)));
        }
    }

    /// Cuts the owners on the ring to the number of replicas. Later ones stand in for unfit ones that lack the shard.
    fn substitute(&self, owners: &mut Vec<NodeId>, place: &ShardPlace, unfit: &BTreeSet<NodeId>) {
        let later = owners.split_off(REPLICAS.min(owners.len()));
        let is_barred = |node: &NodeId| unfit.contains(node) && place.on(*node).is_none_or(|it| it.leaves);
        let zone = |node: &NodeId| Some(&self.hosts[node].zone).filter(|zone| !zone.is_empty());
        while let Some(barred) = owners.iter().position(is_barred) {
            let shares_zone = |node: &NodeId| {
                zone(node).is_some() && owners.iter().any(|it| !is_barred(it) && zone(it) == zone(node))
            };
            let free = later.iter().copied().filter(|it| !is_barred(it) && !owners.contains(it));
            let Some(best) = free.min_by_key(|it| (shares_zone(it), place.on(*it).is_none())) else { return };
            owners[barred] = best;
        }
    }

    /// Passes shards on until no leader is unfit, or has more for its weight than another node of the shard would get.
    fn level_leaders(&self, targets: &mut [Vec<NodeId>], unfit: &BTreeSet<NodeId>) {
        let nodes: Vec<NodeId> = self.hosts.keys().copied().collect();
        let index = |node: NodeId| nodes.partition_point(|it| *it < node);
        let mut led = vec![0_u64; nodes.len()];
        targets.iter().for_each(|target| led[index(target[0])] += 1);
        // Each change lowers the sum of the ranks, so this ends.
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for target in &mut *targets {
                led[index(target[0])] -= 1;
                let rank = |node: NodeId| {
                    let weight = u64::from(self.hosts[&node].weight.max(1));
                    (unfit.contains(&node), ((led[index(node)] + 1) << 20) / weight)
                };
                let best = (0..target.len()).min_by_key(|at| rank(target[*at])).unwrap_or_default();
                target.swap(0, best);
                led[index(target[0])] += 1;
                has_changed |= best != 0;
            }
        }
    }
}
