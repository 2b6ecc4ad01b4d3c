//! `output` for unit tests. The test harness captures only what `print!` and `eprint!` write.

#![expect(clippy::disallowed_macros, reason = "a test may panic when its output fails")]

use std::fmt::Display;

use serde::Serialize;
pub(crate) use synod_commands::output::Form;

use crate::failure::Failure;

pub(crate) fn print(text: impl AsRef<[u8]>) -> Result<(), Failure> {
    print!("{}", String::from_utf8_lossy(text.as_ref()));
    Ok(())
}

pub(crate) fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    print(serde_json::to_string(value).expect("a command prints only what JSON can hold") + "\n")
}

pub(crate) fn warn(sentence: &str) {
    note(sentence);
}

pub(crate) fn note(line: impl Display) {
    eprintln!("{line}");
}
