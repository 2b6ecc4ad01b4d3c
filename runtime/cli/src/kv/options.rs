//! The options and the output that several commands on the map share.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};

use crate::client::{Answer, Path};
use crate::failure::Failure;
use crate::table::{printable, shortened};

/// What a read may miss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Consistency {
    /// Every write acknowledged before. A leader may answer by a lease, if the cluster uses lease reads.
    Linearizable,
    /// The same, without trusting clocks: a majority confirms each read.
    Confirmed,
    /// The same, from the data of the node that you ask. It takes load off the leader.
    Follower,
    /// The writes that the node has applied. It works without a majority.
    Stale,
}

/// What has to hold for a write to take place.
#[derive(Args, Clone, Debug, Default)]
#[group(multiple = false)]
pub(crate) struct Expect {
    /// Change the key only if it has this value.
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub(crate) expect: Option<String>,
    /// Change the key only if it is absent.
    #[arg(long)]
    pub(crate) expect_absent: bool,
    /// Change the key only if its last write has this log index.
    #[arg(long, value_name = "INDEX")]
    pub(crate) expect_index: Option<u64>,
}

impl Consistency {
    /// The path with this wish.
    pub(crate) fn on(self, path: Path) -> Path {
        match self {
            Self::Linearizable => path,
            Self::Confirmed => path.with("consistency", "confirmed"),
            Self::Follower => path.with("consistency", "follower"),
            Self::Stale => path.with("consistency", "stale"),
        }
    }
}

impl Expect {
    /// The path with this condition.
    pub(crate) fn on(&self, path: Path) -> Path {
        if let Some(value) = &self.expect {
            return path.with("expect", value);
        }
        if let Some(index) = self.expect_index {
            return path.with("expect_index", index);
        }
        if self.expect_absent { path.with("expect_absent", "true") } else { path }
    }

    /// The failure that an answer to a write under this condition is.
    pub(crate) fn refused(&self, key: &str, answer: &Answer) -> Failure {
        if answer.status != 409 {
            return refused(key, answer);
        }
        let index = answer.index.unwrap_or_default();
        Failure::new(match (answer.present, self.expect_index) {
            (false, _) => format!("the key {key:?} is absent"),
            (true, Some(expected)) => {
                format!("the key {key:?} was written last at index {index}, not {expected}")
            }
            (true, None) if self.expect_absent => {
                format!("the key {key:?} is there already: {} (index {index})", shown(&answer.body))
            }
            (true, None) => {
                format!("the key {key:?} has another value: {} (index {index})", shown(&answer.body))
            }
        })
    }
}

/// The failure that an answer with an unexpected status is.
pub(crate) fn refused(key: &str, answer: &Answer) -> Failure {
    Failure::new(match answer.status {
        // Without an index there was no map to look into.
        404 if answer.index.is_some() => format!("the key {key:?} is absent"),
        404 => answer.error(),
        status => format!("refused with status {status}: {}", answer.error()),
    })
}

/// A value for people: text as it is, up to a line's length, other bytes by their number.
pub(crate) fn shown(value: &[u8]) -> String {
    match std::str::from_utf8(value) {
        Ok(text) => shortened(&printable(text), 72),
        Err(_) => format!("<{} bytes>", value.len()),
    }
}

/// A value for programs.
pub(crate) fn encoded(value: &[u8]) -> String {
    STANDARD.encode(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, present: bool, body: &str) -> Answer {
        Answer { status, index: Some(4), read_index: None, version: None, present, body: body.into() }
    }

    #[test]
    fn refusals_are_sentences() {
        assert_eq!(refused("a", &answer(404, false, "")).to_string(), "the key \"a\" is absent");
        let bad = refused("a", &answer(400, false, "{\"error\":\"bad key: it is empty\"}")).to_string();
        assert_eq!(bad, "refused with status 400: bad key: it is empty");
    }

    #[test]
    fn a_conflict_is_worded_by_the_condition_that_failed() {
        let value = Expect { expect: Some("new".into()), ..Expect::default() };
        let absent = Expect { expect_absent: true, ..Expect::default() };
        let index = Expect { expect_index: Some(1), ..Expect::default() };
        let cases = [
            (&value, true, "the key \"a\" has another value: old (index 4)"),
            (&absent, true, "the key \"a\" is there already: old (index 4)"),
            (&index, true, "the key \"a\" was written last at index 4, not 1"),
            (&value, false, "the key \"a\" is absent"),
            (&index, false, "the key \"a\" is absent"),
        ];
        for (expect, present, sentence) in cases {
            assert_eq!(expect.refused("a", &answer(409, present, "old")).to_string(), sentence);
        }
    }

    #[test]
    fn values_are_shown_without_harm() {
        assert_eq!(shown(b"a\x1b[2J"), "a\\u{1b}[2J");
        assert_eq!(shown(&[0xFF, 0xFE]), "<2 bytes>");
    }
}
