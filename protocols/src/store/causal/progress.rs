//! Compares the writes of a replica with those of the members, for its status.

use crate::store::causal::command::CausalStatus;
use crate::store::causal::peer::{IDLE_TICKS, OtherReplica, SILENCE_TICKS};
use crate::store::causal::state::{Causal, ReplicaPhase, union};
use crate::store::version::VersionVector;

impl Causal {
    pub(super) fn note_progress(&mut self) {
        let is_level = |peer: &OtherReplica| peer.first.as_ref().is_some_and(|it| self.applied.includes(it));
        // The first member that reports may have a new disk too, so the others get time.
        let is_awaited =
            |peer: &OtherReplica| !is_level(peer) && (self.tick < IDLE_TICKS || peer.is_alive(self.tick));
        let has_source = self.peers.is_empty() || self.peers.values().any(is_level);
        self.status.has_caught_up |= has_source && !self.other_members().any(|(_, peer)| is_awaited(peer));
        self.recent = [std::mem::take(&mut self.recent[1]), self.durable.clone()];
        let mut known = union(self.reachable_members());
        known.join(&self.durable);
        if self.durable.includes(&self.target.0) || !known.includes(&self.target.0) {
            self.target = (known, self.tick);
        }
    }

    pub(super) fn report_status(&self) -> CausalStatus {
        let excess = |of: &VersionVector, over: &VersionVector| {
            let counts = of.dots().iter().map(|dot| dot.counter.saturating_sub(over.counter(dot.actor)));
            counts.fold(0, u64::saturating_add)
        };
        let silent = self.other_members().filter(|(_, peer)| !peer.is_alive(self.tick));
        let may_catch_up = self.tick < SILENCE_TICKS || self.reachable_members().next().is_some();
        let is_outdated = self.phase == ReplicaPhase::Outdated;
        CausalStatus {
            is_outdated,
            is_behind: !is_outdated
                && (!self.status.has_caught_up && may_catch_up || self.tick > self.target.1 + SILENCE_TICKS),
            has_last_copy: self.phase != ReplicaPhase::Running
                || !union(self.reachable_members()).includes(&self.recent[0]),
            log_bytes: self.log.bytes as u64,
            missing: excess(&union(self.peers.values()), &self.applied),
            unreplicated: excess(&self.applied, &union(self.other_members().map(|(_, peer)| peer))),
            is_copying: self.import.is_some() || self.merge.is_some(),
            unreachable: silent.map(|(node, _)| node).collect(),
            ..self.status.clone()
        }
    }
}
