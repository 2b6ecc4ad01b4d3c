//! Turns one point of a continuous backup into an ordinary backup, in a temporary file.
//!
//! The result depends only on the stored files, so all founders of a cluster get the same backup.

use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;

use synod::services::ProgramMachines;
use synod::services::backup::{BackupFold, FoldReport, NoPoint, RestorePoint};
use synod::storage::RealDisk;

use super::coverage::{explain, warn_of_no_segments, warn_of_outage, way_back};
use super::description::Description;
use super::listing::skip_damaged;
use super::location::BackupLocation;
use super::progress::steps;
use super::report::utc_ms;
use super::scratch::ScratchFolder;
use super::stored::StoredBackup;
use crate::cli::failure::Failure;
use crate::cli::output::warn;
use crate::cli::table::printable;

/// How often a point is chosen, if a schedule prunes its files meanwhile.
const ATTEMPTS: usize = 3;

/// A place with a continuous backup, and how to fold it.
pub(crate) struct PointReader<'a> {
    pub(crate) location: BackupLocation,
    /// The node's file that may have `[backup.s3]`.
    pub(crate) config: Option<&'a Path>,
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
        let choose = |damaged: &[String]| {
            let index = self.location.index_without(damaged)?;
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
        let (mut point, mut damaged, mut attempt) = (choose(&[])?, Vec::new(), 1);
        loop {
            self.warn_of_unusable(&point);
            point = match self.fold_point(&point) {
                Ok(folded) => return Ok(folded),
                Err(FoldFailure::Unread { name, cause }) if attempt < ATTEMPTS && self.is_gone(&name) => {
                    warn(&format!("{cause}; it was deleted meanwhile, so the point is chosen again"));
                    attempt += 1;
                    choose(&damaged)?
                }
                Err(FoldFailure::DamagedBase) => {
                    damaged.push(point.base.clone());
                    let other = choose(&damaged)?;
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

    /// The last time that the continuous backup covers, if the place has one.
    pub(super) fn covered_ms(&self) -> Result<Option<u64>, Failure> {
        let index = self.location.index()?;
        let covered_ms = index.spans().iter().map(|span| span.to_ms).max();
        match index.point(None) {
            // No fold follows, which would warn.
            Ok(point) if Some(point.time_ms) > covered_ms => self.warn_of_unusable(&point),
            Ok(_) | Err(NoPoint::Empty) => {}
            Err(reason) => return Err(self.refusal(&reason)),
        }
        Ok(covered_ms)
    }

    fn fold_point(&self, point: &RestorePoint) -> Result<(StoredBackup<'static>, FoldReport), FoldFailure> {
        let temporary = std::env::temp_dir();
        let unkept = |error: io::Error| Failure::at(&temporary, "fold a backup there (TMPDIR)", error);
        let scratch = ScratchFolder::new(&temporary).map_err(unkept)?;
        let disk = Arc::new(RealDisk::new(scratch.disk()).map_err(unkept)?);
        let mut fold = BackupFold::new(disk, self.machines).map_err(Failure::of)?;
        fold.leave_at_base(self.skip);
        warn(&format!("folding {} and its segments ({})", point.base, point.segments.len()));

        // Pruning takes the base first. Once it is open, a deletion does no harm.
        let base = StoredBackup::new(&self.location.path.join(&point.base), self.config);
        let (mut source, unused_bar) =
            base.open("").map_err(|cause| FoldFailure::in_file(&point.base, cause))?;
        unused_bar.finish_and_clear();
        self.add_segments(&mut fold, point)?;
        self.check_stale(&fold.stale_parts(), point)?;
        self.add_later(&mut fold, point)?;

        let file = tempfile::tempfile().map_err(unkept)?;
        let (mut out, bar) = (BufWriter::new(&file), steps(100, "folding"));
        let written =
            fold.write((&mut source, base.place.as_path()), &mut out, &mut |it| bar.set_position(it));
        bar.finish_and_clear();
        let report = written.map_err(|error| cause_of(&base, Failure::of(error)))?;
        out.flush().map_err(unkept)?;
        drop(out);
        self.check_stale(&report.stale, point)?;
        self.check_report(&report)?;
        if report.header.taken_ms < point.time_ms {
            let (begun, ended) = (utc_ms(report.header.taken_ms), utc_ms(point.time_ms));
            warn(&format!("the point has all writes before {begun}, and none after {ended}"));
        }
        Ok((StoredBackup::of_file(&self.location.path, file), report))
    }

    fn add_segments(&self, fold: &mut BackupFold, point: &RestorePoint) -> Result<(), FoldFailure> {
        let bar = steps(point.segments.len(), "reading segments");
        for name in bar.wrap_iter(point.segments.iter()) {
            let added = self.read(name, &mut |file, path| fold.add_segment(file, path).map_err(Failure::of));
            if let Err(damage) = added.map_err(|cause| FoldFailure::in_file(name, cause))? {
                let advice = way_back(self.location.index()?.time_before(name));
                return Err(Failure::new(format!("{damage}; {advice}")).into());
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
            let added = self.read(name, &mut |file, path| fold.add_later(file, path).map_err(Failure::of));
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
    fn read(&self, name: &str, parse: &mut ParseFile<'_>) -> Result<Result<(), Failure>, Failure> {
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

    fn check_stale(&self, stale: &[String], point: &RestorePoint) -> Result<(), Failure> {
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
            "{}: {} would lack all writes since the full backup {}: restore that backup by its name, or give --accept-loss{own_command}",
            self.location.path.display(),
            stale.join(", "),
            point.base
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
fn cause_of(base: &StoredBackup<'_>, failure: Failure) -> FoldFailure {
    let Ok((mut source, _bar)) = base.open("verifying") else { return failure.into() };
    match Description::of_cluster(&mut source, &base.place).map_err(skip_damaged) {
        Err(Ok(())) => FoldFailure::DamagedBase,
        Ok(_) | Err(Err(_)) => failure.into(),
    }
}

type ParseFile<'a> = dyn FnMut(&mut dyn Read, &Path) -> Result<(), Failure> + 'a;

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
