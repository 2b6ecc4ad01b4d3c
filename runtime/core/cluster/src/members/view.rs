//! [`View`]: the members of a cluster at one moment, as the first map has them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_transport::PeerName;

/// The members of a cluster at one moment. Two nodes whose views have the same number have the same view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// Grows with every change. It is the log index of that change in the first map.
    pub number: u64,
    /// Every node that was ever a member, by name. Those that were removed are forgotten after a day.
    pub members: BTreeMap<PeerName, ClusterMember>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct ClusterMember {
    /// The process. A node that starts again has a later one.
    pub incarnation: u64,
    /// Where it stands.
    pub state: MemberState,
    /// Since when, in milliseconds after the Unix epoch, by the clock of the node that wrote it.
    pub since_ms: u64,
    /// Where its peers reach it, `host:port`. Empty while it does not know.
    pub endpoint: String,
    /// Its version of synod.
    pub version: String,
    /// Where it is: a room, a rack, a data centre. Empty if it was not told.
    #[serde(default)]
    pub zone: String,
    /// What it is for, in the words of the operator.
    #[serde(default)]
    pub roles: Vec<String>,
    /// Where clients reach its HTTP, `host:port`. Empty if it serves none, or not for others.
    #[serde(default)]
    pub http: String,
    /// How often this process was taken for dead lately.
    #[serde(default)]
    pub falls: u32,
}

/// Where a member stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Wire)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// It runs, and the leader of the first map has no link to it yet.
    Joining,
    /// It runs.
    Up,
    /// It runs, and gives its duties to others.
    Leaving,
    /// The others did not reach it. This process of it is over for them. It joins again by itself.
    Down,
    /// It has left for good, or was removed.
    Removed,
}

impl MemberState {
    /// Whether others talk to this process.
    #[must_use]
    pub const fn is_present(self) -> bool {
        matches!(self, Self::Joining | Self::Up | Self::Leaving)
    }

    /// The word in tables and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Up => "up",
            Self::Leaving => "leaving",
            Self::Down => "down",
            Self::Removed => "removed",
        }
    }
}

impl View {
    /// The members that run, as far as the cluster knows.
    pub fn present(&self) -> impl Iterator<Item = (&PeerName, &ClusterMember)> {
        self.members.iter().filter(|(_, member)| member.state.is_present())
    }
}
