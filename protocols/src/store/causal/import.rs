//! Copies another replica's snapshot to the disk, and then merges it into the keys.
//!
//! Half a snapshot would hold writes without their dependencies. So the merge begins only when it needs the source no more, and a crash
//! repeats it.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::protocol::Outbox;
use crate::store::causal::message::Message;
use crate::store::causal::peer::{IncomingSnapshot, MergeCheck, RETRY_TICKS, SILENCE_TICKS, SnapshotMerge};
use crate::store::causal::record::{
    CausalRecord, SnapshotPage, VALUES, listed_keys, listing_start, page_key, winner,
};
use crate::store::causal::state::{Causal, KeyTask, QUEUE_BYTES_MAX, ReadPurpose};
use crate::store::version::{Sibling, Stamp, VersionVector};
use crate::types::NodeId;

/// The number of this replica's keys in one step of a merge.
const MERGE_KEYS: usize = 2_048;

impl Causal {
    pub(super) fn begin_import(&mut self, source: NodeId, out: &mut Outbox<Self>) {
        if self.import.is_none() {
            let transfer = self.rng.next_u64();
            self.import =
                Some(IncomingSnapshot { source, transfer, clock: None, cursor: None, advanced: self.tick });
            self.ask_for_page(out);
        }
    }

    pub(super) fn retry_import(&mut self, out: &mut Outbox<Self>) {
        let Some(waited) = self.import.as_ref().map(|import| self.tick - import.advanced) else { return };
        if waited >= SILENCE_TICKS {
            out.reached("causal: a transfer is abandoned");
            self.import = None;
            self.delete_pages(out);
        } else if waited % RETRY_TICKS == RETRY_TICKS - 1 {
            self.ask_for_page(out);
        }
    }

    pub(super) fn on_page(
        &mut self,
        from: NodeId,
        after: Option<Bytes>,
        (clock, stamp): (VersionVector, Stamp),
        mut page: SnapshotPage,
        out: &mut Outbox<Self>,
    ) {
        let Some(import) = &mut self.import else { return };
        // Snapshots with equal clocks are equal.
        let is_next = import.source == from
            && import.cursor == after
            && import.clock.as_ref().is_none_or(|first| *first == clock);
        if !is_next || !page.is_valid(after.as_ref()) || !self.has_space {
            return;
        }
        (import.clock, import.cursor, import.advanced) = (Some(clock.clone()), page.until.clone(), self.tick);
        self.stamp = self.stamp.max(stamp);
        let collected = page.collected.take().unwrap_or_default();
        let (is_last, bytes) = (page.until.is_none(), page.bytes());
        let write = out.put(page_key(self.pages), CausalRecord::Page(page));
        self.note_write(write, bytes, None);
        self.pages += 1;
        if !is_last {
            return self.ask_for_page(out);
        }
        self.import = None;
        self.comparison.written = None;
        let check = self.keeps_one().then(|| MergeCheck { collected, ..MergeCheck::default() });
        self.merge = Some(SnapshotMerge { clock, check, ..SnapshotMerge::default() });
        self.write_checkpoint(out);
    }

    /// Takes the next step once the last one is durable, so that a listing shows all keys.
    pub(super) fn continue_merge(&mut self, out: &mut Outbox<Self>) {
        if self.tasks.is_empty() {
            self.end_check(out);
        }
        let is_idle = self.tasks.is_empty() && self.unsynced.is_empty();
        let Some(merge) = self.merge.as_mut().filter(|merge| is_idle && !merge.is_reading) else { return };
        merge.is_reading = true;
        if merge.has_ended {
            self.end_merge(out);
        } else if merge.page.is_some() {
            let start = listing_start(VALUES, merge.cursor.as_ref());
            out.list(self.read_for(ReadPurpose::MergeKeys), start, MERGE_KEYS);
        } else {
            let key = page_key(merge.next_page);
            out.get(self.read_for(ReadPurpose::MergePage), key);
        }
    }

    pub(super) fn on_merge_page(&mut self, page: SnapshotPage) {
        if let Some(merge) = &mut self.merge {
            (merge.page, merge.next_page, merge.is_reading) = (Some(page), merge.next_page + 1, false);
        }
    }

    /// Queues the keys of either side, up to the end of the listing or of the page.
    pub(super) fn on_merge_keys(&mut self, listed: &[Bytes]) {
        let Some(merge) = &mut self.merge else { return };
        let Some(mut page) = merge.page.take() else { return };
        let mine = listed_keys(VALUES, listed);
        let listed_until = mine.last().filter(|_| mine.len() == MERGE_KEYS);
        let until = listed_until.into_iter().chain(&page.until).min().cloned();
        let is_due = |key: &Bytes| until.as_ref().is_none_or(|until| key <= until);
        let mut keys: BTreeMap<Bytes, Vec<Sibling>> =
            mine.into_iter().filter(is_due).map(|key| (key, Vec::new())).collect();
        keys.extend(page.entries.drain(..page.entries.partition_point(|(key, _)| is_due(key))));
        merge.page = Some(page).filter(|page| page.until != until);
        (merge.has_ended, merge.is_reading, merge.cursor) = (until.is_none(), false, until);
        for (key, theirs) in keys {
            self.queue(KeyTask::Merge { key, theirs });
        }
    }

    /// Keeps the siblings that both sides have, and those that the other side has never seen.
    pub(super) fn merge_key(&mut self, key: &Bytes, theirs: Vec<Sibling>, out: &mut Outbox<Self>) {
        let Some(merge) = &self.merge else { return };
        let mut siblings = self.siblings(key).to_vec();
        let last = winner(siblings.iter().chain(&theirs)).map(|sibling| sibling.dot);
        siblings.retain(|mine| !merge.clock.covers(mine.dot) || theirs.iter().any(|it| it.dot == mine.dot));
        siblings.extend(theirs.into_iter().filter(|sibling| !self.applied.covers(sibling.dot)));
        if self.keeps_one() && siblings.iter().all(|sibling| Some(sibling.dot) != last) {
            // One side has removed a tombstone that defeats these values.
            siblings
                .retain(|it| it.value.is_none() || merge.clock.covers(it.dot) && self.applied.covers(it.dot));
        }
        if merge.check.is_some() { self.check_key(&siblings) } else { self.store(key, siblings, out) }
    }

    fn end_merge(&mut self, out: &mut Outbox<Self>) {
        let Some(SnapshotMerge { clock, .. }) = self.merge.take() else { return };
        out.reached("causal: a snapshot is merged");
        let gained: Vec<_> = clock.dots().iter().copied().filter(|dot| !self.applied.covers(*dot)).collect();
        gained.iter().for_each(|dot| self.log.floor.add(*dot));
        self.applied.join(&clock);
        self.admitted.join(&clock);
        self.merge_write = self.write_checkpoint(out);
        gained.into_iter().for_each(|dot| self.note_write(self.merge_write, 0, Some(dot)));
        self.delete_pages(out);
        self.status.snapshots += 1;
        self.has_news = true;
    }

    fn ask_for_page(&self, out: &mut Outbox<Self>) {
        if let Some(import) = self.import.as_ref().filter(|_| self.unsynced_bytes < QUEUE_BYTES_MAX / 2) {
            // It promises nothing.
            out.send_early(
                import.source,
                Message::Copy { transfer: import.transfer, after: import.cursor.clone() },
            );
        }
    }

    pub(super) fn delete_pages(&mut self, out: &mut Outbox<Self>) {
        for number in 0..std::mem::take(&mut self.pages) {
            out.delete(page_key(number));
        }
    }
}
