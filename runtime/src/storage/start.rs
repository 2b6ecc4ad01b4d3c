//! Opening log and snapshots together, and putting another log in the place of one that is damaged. Blocking.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use synod_protocols::LogIndex;
use synod_protocols::small_code::CollectMap;

use crate::address::MachineId;
use crate::storage::backup::RestoredParts;
use crate::storage::disk::Disk;
use crate::storage::log::{Beside, DamagedLog, Log, LogOpener, LogOptions, OpenError, OpenReport, Write};
use crate::storage::removed::{RemovedMachines, book};
use crate::storage::snapshot::{
    SnapshotFault, SnapshotSurvey, Snapshots, directory, set_aside, snapshot_path, survey,
};
use crate::storage::store::Store;
use crate::storage::worker::Worker;
use crate::telemetry::Metrics;

/// Where a restore prepares the content of a directory that exists already, such as a volume.
pub(crate) const RESTORING: &str = "restoring";

/// What it takes to open a [`Store`].
pub struct OpenStore {
    /// Where everything is kept.
    pub disk: Arc<dyn Disk>,
    /// Runs the log's jobs.
    pub log_worker: Arc<dyn Worker>,
    /// Runs the snapshots' jobs, so that a commit never waits for a snapshot.
    pub snapshot_worker: Arc<dyn Worker>,
    /// How the log is laid out.
    pub options: LogOptions,
    /// What is done when the log or a snapshot that it relies on is damaged.
    pub damaged: DamagedLog,
    /// Names a log that is made.
    pub seed: u64,
    /// Where the store counts.
    pub metrics: Metrics,
}

impl Store {
    /// Claims the disk and opens log and snapshots in a job of the log's worker; `done` runs there.
    ///
    /// # Errors
    /// [`OpenError`] is given to `done`.
    pub fn open(
        request: OpenStore,
        done: impl FnOnce(Result<(Self, OpenReport), OpenError>) + Send + 'static,
    ) {
        let worker = Arc::clone(&request.log_worker);
        worker.submit(Box::new(move || match open(request) {
            Ok((store, report)) => store.catch_up(report, done),
            Err(error) => done(Err(error)),
        }));
    }

    /// As [`Store::open`], as a future of any runtime.
    ///
    /// # Errors
    /// As [`Store::open`], and [`OpenError::Stopped`] when a worker went away.
    pub async fn opened(request: OpenStore) -> Result<(Self, OpenReport), OpenError> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        // Nobody is left to be told when the receiver is gone.
        Self::open(request, move |result| drop(sender.send(result)));
        receiver.await.unwrap_or(Err(OpenError::Stopped))
    }

    /// Ends what a crash has interrupted. The log of a machine that ends before its snapshot begins behind it: the node went down
    /// while one was installed. What is left of removed machines goes.
    fn catch_up(
        self,
        report: OpenReport,
        done: impl FnOnce(Result<(Self, OpenReport), OpenError>) + Send + 'static,
    ) {
        self.snapshots().forget_left(|machine| self.has_removed(machine));
        let behind = self
            .snapshots()
            .all()
            .into_iter()
            .filter(|(machine, _)| !self.has_removed(*machine))
            .filter(|(machine, meta)| self.log().recovered_last(*machine) < meta.index);
        let batch = behind.map(|(machine, meta)| (machine, vec![Write::Compact { upto: meta.index }]));
        let batch: Vec<_> = batch.chain(self.removed().leftovers(self.log())).collect();
        let ready = move |store: Self| {
            let swept = store.removed().sweep(store.snapshots()).map_err(open_error);
            swept.map(|()| (store, report))
        };
        if batch.is_empty() {
            return done(ready(self));
        }
        self.log().clone().write(batch, move |outcome| {
            done(match outcome {
                Ok(()) => ready(self),
                Err(fault) => Err(OpenError::Refused(fault)),
            });
        });
    }
}

/// Opens everything a node keeps.
fn open(request: OpenStore) -> Result<(Store, OpenReport), OpenError> {
    let OpenStore { disk, log_worker, snapshot_worker, options, damaged, seed, metrics } = request;
    let opening = LogOpener::new(Arc::clone(&disk), log_worker, options, seed, &metrics);
    opening.claim()?;
    refuse_half(&*disk)?;
    let mut found = survey(&*disk).map_err(open_error)?;
    if !found.whole.is_empty() {
        refuse_missing_log(&*disk)?;
    }
    let (log, mut report) = match damaged {
        DamagedLog::Repair => open_or_replace(&opening, &*disk, &mut found)?,
        DamagedLog::Refuse => {
            if let Some((_, fault)) = found.damaged.pop_first() {
                return Err(open_error(fault));
            }
            opening.open()?
        }
    };
    found.verify_dispensable(&*disk, &log.compacted()).map_err(open_error)?;
    // The log can do without these, or their applications repair them.
    for (machine, fault) in std::mem::take(&mut found.damaged) {
        if matches!(damaged, DamagedLog::Refuse) {
            return Err(open_error(fault));
        }
        found.report_loss(machine, fault);
        report.snapshots_set_aside.push(set_aside(&*disk, machine).map_err(open_error)?);
    }
    let restored = RestoredParts::find(disk.clone()).map_err(|source| OpenError::Io {
        operation: "list",
        path: directory().into(),
        source,
    })?;
    let snapshots = Snapshots::new(disk, snapshot_worker, log.clone(), found, &metrics);
    Ok((Store::new(log, snapshots, restored), report))
}

/// Does not begin empty where a restore was to put a state and was interrupted: the log is what it puts in place last.
fn refuse_half(disk: &dyn Disk) -> Result<(), OpenError> {
    let root = Path::new("");
    let failed = |operation, path: &Path, source| OpenError::Io { operation, path: path.to_owned(), source };
    let names = disk.list(root).map_err(|source| failed("list", root, source))?;
    let has = |name: &str| names.iter().any(|found| found.as_os_str() == name);
    if has(RESTORING) && !has("log") {
        let what = "a restore was interrupted; run `synod restore` again, or remove this directory to begin without data";
        return Err(failed("start beside it", Path::new(RESTORING), io::Error::other(what)));
    }
    Ok(())
}

/// Refuses snapshots without a log, because a new log would lack their terms. After a repair, the new log is marked as a replacement, so it is allowed.
fn refuse_missing_log(disk: &dyn Disk) -> Result<(), OpenError> {
    let failed = |operation, path: &str, source| OpenError::Io { operation, path: path.into(), source };
    let list = |path: &str| disk.list(Path::new(path)).map_err(|source| failed("list", path, source));
    let has = |path, is_wanted: fn(&str) -> bool| {
        list(path).map(|names| names.iter().filter_map(|name| name.to_str()).any(is_wanted))
    };
    if has("log", |name| name.ends_with(".segment"))?
        || has("", |name| name == "log.repair" || name.starts_with("log.damaged-"))?
    {
        return Ok(());
    }
    let what = "it is missing beside the snapshots; put it back, or, only if a majority is healthy without this node, empty the data directory and re-add the node";
    Err(failed("open the log", "log", io::Error::other(what)))
}

fn open_or_replace(
    opening: &LogOpener,
    disk: &dyn Disk,
    found: &mut SnapshotSurvey,
) -> Result<(Log, OpenReport), OpenError> {
    let reason = match opening.open() {
        Ok((log, report)) => match unreached(&log, found) {
            None => return Ok((log, report)),
            Some(reason) => reason,
        },
        Err(error @ OpenError::Corrupt { .. }) => error.to_string(),
        Err(error) => return Err(error),
    };
    // The new log drops the entries that they cover.
    let indexed = found.indexed.clone();
    found.verify(disk, &|machine| indexed.contains(&machine)).map_err(open_error)?;
    let covered = found.whole.iter().map(|(&machine, meta)| (machine, meta.index)).collect_map();
    let replaced = opening.replace(&Beside { covered, lasting: book() }, reason)?;
    let (log, report) = opening.open()?;
    Ok((log, OpenReport { replaced: Some(replaced), ..report }))
}

/// Which snapshot the log relies on and does not find whole, in words.
fn unreached(log: &Log, found: &SnapshotSurvey) -> Option<String> {
    let compacted: BTreeMap<MachineId, LogIndex> = log.compacted();
    // The last word of a machine that was removed may have come after its records were forgotten, and its snapshot.
    let removed = RemovedMachines::named(log);
    let mut living = compacted.into_iter().filter(|(machine, _)| !removed.contains(machine));
    living.find_map(|(machine, compacted)| {
        let covered = found.whole.get(&machine).map_or(LogIndex::ZERO, |meta| meta.index);
        // A machine with an index fails alone, when it is recovered.
        if compacted <= covered || found.indexed.contains(&machine) {
            return None;
        }
        Some(match found.damaged.get(&machine) {
            Some(fault) => format!("{fault}, and the log holds nothing up to entry {compacted}"),
            None => format!(
                "{}: the snapshot up to entry {compacted} is missing, which the log relies on",
                snapshot_path(machine).display()
            ),
        })
    })
}

/// A snapshot that cannot be read when the node starts is a disk that cannot be opened.
fn open_error(fault: SnapshotFault) -> OpenError {
    match fault {
        SnapshotFault::Io { operation, path, source } => {
            OpenError::Io { operation, path, source: io::Error::new(source.kind(), source) }
        }
        SnapshotFault::Version { path, found, known } => OpenError::Version { path, found, known },
        SnapshotFault::Damaged { path, reason } => OpenError::Corrupt { path, offset: 0, reason },
        SnapshotFault::DamagedChunk { path, chunk } => {
            OpenError::Corrupt { path, offset: 0, reason: format!("chunk {chunk} is damaged") }
        }
        fault @ (SnapshotFault::Missing
        | SnapshotFault::Outdated { .. }
        | SnapshotFault::Different
        | SnapshotFault::LogFailed
        | SnapshotFault::Stopped) => {
            OpenError::Corrupt { path: directory().into(), offset: 0, reason: fault.to_string() }
        }
    }
}
