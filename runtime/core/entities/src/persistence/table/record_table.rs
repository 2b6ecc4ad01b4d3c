//! Changes the records of a shard, and decides which of them are in memory.
//!
//! Each flush ends a generation. Once its file is durable, the slots that have not changed since then are only a cache.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::{Arc, Weak};

use crate::persistence::pages::RecordPage;
use crate::persistence::record::EntityRecord;
use crate::persistence::table::counts::RecordCounts;
use crate::persistence::table::format::{
    BUCKETS, RecordExpiry, bucket_of, is_expired, is_pinned, is_pinned_bytes,
};
use crate::persistence::table::lookup::{FetchedRecord, UnreadRecord};
use crate::persistence::table::owner_buckets::OwnerBuckets;
use crate::persistence::table::runs::TableRuns;
use crate::persistence::table::slot::{InFile, SlotUsage, TableSlot};
use crate::persistence::table::view::TableView;

/// Maximum number of records that are paged out together, and of their bytes.
const BATCH_MAX: (usize, usize) = (1_024, 1 << 20);
/// About how much memory the mark of an erased entity takes.
const ERASED_BYTES: usize = 128;

/// The records of a shard. It reads like its [`TableView`].
#[derive(Default)]
pub(crate) struct RecordTable {
    view: TableView,
    /// The last generation that has ended, and the last one that the file has.
    ended: u32,
    merged: u32,
    /// Tells the last flush from earlier ones, and from those of a table that this one has replaced.
    merge: Arc<()>,
    counts: RecordCounts,
    usage: SlotUsage,
    /// Names whose records could be paged out, the oldest first. Some may be deleted or short by now.
    queue: VecDeque<Box<str>>,
    has_pages: bool,
    /// One bit for each bucket that may have slots with [`InFile::Unknown`].
    unknown: u64,
    /// The bucket whose cache is dropped next.
    next_evicted: usize,
    pub(super) owner_buckets: OwnerBuckets,
}

/// A flush that has begun.
pub(crate) struct TableFlush {
    frozen: TableView,
    id: Arc<()>,
}

impl Deref for RecordTable {
    type Target = TableView;

    fn deref(&self) -> &TableView {
        &self.view
    }
}

impl RecordTable {
    /// Adds an event to a record, which is empty at first.
    pub(crate) fn push(&mut self, name: &str, event: &[u8]) {
        self.change(name, |slot| slot.record.get_or_insert_default().push(event));
    }

    /// Replaces a record.
    pub(crate) fn put(&mut self, name: &str, record: EntityRecord, expiry: RecordExpiry) {
        self.change(name, |slot| (slot.record, slot.expiry, slot.tail_from) = (Some(record), expiry, 0));
    }

    /// Replaces a record by a state.
    pub(crate) fn save(&mut self, name: &str, state: &[u8]) {
        self.put(name, EntityRecord::of_state(state), None);
    }

    pub(crate) fn remove(&mut self, name: &str) {
        if self.slot(name).is_none() && self.file_with(name).is_none() {
            return;
        }
        let (ended, mut is_in_no_file) = (self.ended, false);
        self.change(name, |slot| {
            (slot.record, slot.expiry, slot.tail_from) = (None, None, 0);
            // A merge that is under way may write an older slot.
            is_in_no_file = slot.in_file == InFile::Nothing && slot.made > ended;
        });
        if is_in_no_file || is_pinned(name) {
            self.drop_slot(name);
        }
        self.trim_queue();
    }

    /// Hides the records that this owner has in the file.
    pub(super) fn mark_erased(&mut self, owner: &str) {
        if !self.is_complete {
            Arc::make_mut(&mut self.view.erased).insert(owner.into(), self.ended + 1);
        }
    }

    /// Log time has reached `now`.
    pub(crate) fn expire(&mut self, now: u64) {
        self.view.now = now;
        self.counts.expire(now);
    }

    pub(crate) const fn counts(&self) -> &RecordCounts {
        &self.counts
    }

    /// Its memory, with the file's index and filter as pinned.
    pub(crate) fn usage(&self) -> SlotUsage {
        let pinned = self.usage.pinned + self.files().iter().map(|file| file.memory_bytes).sum::<usize>();
        SlotUsage { pinned, changes: self.usage.changes + ERASED_BYTES * self.erased.len(), ..self.usage }
    }

    /// Whether any record may be on the disk only.
    pub(crate) const fn has_unread(&self) -> bool {
        self.has_pages || !self.view.is_complete
    }

    /// The records as they are now.
    pub(crate) fn freeze(&self) -> TableView {
        self.view.clone()
    }

    /// The slots that a flush writes as a run of changes.
    pub(crate) fn freeze_changes(&self) -> TableView {
        TableView { file: None, changes_after: Some(self.merged), ..self.freeze() }
    }

    /// Ends the generation. A flush that fails needs no further call.
    pub(crate) fn begin_flush(&mut self) -> TableFlush {
        (self.ended, self.merge) = (self.ended + 1, Arc::default());
        // Without the runs. If a merge replaced them meanwhile, the flush's end would close large files under the shard's lock.
        TableFlush { frozen: self.freeze_changes(), id: self.merge.clone() }
    }

    /// It has more than one strong reference for as long as the last flush runs.
    pub(crate) fn last_flush(&self) -> Weak<()> {
        Arc::downgrade(&self.merge)
    }

    /// Whether the next merge drops or replaces this record of the file.
    pub(crate) fn outdates(&self, name: &str, expiry: RecordExpiry) -> bool {
        let is_replaced = self.slot(name).map(|slot| slot.changed > self.merged && slot.tail_from == 0);
        is_expired(expiry, self.now) || is_replaced.unwrap_or_else(|| self.file_with(name).is_none())
    }

    pub(crate) fn is_last_flush(&self, merge: &TableFlush) -> bool {
        Arc::ptr_eq(&merge.id, &self.merge)
    }

    /// `runs` have the records as they were when the last flush began. Drop the result outside the shard's lock.
    pub(crate) fn end_flush(&mut self, flush: TableFlush, runs: TableRuns) -> TableView {
        let (merged, now, mut frozen, empty) = (self.ended, self.now, flush.frozen, Arc::default());
        self.usage = self.usage.flushed();
        for (bucket, frozen) in self.view.buckets.iter_mut().zip(&mut frozen.buckets) {
            if Arc::ptr_eq(bucket, frozen) {
                // An unchanged bucket needs no copy.
                *frozen = Arc::clone(&empty);
            }
            if bucket.len() == 0 {
                continue;
            }
            // Writers wait for this loop. To keep it short, it does not load the records of slots that stay as a cache.
            Arc::make_mut(bucket).retain(|name, slot| {
                if is_pinned_bytes(name.as_slice()) {
                    return true;
                }
                if slot.changed <= merged {
                    slot.in_file = InFile::of(slot.presence());
                    let stays = slot.record.is_some() && slot.tail_from == 0 && !is_expired(slot.expiry, now);
                    if !stays {
                        self.usage.add(name, slot, merged, -1);
                    }
                    return stays;
                }
                // It has changed again, so it was wrongly counted as cached.
                self.usage.add(name, slot, slot.changed, -1);
                self.usage.add(name, slot, merged, 1);
                if let Some(was) = frozen.get(name.as_slice()) {
                    slot.in_file = InFile::of(was.presence());
                    if let Some(written) =
                        was.record.as_ref().filter(|_| was.tail_from > 0 && slot.tail_from > 0)
                    {
                        slot.tail_from = (written.bytes().len() + written.paged_bytes()) as u32;
                    }
                }
                true
            });
        }
        Arc::make_mut(&mut self.view.erased).retain(|_, generation| *generation > merged);
        self.merged = merged;
        self.replace_runs(runs.files.len() - 1, runs);
        frozen
    }

    /// Takes runs with the same records, of which the one at `new` was just written.
    pub(crate) fn replace_runs(&mut self, new: usize, runs: TableRuns) {
        for (name, _) in runs.files[new].segments() {
            // This frees its pages, which may keep an old file open.
            let slot = self.slot(name).filter(|slot| slot.is_stored_segment(name, self.merged));
            if slot.and_then(|slot| slot.record.as_ref()).is_some_and(|it| it.page_count() > 0) {
                self.update(name, |slot| slot.record = runs.segment(name));
            }
        }
        self.adopt(runs);
    }

    /// Completes a table that has only the pinned records of these runs.
    pub(super) fn leave_rest_in(&mut self, runs: TableRuns) {
        (self.view.is_complete, self.view.now) = (false, runs.counts().now);
        (self.ended, self.merged) = (1, 1);
        self.adopt(runs);
    }

    /// Caches what a read has found in the file, if that is still the same one.
    pub(crate) fn note_read(&mut self, name: &str, read: &FetchedRecord) {
        let files = self.file_with(name).zip(read.source.file.as_ref());
        if !files.is_some_and(|(own, theirs)| Arc::ptr_eq(own, theirs)) {
            return;
        }
        let (record, presence) = read.stored.clone().unzip();
        let (in_file, expiry) = (InFile::of(presence), presence.flatten());
        match self.slot(name).map(|slot| slot.in_file) {
            None => self.insert(name, TableSlot { record, expiry, in_file, ..TableSlot::default() }),
            Some(InFile::Unknown) => {
                self.update(name, |slot| slot.in_file = in_file);
                self.counts.add(name, None, i32::from(in_file != InFile::Lasting));
            }
            Some(InFile::Nothing | InFile::Lasting | InFile::Expiring) => {}
        }
    }

    /// Some of the changed names that are counted as stored only because the filter passes them. Reading them makes the counts exact.
    pub(crate) fn unconfirmed(&mut self, most: usize) -> Vec<(Box<str>, UnreadRecord)> {
        let (mut found, mut searched) = (Vec::new(), 0);
        for (number, bucket) in self.view.buckets.iter().enumerate() {
            if self.unknown & 1 << number == 0 || found.len() >= most || searched >= 64 * most {
                continue;
            }
            let unknown = bucket.iter().filter(|(_, slot)| slot.in_file == InFile::Unknown);
            let reads = unknown.filter_map(|(name, _)| {
                let file = Some(self.view.file_with(name)?.clone());
                Some((Box::from(&**name), UnreadRecord { file, rest: None, now: self.view.now }))
            });
            let before = found.len();
            found.extend(reads.take(most - before));
            searched += bucket.len();
            if found.len() == before {
                self.unknown &= !(1 << number);
            }
        }
        found
    }

    /// Drops cached records, bucket by bucket, until they take `most` bytes.
    pub(crate) fn shrink_cache(&mut self, most: usize) {
        for _ in 0..BUCKETS {
            // Memory may have the only whole copy.
            if self.usage.cached <= most || (self.is_complete && self.is_damaged()) {
                break;
            }
            self.view.is_complete = false;
            self.next_evicted = (self.next_evicted + 1) % BUCKETS;
            Arc::make_mut(&mut self.view.buckets[self.next_evicted]).retain(|name, slot| {
                let is_cached = slot.is_cached(name, self.merged);
                if is_cached {
                    self.usage.add(name, slot, self.merged, -1);
                }
                !is_cached
            });
        }
        self.owner_buckets.trim(&self.view.buckets);
        self.trim_queue();
    }

    /// The next records to page out while more than `most` bytes are in memory. They go to the end of the queue, in case that fails.
    pub(crate) fn oldest(&mut self, most: usize) -> Vec<(Box<str>, EntityRecord)> {
        let (mut due, mut bytes) = (Vec::new(), 0);
        for _ in 0..self.queue.len() {
            if self.usage.pageable.saturating_sub(bytes) <= most
                || due.len() == BATCH_MAX.0
                || bytes >= BATCH_MAX.1
            {
                break;
            }
            let Some(name) = self.queue.pop_front() else { break };
            match self.view.slot(&name) {
                Some(slot) if slot.pageable() == 0 => self.update(&name, |slot| slot.is_queued = false),
                Some(slot) if slot.is_cached(&name, self.merged) && !self.is_complete => {
                    self.drop_slot(&name)
                }
                Some(slot) => {
                    bytes += slot.pageable();
                    due.extend(slot.record.clone().map(|record| (name.clone(), record)));
                    self.queue.push_back(name);
                }
                None => {}
            }
        }
        due
    }

    /// Puts a page in the place of what a record has in memory, unless it is no longer as it `was`. Says whether it did.
    pub(crate) fn paged(&mut self, name: &str, was: &EntityRecord, page: RecordPage) -> bool {
        let is_same = self.slot(name).and_then(|slot| slot.record.as_ref()).is_some_and(|it| it.is(was));
        if is_same {
            self.has_pages = true;
            self.update(name, |slot| slot.record.as_mut().expect("it is the same").page_out(page));
        }
        is_same
    }

    /// Takes other runs, and counts anew.
    fn adopt(&mut self, file: TableRuns) {
        debug_assert_eq!(self.usage, self.recounted_usage());
        self.counts = file.counts();
        self.counts.expire(self.view.now);
        for (name, slot) in self.view.buckets.iter().flat_map(|bucket| bucket.iter()) {
            // A change of a stored entity leaves the counts as they are.
            let is_stored_entity = slot.in_file == InFile::Lasting
                && slot.presence().is_some()
                && !name.as_slice().starts_with(b"#");
            if is_stored_entity || (slot.changed <= self.merged && !is_pinned_bytes(name.as_slice())) {
                continue;
            }
            let name = &**name;
            if slot.in_file == InFile::Lasting || (slot.in_file == InFile::Unknown && file.may_contain(name))
            {
                self.counts.add(name, None, -1);
            }
            if slot.in_file == InFile::Unknown {
                self.unknown |= 1 << bucket_of(name);
            }
            if let Some(expiry) = slot.presence() {
                self.counts.add(name, expiry, 1);
            }
        }
        self.view.file = Some(Arc::new(file));
        self.owner_buckets.trim(&self.view.buckets);
        self.trim_queue();
    }

    fn recounted_usage(&self) -> SlotUsage {
        let mut usage = SlotUsage::default();
        for (name, slot) in self.buckets.iter().flat_map(|bucket| bucket.iter()) {
            usage.add(name, slot, self.merged, 1);
        }
        usage
    }

    pub(super) fn change(&mut self, name: &str, change: impl FnOnce(&mut TableSlot)) {
        let (number, generation) = (bucket_of(name), self.ended + 1);
        let (bucket, runs) = self.view.bucket_and_runs(number, name);
        let mut is_new = false;
        let slot = bucket.get_or_add(name, || {
            is_new = true;
            self.owner_buckets.add(name, number);
            TableSlot { made: generation, ..TableSlot::default() }
        });
        if !is_new {
            self.usage.add(name, slot, self.merged, -1);
        } else if runs.is_some_and(|runs| runs.may_contain(name)) {
            slot.tail_from = slot.record.get_or_insert_default().bytes().len() as u32;
            slot.in_file = InFile::Unknown;
            self.unknown |= 1 << number;
        }
        let before = slot.presence();
        change(slot);
        slot.changed = generation;
        if slot.presence() != before {
            before.into_iter().for_each(|expiry| self.counts.add(name, expiry, -1));
            slot.presence().into_iter().for_each(|expiry| self.counts.add(name, expiry, 1));
        }
        self.usage.add(name, slot, self.merged, 1);
        enqueue(&mut self.queue, name, slot);
    }

    /// Changes a slot, but not what it says.
    fn update(&mut self, name: &str, update: impl FnOnce(&mut TableSlot)) {
        if let Some(slot) = Arc::make_mut(&mut self.view.buckets[bucket_of(name)]).get_mut(name.as_bytes()) {
            self.usage.add(name, slot, self.merged, -1);
            update(slot);
            self.usage.add(name, slot, self.merged, 1);
        }
    }

    /// The name must have no slot.
    fn insert(&mut self, name: &str, mut slot: TableSlot) {
        self.usage.add(name, &slot, self.merged, 1);
        enqueue(&mut self.queue, name, &mut slot);
        let number = bucket_of(name);
        self.owner_buckets.add(name, number);
        Arc::make_mut(&mut self.view.buckets[number]).get_or_add(name, || slot);
    }

    fn drop_slot(&mut self, name: &str) {
        if let Some(slot) = Arc::make_mut(&mut self.view.buckets[bucket_of(name)]).remove(name.as_bytes()) {
            self.usage.add(name, &slot, self.merged, -1);
        }
    }

    /// The names of dropped slots must not add up.
    fn trim_queue(&mut self) {
        let slots = || self.buckets.iter().map(|bucket| bucket.len()).sum::<usize>();
        if self.queue.len() > 64 && self.queue.len() > 2 * slots() {
            let queued = self.buckets.iter().flat_map(|bucket| bucket.iter()).filter(|(_, it)| it.is_queued);
            self.queue = queued.map(|(name, _)| Box::from(&**name)).collect();
        }
    }
}

fn enqueue(queue: &mut VecDeque<Box<str>>, name: &str, slot: &mut TableSlot) {
    if slot.pageable() > 0 && !std::mem::replace(&mut slot.is_queued, true) {
        queue.push_back(name.into());
    }
}
