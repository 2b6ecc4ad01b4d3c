//! Compares the values of replicas page by page, and adds those that a replica lacks although its vector covers them.
//!
//! A member answers once it has all writes of the asking replica. So if it still has a value, none of those writes has replaced it.

use std::collections::BTreeSet;

use bytes::Bytes;
use xxhash_rust::xxh32::xxh32;

use crate::protocol::Outbox;
use crate::store::causal::message::Message;
use crate::store::causal::peer::{SILENCE_TICKS, SnapshotReader};
use crate::store::causal::record::{PAGE_BYTES_MAX, PageDigest, SnapshotPage, bytes_of};
use crate::store::causal::state::{Causal, KeyTask};
use crate::store::version::{Sibling, VersionVector};
use crate::types::NodeId;

/// The path of a repair. No fault of the simulator needs one.
pub(super) const REPAIRED: &str = "causal: a missing value is added";
/// Maximum number of keys of a page. Requests wait while it is read.
const PAGE_KEYS_MAX: usize = 64;
/// Maximum number of keys that are written during one question.
const WRITTEN_KEYS_MAX: usize = 8_192;
/// The intervals between two pages.
const PAGE_TICKS: u64 = 2;

impl Causal {
    pub(super) fn pause_comparison(&mut self) {
        let ticks = self.config.comparison_pause.div_duration_f64(self.config.interval) as u64;
        self.comparison.due = self.tick.saturating_add(ticks);
        self.comparison.passes += 1;
    }

    /// Reads the next page, if one is due.
    pub(super) fn begin_comparison(&mut self) {
        let is_repairing = || self.tasks.iter().any(|task| matches!(task, KeyTask::Repair { .. }));
        if self.tick < self.comparison.due || !self.may_export() || is_repairing() {
            return;
        }
        let alive = self.other_members().filter(|(_, peer)| peer.is_alive(self.tick));
        let members: Vec<NodeId> = alive.map(|(node, _)| node).collect();
        let Some(member) = members.get(self.comparison.passes % members.len().max(1)) else { return };
        let (it, round) = (&mut self.comparison, self.rng.next_u64());
        (it.asked, it.written, it.due) =
            (Some((*member, round)), Some(BTreeSet::new()), self.tick + SILENCE_TICKS);
        let (after, limit) = (it.cursor.clone(), it.page_keys);
        self.read_one_page(SnapshotReader::Question, after, limit);
    }

    pub(super) fn note_for_comparison(&mut self, key: &Bytes) {
        self.comparison.written.take_if(|written| {
            written.insert(Bytes::copy_from_slice(key)) && written.len() > WRITTEN_KEYS_MAX
        });
    }

    pub(super) fn send_question(&mut self, mut page: SnapshotPage, out: &mut Outbox<Self>) {
        let export = self.exports.remove(&SnapshotReader::Question);
        let Some((export, (member, round))) = export.zip(self.comparison.asked) else { return };
        let limit = std::mem::replace(&mut self.comparison.page_keys, export.page_keys);
        let digest = self.reduce(&mut page, &export.clock);
        // The snapshot is durable.
        out.send_early(
            member,
            Message::Compare(PageDigest { round, clock: export.clock, after: export.cursor, limit, digest }),
        );
    }

    pub(super) fn on_compare(&mut self, from: NodeId, question: PageDigest) {
        self.exports.remove(&SnapshotReader::Answer(from));
        self.peers.entry(from).and_modify(|peer| peer.question = Some(question));
    }

    pub(super) fn begin_answers(&mut self) {
        let mut questions = self
            .peers
            .iter()
            .filter_map(|(node, peer)| Some((SnapshotReader::Answer(*node), peer.question.as_ref()?)));
        let due = questions
            .find(|(reader, it)| self.applied.includes(&it.clock) && !self.exports.contains_key(reader));
        if let Some((reader, question)) = due
            && self.may_export()
        {
            self.read_one_page(reader, question.after.clone(), question.limit);
        }
    }

    pub(super) fn send_answer(&mut self, to: NodeId, mut page: SnapshotPage, out: &mut Outbox<Self>) {
        self.exports.remove(&SnapshotReader::Answer(to));
        let Some(question) = self.peers.get_mut(&to).and_then(|peer| peer.question.take()) else { return };
        if self.reduce(&mut page, &question.clock) == question.digest {
            page.entries.clear();
        }
        // The snapshot is durable.
        out.send_early(to, Message::Values { round: question.round, page });
    }

    pub(super) fn on_values(&mut self, from: NodeId, round: u64, page: SnapshotPage) {
        let it = &mut self.comparison;
        if it.asked != Some((from, round)) || !page.is_valid(it.cursor.as_ref()) {
            return;
        }
        (it.asked, it.cursor, it.due) = (None, page.until, self.tick + PAGE_TICKS);
        it.written.take_if(|_| page.entries.is_empty());
        if it.cursor.is_none() {
            self.pause_comparison();
        }
        page.entries.into_iter().for_each(|(key, theirs)| self.queue(KeyTask::Repair { key, theirs }));
    }

    pub(super) fn repair_key(&mut self, key: &Bytes, mut merged: Vec<Sibling>, out: &mut Outbox<Self>) {
        if !self.has_space || self.comparison.written.as_ref().is_none_or(|written| written.contains(key)) {
            return;
        }
        merged.retain(|sibling| self.applied.covers(sibling.dot));
        merged.extend_from_slice(self.siblings(key));
        // Of two values with one dot, all replicas keep the later.
        merged.sort_by(|one, other| {
            (one.dot, other.stamp, &other.value).cmp(&(other.dot, one.stamp, &one.value))
        });
        merged.dedup_by_key(|sibling| sibling.dot);
        if merged != self.siblings(key) && bytes_of(key, &merged) <= PAGE_BYTES_MAX {
            out.reached(REPAIRED);
            self.status.repaired += 1;
            self.store(key, merged, out);
        }
    }

    fn read_one_page(&mut self, reader: SnapshotReader, after: Option<Bytes>, limit: usize) {
        let export = self.begin_export(reader, 0);
        (export.cursor, export.page_keys, export.is_page_wanted) =
            (after, limit.clamp(2, PAGE_KEYS_MAX), true);
    }

    /// Keeps the visible siblings that `clock` covers, and returns their digest.
    fn reduce(&self, page: &mut SnapshotPage, clock: &VersionVector) -> u32 {
        let mut digest = 0;
        for (key, siblings) in &mut page.entries {
            *siblings = self.visible(siblings).filter(|it| clock.covers(it.dot)).cloned().collect();
            for Sibling { dot, stamp, value } in siblings.iter() {
                let numbers =
                    [dot.actor.0, dot.counter, stamp.0, value.is_some().into()].map(u64::to_le_bytes);
                let fields = [&key[..], numbers.as_flattened(), value.as_deref().unwrap_or_default()];
                digest = fields.iter().fold(digest, |digest, field| xxh32(field, digest));
            }
        }
        digest
    }
}
