//! [`DocumentStatus`]: which node runs which version of a document.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod::services::members::{MemberState, View};

use crate::config::reports::ReaderReport;
use crate::config::state::DocumentState;

/// What the members answered about one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DocumentStatus {
    /// Every member that was not removed, by name.
    pub nodes: BTreeMap<String, ReaderStatus>,
}

/// What one node does with a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReaderStatus {
    /// How `version` relates to `expected`.
    pub state: ReaderState,
    /// The node's zone, or empty.
    pub zone: String,
    /// The version that is released to the node. `None` for the program's default.
    pub expected: Option<u64>,
    /// The version in force. `None` for the default, and if the node gave no report.
    pub version: Option<u64>,
    /// Why the program refuses the expected version.
    pub reason: Option<String>,
}

/// Whether a node runs the version that is released to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ReaderState {
    /// The program has that version.
    Applied,
    /// The node has not applied that version yet.
    Pending,
    /// The program cannot read that version.
    Refused,
    /// The node's program does not read the document.
    Unused,
    /// The node is down, did not answer in time, or runs a release without a configuration centre.
    Silent,
}

impl ReaderState {
    /// The word in tables and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Pending => "pending",
            Self::Refused => "refused",
            Self::Unused => "unused",
            Self::Silent => "silent",
        }
    }
}

impl DocumentStatus {
    pub(super) fn new(
        name: &str,
        state: &DocumentState,
        view: &View,
        mut answers: BTreeMap<String, Option<ReaderReport>>,
    ) -> Self {
        let mut nodes = BTreeMap::new();
        for (node, member) in view.members.iter().filter(|(_, member)| member.state != MemberState::Removed) {
            let expected = state.version_for(name, node.as_str(), Some(&member.zone)).flatten();
            let expected = expected.map(|version| version.info.number);
            let (state, version, reason) = match answers.remove(node.as_str()) {
                None => (ReaderState::Silent, None, None),
                Some(None) => (ReaderState::Unused, None, None),
                Some(Some(ReaderReport { is_loaded, version, refused, .. })) => match refused {
                    Some(it) if Some(it.number) == expected => {
                        (ReaderState::Refused, version, Some(it.reason))
                    }
                    _ if is_loaded && version == expected => (ReaderState::Applied, version, None),
                    _ => (ReaderState::Pending, version, None),
                },
            };
            let zone = member.zone.clone();
            nodes.insert(node.to_string(), ReaderStatus { state, zone, expected, version, reason });
        }
        Self { nodes }
    }
}
