//! The JSON body of `/status`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use synod::node::Problem;

/// A node at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The node's name.
    pub node: String,
    /// The cluster's name.
    pub cluster: String,
    /// The process id.
    pub pid: u32,
    /// The part it plays.
    pub role: Role,
    /// The name of the leader, if it knows one.
    pub leader: Option<String>,
    /// Its term.
    pub term: u64,
    /// The last index it knows to be committed.
    pub commit_index: u64,
    /// The last index whose effect it has applied.
    pub applied_index: u64,
    /// The names of the members of its map's group, as far as it knows, in order.
    pub members: Vec<String>,
    /// Whether its disk has no room: it takes no writes and does not lead until there is.
    #[serde(default)]
    pub disk_full: bool,
    /// Where damaged logs of the node are kept, until somebody removes them.
    #[serde(default)]
    pub set_aside: Vec<String>,
    /// The members whose word does not count: a leader knows it of all, any other node of itself.
    #[serde(default)]
    pub uncounted: Vec<Uncounted>,
    /// Milliseconds since the process started the node.
    pub uptime_ms: u64,
    /// One for each other member, in the order of their names.
    pub links: Vec<Link>,
}

/// The body of `/status`: how a node's map stands, and how the node stands as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatusReport {
    /// The map.
    #[serde(flatten)]
    pub status: Status,
    /// The identity of the node's cluster. `None` until the node knows it, and in earlier versions.
    #[serde(default)]
    pub identity: Option<String>,
    /// What is wrong with the node's services.
    #[serde(default)]
    pub problems: Vec<Problem>,
    /// The [status](synod::node::Service::status) of each service that has one, by name.
    #[serde(default)]
    pub services: BTreeMap<String, serde_json::Value>,
    /// The fixes that wait for `synod upgrade finish`. They are no problems.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaiting_upgrade: Vec<String>,
}

impl From<Status> for StatusReport {
    fn from(status: Status) -> Self {
        Self {
            status,
            identity: None,
            problems: Vec::new(),
            services: BTreeMap::new(),
            awaiting_upgrade: Vec::new(),
        }
    }
}

/// A member that is there and counts for nothing: without it, the group has one node less to lose.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Uncounted {
    /// Its name.
    pub member: String,
    /// What is wrong.
    pub reason: String,
    /// The command that mends it; `None` where the group does so itself, or the reason says what to do.
    #[serde(default)]
    pub mend: Option<String>,
}

/// How a node stands with one other member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The member's name.
    pub peer: String,
    /// Whether there is a living connection.
    pub connected: bool,
    /// The smoothed round-trip time in microseconds, while connected.
    pub round_trip_us: Option<u64>,
    /// Bytes that wait to be sent.
    pub queued_bytes: u64,
    /// Where the member listens for HTTP (`host:port`), if this node was told.
    pub http: Option<String>,
}

/// The part a node plays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Leads.
    Leader,
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks for votes, or whether it would get them.
    Candidate,
    /// Holds the data and has no vote.
    Learner,
    /// Votes, or is about to, and holds no data.
    Witness,
    /// Is no member of the group: removed, on its way out, or not taken in yet.
    Outsider,
}

impl Status {
    /// The living links.
    #[must_use]
    pub fn connected(&self) -> usize {
        self.links.iter().filter(|link| link.connected).count()
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Learner => "learner",
            Self::Witness => "witness",
            Self::Outsider => "outsider",
        })
    }
}

/// Removes the statuses that name kinds, documents, stores or callees, for a client that may not read all of them.
pub fn redact_statuses(services: &mut BTreeMap<String, serde_json::Value>) {
    for service in [
        "bft",
        "calls",
        "config",
        "jobs",
        "limits",
        "projections",
        "queues",
        "registers",
        "schemas",
        "set_aside",
        "stores",
        "waived_changes",
        "workflows",
    ] {
        services.remove(service);
    }
}
