//! Chooses the nodes that a request asks, and decides whether their answers suffice.
//!
//! | | `quorum` | `eventual` |
//! |---|---|---|
//! | read | R of each ring | R of the new ring or stand-ins, and up to R of the old ring that answer |
//! | write | W of each ring | W of the new ring or stand-ins |

use crate::store::quorum::message::MessageBody;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{ActorCheck, KeyRequest, RequestPhase};
use crate::store::version::Conflicts;
use crate::types::NodeId;

impl QuorumStore {
    /// How many nodes have answered and how many have to, unless the phase has enough.
    pub(super) fn shortfall(&self, request: &KeyRequest) -> Option<(usize, usize)> {
        let set = self.replica_set(&request.key);
        let is_reading = request.phase == RequestPhase::Reading;
        let needed = if is_reading { request.r } else { request.w };
        let answered = |nodes: &[NodeId]| nodes.iter().filter(|node| request.has_answer_of(**node)).count();
        if self.is_lost(request.key.partition()) {
            return Some((0, needed.max(1)));
        }
        if is_reading && request.actor_check == ActorCheck::Reading {
            let is_awaited = |node: &NodeId| self.is_usable(request, *node) && !request.has_answer_of(*node);
            return set
                .new
                .iter()
                .chain(&set.old)
                .any(is_awaited)
                .then(|| (answered(&set.new), set.new.len()));
        }
        let (mut new, mut old) = ((answered(&set.new), needed), (answered(&set.old), 0));
        if request.is_background() {
            // All replicas, and no stand-in.
        } else if self.is_eventual() {
            new.0 = request.answers.len();
            if is_reading {
                // A stand-in answers at once and knows little, so it does not take the place of a replica that works.
                let usable =
                    |nodes: &[NodeId]| nodes.iter().filter(|node| self.is_usable(request, **node)).count();
                old.1 = needed.min(usable(&set.old));
                if answered(&set.new) < needed.min(usable(&set.new)) {
                    new.0 = answered(&set.new);
                }
            }
        } else if self.meta.layout.is_moving() {
            old.1 = if self.meta.layout.accepts_loss() { needed.min(set.old.len()) } else { needed };
        }
        [new, old].into_iter().filter(|(has, needs)| has < needs).max_by_key(|(has, needs)| needs - has)
    }

    /// Sends the phase's question to each node that should have it and was not asked yet.
    pub(super) fn ask_replicas(&mut self, id: u64, request: &mut KeyRequest, out: &mut Effects) {
        for node in self.targets(request) {
            if request.asked.contains(&node) || request.has_answer_of(node) {
                continue;
            }
            request.asked.push(node);
            let key = request.key.key();
            if let RequestPhase::Writing { after, .. } = request.phase {
                let (versions, generation) = (request.versions.clone(), request.generation);
                self.send(node, MessageBody::Put { id, key, versions, generation }, after, out);
            } else {
                let wants_ticket = request.write.is_some()
                    && self.config.replication.conflicts == Conflicts::Siblings
                    && !self.numbers_writes_of(&request.key);
                self.send_early(node, MessageBody::Get { id, key, wants_ticket }, out);
            }
        }
    }

    /// Whether a node has answered or can be expected to.
    pub(super) fn is_usable(&self, request: &KeyRequest, node: NodeId) -> bool {
        request.has_answer_of(node) || !(self.silent.contains(&node) || request.refused.contains(&node))
    }

    /// Replicas are asked even if they seem to be down, so a wrong suspicion costs nothing.
    fn targets(&self, request: &KeyRequest) -> Vec<NodeId> {
        let (set, me) = (self.replica_set(&request.key), self.config.id);
        let is_reading = request.phase == RequestPhase::Reading;
        let is_local = is_reading && request.r == 1 && !self.meta.layout.is_moving();
        if is_local && self.numbers_writes_of(&request.key) && !request.refused.contains(&me) {
            return vec![me];
        }
        let mut targets = set.new.clone();
        if request.is_background() {
            return targets;
        }
        if is_reading || !self.is_eventual() {
            targets.extend(set.old.iter().filter(|node| !set.new.contains(node)));
        }
        if self.is_eventual() {
            let wanted = if is_reading { request.r } else { set.new.len() };
            let usable = set.new.iter().filter(|node| self.is_usable(request, **node)).count();
            targets.extend(self.stand_ins(request).take(wanted.saturating_sub(usable)));
        }
        targets
    }

    /// The members that can stand in for a replica: this node first, then in an order that spreads the partitions.
    fn stand_ins(&self, request: &KeyRequest) -> impl Iterator<Item = NodeId> {
        let (members, me) = (self.meta.layout.members(), self.config.id);
        let (before, after) = members.split_at(usize::from(request.key.partition()) % members.len().max(1));
        let others = after.iter().chain(before).map(|member| member.node).filter(move |node| *node != me);
        let replicas = &self.replica_set(&request.key).new;
        let all = self.is_member().then_some(me).into_iter().chain(others);
        all.filter(move |node| !replicas.contains(node) && self.is_usable(request, *node))
    }
}
