//! A recorded trace: a key per line, plain or compressed with gzip. Keys are numbered in the order in which they appear.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io::Read;
use std::path::Path;

use flate2::read::MultiGzDecoder;

use crate::failure::Failure;
use crate::{delimited, text};

/// The exit code for a file that is no trace (`EX_DATAERR`).
const DATA: u8 = 65;
/// The exit code for a file that cannot be read (`EX_IOERR`).
const FILES: u8 = 74;

/// How a gzip file begins.
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// A line that separates parts of a trace, in those of the LIRS paper.
const BREAKPOINT: &str = "*";

/// Accesses in their order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct KeyTrace {
    /// The number of the key of each access.
    pub(super) accesses: Vec<u32>,
    /// How many keys there are.
    pub(super) keys: usize,
}

impl KeyTrace {
    /// Reads a file, or standard input for `-`.
    ///
    /// # Errors
    /// When it cannot be read, is no text or has no keys.
    pub(super) fn read(file: &Path) -> Result<Self, Failure> {
        let bytes = text::read(file).map_err(|failure| failure.with_code(FILES))?;
        let bytes = unpacked(&bytes).map_err(|error| {
            Failure::new(format!("{}: cannot decompress it: {error}", text::name(file))).with_code(DATA)
        })?;
        let text = text::decode(&bytes).map_err(|fault| fault.in_file(file).with_code(DATA))?;
        let trace = Self::of(delimited::keys(file, &text));
        if trace.accesses.is_empty() {
            let sentence = format!("{}: there are no keys in it, one on each line", text::name(file));
            return Err(Failure::new(sentence).with_code(DATA));
        }
        Ok(trace)
    }

    fn of<'a>(keys: impl Iterator<Item = Cow<'a, str>>) -> Self {
        let mut numbers: HashMap<Cow<str>, u32> = HashMap::new();
        let keys = keys.filter(|key| key != BREAKPOINT);
        let number = |key| {
            let next =
                u32::try_from(numbers.len()).expect("a text in memory has fewer than 2^32 different lines");
            *numbers.entry(key).or_insert(next)
        };
        let accesses = keys.map(number).collect();
        Self { accesses, keys: numbers.len() }
    }
}

fn unpacked(bytes: &[u8]) -> std::io::Result<Cow<'_, [u8]>> {
    if !bytes.starts_with(&GZIP) {
        return Ok(bytes.into());
    }
    let mut unpacked = Vec::new();
    MultiGzDecoder::new(bytes).read_to_end(&mut unpacked)?;
    Ok(unpacked.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_numbered_and_what_is_no_key_is_skipped() {
        let trace = KeyTrace::of(delimited::keys(Path::new("-"), "b\n\n a \n*\n\"b\"\nc d\n"));
        assert_eq!(trace, KeyTrace { accesses: vec![0, 1, 0, 2], keys: 3 });
    }
}
