//! Adopts layouts, follows which peers answer, and reports how far a move has come at this node.

use std::collections::BTreeSet;

use crate::store::quorum::layout::Layout;
use crate::store::quorum::message::MessageBody;
use crate::store::quorum::placement::ReplicaTable;
use crate::store::quorum::record::Horizon;
use crate::store::quorum::returning::RejoinStep;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::status::StoreStatus;
use crate::store::quorum::tasks::{RecordSweep, RequestPhase, ScanPurpose};
use crate::types::{NodeId, Timestamp};

/// A peer counts as down after so many report intervals without a message.
const SILENT_INTERVALS: u32 = 3;

impl QuorumStore {
    /// Goes to a later epoch. Nothing that was found out in the earlier one counts any more.
    pub(super) fn adopt(&mut self, layout: Layout, out: &mut Effects) {
        if layout.epoch() <= self.epoch() {
            return;
        }
        let was_holder = self.is_holder;
        let epoch_before = self.epoch();
        self.meta.has_handed_over |= was_holder && !self.is_member() && layout.finished == epoch_before + 1;
        (self.meta.layout, self.meta.generation, self.meta.relayed) = (layout, 0, 0);
        self.knows_horizon = false;
        self.clean.clear();
        self.check_layout(epoch_before);
        self.place();
        let has_joined = self.try_to_join(out);
        self.store_meta(out);
        self.restart_work(was_holder && !has_joined, out);
    }

    /// Ends the work in the background, and begins the requests again, after the layout or this node's part in it has changed.
    pub(super) fn restart_work(&mut self, was_holder: bool, out: &mut Effects) {
        self.scans.retain(|_, scan| matches!(scan.purpose, ScanPurpose::Load));
        (self.comparison, self.sweep) = (None, RecordSweep::default());
        self.copied.clear();
        self.candidates.clear();
        self.clean.clear();
        self.due = self.missing_sources();
        self.due.extend(&self.uncompared);
        // The layout arrives before the requests that are sent again. It was decided elsewhere, so it need not be durable here.
        for peer in self.peers() {
            self.send_layout(peer, out);
        }
        let has_stayed = was_holder && self.is_holder;
        for id in self.request_ids() {
            let Some(mut request) = self.take(id).filter(|request| !request.is_background()) else {
                continue;
            };
            match request.phase {
                RequestPhase::Repairing => {}
                RequestPhase::Reading => self.read_again(request, out),
                // Generations have not waited for this request, so its versions may be older than a collected tombstone.
                RequestPhase::Writing { .. } if !has_stayed => self.give_up(&request, out),
                RequestPhase::Numbering | RequestPhase::Forwarded { .. } | RequestPhase::Writing { .. } => {
                    out.reached("store: a write went on in a new epoch");
                    request.generation = 0;
                    request.enter(request.phase.clone());
                    self.advance(id, request, out);
                }
            }
        }
        self.restart_syncs(out);
    }

    /// Derives the replicas and the peers from the layout.
    pub(super) fn place(&mut self) {
        self.replicas = ReplicaTable::new(&self.meta.layout, self.config.replication);
        self.assume_role();
        let heard = |peer| (peer, self.heard.get(&peer).copied().unwrap_or(self.now));
        self.heard = self.peers().into_iter().map(heard).collect();
        self.silent.retain(|peer| self.heard.contains_key(peer));
        self.uncompared.retain(|peer| self.heard.contains_key(peer));
    }

    /// Derives whether this node's records count.
    pub(super) fn assume_role(&mut self) {
        self.is_holder = self.own_entry().is_some() && !self.meta.is_older_copy && !self.is_set_aside();
        self.is_unused &= !self.is_holder;
        if self.is_holder && !self.meta.layout.is_moving() && self.meta.horizon.is_none() {
            self.meta.horizon = Some(Horizon(self.epoch(), self.meta.generation));
        }
    }

    /// Joins the ring once the disk may, and notes when the node has caught up.
    pub(super) fn follow_progress(&mut self, out: &mut Effects) {
        if !self.is_holder && self.try_to_join(out) {
            self.store_meta(out);
            self.restart_work(false, out);
        }
        if !self.has_caught_up && self.is_holder && self.table.is_loaded() {
            self.has_caught_up = self.uncompared.iter().all(|peer| self.is_down(*peer));
        }
    }

    /// Lets the node with the earlier epoch get the later layout.
    pub(super) fn on_other_epoch(&mut self, from: NodeId, epoch: u64, out: &mut Effects) {
        if from == self.config.id {
            return;
        }
        if epoch < self.epoch() {
            self.send_layout(from, out);
        } else {
            self.send_early(from, MessageBody::Report { is_clean: false, awaits_comparison: true }, out);
        }
    }

    pub(super) fn hear_from(&mut self, peer: NodeId) {
        let Some(heard) = self.heard.get_mut(&peer) else { return };
        *heard = self.now;
        if self.silent.remove(&peer) {
            self.due.insert(peer);
        }
    }

    /// Whether a peer is silent, and has been for longer than a slow answer takes.
    pub(super) fn is_down(&self, peer: NodeId) -> bool {
        let is_long_ago = |at: &Timestamp| self.now.since(*at) >= 2 * self.config.report_interval;
        self.silent.contains(&peer) && self.heard.get(&peer).is_some_and(is_long_ago)
    }

    pub(super) fn find_silent_peers(&mut self) {
        let limit = SILENT_INTERVALS * self.config.report_interval;
        self.silent
            .extend(self.heard.iter().filter(|(_, at)| self.now.since(**at) > limit).map(|(peer, _)| peer));
        for peer in self.peers() {
            if self.is_down(peer) {
                self.uncompared.insert(peer);
                self.compared_by.remove(&peer);
            }
        }
    }

    /// The old replicas of the partitions for which this node has not copied from enough of them.
    pub(super) fn missing_sources(&self) -> BTreeSet<NodeId> {
        let me = self.config.id;
        let is_copied = |node: &&NodeId| **node == me || self.copied.contains(node);
        let own =
            self.replicas.iter().map(|(_, set)| set).filter(|set| self.is_holder && set.new.contains(&me));
        let open = own.filter(|set| set.old.iter().filter(is_copied).count() < set.sources);
        open.flat_map(|set| set.old.iter().filter(|node| !is_copied(node))).copied().collect()
    }

    pub(super) fn status(&self) -> StoreStatus {
        let (hints, hint_bytes) = self.hints();
        let waits_for: Vec<NodeId> = self.missing_sources().into_iter().collect();
        let lacks_sources = self.replicas.iter().any(|(_, set)| set.is_blocked);
        let is_loaded = self.table.is_loaded();
        let has_handed_over = self.is_member() || hints == 0;
        let (is_set_aside, is_excluded) =
            (self.is_set_aside(), self.own_entry().is_some() && !self.is_holder);
        let awaits_operator = || self.rejoin_step() == RejoinStep::AwaitOperator && !lacks_sources;
        let is_replicated = hints == 0 && self.peers().iter().all(|peer| self.compared_by.contains(peer));
        let mut status = StoreStatus {
            layout: self.meta.layout.clone(),
            disk: self.config.disk,
            is_loaded,
            is_done: is_loaded && waits_for.is_empty() && !lacks_sources && has_handed_over && !is_excluded,
            waits_for,
            lacks_sources,
            may_lack_writes: self.replicas.may_lack_writes(),
            is_older_copy: if is_set_aside { awaits_operator() } else { is_excluded },
            is_set_aside,
            has_caught_up: self.has_caught_up && self.is_holder,
            has_last_copy: self.is_eventual()
                && (is_set_aside || self.has_returned() || (self.is_holder && !is_replicated)),
            unreachable: self.peers().into_iter().filter(|peer| self.is_down(*peer)).collect(),
            hints,
            hint_bytes,
            counters: self.counters,
            ..StoreStatus::default()
        };
        for partition in (0..=u8::MAX).filter(|partition| self.is_replica(*partition)) {
            let summary = self.table.tree.partition(partition);
            status.keys += summary.records - summary.tombstones;
            status.tombstones += summary.tombstones;
            status.bytes += summary.bytes;
        }
        status
    }

    fn send_layout(&mut self, to: NodeId, out: &mut Effects) {
        self.send_early(to, MessageBody::Layout(Box::new(self.meta.layout.clone())), out);
    }
}
