//! The table's row for a key: the value, and enough state that most reads need neither the policy nor the segment's lock.

use std::sync::atomic::{AtomicU8, Ordering};

use synod_protocols::Timestamp;
use synod_protocols::cache::{DeferredHits, EntryId, Reporting};

/// Maximum count of deferred reads. Each counted read takes the row's cache line from the other cores, and a higher count gives no more hits.
const HITS_MAX: u8 = 3;
/// In place of a count: the policy wants each read.
const IMMEDIATE: u8 = u8::MAX;

/// A value in the table.
pub(crate) struct StoredValue<V> {
    pub(crate) value: V,
    pub(crate) id: EntryId,
    /// From this time on, a read has to check the entry's [`Lifespan`](crate::cache::table::lifespan::Lifespan).
    pub(crate) checked_from: Timestamp,
    deferred_hits: AtomicU8,
}

/// Finds rows for a policy, by number and hash.
pub(crate) struct RowFinder<F>(pub(crate) F);

impl<V> StoredValue<V> {
    pub(crate) fn new(value: V, id: EntryId, checked_from: Timestamp) -> Self {
        Self { value, id, checked_from, deferred_hits: AtomicU8::new(IMMEDIATE) }
    }

    /// Counts a read, unless the policy wants it immediately. Simultaneous reads may count as one.
    #[inline]
    pub(crate) fn count_hit(&self) -> Reporting {
        let hits = self.deferred_hits.load(Ordering::Relaxed);
        if hits < HITS_MAX {
            let _ = self.deferred_hits.compare_exchange(hits, hits + 1, Ordering::Relaxed, Ordering::Relaxed);
        }
        if hits == IMMEDIATE { Reporting::Immediate } else { Reporting::Deferred }
    }

    /// Counts the next reads here. The caller holds the segment's lock.
    pub(crate) fn defer_hits(&self) {
        self.deferred_hits.store(0, Ordering::Relaxed);
    }
}

impl<'a, V: 'a, F: Fn(EntryId, u64) -> Option<&'a StoredValue<V>>> DeferredHits for RowFinder<F> {
    fn take(&self, id: EntryId, hash: u64, then: Reporting) -> u8 {
        let Some(held) = self.0(id, hash) else { return 0 };
        let hits = match held.deferred_hits.load(Ordering::Relaxed) {
            IMMEDIATE => 0,
            hits => hits,
        };
        let next = if hits > 0 && then == Reporting::Deferred { 0 } else { IMMEDIATE };
        held.deferred_hits.store(next, Ordering::Relaxed);
        hits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_three_reads_write_a_row_until_the_policy_takes_its_count() {
        let held = StoredValue::new((), EntryId(0), Timestamp::NEVER);
        assert_eq!(held.count_hit(), Reporting::Immediate);
        held.defer_hits();
        assert!((0..100).all(|_| held.count_hit() == Reporting::Deferred));
        let rows = RowFinder(|_: EntryId, _: u64| Some(&held));
        assert_eq!(rows.take(held.id, 0, Reporting::Deferred), 3);
    }
}
