//! Verifies a backup of either kind, and describes it.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Read};
use std::path::Path;

use indicatif::ProgressBar;
use synod::internal::storage::{BackupFault, BackupHeader, BackupReader, is_archive};
use synod::services::backup::{ArchiveContents, ArchiveHeader, ArchiveReader};

use super::progress::{bar, reading};
use crate::failure::Failure;

/// The name of a file that stands for standard input or output.
pub const STANDARD_STREAM: &str = "-";

/// What a verified backup contains.
pub enum Description {
    Map(BackupHeader),
    Cluster(ArchiveHeader, ArchiveContents),
}

impl Description {
    /// Verifies a backup of a whole cluster. `path` names it in errors.
    pub fn of_cluster(source: &mut dyn Read, path: &Path) -> Result<Self, BackupFault> {
        let archive = ArchiveReader::open(source, path)?;
        Ok(Self::Cluster(archive.header().clone(), archive.verify()?))
    }

    /// Why a backup of a whole cluster may lack more than the parts in `skip`. `None` if it is complete.
    pub fn gaps(&self, skip: &BTreeSet<String>) -> Option<String> {
        let Self::Cluster(_, ArchiveContents { left_out, silent, .. }) = self else { return None };
        let parts = left_out.iter().filter(|it| !skip.contains(*it)).map(|it| format!("{it} is left out"));
        let gaps: Vec<String> = silent.iter().map(|it| format!("{it} did not answer")).chain(parts).collect();
        (!gaps.is_empty()).then(|| gaps.join(", "))
    }

    /// Its [gaps](Self::gaps), and the parts outside `skip` that may be outdated or wrong. `None` if it has none.
    pub(crate) fn defects(&self, skip: &[String]) -> Option<String> {
        let Self::Cluster(_, ArchiveContents { stale, differing, .. }) = self else { return None };
        let mut defects = Vec::from_iter(self.gaps(&skip.iter().cloned().collect()));
        let stale = stale.iter().filter(|part| !skip.contains(part));
        defects.extend(stale.map(|part| format!("{part} is older than the rest")));
        defects.extend(differing.iter().map(|machine| format!("the replicas of {machine} differed")));
        (!defects.is_empty()).then(|| defects.join(", "))
    }
}

/// Reads standard input to its end, with progress. Gives its length too.
pub(super) fn verify_input() -> Result<(Description, u64), Failure> {
    if io::stdin().is_terminal() {
        return Err(Failure::new(
            "standard input is a terminal: pipe a backup into the command, or name a file",
        ));
    }
    let bar = bar(None, "verifying");
    verify(&mut reading(io::stdin().lock(), &bar), Path::new("standard input"), &bar)
}

pub(super) fn verify(
    source: &mut dyn Read,
    path: &Path,
    bar: &ProgressBar,
) -> Result<(Description, u64), Failure> {
    let beginning = beginning_of(&mut *source).map_err(|error| Failure::at(path, "read it", error))?;
    let mut source = beginning.as_slice().chain(source);
    let verified = if is_archive(&beginning) {
        Description::of_cluster(&mut source, path)
    } else {
        BackupReader::open(source, path).and_then(BackupReader::verify).map(Description::Map)
    };
    let length = bar.position();
    bar.finish_and_clear();
    Ok((verified.map_err(Failure::of)?, length))
}

/// The bytes that tell the two kinds apart.
pub(super) fn beginning_of(source: impl Read) -> io::Result<Vec<u8>> {
    let mut beginning = Vec::new();
    source.take(12).read_to_end(&mut beginning)?;
    Ok(beginning)
}
