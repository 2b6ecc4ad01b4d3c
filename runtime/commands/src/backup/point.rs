//! Turns one point of a continuous backup into an ordinary backup, in a temporary file.
//!
//! The result depends only on the stored files, so all founders of a cluster get the same backup.

use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;

use synod::internal::storage::RealDisk;
use synod::internal::{
    BackupFold, FoldReport, HistoryQuery, NoPoint, PlaceHistory, PlaceIndex, ProgramMachines, RestorePoint,
};
use synod::services::backup::BackupError;

use super::coverage::{explain, plausible_ms, warn_of_future, warn_of_no_segments, warn_of_outage, way_back};
use super::description::Description;
use super::listing::skip_damaged;
use super::location::BackupLocation;
use super::place_reader::described_clusters;
use super::progress::steps;
use super::report::utc_ms;
use super::scratch::ScratchFolder;
use super::stored::StoredBackup;
use crate::failure::Failure;
use crate::output::warn;
use crate::table::printable;

/// How often a point is chosen, if a schedule prunes its files meanwhile.
const ATTEMPTS: usize = 3;

/// A place with a continuous backup, and how to fold it.
pub(crate) struct PointReader<'a> {
    pub(crate) location: BackupLocation,
    /// The node's file that may have `[backup.s3]`.
    pub(crate) config: Option<&'a Path>,
    /// The name in the node's file.
    pub(crate) cluster: Option<String>,
    /// The cluster that the operator has chosen.
    pub(crate) identity: Option<&'a str>,
    /// The declared state machines of each service of the program.
    pub(crate) machines: &'a [&'a ProgramMachines],
    /// The parts that stay at the base on purpose.
    pub(crate) skip: &'a [String],
    pub(crate) accepts_loss: bool,
}

impl PointReader<'_> {
    /// Folds the last point at or before a time, or the latest point.
    pub(crate) fn fold(&self, at_ms: Option<u64>) -> Result<(StoredBackup<'static>, FoldReport), Failure> {
        if self.location.is_local() && self.location.path.is_file() {
            let rule = "--at takes the place in `backup.directory`, not one file";
            return Err(Failure::new(format!("{}: {rule}", self.location.path.display())));
        }
        self.fold_in(self.history(at_ms)?, at_ms)
    }

    /// The line of clusters that has the point. Warns of the other clusters of the place.
    pub(super) fn history(&self, at_ms: Option<u64>) -> Result<PlaceHistory, Failure> {
        let history = self.history_without(at_ms, &[])?;
        if at_ms.is_none()
            && self.identity.is_none()
            && let Some(start) = history.future_start_ms(plausible_ms()).map(utc_ms)
        {
            let (place, known) = (self.location.path.display(), described_clusters(&history.line));
            return Err(Failure::new(format!(
                "{place}: its last cluster is dated {start}, which is in the future, so another one may be newer: choose one of {known} with --identity"
            )));
        }
        if !history.others.is_empty() {
            let (place, others) = (self.location.path.display(), described_clusters(&history.others));
            warn(&format!(
                "{place} also has files of {others}, whose points and erasures count only with --identity"
            ));
        }
        Ok(history)
    }

    /// As [`fold`](Self::fold), with the history for that time.
    pub(super) fn fold_in(
        &self,
        history: PlaceHistory,
        at_ms: Option<u64>,
    ) -> Result<(StoredBackup<'static>, FoldReport), Failure> {
        let choose = |index: &PlaceIndex| {
            let is_within =
                |&(from_ms, to_ms): &(u64, u64)| at_ms.is_some_and(|at| from_ms < at && at < to_ms);
            index.outages().into_iter().filter(is_within).for_each(warn_of_outage);
            let point = index.point(at_ms).map_err(|reason| self.refusal(&reason))?;
            if !index.has_segments() {
                warn_of_no_segments(&self.location);
            }
            if let Some(name) = at_ms.and_then(|at| index.backup_at(at)).filter(|it| *it != point.base) {
                warn(&format!(
                    "{name} began at that time and may have later writes, so this is the point before it; that file needs no --at"
                ));
            }
            Ok::<RestorePoint, Failure>(point)
        };
        let (mut index, mut damaged, mut attempt) = (history.index, Vec::new(), 1);
        let mut point = choose(&index)?;
        loop {
            self.warn_of_unusable(&point);
            point = match self.fold_point(&index, &point) {
                Ok(folded) => return Ok(folded),
                Err(FoldFailure::Unread { name, cause }) if attempt < ATTEMPTS && self.is_gone(&name) => {
                    warn(&format!("{cause}; it was deleted meanwhile, so the point is chosen again"));
                    attempt += 1;
                    index = self.history_without(at_ms, &damaged)?.index;
                    choose(&index)?
                }
                Err(FoldFailure::DamagedBase) => {
                    damaged.push(point.base.clone());
                    index = self.history_without(at_ms, &damaged)?.index;
                    let other = choose(&index)?;
                    if other.time_ms < point.time_ms {
                        let (base, time) = (self.location.path.join(&point.base), utc_ms(other.time_ms));
                        let advice = format!("give --at {time} --accept-loss, and lose later writes");
                        return Err(Failure::at(&base, "do without this damaged backup", advice));
                    }
                    other
                }
                Err(FoldFailure::Unread { cause, .. } | FoldFailure::Other(cause)) => return Err(cause),
            };
        }
    }

    /// Refuses a place that lacks a file on the way to its newest segment.
    pub(super) fn check_latest(&self, index: &PlaceIndex) -> Result<(), Failure> {
        match index.point(None) {
            // No fold follows, which would warn.
            Ok(point) if !point.is_continuous => self.warn_of_unusable(&point),
            Ok(_) | Err(NoPoint::Empty) => {}
            Err(reason) => return Err(self.refusal(&reason)),
        }
        Ok(())
    }

    fn history_without(&self, at_ms: Option<u64>, damaged: &[String]) -> Result<PlaceHistory, Failure> {
        let query = HistoryQuery { cluster: self.cluster.as_deref(), identity: self.identity, at_ms };
        self.location.history(query, damaged)?.map_err(|clusters| {
            let (place, known) = (self.location.path.display(), described_clusters(&clusters));
            Failure::new(match self.identity {
                Some(identity) if clusters.is_empty() => format!("{place}: it has no backup of the cluster {identity}"),
                Some(identity) => format!("{place}: it has no backup of the cluster {identity}, only of {known}"),
                None => format!(
                    "{place}: several clusters have saved there, and none continues all others: choose one of {known} with --identity"
                ),
            })
        })
    }

    fn fold_point(
        &self,
        index: &PlaceIndex,
        point: &RestorePoint,
    ) -> Result<(StoredBackup<'static>, FoldReport), FoldFailure> {
        let temporary = std::env::temp_dir();
        let unkept = |error: io::Error| Failure::at(&temporary, "fold a backup there (TMPDIR)", error);
        let scratch = ScratchFolder::new(&temporary).map_err(unkept)?;
        let disk = Arc::new(RealDisk::new(scratch.disk()).map_err(unkept)?);
        let mut fold = BackupFold::new(disk, self.machines).map_err(Failure::of)?;
        fold.leave_at_base(self.skip);
        if index.has_segments() || point.is_continuous {
            fold.set_continuous();
        }
        warn(&format!("folding {} and its segments ({})", point.base, point.segments.len()));

        // Pruning takes the base first. Once it is open, a deletion does no harm.
        let base = StoredBackup::new(&self.location.path.join(&point.base), self.config);
        let (mut source, unused_bar) =
            base.open("").map_err(|cause| FoldFailure::in_file(&point.base, cause))?;
        unused_bar.finish_and_clear();
        self.add_segments(&mut fold, index, point)?;
        self.check_stale(&fold.stale_parts(), &point.base)?;
        self.add_later(&mut fold, point)?;

        let file = tempfile::tempfile().map_err(unkept)?;
        let (mut out, bar) = (BufWriter::new(&file), steps(100, "folding"));
        let written =
            fold.write((&mut source, base.place.as_path()), &mut out, &mut |it| bar.set_position(it));
        bar.finish_and_clear();
        let report = written.map_err(|error| cause_of(&base, &error))?;
        out.flush().map_err(unkept)?;
        drop(out);
        self.check_stale(&report.stale, &point.base)?;
        self.check_report(&report)?;
        if report.header.taken_ms < point.time_ms {
            let (begun, ended) = (utc_ms(report.header.taken_ms), utc_ms(point.time_ms));
            warn(&format!("the point has all writes before {begun}, and none after {ended}"));
        }
        warn_of_future(point.time_ms);
        Ok((StoredBackup::of_file(&self.location.path, file), report))
    }

    fn add_segments(
        &self,
        fold: &mut BackupFold,
        index: &PlaceIndex,
        point: &RestorePoint,
    ) -> Result<(), FoldFailure> {
        let bar = steps(point.segments.len(), "reading segments");
        for name in bar.wrap_iter(point.segments.iter()) {
            let added = self.read(name, &mut |file, path| fold.add_segment(file, path));
            match added.map_err(|cause| FoldFailure::in_file(name, cause))? {
                Ok(()) => {}
                Err(error @ (BackupError::Damaged(_) | BackupError::OtherCluster(_))) => {
                    let advice = way_back(index.time_before(name));
                    return Err(Failure::new(format!("{error}; {advice}")).into());
                }
                Err(error) => return Err(Failure::of(error).into()),
            }
        }
        Ok(())
    }

    fn add_later(&self, fold: &mut BackupFold, point: &RestorePoint) -> Result<(), FoldFailure> {
        if let Some(name) = &point.missing_later {
            let place = self.location.path.display();
            self.check_lost_erasures(&format!("{place}: the later file {name} is missing"))?;
        }
        let bar = steps(point.later.len(), "reading later erasures");
        for name in bar.wrap_iter(point.later.iter()) {
            let added = self.read(name, &mut |file, path| fold.add_later(file, path));
            if let Err(damage) = added.map_err(|cause| FoldFailure::in_file(name, cause))? {
                self.check_lost_erasures(&damage.to_string())?;
            }
        }
        Ok(())
    }

    fn check_lost_erasures(&self, cause: &str) -> Result<(), Failure> {
        let effect = "without it, entities that were erased after the point may come back";
        if !self.accepts_loss {
            return Err(Failure::new(format!("{cause}; {effect}: give --accept-loss to go on")));
        }
        warn(&format!("{cause}; {effect}"));
        Ok(())
    }

    /// The outer error is one of the transfer, which another machine may not have. The inner one is of the contents.
    fn read(&self, name: &str, parse: &mut ParseFile<'_>) -> Result<Result<(), BackupError>, Failure> {
        let path = self.location.path.join(name);
        let unread = |error: io::Error| Failure::at(&path, "read it", error);
        let file = self.location.open(name).map_err(unread)?;
        let file = file.ok_or_else(|| Failure::at(&path, "read it", "it is no file"))?;
        let mut source = BufReader::new(Transfer { file, error: None });
        let parsed = parse(&mut source, &path);
        source.into_inner().error.map_or(Ok(parsed), |error| Err(unread(error)))
    }

    fn is_gone(&self, name: &str) -> bool {
        self.location.open(name).is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    pub(super) fn check_stale(&self, stale: &[String], base: &str) -> Result<(), Failure> {
        let stale: Vec<&str> =
            stale.iter().filter(|it| !self.skip.contains(it)).map(String::as_str).collect();
        if stale.is_empty() || self.accepts_loss {
            return Ok(());
        }
        let own_command = if self.machines.is_empty() && stale.iter().any(|it| it.starts_with("service/")) {
            ", or run your program's own command, which folds its declared state machines"
        } else {
            ""
        };
        Err(Failure::new(format!(
            "{}: {} would lack all writes since the full backup {base}: give --accept-loss to restore everything else up to the point{own_command}",
            self.location.path.display(),
            stale.join(", "),
        )))
    }

    fn check_report(&self, report: &FoldReport) -> Result<(), Failure> {
        if !report.differing.is_empty() && !self.accepts_loss {
            return Err(Failure::new(format!(
                "{}: this program computes another state for {} than the cluster had: use the program that ran then, or give --accept-loss",
                self.location.path.display(),
                printable(&report.differing.join(", "))
            )));
        }
        for cluster in &report.other_clusters {
            warn(&format!(
                "the place has later files of the cluster {cluster:?}, whose erasures are not applied"
            ));
        }
        if report.erased > 0 {
            warn(&format!("entities that were erased after the point stay erased: {}", report.erased));
        }
        Ok(())
    }

    fn warn_of_unusable(&self, point: &RestorePoint) {
        if let Some(time) = point.unusable_ms.map(utc_ms) {
            let place = self.location.path.display();
            warn(&format!(
                "{place} has later segments, up to {time}, but their full backup was never written"
            ));
        }
    }

    fn refusal(&self, reason: &NoPoint) -> Failure {
        let reason = explain(reason);
        Failure::new(format!("{}: {reason}", self.location.path.display()))
    }
}

/// Verifies the base after a fold has failed.
fn cause_of(base: &StoredBackup<'_>, error: &BackupError) -> FoldFailure {
    let failure = match error {
        BackupError::Unfolded { part, .. } => {
            Failure::new(format!("{error}. To keep it as in the base, give `--skip {part}`"))
        }
        _ => Failure::of(error),
    };
    let Ok((mut source, _bar)) = base.open("verifying") else { return failure.into() };
    match Description::of_cluster(&mut source, &base.place).map_err(skip_damaged) {
        Err(Ok(())) => FoldFailure::DamagedBase,
        Ok(_) | Err(Err(_)) => failure.into(),
    }
}

type ParseFile<'a> = dyn FnMut(&mut dyn Read, &Path) -> Result<(), BackupError> + 'a;

enum FoldFailure {
    /// This file of the place could not be read.
    Unread {
        name: String,
        cause: Failure,
    },
    /// An earlier full backup may lead to the same point.
    DamagedBase,
    Other(Failure),
}

impl FoldFailure {
    fn in_file(name: &str, cause: Failure) -> Self {
        Self::Unread { name: name.to_owned(), cause }
    }
}

impl From<Failure> for FoldFailure {
    fn from(cause: Failure) -> Self {
        Self::Other(cause)
    }
}

/// A reader that keeps its error.
struct Transfer {
    file: Box<dyn Read>,
    error: Option<io::Error>,
}

impl Read for Transfer {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).map_err(|error| self.error.insert(error).kind().into())
    }
}
