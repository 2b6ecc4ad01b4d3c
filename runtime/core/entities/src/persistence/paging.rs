//! Moves records of entities from memory to the disk, on every replica of a shard.
//!
//! A flush does not replace this. Large states would force one for each 3/8 of the budget, and without runs each rewrites its shard.
//! Segments of feeds are pinned and start no flush, so only paging bounds their memory.

use std::sync::Arc;

use bytes::Bytes;
use synod_cluster::replicated::Replicated;

use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::record::EntityRecord;

/// Writes the oldest records out until those in memory fit their `share`. On a full disk they stay in memory.
pub(crate) async fn page_out(pages: &Arc<Pages>, journal: &Replicated<Journal>, share: (usize, usize)) {
    pages.sweep();
    loop {
        let (_copy, due) = journal.inspect(|journal| (journal.note_copy(), next_batch(journal, share)));
        if due.is_empty() {
            return;
        }
        let values = due.iter().map(|(_, record)| Bytes::copy_from_slice(record.bytes())).collect();
        let Ok(written) = pages.write(values).await else { return };
        let taken = journal.inspect(|journal| {
            let taken =
                due.iter().zip(written).map(|((name, was), page)| journal.table().paged(name, was, page));
            taken.filter(|is_taken| *is_taken).count()
        });
        // Records that change faster than they are written are better off in memory.
        if 2 * taken <= due.len() {
            return;
        }
    }
}

/// Where flushes are cheap, small changes take at most half of the `usual` bytes. The budget for changes bounds the rest of them.
pub(super) fn next_batch(
    journal: &mut Journal,
    (usual, most): (usize, usize),
) -> Vec<(Box<str>, EntityRecord)> {
    let is_cheap = journal
        .run_limits
        .zip(journal.records().runs())
        .is_some_and(|(limits, runs)| limits.has_cheap_flushes(&runs));
    let small = if is_cheap { journal.table().usage().small_changes } else { 0 };
    journal.table().oldest(usual.max(usual / 2 + small).min(most))
}
