//! One problem of the cluster, with the nodes that it concerns and what to do.

use std::fmt;

use serde::{Deserialize, Serialize};
use synod_cluster::node::{Problem, ProblemKind};

/// Maximum number of names in a sentence.
const LISTED_MAX: usize = 5;

/// One problem in a [`Verdict`](super::Verdict).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Finding {
    /// Which alert it raises.
    pub kind: ProblemKind,
    /// The service, as in [`Problem::service`].
    pub service: String,
    /// The pool, if it is about the replicas of shards.
    pub pool: Option<String>,
    /// What is wrong.
    pub what: String,
    /// What to do. `None` for the [`Problem`] of a service, whose text says that.
    pub advice: Option<String>,
    /// A command that mends it, and gives up no data.
    pub command: Option<String>,
    /// The nodes that are at fault, or that report it.
    pub nodes: Vec<String>,
    /// False if it is expected to end by itself.
    pub needs_operator: bool,
}

impl Finding {
    pub(super) fn new(kind: ProblemKind, what: String, advice: &str, nodes: Vec<String>) -> Self {
        use ProblemKind::{CopyBehind, LeadersDrained, MixedVersions, NoFacts, SlowNode};
        let needs_operator =
            !matches!(kind, CopyBehind | MixedVersions | NoFacts | SlowNode | LeadersDrained);
        let (service, advice) = ("cluster".to_owned(), Some(advice.to_owned()));
        Self { kind, service, what, advice, nodes, needs_operator, ..Self::default() }
    }

    /// As [`Problem::redact`].
    #[doc(hidden)]
    pub fn redact(&mut self) {
        let mut problem = Problem::new(&self.service, &self.what).of_kind(self.kind);
        problem.redact();
        if self.pool.is_none() && problem.text != self.what {
            (self.what, self.advice, self.command) = (problem.text, None, None);
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.advice {
            Some(advice) => write!(f, "{}. {advice}", self.what),
            None => write!(f, "{}: {}", listed(&self.nodes), self.what),
        }
    }
}

pub(super) fn listed(names: &[String]) -> String {
    match names.split_at(names.len().min(LISTED_MAX)) {
        (first, []) => first.join(", "),
        (first, more) => format!("{} and {} more", first.join(", "), more.len()),
    }
}

/// The names with the form of the verb that fits their number.
pub(super) fn with_verb(names: &[String], one: &str, several: &str) -> String {
    format!("{} {}", listed(names), if names.len() == 1 { one } else { several })
}
