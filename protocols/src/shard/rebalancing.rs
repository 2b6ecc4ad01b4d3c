//! Chooses the shards that move next, so that the placement approaches the ring.
//!
//! A move adds at most one node to a shard. Only repairs begin while a host is unreachable, so a restart moves nothing.

use std::collections::BTreeSet;

use crate::shard::placement::{MoveReason, Placement, REPLICAS, ShardPlace, ShardReplica};
use crate::types::NodeId;

/// Maximum number of removed hosts that are told what to erase, should they come back.
const REMEMBERED: usize = 64;

/// One step of a shard towards the nodes that the ring gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Move {
    /// Why.
    pub reason: MoveReason,
    /// The shard.
    pub shard: u32,
    /// The node that gives its replica up.
    pub from: Option<NodeId>,
    /// The node that gets one.
    pub to: Option<NodeId>,
}

impl Placement {
    /// Begins moves until `most` are under way, and redirects those that cannot end. `up` are the nodes that can be reached.
    ///
    /// The `unfit` hosts lead nothing and get no replica. The `slow` moves hold up only others to the same node.
    pub fn advance(&mut self, up: &BTreeSet<NodeId>, most: usize, unfit: &BTreeSet<NodeId>, slow: &[Move]) {
        self.forget_hosts();
        let targets = self.ranked_targets(unfit);
        (0..targets.len()).for_each(|shard| self.redirect(shard, up, unfit));
        let mut running = self.moves();
        // A shard without a majority cannot move, and must not hold up the others.
        running.retain(|it| can_decide(&self.shards[it.shard as usize], up));
        let mut moves = if self.awaited(up).next().is_none() {
            self.next_moves(&targets, up, unfit)
        } else {
            self.next_repairs(up, unfit)
        };
        moves.retain(|next| {
            let is_erased = |node| !self.hosts[&node].leftovers.contains(&next.shard);
            next.to.is_none_or(is_erased) && can_decide(&self.shards[next.shard as usize], up)
        });
        for next in moves {
            if running.iter().filter(|it| it.to == next.to || !slow.contains(it)).count() < most {
                self.begin(next);
                running.push(next);
            }
        }
        self.order_replicas(&targets, unfit);
    }

    /// Dismisses hosts that are lost in this view, unless shards would be left with fewer replicas. Returns whether there are enough other hosts.
    #[doc(hidden)]
    pub fn replace_hosts(&mut self, view: u64, lost: &BTreeSet<NodeId>, up: &BTreeSet<NodeId>) -> bool {
        let has_spare = up.difference(lost).filter(|node| self.wants(**node)).count() >= REPLICAS;
        if has_spare {
            lost.iter().for_each(|node| self.dismiss(view, *node));
        }
        has_spare
    }

    /// The hosts for which all moves but repairs wait.
    pub fn awaited(&self, up: &BTreeSet<NodeId>) -> impl Iterator<Item = NodeId> {
        let awaited = self.hosts.iter().filter(|(node, host)| host.is_wanted() && !up.contains(node));
        awaited.map(|(node, _)| *node)
    }

    /// The moves that are under way.
    #[must_use]
    pub fn moves(&self) -> Vec<Move> {
        let of = |(shard, place): (u32, &ShardPlace)| {
            let from = place.replicas.iter().find(|it| it.leaves).map(|it| it.node);
            let to = place.replicas.iter().find(|it| it.since == place.epoch).map(|it| it.node);
            Some(Move { reason: place.moving?, shard, from, to })
        };
        (0..).zip(&self.shards).filter_map(of).collect()
    }

    /// The moves that have not begun yet, and the placement after the last one, for as long as these hosts are `unfit`.
    #[must_use]
    pub fn forecast(&self, up: &BTreeSet<NodeId>, unfit: &BTreeSet<NodeId>) -> (Vec<Move>, Self) {
        let (mut all, mut future, targets) = (Vec::new(), self.clone(), self.ranked_targets(unfit));
        loop {
            for Move { shard, .. } in future.moves() {
                future.settle(shard, future.shards[shard as usize].epoch);
            }
            let moves = future.next_moves(&targets, up, unfit);
            if moves.is_empty() {
                future.order_replicas(&targets, unfit);
                return (all, future);
            }
            moves.iter().for_each(|next| future.begin(*next));
            all.extend(moves);
        }
    }

    /// Forgets hosts that have left and keep nothing.
    fn forget_hosts(&mut self) {
        let keeping: BTreeSet<NodeId> =
            self.shards.iter().flat_map(|place| &place.replicas).map(|replica| replica.node).collect();
        let idle = self.hosts.iter().filter(|(node, _)| !keeping.contains(node));
        let left: BTreeSet<(u64, NodeId)> =
            idle.filter_map(|(node, host)| Some((host.left?, *node))).collect();
        for (age, (_, node)) in left.into_iter().rev().enumerate() {
            if age >= REMEMBERED || self.hosts[&node].leftovers.is_empty() {
                self.hosts.remove(&node);
            }
        }
    }

    /// A move that needs a node which may never answer takes that node out instead.
    fn redirect(&mut self, shard: usize, up: &BTreeSet<NodeId>, unfit: &BTreeSet<NodeId>) {
        let place = &self.shards[shard];
        let is_lost = |it: &ShardReplica| {
            let is_arriving = it.since == place.epoch;
            !self.wants(it.node) && (!up.contains(&it.node) || is_arriving)
                || is_arriving && unfit.contains(&it.node)
        };
        let is_stuck = place.moving.is_some() && place.replicas.iter().any(|it| !it.leaves && is_lost(it));
        // Without most of its nodes the shard waits. One that returns must not have to erase its replica.
        if is_stuck && 2 * place.replicas.iter().filter(|it| is_lost(it)).count() <= place.replicas.len() {
            let replicas =
                place.replicas.iter().map(|it| ShardReplica { leaves: is_lost(it), ..*it }).collect();
            self.shards[shard] =
                ShardPlace { replicas, epoch: place.epoch + 1, moving: Some(MoveReason::Repair), ..*place };
        }
    }

    /// The next move of each shard that rests in the wrong place, the most urgent ones first.
    fn next_moves(
        &self,
        targets: &[Vec<NodeId>],
        up: &BTreeSet<NodeId>,
        unfit: &BTreeSet<NodeId>,
    ) -> Vec<Move> {
        let reason_to_leave = |node| match (self.wants(node), up.contains(&node)) {
            (true, _) => MoveReason::Balance,
            (false, true) => MoveReason::Drain,
            (false, false) => MoveReason::Repair,
        };
        let next = |(shard, (place, target)): (u32, (&ShardPlace, &Vec<NodeId>))| {
            let missing = target.iter().copied().filter(|node| place.on(*node).is_none());
            let to = missing.min_by_key(|node| unfit.contains(node));
            if to.is_some_and(|node| unfit.contains(&node)) {
                return None;
            }
            if place.replicas.len() < target.len() {
                return Some(Move { reason: MoveReason::Repair, shard, from: None, to });
            }
            let surplus = place.voters().filter(|node| !target.contains(node));
            let (reason, from) = surplus.map(|node| (reason_to_leave(node), node)).min()?;
            Some(Move { reason, shard, from: Some(from), to })
        };
        let resting =
            (0..).zip(self.shards.iter().zip(targets)).filter(|(_, (place, _))| place.moving.is_none());
        let mut moves: Vec<Move> = resting.filter_map(next).collect();
        moves.sort_unstable();
        moves
    }

    /// The next repairs, with other hosts in place of those that cannot be reached.
    fn next_repairs(&self, up: &BTreeSet<NodeId>, unfit: &BTreeSet<NodeId>) -> Vec<Move> {
        let mut barred = unfit.clone();
        barred.extend(self.awaited(up));
        let mut moves = self.next_moves(&self.ranked_targets(&barred), up, &barred);
        moves.retain(|it| it.reason == MoveReason::Repair);
        moves
    }

    fn begin(&mut self, Move { reason, shard, from, to }: Move) {
        let place = &mut self.shards[shard as usize];
        place.epoch += 1;
        place.moving = Some(reason);
        place.replicas.iter_mut().for_each(|replica| replica.leaves = Some(replica.node) == from);
        place.replicas.extend(to.map(|node| ShardReplica { node, since: place.epoch, leaves: false }));
    }

    fn wants(&self, node: NodeId) -> bool {
        self.hosts.get(&node).is_some_and(|host| host.is_wanted())
    }
}

/// Whether a majority of a shard's nodes can be reached.
fn can_decide(place: &ShardPlace, up: &BTreeSet<NodeId>) -> bool {
    2 * place.replicas.iter().filter(|replica| up.contains(&replica.node)).count() > place.replicas.len()
}
