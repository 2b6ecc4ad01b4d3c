//! Verifies a backup of either kind, and describes it.

use std::fs::File;
use std::io::{self, BufReader, IsTerminal, Read};
use std::path::Path;

use indicatif::ProgressBar;
use synod::services::backup::{ArchiveContents, ArchiveHeader, ArchiveReader, is_archive};
use synod::storage::{BackupFault, BackupHeader, BackupReader};

use super::progress::{bar, reading};
use crate::cli::failure::Failure;

/// The name of a file that stands for standard input or output.
pub(crate) const STANDARD_STREAM: &str = "-";

/// What a verified backup contains.
pub(crate) enum Description {
    Map(BackupHeader),
    Cluster(ArchiveHeader, ArchiveContents),
}

impl Description {
    /// Verifies a backup of a whole cluster. `path` names it in errors.
    pub(crate) fn of_cluster(source: impl Read, path: &Path) -> Result<Self, BackupFault> {
        let archive = ArchiveReader::open(source, path)?;
        Ok(Self::Cluster(archive.header().clone(), archive.verify()?))
    }
}

/// Reads a file to its end, with progress. Gives its length too.
pub(crate) fn verify_file(file: &Path) -> Result<(Description, u64), Failure> {
    let (source, bar) = open(file, "verifying")?;
    verify(source, file, &bar)
}

/// The same for standard input.
pub(super) fn verify_input() -> Result<(Description, u64), Failure> {
    if io::stdin().is_terminal() {
        return Err(Failure::new(
            "standard input is a terminal: pipe a backup into the command, or name a file",
        ));
    }
    let bar = bar(None, "verifying");
    verify(reading(io::stdin().lock(), &bar), Path::new("standard input"), &bar)
}

/// Whether a file begins like a backup of a whole cluster.
pub(crate) fn is_cluster_file(file: &Path) -> Result<bool, Failure> {
    let beginning = File::open(file).and_then(beginning_of);
    Ok(is_archive(&beginning.map_err(|error| Failure::at(file, "read it", error))?))
}

/// Opens a file, with a bar that follows the reads.
pub(crate) fn open(file: &Path, verb: &'static str) -> Result<(impl Read + use<>, ProgressBar), Failure> {
    let unread = |error| Failure::at(file, "read it", error);
    let opened = File::open(file).map_err(unread)?;
    let metadata = opened.metadata().map_err(unread)?;
    let bar = bar(metadata.is_file().then_some(metadata.len()), verb);
    Ok((reading(BufReader::new(opened), &bar), bar))
}

fn verify(mut source: impl Read, path: &Path, bar: &ProgressBar) -> Result<(Description, u64), Failure> {
    let beginning = beginning_of(&mut source).map_err(|error| Failure::at(path, "read it", error))?;
    let source = beginning.as_slice().chain(source);
    let verified = if is_archive(&beginning) {
        Description::of_cluster(source, path)
    } else {
        BackupReader::open(source, path).and_then(BackupReader::verify).map(Description::Map)
    };
    let length = bar.position();
    bar.finish_and_clear();
    Ok((verified.map_err(Failure::of)?, length))
}

/// The bytes that tell the two kinds apart.
fn beginning_of(source: impl Read) -> io::Result<Vec<u8>> {
    let mut beginning = Vec::new();
    source.take(12).read_to_end(&mut beginning)?;
    Ok(beginning)
}
