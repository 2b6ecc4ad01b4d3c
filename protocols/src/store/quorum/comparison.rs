//! Anti-entropy: a replica compares its Merkle tree with a peer's, and fetches the keys that differ.
//!
//! The same comparison repairs in the background, fills a new replica and carries out a sync. A node runs one at a time, so a new replica
//! fetches each key once, and finds little at its second source.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::store::quorum::command::KeyPosition;
use crate::store::quorum::merkle::{DigestKind, Subtree, digest_with_values};
use crate::store::quorum::message::MessageBody;
use crate::store::quorum::record::KeyRange;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{
    ComparisonStep, KeyAction, MergeSource, OpenStep, ScanPurpose, TreeComparison,
};
use crate::store::version::Versions;
use crate::types::{NodeId, WriteId};

/// Maximum number of questions in flight.
const STEPS_MAX: usize = 8;
/// No further question is sent while so many fetched keys wait for their records.
const MERGES_MAX: usize = 1_024;
/// Maximum number of scans, beyond which peers' questions are dropped. They ask again.
const SCANS_MAX: usize = 64;
/// Up to this number of keys, their digests cost less than two more levels of the tree.
const SMALL_PARTITION: u64 = 32;

impl QuorumStore {
    /// Marks the comparisons that are due, and asks again where an answer is late.
    pub(super) fn schedule_comparisons(&mut self, out: &mut Effects) {
        self.postponed.clear();
        self.due.extend(self.missing_sources());
        if self.next_repair <= self.now {
            self.next_repair = self.now.after(self.config.repair_interval);
            let peers = self.peers();
            if let Some(&peer) = peers.iter().find(|peer| **peer > self.last_repaired).or(peers.first()) {
                self.last_repaired = peer;
                self.due.insert(peer);
            }
        }
        let Some(comparison) = &mut self.comparison else { return };
        let (peer, mut late) = (comparison.peer, Vec::new());
        for (body, at) in comparison.open.values_mut().filter_map(|step| step.sent.as_mut()) {
            if self.now.since(*at) >= self.config.retry_interval {
                *at = self.now;
                late.push(body.clone());
            }
        }
        if self.silent.contains(&peer) && !late.is_empty() {
            return self.abandon_comparison();
        }
        late.into_iter().for_each(|body| self.send_early(peer, body, out));
    }

    /// Ends the comparison if it is complete, begins the next one, and sends questions while there is room.
    pub(super) fn continue_comparison(&mut self, out: &mut Effects) {
        if let Some(done) =
            self.comparison.take_if(|it| it.todo.is_empty() && it.open.is_empty() && it.merging == 0)
        {
            self.counters.comparisons += 1;
            self.copied.insert(done.peer);
            self.uncompared.remove(&done.peer);
            self.on_compared(done.peer, done.id, out);
            if self.meta.layout.is_moving() && self.missing_sources().is_empty() {
                out.reached("store: a replica has copied its keys");
            }
        }
        if self.comparison.is_none() && !self.due.is_empty() && self.table.is_loaded() && self.is_holder {
            let is_ready = |peer: &&NodeId| !self.silent.contains(peer) && !self.postponed.contains(peer);
            let in_turn = self.due.range(self.last_compared.next()..).chain(&self.due).find(is_ready);
            let Some(&peer) = in_turn else { return };
            self.last_compared = peer;
            self.due.remove(&peer);
            let todo = vec![ComparisonStep::Compare(Subtree::Root)];
            self.comparison =
                Some(TreeComparison { id: self.next_id(), peer, todo, open: BTreeMap::new(), merging: 0 });
        }
        while let Some(comparison) = &mut self.comparison
            && comparison.open.len() < STEPS_MAX
            && comparison.merging < MERGES_MAX
            && !self.table.is_backlogged()
            && let Some(step) = comparison.todo.pop()
        {
            self.open_step(step, out);
        }
    }

    pub(super) fn on_compare(&mut self, from: NodeId, id: u64, subtree: Subtree, out: &mut Effects) {
        if !self.is_holder {
            return self.send_early(from, MessageBody::NoHolder { id }, out);
        }
        if !self.table.is_loaded() {
            return self.send_early(from, MessageBody::Refused { id }, out);
        }
        let body =
            MessageBody::Digests { id, digests: self.table.tree.children(subtree), kind: DigestKind::Values };
        // The copy begins when this epoch is durable here. So are all writes of earlier epochs then, and no further one is accepted.
        self.send(from, body, self.meta_write, out);
    }

    pub(super) fn on_digests(&mut self, from: NodeId, id: u64, theirs: &[u64]) {
        let Some(OpenStep { step: ComparisonStep::Compare(subtree), .. }) = self.close_step(from, id) else {
            return;
        };
        let ours = self.table.tree.children(subtree);
        let children = (0..=u8::MAX).zip(ours.iter().zip(theirs));
        let differing: Vec<u8> =
            children.filter(|(_, (ours, theirs))| ours != theirs && **theirs != 0).map(|it| it.0).collect();
        let first_leaf = |partition, branch| u16::from_be_bytes([partition, 16 * branch]);
        let steps: Vec<_> = match subtree {
            Subtree::Root => differing.into_iter().filter_map(|it| self.step_into(it, from)).collect(),
            Subtree::Partition(partition) => differing
                .into_iter()
                .map(|it| ComparisonStep::Compare(Subtree::Branch(partition, it)))
                .collect(),
            Subtree::Branch(partition, branch) if differing.len() > 8 => {
                vec![ComparisonStep::Pull(KeyRange::of_leaves(first_leaf(partition, branch), 16))]
            }
            Subtree::Branch(partition, branch) => {
                let leaves =
                    differing.into_iter().map(|leaf| first_leaf(partition, branch) + u16::from(leaf));
                leaves.map(|leaf| ComparisonStep::Pull(KeyRange::of_leaves(leaf, 1))).collect()
            }
        };
        if let Some(comparison) = &mut self.comparison {
            comparison.todo.extend(steps);
        }
    }

    /// Asks for the part of a range that this node's page covers, and leaves the rest to another step.
    pub(super) fn pull(
        &mut self,
        id: u64,
        page: &[(KeyPosition, Versions)],
        rest: Option<KeyRange>,
        out: &mut Effects,
    ) {
        let Some(comparison) = &mut self.comparison else { return };
        let Some(OpenStep { step: ComparisonStep::Pull(range), sent, .. }) = comparison.open.get_mut(&id)
        else {
            return;
        };
        if let Some(rest) = rest {
            range.upto = Some(rest.after.clone());
            comparison.todo.push(ComparisonStep::Pull(rest));
        }
        let have = page.iter().map(|(key, versions)| digest_with_values(key, versions)).collect();
        let (peer, body) =
            (comparison.peer, MessageBody::Pull { id, range: range.clone(), have, kind: DigestKind::Values });
        *sent = Some((body.clone(), self.now));
        self.send_early(peer, body, out);
    }

    pub(super) fn on_pull(
        &mut self,
        (from, id): (NodeId, u64),
        range: KeyRange,
        have: Vec<u64>,
        out: &mut Effects,
    ) {
        if !self.is_holder {
            self.send_early(from, MessageBody::NoHolder { id }, out);
        } else if self.scans.len() < SCANS_MAX && !self.table.is_backlogged() {
            self.begin_scan(ScanPurpose::Serve { to: from, id, have }, range, out);
        }
    }

    pub(super) fn serve_page(
        &mut self,
        (to, id): (NodeId, u64),
        mut have: Vec<u64>,
        page: Vec<(KeyPosition, Versions)>,
        last: Option<Bytes>,
        out: &mut Effects,
    ) {
        have.sort_unstable();
        let missing =
            page.into_iter().filter(|(key, it)| have.binary_search(&digest_with_values(key, it)).is_err());
        let entries = missing.map(|(key, versions)| (key.key(), versions)).collect();
        self.send(to, MessageBody::Pulled { id, entries, last }, out.last_write(), out);
    }

    pub(super) fn on_pulled(
        &mut self,
        from: NodeId,
        id: u64,
        entries: Vec<(Bytes, Versions)>,
        last: Option<Bytes>,
        out: &mut Effects,
    ) {
        let Some(OpenStep { step: ComparisonStep::Pull(range), generation, .. }) = self.close_step(from, id)
        else {
            return;
        };
        let entries =
            entries.into_iter().filter_map(|(key, versions)| Some((KeyPosition::of(&key)?, versions)));
        let entries: Vec<_> = entries.filter(|(key, _)| self.is_replica(key.partition())).collect();
        let Some(comparison) = &mut self.comparison else { return };
        comparison.todo.extend(last.map(|after| ComparisonStep::Pull(KeyRange { after, upto: range.upto })));
        comparison.merging += entries.len();
        let source = MergeSource::Comparison(comparison.id);
        for (key, versions) in entries {
            self.access(key, KeyAction::Merge { versions, epoch: self.epoch(), generation, source }, out);
        }
    }

    /// A fetched key was merged, or with `None` refused.
    pub(super) fn on_merged(&mut self, id: u64, write: Option<WriteId>) {
        match self.comparison.as_mut().filter(|comparison| comparison.id == id) {
            Some(comparison) if write.is_some() => comparison.merging -= 1,
            Some(_) => self.abandon_comparison(),
            None => {}
        }
    }

    pub(super) fn on_step_refused(&mut self, from: NodeId, id: u64) {
        if self.close_step(from, id).is_some() {
            self.abandon_comparison();
        }
    }

    pub(super) fn on_no_holder(&mut self, from: NodeId, id: u64, out: &mut Effects) {
        if self.close_step(from, id).is_some() {
            self.abandon_comparison();
            self.uncompared.remove(&from);
            self.sync_without(from, out);
        }
    }

    /// The next attempt skips what this one has fetched, because those subtrees are equal then.
    fn abandon_comparison(&mut self) {
        if let Some(comparison) = self.comparison.take() {
            self.due.insert(comparison.peer);
            self.postponed.insert(comparison.peer);
        }
    }

    /// The step for a partition that differs. At `eventual` the peer may be a stand-in, so that its hints arrive while a replica is down.
    fn step_into(&self, partition: u8, peer: NodeId) -> Option<ComparisonStep> {
        let set = self.replicas.of(partition);
        if !set.new.contains(&self.config.id) || !(self.is_eventual() || set.has(peer)) {
            None
        } else if self.table.tree.partition(partition).records <= SMALL_PARTITION {
            Some(ComparisonStep::Pull(KeyRange::of_partition(partition)))
        } else {
            Some(ComparisonStep::Compare(Subtree::Partition(partition)))
        }
    }

    fn open_step(&mut self, step: ComparisonStep, out: &mut Effects) {
        let Some(peer) = self.comparison.as_ref().map(|comparison| comparison.peer) else { return };
        let id = self.next_id();
        let mut sent = None;
        match &step {
            ComparisonStep::Compare(subtree) => {
                let body = MessageBody::Compare { id, subtree: *subtree, kind: DigestKind::Values };
                sent = Some((body.clone(), self.now));
                self.send_early(peer, body, out);
            }
            ComparisonStep::Pull(range) => self.begin_scan(ScanPurpose::Have(id), range.clone(), out),
        }
        if let Some(comparison) = &mut self.comparison {
            comparison.open.insert(id, OpenStep { step, generation: self.meta.generation, sent });
        }
    }

    fn close_step(&mut self, from: NodeId, id: u64) -> Option<OpenStep> {
        self.comparison.as_mut().filter(|comparison| comparison.peer == from)?.open.remove(&id)
    }
}
