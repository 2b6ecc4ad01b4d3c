//! The failure of a command: one sentence and an exit code. No code branches on it.

use std::fmt;
use std::path::Path;

use synod::transport::IdentityError;

/// One clear sentence, without a full stop, that names what was wrong and where.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure {
    sentence: String,
    code: u8,
}

impl Failure {
    /// A failure with this sentence.
    pub fn new(sentence: impl Into<String>) -> Self {
        Self { sentence: sentence.into(), code: 1 }
    }

    /// A failure with the sentence of an error.
    pub fn of(error: impl fmt::Display) -> Self {
        Self::new(error.to_string())
    }

    /// The end of a command whose output nobody reads any more. There is nothing to say, and the exit code is the one that shells
    /// report for a process that SIGPIPE ended.
    pub fn reader_gone() -> Self {
        Self { sentence: String::new(), code: 128 + 13 }
    }

    /// The same failure with the exit code that the command promises for it.
    pub fn with_code(self, code: u8) -> Self {
        Self { code, ..self }
    }

    /// The same failure, of which the log has told: nothing but its code is left.
    pub fn already_told(self) -> Self {
        Self { sentence: String::new(), ..self }
    }

    /// Whether the message was printed already.
    pub fn is_told(&self) -> bool {
        self.sentence.is_empty()
    }

    /// The exit code: 1 unless the command promises another.
    pub fn code(&self) -> u8 {
        self.code
    }

    /// A failure of a deed on a file or directory.
    pub fn at(path: &Path, deed: &str, reason: impl fmt::Display) -> Self {
        Self::new(format!("{}: cannot {deed}: {reason}", path.display()))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)
    }
}

impl std::error::Error for Failure {}

impl From<IdentityError> for Failure {
    fn from(error: IdentityError) -> Self {
        Self::new(error.to_string())
    }
}
