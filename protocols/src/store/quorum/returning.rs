//! Decides whether the records of a disk count, when it is an older copy or was out of the ring.
//!
//! Such records may be last copies, or values whose tombstones are gone. The node sets them aside until it can rule out one of the two.

use crate::store::quorum::layout::RingMember;
use crate::store::quorum::record::Horizon;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::types::NodeId;

/// What a disk that joins the ring does with its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RejoinStep {
    Discard,
    Keep,
    AwaitPeers,
    AwaitOperator,
}

impl QuorumStore {
    /// Checks the disk against a new layout. No move ends before each holder has its last epoch on its disk.
    pub(super) fn check_layout(&mut self, epoch_before: u64) {
        let layout = &self.meta.layout;
        let is_due = self.has_place() && self.meta.since < layout.finished;
        let has_missed_a_move = is_due && layout.finished > epoch_before + 1;
        // The disk has discarded the records that the layout expects.
        let has_discarded = self.own_entry().is_some_and(|since| since < self.meta.since);
        let is_accepted = layout.accepts_older_copies && self.own_entry().is_some() && !self.is_set_aside();
        if is_accepted && self.meta.is_older_copy {
            self.meta.horizon = Some(Horizon(layout.epoch(), 0));
        }
        self.meta.is_older_copy =
            (self.meta.is_older_copy || has_missed_a_move || has_discarded) && !is_accepted;
        if epoch_before == 0 && self.has_place() {
            self.meta.horizon = Some(Horizon(1, 0));
        }
    }

    /// No generation ends without a durable report of each holder. So one that is two behind has an older copy of its disk.
    pub(super) fn check_generation(&mut self, generation: u64, out: &mut Effects) {
        if self.is_holder && generation > self.meta.generation.saturating_add(1) {
            self.meta.is_older_copy = true;
            self.place();
            self.store_meta(out);
            self.restart_work(false, out);
        }
    }

    /// Adopts the horizon of a holder, and notes whether tombstones may have gone without this disk.
    pub(super) fn check_horizon(&mut self, theirs: Horizon, out: &mut Effects) {
        self.knows_horizon = true;
        let own = self.meta.horizon;
        if own >= Some(theirs) {
            return;
        }
        let is_behind = self.is_behind(own, Some(theirs));
        let has_advanced = own.is_none_or(|own| theirs > Horizon(own.0, own.1.saturating_add(1)));
        let was_left_out = !self.has_place() && has_advanced && theirs.0 >= self.meta.since;
        self.meta.is_older_copy |= is_behind || was_left_out;
        self.meta.horizon = Some(theirs);
        if !self.is_unused {
            self.store_meta(out);
        }
        if is_behind {
            self.place();
            self.restart_work(false, out);
        }
    }

    /// Whether one horizon lacks two generations that the other saw in an earlier epoch.
    pub(super) fn is_behind(&self, one: Option<Horizon>, other: Option<Horizon>) -> bool {
        let (Some(one), Some(Horizon(epoch, generation @ 2..))) = (one, other) else { return false };
        epoch < self.epoch() && one < Horizon(epoch, generation - 1)
    }

    /// Whether the layout has this disk as a new member, and the node has not decided about its records yet.
    pub(super) fn is_set_aside(&self) -> bool {
        self.own_entry().is_some_and(|since| since > self.meta.since)
    }

    /// The next step of a disk that is set aside.
    pub(super) fn rejoin_step(&self) -> RejoinStep {
        let layout = &self.meta.layout;
        let keep_if = |is_accepted| if is_accepted { RejoinStep::Keep } else { RejoinStep::AwaitOperator };
        let is_empty = (0..=u8::MAX).all(|partition| self.table.tree.partition(partition).records == 0);
        let has_confirmed = |node: &NodeId| self.clean.contains(node);
        if self.own_entry() < Some(layout.finished) {
            // The ring has filled this disk, so this is a copy from before that.
            keep_if(layout.accepts_older_copies)
        } else if self.is_unused || (self.table.is_loaded() && is_empty) {
            RejoinStep::Discard
        } else if self.replicas.may_lack_writes() {
            keep_if(layout.accepts_loss())
        } else if self.meta.has_handed_over {
            RejoinStep::Discard
        } else if !self.is_eventual() {
            // The old ring has every completed write, unless it has lost disks that the layout still names.
            let is_spare = self.replicas.iter().all(|(_, set)| set.old.iter().all(has_confirmed));
            if is_spare { RejoinStep::Discard } else { RejoinStep::AwaitPeers }
        } else if !self.table.is_loaded() || !(self.knows_horizon || self.has_source_without_horizon()) {
            RejoinStep::AwaitPeers
        } else {
            keep_if(layout.accepts_older_copies || (self.knows_horizon && !self.meta.is_older_copy))
        }
    }

    /// Lets a disk that is set aside join, if it may. Returns whether it did. The caller stores that.
    pub(super) fn try_to_join(&mut self, out: &mut Effects) -> bool {
        let Some(since) = self.own_entry().filter(|_| self.is_set_aside()) else { return false };
        match self.rejoin_step() {
            RejoinStep::Discard => self.meta.kept_since = None,
            RejoinStep::Keep => {
                out.reached("store: a disk joined again with its records");
                self.meta.kept_since = Some(self.meta.valid_since());
            }
            RejoinStep::AwaitPeers | RejoinStep::AwaitOperator => return false,
        }
        (self.meta.since, self.meta.is_older_copy, self.meta.has_handed_over) = (since, false, false);
        self.meta.horizon = self.meta.horizon.filter(|_| self.knows_horizon);
        self.assume_role();
        self.begin_load(out);
        true
    }

    /// The epoch in which this node joined with this disk, if it is a holder.
    pub(super) fn own_entry(&self) -> Option<u64> {
        self.meta.layout.holders().iter().find(|it| self.is_own(it)).map(|it| it.since)
    }

    /// Whether this disk has been a holder, and the layout still names the one that took its place.
    pub(super) fn has_returned(&self) -> bool {
        let is_successor = |it: &RingMember| it.node == self.config.id && it.disk != self.config.disk;
        !self.is_unused && !self.meta.has_handed_over && self.meta.layout.holders().iter().any(is_successor)
    }

    /// Whether a source has reported and sent no horizon, as one of an earlier release does.
    fn has_source_without_horizon(&self) -> bool {
        let layout = &self.meta.layout;
        !self.knows_horizon
            && layout.previous().iter().any(|it| layout.has_records(it) && self.clean.contains(&it.node))
    }

    /// Whether the layout has this disk with its records, as a holder or in the earlier ring.
    fn has_place(&self) -> bool {
        let mut members = self.meta.layout.holders().iter().chain(self.meta.layout.previous());
        members.any(|it| self.is_own(it) && it.since == self.meta.since)
    }

    fn is_own(&self, member: &RingMember) -> bool {
        (member.node, member.disk) == (self.config.id, self.config.disk)
    }
}
