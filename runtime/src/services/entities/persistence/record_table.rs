//! The records of a shard's entities, in buckets that a snapshot shares until they change.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use crate::address::stable_hash;
use crate::services::entities::persistence::annotations::is_counter;
use crate::services::entities::persistence::pages::RecordPage;
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::side_counts::SideCounts;

/// The first write to a bucket after a snapshot copies the bucket.
const BUCKETS: usize = 64;
/// Fewer bytes stay in memory: what leads to them on the disk would take as much.
const PAGE_BYTES_MIN: usize = 128;
/// Maximum number of records that are paged out together, and of their bytes.
const BATCH_MAX: (usize, usize) = (1_024, 1 << 20);

/// Records by the names of their entities, each with whether it stands in the queue.
type Bucket = Arc<BTreeMap<Box<str>, (EntityRecord, bool)>>;

/// The records of a shard.
pub(crate) struct RecordTable {
    buckets: Vec<Bucket>,
    /// Entities whose records could be paged out, the oldest first. Some may be deleted or short by now.
    queue: VecDeque<Box<str>>,
    /// The bytes in memory that could be paged out.
    bytes: usize,
    has_pages: bool,
    /// How many entities of each kind have a record. Records that count events are no entity's.
    kinds: BTreeMap<Box<str>, usize>,
    side: SideCounts,
}

impl Default for RecordTable {
    fn default() -> Self {
        Self {
            buckets: vec![Arc::default(); BUCKETS],
            queue: VecDeque::new(),
            bytes: 0,
            has_pages: false,
            kinds: BTreeMap::new(),
            side: SideCounts::default(),
        }
    }
}

impl RecordTable {
    /// What is kept of an entity.
    pub(crate) fn find(&self, entity: &str) -> Option<&EntityRecord> {
        self.buckets[bucket_of(entity)].get(entity).map(|(record, _)| record)
    }

    /// Changes the record of an entity, which is empty at first.
    pub(crate) fn change(&mut self, entity: &str, change: impl FnOnce(&mut EntityRecord)) {
        let bucket = Arc::make_mut(&mut self.buckets[bucket_of(entity)]);
        let (record, is_queued) = match bucket.get_mut(entity) {
            Some(found) => found,
            None => {
                if let Some(kind) = counted_kind(entity) {
                    match self.kinds.get_mut(kind) {
                        Some(count) => *count += 1,
                        None => _ = self.kinds.insert(kind.into(), 1),
                    }
                }
                self.side.change(entity, 1);
                bucket.entry(entity.into()).or_default()
            }
        };
        self.bytes -= weight(record);
        change(record);
        self.bytes += weight(record);
        if weight(record) > 0 && !std::mem::replace(is_queued, true) {
            self.queue.push_back(entity.into());
        }
    }

    pub(crate) fn remove(&mut self, entity: &str) {
        if let Some((record, _)) = Arc::make_mut(&mut self.buckets[bucket_of(entity)]).remove(entity) {
            self.bytes -= weight(&record);
            self.side.change(entity, -1);
            if let Some(kind) = counted_kind(entity) {
                match self.kinds.get_mut(kind) {
                    Some(count) if *count > 1 => *count -= 1,
                    Some(_) | None => _ = self.kinds.remove(kind),
                }
            }
        }
        // The names of deleted entities must not add up.
        if self.queue.len() > BATCH_MAX.0 + 2 * self.len() {
            let queued = self.buckets.iter().flat_map(|bucket| bucket.iter()).filter(|(_, it)| it.1);
            self.queue = queued.map(|(entity, _)| entity.clone()).collect();
        }
    }

    /// The next records to page out while more than `most` bytes are in memory. They go to the end of the queue, in case that fails.
    pub(crate) fn oldest(&mut self, most: usize) -> Vec<(Box<str>, EntityRecord)> {
        let (mut due, mut bytes) = (Vec::new(), 0);
        for _ in 0..self.queue.len() {
            if self.bytes.saturating_sub(bytes) <= most || due.len() == BATCH_MAX.0 || bytes >= BATCH_MAX.1 {
                break;
            }
            let Some(entity) = self.queue.pop_front() else { break };
            match Arc::make_mut(&mut self.buckets[bucket_of(&entity)]).get_mut(&entity) {
                Some((record, _)) if weight(record) > 0 => {
                    bytes += weight(record);
                    due.push((entity.clone(), record.clone()));
                    self.queue.push_back(entity);
                }
                Some((_, is_queued)) => *is_queued = false,
                None => {}
            }
        }
        due
    }

    /// Puts a page in the place of what a record has in memory, unless it is no longer as it `was`. Says whether it did.
    pub(crate) fn paged(&mut self, entity: &str, was: &EntityRecord, page: RecordPage) -> bool {
        let is_same = self.find(entity).is_some_and(|record| record.is(was));
        if is_same {
            self.has_pages = true;
            self.change(entity, |record| record.page_out(page));
        }
        is_same
    }

    /// Whether any record may be on the disk.
    pub(crate) const fn has_pages(&self) -> bool {
        self.has_pages
    }

    /// How many entities have something that is kept.
    pub(crate) fn entities(&self) -> usize {
        self.kinds.values().sum()
    }

    /// The same for each kind that has any.
    pub(crate) const fn kinds(&self) -> &BTreeMap<Box<str>, usize> {
        &self.kinds
    }

    pub(crate) const fn side_counts(&self) -> SideCounts {
        self.side
    }

    /// How many records there are.
    pub(crate) fn len(&self) -> usize {
        self.buckets.iter().map(|bucket| bucket.len()).sum()
    }

    /// The records as they are now, to be read while this table changes.
    pub(crate) fn freeze(&self) -> Self {
        Self { buckets: self.buckets.clone(), queue: VecDeque::new(), kinds: self.kinds.clone(), ..*self }
    }

    /// The records that follow that of `last`, which need not exist, or all. The order is the same on all replicas, and means nothing.
    pub(crate) fn after(&self, last: Option<&str>) -> impl Iterator<Item = (&str, &EntityRecord)> {
        let (bucket, from) =
            last.map_or((0, Bound::Unbounded), |last| (bucket_of(last), Bound::Excluded(last)));
        let rest = self.buckets[bucket].range::<str, _>((from, Bound::Unbounded));
        let later = self.buckets[bucket + 1..].iter().flat_map(|bucket| bucket.iter());
        rest.chain(later).map(|(entity, (record, _))| (&**entity, record))
    }

    /// The names with this prefix, in the order of [`RecordTable::after`]. `last` has the prefix too. Other records cost nothing.
    pub(crate) fn names_after<'a>(
        &'a self,
        prefix: &'a str,
        last: Option<&'a str>,
    ) -> impl Iterator<Item = &'a str> {
        let first = last.map_or(0, bucket_of);
        (first..BUCKETS).flat_map(move |bucket| {
            let from = last.filter(|_| bucket == first).map_or(Bound::Included(prefix), Bound::Excluded);
            let names =
                self.buckets[bucket].range::<str, _>((from, Bound::Unbounded)).map(|(name, _)| &**name);
            names.take_while(move |name| name.starts_with(prefix))
        })
    }
}

/// Compares as the order of [`RecordTable::after`] does.
pub(crate) fn rank_of(name: String) -> (usize, String) {
    (bucket_of(&name), name)
}

/// The kind of the entity whose record has this name, unless the record counts events.
fn counted_kind(name: &str) -> Option<&str> {
    name.split('/').next().filter(|_| !is_counter(name))
}

/// The bytes that paging a record out would free.
fn weight(record: &EntityRecord) -> usize {
    Some(record.bytes().len()).filter(|bytes| *bytes >= PAGE_BYTES_MIN).unwrap_or_default()
}

fn bucket_of(entity: &str) -> usize {
    stable_hash(entity.as_bytes()) as usize % BUCKETS
}
