//! A node that ended by itself, with its exit status and its last log lines.

use std::fmt;
use std::process::ExitStatus;

use crate::processes::{Place, last_words};

/// The exit code of a node that says in a sentence why it does not run.
const REFUSAL: i32 = 1;

/// The end of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Crash {
    node: String,
    status: ExitStatus,
    words: String,
}

impl Crash {
    /// The end of the node at a place, which has not been started again.
    pub(super) fn of(place: &Place, status: ExitStatus) -> Self {
        Self { node: place.name.clone(), status, words: last_words(place) }
    }

    /// Whether the node ended in order, with a reason: neither a panic nor a signal is one.
    pub(super) fn is_refusal(&self) -> bool {
        self.status.code() == Some(REFUSAL)
    }

    /// What the node said last.
    pub(super) fn words(&self) -> &str {
        &self.words
    }
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ended by itself ({}): {}", self.node, self.status, self.words)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn only_a_reason_is_a_refusal() {
        let root = tempfile::tempdir().unwrap();
        let place = Place::all(root.path(), &[([127, 0, 0, 1], 8080).into()], &[7000]).remove(0);
        std::fs::create_dir_all(&place.directory).unwrap();
        let log = "INFO fine\n\nthread 'main' panicked at src/a.rs:1:2:\nno way\nnote: run with `RUST_BACKTRACE=1`\n";
        std::fs::write(place.log(), log).unwrap();
        let crash = |raw| Crash::of(&place, ExitStatus::from_raw(raw));
        assert!(crash(1 << 8).is_refusal());
        assert!(!crash(101 << 8).is_refusal() && !crash(6).is_refusal() && !crash(0).is_refusal());
        let words =
            "node-1 ended by itself (exit status: 101): thread 'main' panicked at src/a.rs:1:2: no way";
        assert_eq!(crash(101 << 8).to_string(), words);
    }
}
