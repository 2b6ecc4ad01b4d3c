//! Turns one point of a continuous backup into an ordinary backup, in a temporary file.
//!
//! The result depends only on the stored files, so all founders of a cluster get the same backup.

use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;

use synod::services::ProgramMachines;
use synod::services::backup::{BackupFold, FoldReport, NoPoint, RestorePoint};
use synod::storage::RealDisk;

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
    /// The parts that a restore leaves out, which therefore may stay at the base.
    pub(crate) skip: &'a [String],
    pub(crate) accepts_loss: bool,
}

impl PointReader<'_> {
    /// Folds the last point at or before a time, or the latest point.
    pub(crate) fn fold(&self, at_ms: Option<u64>) -> Result<(StoredBackup<'static>, FoldReport), Failure> {
        let mut attempt = 1;
        loop {
            let point = self.location.index()?.point(at_ms).map_err(|reason| self.refusal(&reason))?;
            self.warn_of_unusable(&point);
            let failure = match self.fold_point(&point) {
                Ok(folded) => return Ok(folded),
                Err(failure) => failure,
            };
            if attempt == ATTEMPTS || !failure.file.is_some_and(|name| self.is_gone(name)) {
                return Err(failure.cause);
            }
            warn(&format!("{}; it was deleted meanwhile, so the point is chosen again", failure.cause));
            attempt += 1;
        }
    }

    /// The time of the latest point, unless that point is only a full backup.
    pub(super) fn latest_ms(&self) -> Result<Option<u64>, Failure> {
        let index = self.location.index()?;
        match index.point(None) {
            _ if !index.has_segments() => Ok(None),
            Ok(point) if point.segments.is_empty() => {
                self.warn_of_unusable(&point);
                Ok(None)
            }
            Ok(point) => Ok(Some(point.time_ms)),
            Err(NoPoint::Empty) => Ok(None),
            Err(reason) => Err(self.refusal(&reason)),
        }
    }

    fn fold_point<'p>(
        &self,
        point: &'p RestorePoint,
    ) -> Result<(StoredBackup<'static>, FoldReport), FoldFailure<'p>> {
        let temporary = std::env::temp_dir();
        let unkept = |error: io::Error| Failure::at(&temporary, "fold a backup there (TMPDIR)", error);
        let scratch = ScratchFolder::new(&temporary).map_err(unkept)?;
        let disk = Arc::new(RealDisk::new(scratch.disk()).map_err(unkept)?);
        let mut fold = BackupFold::new(disk, self.machines).map_err(Failure::of)?;
        let (time, count) = (utc_ms(point.time_ms), point.segments.len());
        warn(&format!("the point is {time}, from {} and {count} segments", point.base));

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
        let report = written.map_err(Failure::of)?;
        out.flush().map_err(unkept)?;
        drop(out);
        self.check_stale(&report.stale, point)?;
        self.check_report(&report)?;
        Ok((StoredBackup::of_file(&self.location.path, file), report))
    }

    fn add_segments<'p>(
        &self,
        fold: &mut BackupFold,
        point: &'p RestorePoint,
    ) -> Result<(), FoldFailure<'p>> {
        let bar = steps(point.segments.len(), "reading segments");
        for name in bar.wrap_iter(point.segments.iter()) {
            let added = self.read(name, &mut |file, path| fold.add_segment(file, path).map_err(Failure::of));
            added.map_err(|cause| FoldFailure::in_file(name, cause))?.map_err(|damage| {
                Failure::new(format!(
                    "{damage}; `backup --at` with an earlier time does not need this segment"
                ))
            })?;
        }
        Ok(())
    }

    fn add_later<'p>(&self, fold: &mut BackupFold, point: &'p RestorePoint) -> Result<(), FoldFailure<'p>> {
        if let Some(name) = &point.missing_later {
            let place = self.location.path.display();
            self.check_lost_erasures(&format!("{place}: the later segment {name} is missing"))?;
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
            "{}: {} would lack all writes since the full backup {}: give --accept-loss{own_command}",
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
        let reason = match reason {
            NoPoint::TooEarly { first_ms } => format!("its first point is {}", utc_ms(*first_ms)),
            NoPoint::Hole { from_ms, to_ms } => {
                let (from, to) = (utc_ms(*from_ms), utc_ms(*to_ms));
                format!("that time is in a hole: give --at {from} or --at {to}")
            }
            NoPoint::Missing { name, last_ms: Some(last_ms) } => {
                let last = utc_ms(*last_ms);
                format!(
                    "the segment {name} is missing: put it back, or give --at {last} and lose later writes"
                )
            }
            NoPoint::Missing { name, last_ms: None } => format!("the segment {name} is missing: put it back"),
            _ => "it has no complete backup of a schedule: see `backup --list`".to_owned(),
        };
        Failure::new(format!("{}: {reason}", self.location.path.display()))
    }
}

type ParseFile<'a> = dyn FnMut(&mut dyn Read, &Path) -> Result<(), Failure> + 'a;

struct FoldFailure<'a> {
    cause: Failure,
    /// The file of the place that could not be read.
    file: Option<&'a str>,
}

impl<'a> FoldFailure<'a> {
    fn in_file(name: &'a str, cause: Failure) -> Self {
        Self { cause, file: Some(name) }
    }
}

impl From<Failure> for FoldFailure<'_> {
    fn from(cause: Failure) -> Self {
        Self { cause, file: None }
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
