//! Reads a small text file in UTF-8 or UTF-16, as editors and shells save it.

use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use encoding_rs::UTF_8;

use crate::error::SetupError;

const FILE_BYTES_MAX: u64 = 1 << 20;

pub(super) fn read_text(path: &Path) -> Result<String, SetupError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| file_error(path, format!("cannot read it: {error}")))? as u64 > FILE_BYTES_MAX {
        return Err(file_error(path, "it is larger than 1 MiB"));
    }
    let (text, _, is_malformed) = UTF_8.decode(&bytes);
    if is_malformed || text.contains('\0') {
        return Err(file_error(path, "it is not text: save it as UTF-8"));
    }
    Ok(text.into_owned())
}

pub(super) fn file_error(path: &Path, reason: impl Display) -> SetupError {
    SetupError::File { path: path.to_owned(), reason: reason.to_string() }
}
