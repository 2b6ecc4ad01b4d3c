//! Merges adjacent runs of a journal into one, beside its flushes. It changes no record and no row.

use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use synod_cluster::replicated::SharedReplica;
use synod_storage::{OnWritten, ReadBack, SnapshotLane, Snapshots};
use synod_wire::address::MachineId;

use crate::persistence::journal::Journal;
use crate::persistence::rows::table::RowTable;
use crate::persistence::snapshot::stream_of;
use crate::persistence::table::table_file::TableFile;

/// Marks its runs as being merged for as long as it exists. It keeps no other run open.
pub(crate) struct RunMerge(Vec<Arc<TableFile>>);

impl RunMerge {
    pub(crate) fn new(files: &[Arc<TableFile>]) -> Self {
        assert!(files.len() > 1, "a merge joins several runs");
        files.iter().for_each(|file| file.is_merging.store(true, Ordering::Relaxed));
        Self(files.to_vec())
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.iter().map(|it| it.file.length()).sum()
    }

    pub(crate) fn start(
        self,
        snapshots: &Snapshots,
        (lane, machine): (SnapshotLane, MachineId),
        replica: Arc<SharedReplica<Journal>>,
        done: OnWritten,
    ) {
        let (stream, position) =
            (stream_of(&self.0).expect("it has runs"), self.0[self.0.len() - 1].position);
        let read_back: ReadBack = Box::new(move |content| {
            io::copy(&mut content.by_ref().take(position), &mut io::sink())?;
            let file = TableFile::open(content)?;
            Ok(Box::new(move || {
                let replaced = self.end(&mut replica.state().application.machine, &file);
                // Outside the lock, because closing a large deleted file takes long.
                drop((replaced, self));
            }))
        });
        snapshots.merge(lane, machine, stream, read_back, done);
    }

    /// `None` if a whole snapshot has replaced the runs meanwhile.
    fn end(&self, journal: &mut Journal, merged: &Arc<TableFile>) -> Option<RowTable> {
        let before = journal.records().runs()?;
        let first = before.files.iter().position(|file| Arc::ptr_eq(file, &self.0[0]))?;
        let runs = before.replacing(first..first + self.0.len(), merged.clone());
        let replaced = journal.rows().replace_runs(runs.row_files());
        journal.table().replace_runs(first, runs);
        Some(replaced)
    }
}

impl Drop for RunMerge {
    fn drop(&mut self) {
        self.0.iter().for_each(|file| file.is_merging.store(false, Ordering::Relaxed));
    }
}
