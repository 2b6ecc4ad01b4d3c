//! Reads and writes whole files. Only its owner may read a written file.

use std::io::{self, Write};
use std::path::Path;

use tempfile::NamedTempFile;

use crate::cli::failure::Failure;

pub(super) fn read(path: &Path) -> Result<String, Failure> {
    std::fs::read_to_string(path).map_err(|error| Failure::at(path, "read it", error))
}

/// Fails if the file exists.
pub(super) fn create(path: &Path, text: &str) -> Result<(), Failure> {
    let written = beside(path, text).and_then(|file| Ok(file.persist_noclobber(path)?));
    written.map(drop).map_err(|error| Failure::at(path, "create it", error))
}

/// A node that reads meanwhile finds the old text or the new one.
pub(super) fn replace(path: &Path, text: &str) -> Result<(), Failure> {
    let written = beside(path, text).and_then(|file| Ok(file.persist(path)?));
    written.map(drop).map_err(|error| Failure::at(path, "write it", error))
}

fn beside(path: &Path, text: &str) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(Path::new(".")))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file)
}
