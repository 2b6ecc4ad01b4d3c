//! Reads and writes whole files. Only its owner may read a written file.

use std::io::{self, Write};
use std::path::Path;

use synod_commands::failure::Failure;
use tempfile::NamedTempFile;

/// Begins the name of a file that is being written.
const TEMPORARY_PREFIX: &str = ".synod-deploy-";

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

/// Removes a file or a whole folder, if it exists.
pub(super) fn remove(path: &Path) -> Result<(), Failure> {
    let Ok(entry) = path.symlink_metadata() else { return Ok(()) };
    let removed = if entry.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
    removed.map_err(|error| Failure::at(path, "remove it", error))
}

/// A file that a killed call was writing does not count.
pub(super) fn is_empty(folder: &Path) -> Result<bool, Failure> {
    let mut entries = std::fs::read_dir(folder).map_err(|error| Failure::at(folder, "read it", error))?;
    Ok(entries.all(|it| it.is_ok_and(|it| it.file_name().to_string_lossy().starts_with(TEMPORARY_PREFIX))))
}

fn beside(path: &Path, text: &str) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::with_prefix_in(TEMPORARY_PREFIX, path.parent().unwrap_or(Path::new(".")))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file)
}
