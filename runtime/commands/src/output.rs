//! The output of a command, as text or JSON. Results go to standard output, progress and errors to standard error.

use std::fmt::Display;
use std::io::{self, Write};

use serde::Serialize;

use crate::failure::Failure;

/// For whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Tables and sentences.
    People,
    /// JSON, one value a line.
    Programs,
}

/// Prints text as it is.
///
/// # Errors
/// When standard output does not take it. A reader that has enough, as `head` has, ends the command without a word.
pub fn print(text: impl AsRef<[u8]>) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_ref()).and_then(|()| out.flush()).map_err(|error| unprinted(&error))
}

/// The failure that an error of standard output is.
pub fn unprinted(error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::reader_gone(),
        _ => Failure::new(format!("cannot write to standard output: {error}")),
    }
}

/// Prints a note to standard error and goes on. The reader of standard error may have gone.
pub fn warn(sentence: &str) {
    let _ = writeln!(io::stderr(), "synod: {sentence}");
}

/// Prints a value as one line of JSON.
///
/// # Errors
/// As [`print()`].
pub fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    let mut line =
        serde_json::to_string(value).map_err(|error| Failure::new(format!("cannot write JSON: {error}")))?;
    line.push('\n');
    print(line)
}

/// Writes a line to standard error. A reader that has gone, or a full disk, ends nothing: the exit code still tells.
pub fn note(line: impl Display) {
    let _ = writeln!(io::stderr(), "{line}");
}
