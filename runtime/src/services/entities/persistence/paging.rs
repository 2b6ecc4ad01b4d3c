//! Moves records of entities from memory to the disk, on every replica of a shard.
//!
//! A flush does not replace this. Large states would force one for each 3/8 of the budget, and without runs each rewrites its shard.
//! Segments of feeds are pinned and start no flush, so only paging bounds their memory.

use std::sync::Arc;

use bytes::Bytes;

use crate::services::entities::persistence::journal::Journal;
use crate::services::entities::persistence::pages::Pages;
use crate::services::replicated::Replicated;

/// Writes the oldest records out until those in memory have `most` bytes. On a full disk they stay in memory.
pub(crate) async fn page_out(pages: &Arc<Pages>, journal: &Replicated<Journal>, most: usize) {
    pages.sweep();
    loop {
        let (_copy, due) = journal.inspect(|journal| (journal.note_copy(), journal.table().oldest(most)));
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
