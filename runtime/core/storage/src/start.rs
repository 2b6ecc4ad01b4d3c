//! Opening log and snapshots together, and putting another log in the place of one that is damaged. Blocking.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use synod_protocols::small_code::CollectMap;
use synod_telemetry::Metrics;
use synod_wire::address::MachineId;

use crate::backup::RestoredParts;
use crate::disk::Disk;
use crate::log::{Beside, Log, LogOpener, OpenError};
use crate::log_options::{DamagedLog, LogOptions, OpenReport, RecoveredLog, Write};
use crate::removed::{RemovedMachines, book};
use crate::snapshot::{SnapshotFault, SnapshotSurvey, Snapshots, directory, snapshot_path, survey};
use crate::store::Store;
use crate::worker::Worker;

/// Where a restore prepares the content of a directory that exists already, such as a volume.
pub const RESTORING: &str = "restoring";

/// Why a node without peers keeps a damaged log.
const NO_PEER: &str = "no other node has this data. Put an intact file back, or restore a backup. \
    To go on with what precedes the damage, run `synod recover --config FILE --damaged-log`";

/// Whether other nodes can give a node what a new log lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OtherCopies {
    Possible,
    None,
}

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
        Self::open_with(request, OtherCopies::Possible, done);
    }

    fn open_with(
        request: OpenStore,
        copies: OtherCopies,
        done: impl FnOnce(Result<(Self, OpenReport), OpenError>) + Send + 'static,
    ) {
        let worker = Arc::clone(&request.log_worker);
        worker.submit(Box::new(move || match open(request, copies) {
            Ok((store, report)) => store.catch_up(report, done),
            Err(error) => done(Err(error)),
        }));
    }

    /// As [`Store::open`], as a future of any runtime.
    ///
    /// # Errors
    /// As [`Store::open`], and [`OpenError::Stopped`] when a worker went away.
    pub async fn opened(request: OpenStore) -> Result<(Self, OpenReport), OpenError> {
        Self::opened_with(request, OtherCopies::Possible).await
    }

    /// The same. Without other copies, it never replaces the log.
    pub async fn opened_with(
        request: OpenStore,
        copies: OtherCopies,
    ) -> Result<(Self, OpenReport), OpenError> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        // Nobody is left to be told when the receiver is gone.
        Self::open_with(request, copies, move |result| drop(sender.send(result)));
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
fn open(request: OpenStore, copies: OtherCopies) -> Result<(Store, OpenReport), OpenError> {
    let OpenStore { disk, log_worker, snapshot_worker, options, damaged, seed, metrics } = request;
    let opening = LogOpener::new(Arc::clone(&disk), log_worker, options, seed, &metrics);
    opening.claim()?;
    refuse_half(&*disk)?;
    let mut found = survey(&*disk).map_err(open_error)?;
    if !found.whole.is_empty() || !found.indexed.is_empty() {
        refuse_missing_log(&*disk)?;
    }
    let (log, mut report) = match damaged {
        DamagedLog::Repair => open_or_replace(&opening, &*disk, &mut found, copies)?,
        DamagedLog::Refuse => {
            refuse_damage(&found, &found.indexed)?;
            opening.open()?
        }
    };
    let (mut compacted, removed) = (log.compacted(), RemovedMachines::named(&log));
    compacted.retain(|machine, _| !removed.contains(machine));
    found.compare_with_log(&*disk, &compacted).map_err(open_error)?;
    if matches!(damaged, DamagedLog::Refuse) {
        refuse_damage(&found, &found.unusable)?;
    }
    report.snapshots_set_aside = found.clean_up(&*disk).map_err(open_error)?;
    let restored = RestoredParts::find(disk.clone()).map_err(|source| OpenError::Io {
        operation: "list",
        path: directory().into(),
        source,
    })?;
    let snapshots = Snapshots::new(disk, snapshot_worker, log.clone(), found, &metrics);
    Ok((Store::new(log, snapshots, restored), report))
}

/// Refuses a damaged snapshot, except those of machines that fail alone.
fn refuse_damage(found: &SnapshotSurvey, except: &BTreeSet<MachineId>) -> Result<(), OpenError> {
    let damage = found.damaged.iter().find(|(machine, _)| !except.contains(machine));
    damage.map_or(Ok(()), |(_, fault)| Err(open_error(fault.clone())))
}

/// Does not begin empty where a restore was to put a state and has not finished: the log is what it puts in place last.
fn refuse_half(disk: &dyn Disk) -> Result<(), OpenError> {
    let root = Path::new("");
    let failed = |operation, path: &Path, source| OpenError::Io { operation, path: path.to_owned(), source };
    let names = disk.list(root).map_err(|source| failed("list", root, source))?;
    let has = |name: &str| names.iter().any(|found| found.as_os_str() == name);
    if has(RESTORING) && !has("log") {
        let what = "a restore has failed or was interrupted; run `synod restore` again, or remove this directory to begin without data";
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
    copies: OtherCopies,
) -> Result<(Log, OpenReport), OpenError> {
    let refusal = |damage: String| OpenError::NotRepaired { damage, reason: NO_PEER.to_owned() };
    let opened = opening.open_if(&|held| unreached(held, found).map_or(Ok(()), |it| Err(refusal(it))));
    let reason = match opened {
        Err(OpenError::NotRepaired { damage, .. }) => damage,
        Err(error @ OpenError::Corrupt { .. }) => error.to_string(),
        opened => return opened,
    };
    if copies == OtherCopies::None {
        return Err(refusal(reason));
    }
    // The new log drops the entries that they cover.
    let indexed = found.indexed.clone();
    found.verify(disk, &|machine| indexed.contains(&machine)).map_err(open_error)?;
    let covered = found.whole.iter().map(|(&machine, meta)| (machine, meta.index)).collect_map();
    let replaced = opening.replace(&Beside { covered, lasting: book() }, reason)?;
    let (log, report) = opening.open()?;
    Ok((log, OpenReport { replaced: Some(replaced), ..report }))
}

/// Which snapshot the log relies on and does not find whole, in words.
fn unreached(held: &BTreeMap<MachineId, RecoveredLog>, found: &SnapshotSurvey) -> Option<String> {
    // The last word of a machine that was removed may have come after its records were forgotten, and its snapshot.
    let removed = held.get(&book()).map_or(&[][..], |book| &book.cells[..]);
    let is_removed = |machine: MachineId| removed.iter().any(|(key, _)| *key == machine.0);
    let mut living = held.iter().filter(|(machine, log)| log.relies_on_snapshot() && !is_removed(**machine));
    living.find_map(|(&machine, log)| {
        let (compacted, covered) = (log.compacted, found.end(machine));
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
