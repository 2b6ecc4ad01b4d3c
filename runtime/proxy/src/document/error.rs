//! A mistake in a document of routes, and its place.

use std::fmt;

use toml::Spanned;

/// Maximum length of a reason, in characters. Reasons quote the document.
const REASON_CHARS_MAX: usize = 400;

/// A document of routes was refused. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
#[non_exhaustive]
pub struct RoutesError {
    /// The line of the mistake, from 1.
    pub line: usize,
    /// What is wrong, without control characters.
    pub reason: String,
}

/// A mistake at a byte of the text.
#[derive(Debug)]
pub(crate) struct Mistake {
    pub(crate) offset: usize,
    pub(crate) reason: String,
}

pub(crate) type Checked<T> = Result<T, Mistake>;

impl Mistake {
    pub(crate) fn at<T>(value: &Spanned<T>, reason: impl fmt::Display) -> Self {
        Self { offset: value.span().start, reason: reason.to_string() }
    }

    pub(crate) fn in_text(self, text: &str) -> RoutesError {
        let line = 1 + text.bytes().take(self.offset).filter(|byte| *byte == b'\n').count();
        let printable = self.reason.chars().map(|it| if it.is_control() { ' ' } else { it });
        RoutesError { line, reason: printable.take(REASON_CHARS_MAX).collect() }
    }
}

/// Reads a value, and gives the reason of a refusal that value's place.
pub(crate) fn read<T, U>(value: &Spanned<T>, parse: impl FnOnce(&T) -> Result<U, String>) -> Checked<U> {
    parse(value.get_ref()).map_err(|reason| Mistake::at(value, reason))
}

/// Refuses a key that does not apply.
pub(super) fn absent<T>(value: Option<&Spanned<T>>, reason: &str) -> Checked<()> {
    value.map_or(Ok(()), |value| Err(Mistake::at(value, reason)))
}
