//! Estimates how much of a shard's snapshot is dead: removed, replaced or expired.
//!
//! Applying an entry reads no disk, so it cannot know the size of what it removes. A sample of the snapshot's blocks tells.

use std::io;
use std::sync::atomic::Ordering;

use synod_cluster::replicated::Replicated;

use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::shard_space::{GAIN_BYTES_MIN, ShardSpace};

impl Journal {
    /// With the last estimate.
    pub(crate) fn space(&mut self) -> ShardSpace {
        ShardSpace {
            stored: self.records().stored_bytes(),
            dead: self.records().runs().map_or(0, |file| file.dead_bytes.load(Ordering::Relaxed)),
            unmerged: (self.table().usage().unmerged + self.row_view().unmerged_bytes()) as u64,
        }
    }
}

/// Renews the estimate, unless the snapshot is small or no entry has come since the last one.
pub(crate) async fn estimate_dead_bytes(pages: &Pages, journal: &Replicated<Journal>) {
    let (journal, applied) = (journal.clone(), journal.query_stale(()).1.0);
    let (file, rows, space) = journal.inspect(|it| (it.records().runs(), it.row_view().clone(), it.space()));
    let Some(file) = file.filter(|it| it.estimated_at.load(Ordering::Relaxed) != applied) else { return };
    if space.stored < GAIN_BYTES_MIN {
        return;
    }
    let estimate = move || -> io::Result<()> {
        let records =
            file.estimate_dead(&|name, expiry| journal.inspect(|it| it.table().outdates(name, expiry)))?;
        file.dead_bytes.store(records + rows.estimate_dead()?, Ordering::Relaxed);
        file.estimated_at.store(applied, Ordering::Relaxed);
        Ok(())
    };
    // The file itself reports damage.
    let _ = pages.on_reader(estimate).await;
}
