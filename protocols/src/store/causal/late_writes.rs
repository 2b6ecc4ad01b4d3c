//! Keeps a write from undoing a delete of last-writer-wins whose tombstone is gone.
//!
//! Tombstones do not wait for removed nodes and replaced disks. A value from there is *late* unless its stamp is above those of all
//! removed tombstones. A replica that had the tombstones knows whether it lost, so its snapshot is taken. Any other becomes outdated.

use crate::protocol::Outbox;
use crate::store::causal::peer::{OtherReplica, SILENCE_TICKS, SnapshotMerge};
use crate::store::causal::record::{COLLECTED, CausalRecord, CollectedTombstones, Update, winner};
use crate::store::causal::state::{Causal, ReplicaPhase};
use crate::store::version::{Dot, Sibling};
use crate::types::NodeId;

/// The intervals that a replica with a late write gets to catch up or become outdated, before others copy its snapshot.
const PAUSE_TICKS: u64 = 4 * SILENCE_TICKS;

impl Causal {
    pub(super) fn is_late(&self, update: &Update) -> bool {
        !self.admitted.covers(update.dot)
            && matches!(update.adds, Some((stamp, Some(_))) if stamp <= self.fence.collected.stamp)
    }

    /// Whether a queued removal may make this write late. A pull brings it again.
    pub(super) fn awaits_removal(&self, update: &Update) -> bool {
        !self.admitted.covers(update.dot) && self.fence.queued.contains_key(&update.key)
    }

    pub(super) fn note_late_write(&mut self, from: NodeId, dot: Dot) {
        if self.peers.get_mut(&from).is_some_and(|peer| peer.late.replace(dot) != Some(dot)) {
            self.fence.paused_until = self.tick + PAUSE_TICKS;
        }
    }

    pub(super) fn has_late_write(&self, peer: &OtherReplica) -> bool {
        peer.late.is_some_and(|dot| peer.clock.covers(dot) && !self.admitted.covers(dot))
    }

    pub(super) fn may_copy_from(&self, peer: &OtherReplica) -> bool {
        self.tick >= self.fence.paused_until || peer.clock.includes(&self.fence.collected.dots)
    }

    /// If `update` removes a tombstone that wins, records it and drops the values in `left`, which it has defeated.
    pub(super) fn apply_removal(&mut self, update: &Update, left: &mut Vec<Sibling>, out: &mut Outbox<Self>) {
        if self.fence.queued.get(&update.key) == Some(&update.dot) {
            self.fence.queued.remove(&update.key);
        }
        let removed = winner(self.siblings(&update.key)).filter(|it| update.replaces.contains(&it.dot));
        let Some(&Sibling { dot, stamp, .. }) = removed else { return };
        self.add_collected(CollectedTombstones { dots: vec![dot].into(), stamp }, out);
        if !left.is_empty() {
            // After a crash, their writes must not be applied again without the tombstone.
            self.write_checkpoint(out);
            left.retain(|sibling| sibling.value.is_none());
        }
    }

    /// Notes whether a late value would win among the merged siblings of a key.
    pub(super) fn check_key(&mut self, merged: &[Sibling]) {
        let Some(SnapshotMerge { clock, check: Some(check), .. }) = &mut self.merge else { return };
        let Some(last) = winner(merged).filter(|it| it.value.is_some()) else { return };
        let (own, source) = (&self.fence.collected, &check.collected);
        check.is_own_late |=
            !clock.covers(last.dot) && last.stamp <= source.stamp && !self.applied.includes(&source.dots);
        check.is_source_late |=
            !self.applied.covers(last.dot) && last.stamp <= own.stamp && !clock.includes(&own.dots);
    }

    /// Begins or refuses the merge, once its check has ended or if it needs none. No task may be queued.
    pub(super) fn end_check(&mut self, out: &mut Outbox<Self>) {
        let Some(SnapshotMerge { clock, check: Some(check), has_ended, .. }) = &self.merge else { return };
        let is_safe = clock.includes(&self.fence.collected.dots)
            && (self.applied.includes(&check.collected.dots) || clock.includes(&self.applied));
        if !(*has_ended || is_safe || self.fence.is_lifted) {
            return;
        }
        let Some(SnapshotMerge { clock, check: Some(check), .. }) = self.merge.take() else { return };
        self.fence.is_lifted &= is_safe;
        if check.is_own_late {
            out.reached("causal: a replica is outdated");
            self.phase = ReplicaPhase::Outdated;
            self.delete_pages(out);
        } else if check.is_source_late {
            (self.fence.paused_until, self.has_news) = (self.tick + PAUSE_TICKS, true);
            self.delete_pages(out);
        } else {
            self.add_collected(check.collected, out);
            self.merge = Some(SnapshotMerge { clock, ..SnapshotMerge::default() });
            self.write_checkpoint(out);
        }
    }

    pub(super) fn accept_late_writes(&mut self) {
        if self.phase == ReplicaPhase::Outdated {
            (self.phase, self.fence.is_lifted) = (ReplicaPhase::Running, true);
        }
    }

    fn add_collected(&mut self, mut more: CollectedTombstones, out: &mut Outbox<Self>) {
        more.dots.join(&self.fence.collected.dots);
        more.stamp = more.stamp.max(self.fence.collected.stamp);
        if more != self.fence.collected {
            out.put(COLLECTED, CausalRecord::Collected(more.clone()));
            self.fence.collected = more;
        }
    }
}
