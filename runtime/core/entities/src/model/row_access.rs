//! The rows of a shard as its owner reads them: the committed ones, below those of its unsettled rounds.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use synod_cluster::replicated::Replicated;

use crate::model::turn_rows::RowSource;
use crate::persistence::annotations::is_counter;
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::rows::keys::{RowSpace, RowSpan};
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::scan::{RowScan, ScannedRows};
use crate::persistence::rows::table::UnreadRows;
use crate::persistence::tombstones::TOMBSTONES;

/// Maximum number of blocks that a turn reads itself. For further ones it waits, as for those that the system does not have in memory.
const CACHED_READS_MAX: usize = 64;

/// One for each tenure. The region shares it with the turn that runs.
pub(crate) struct OwnerRows {
    journal: Replicated<Journal>,
    /// By round, the newest first. The journal may have some of them already.
    staged: Mutex<VecDeque<(u64, RowLayer)>>,
    /// The scans of the running turn that need the disk.
    missed: Mutex<Option<UnreadRows>>,
    /// The number of all its scans.
    scans: AtomicUsize,
    /// The number of blocks that it has tried to read itself.
    cached_reads: AtomicUsize,
}

impl OwnerRows {
    pub(crate) fn new(journal: Replicated<Journal>) -> Self {
        let (staged, missed, scans, cached_reads) = Default::default();
        Self { journal, staged, missed, scans, cached_reads }
    }

    pub(crate) fn stage(&self, changes: &[ShardChange], round: u64) {
        let has_rows = || !self.staged.lock().is_empty() || self.journal.inspect(|it| it.rows().is_used());
        let clears_rows = || changes.iter().any(|it| deleted_by(it).is_some()) && has_rows();
        if !changes.iter().any(|it| scanned_row(it).is_some()) && !clears_rows() {
            return;
        }
        let mut staged = self.staged.lock();
        debug_assert!(
            staged.front().is_none_or(|(newest, _)| *newest <= round),
            "rounds are staged in order"
        );
        if staged.front().is_none_or(|(newest, _)| *newest != round) {
            staged.push_front((round, RowLayer::default()));
        }
        add_changes(&mut staged[0].1, changes);
    }

    /// Drops the rounds that the journal has, and shows their changes to `on_settled`.
    pub(crate) fn settle(&self, is_settled: impl Fn(u64) -> bool, mut on_settled: impl FnMut(&RowLayer)) {
        let mut staged = self.staged.lock();
        while let Some((_, changes)) = staged.pop_back_if(|(round, _)| is_settled(*round)) {
            on_settled(&changes);
        }
    }

    pub(crate) fn scan_below(&self, own: &RowLayer, scan: &RowScan) -> Result<ScannedRows, UnreadRows> {
        let staged = self.staged.lock();
        let newer = Vec::from_iter([own].into_iter().chain(staged.iter().map(|(_, layer)| layer)));
        self.journal.inspect(|journal| journal.rows().scan_below(&newer, scan))
    }

    /// Ends a turn, and gives the number of its scans.
    pub(crate) fn take_scan_count(&self) -> usize {
        self.cached_reads.store(0, Ordering::Relaxed);
        self.scans.swap(0, Ordering::Relaxed)
    }

    pub(crate) fn take_missed(&self) -> Option<UnreadRows> {
        self.missed.lock().take()
    }
}

impl RowSource for OwnerRows {
    fn scan(&self, own: &RowLayer, scan: &RowScan) -> Option<ScannedRows> {
        self.scans.fetch_add(1, Ordering::Relaxed);
        let mut unread = match self.scan_below(own, scan) {
            Ok(scanned) => return Some(scanned),
            Err(unread) => unread,
        };
        let may_read = || self.cached_reads.fetch_add(1, Ordering::Relaxed) < CACHED_READS_MAX;
        if let Some((scanned, mut blocks)) = unread.read_cached(&may_read) {
            self.journal.inspect(|journal| journal.rows().note_read(&mut blocks));
            return Some(scanned);
        }
        self.take_missed().into_iter().for_each(|earlier| unread.include(earlier));
        *self.missed.lock() = Some(unread);
        None
    }
}

/// Completes a scan with the rows of its moment, and caches its blocks.
pub(crate) async fn read_rows(
    journal: &Replicated<Journal>,
    pages: &Pages,
    unread: UnreadRows,
) -> io::Result<ScannedRows> {
    let read = pages.on_reader(move || unread.read(&[])).await;
    let (rows, mut blocks) = read.ok_or_else(|| io::Error::other("the node shuts down"))??;
    journal.inspect(|journal| journal.rows().note_read(&mut blocks));
    Ok(rows)
}

/// Scans the committed rows, also those on the disk.
pub(crate) async fn read_committed(
    journal: &Replicated<Journal>,
    pages: &Pages,
    scan: &RowScan,
) -> io::Result<ScannedRows> {
    match journal.inspect(|it| it.rows().scan(scan)) {
        Ok(scanned) => Ok(scanned),
        Err(unread) => read_rows(journal, pages, unread).await,
    }
}

/// Does to a layer what a journal does to its rows, except for intents.
pub(crate) fn add_changes(layer: &mut RowLayer, changes: &[ShardChange]) {
    for change in changes {
        if let Some(change) = scanned_row(change) {
            layer.apply(change);
        } else if let Some(entity) = deleted_by(change) {
            layer.remove(RowSpan::of_collections(entity));
        }
    }
}

/// The record whose state a change concerns, and whether it exists afterwards.
pub(crate) fn state_change(change: &ShardChange) -> Option<(&str, bool)> {
    let ShardChange::Entity { name, deed } = change else { return None };
    match deed {
        EntityAction::Event(_) | EntityAction::State(_) => Some((name, true)),
        EntityAction::Delete => Some((name, false)),
        EntityAction::Forget(_) => Some((name.strip_prefix(TOMBSTONES)?, false)),
        EntityAction::Send(_) | EntityAction::Remind { .. } | EntityAction::Keep { .. } => None,
    }
}

/// The change of a row that the owner may scan before it is committed. The owner has its intents in a map of their own.
fn scanned_row(change: &ShardChange) -> Option<&RowUpdate> {
    let ShardChange::Row(update) = change else { return None };
    let (RowUpdate::Put { key, .. } | RowUpdate::Remove(key) | RowUpdate::Clear(key)) = update;
    RowSpace::Transactions.strip(key).is_none().then_some(update)
}

/// The entity that a change deletes, erases or lets expire.
pub(crate) fn deleted_by(change: &ShardChange) -> Option<&str> {
    match change {
        ShardChange::Entity { name, deed: EntityAction::Delete } if !is_counter(name) => Some(name),
        ShardChange::Entity { name, deed: EntityAction::Forget(_) } => name.strip_prefix(TOMBSTONES),
        _ => None,
    }
}
