//! The problems that the services of a node report to `/readyz`, `synod status` and the metrics.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Something that is wrong with a service of a node and needs an operator, or time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// The service, such as `cluster` or `shards`. It is the label of a metric, so use few different ones.
    pub service: String,
    /// What is wrong, and what to do.
    pub text: String,
    /// Which alert it raises.
    #[serde(default)]
    pub kind: ProblemKind,
}

/// The kinds of problem, causes before their effects. Each has an alert and a row in the manual.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProblemKind {
    /// Too few copies of something work, so it takes no requests.
    NoQuorum,
    /// A group has a quorum and no leader.
    NoLeader,
    /// A member does not answer.
    NodeDown,
    /// A sync of the node's disk does not end. None of the node's copies counts.
    DiskHung,
    /// The node's disk has no room.
    DiskFull,
    /// A member lost its copy, and has no vote until it is replaced.
    CopyLost,
    /// Something has its quorum, but a copy is absent or has stopped.
    CopyMissing,
    /// A copy is catching up.
    CopyBehind,
    /// No member can take over the copies of a member that is down.
    NoSpareHost,
    /// Two running members have no link, or a member is fenced.
    Network,
    /// The clock of a member differs from the others.
    ClockOffset,
    /// A certificate expires soon, or cannot be read.
    Certificate,
    /// A scheduled backup failed, or the last one is too old.
    Backup,
    /// A large share of the requests to a route, or of a node's calls, keeps failing.
    FailingRequests,
    /// Steps of workflows keep failing, or workflows are paused.
    FailingSteps,
    /// A member runs, but the state of its copies is unknown.
    NoFacts,
    /// The members run different versions.
    MixedVersions,
    /// The link, disk or processor of a member is slow.
    SlowNode = 18,
    /// An operator has taken the leaders off a member.
    LeadersDrained = 19,
    /// A port has used nine tenths of its connections.
    PortFull = 20,
    /// A shard gets more calls than it can handle.
    Overload = 21,
    /// Any other problem of a service.
    #[default]
    #[serde(other)]
    Service = 17,
}

impl ProblemKind {
    /// All kinds, with their names in metrics and JSON.
    #[doc(hidden)]
    pub const NAMED: &[(Self, &str)] = &[
        (Self::NoQuorum, "no_quorum"),
        (Self::NoLeader, "no_leader"),
        (Self::NodeDown, "node_down"),
        (Self::DiskHung, "disk_hung"),
        (Self::DiskFull, "disk_full"),
        (Self::CopyLost, "copy_lost"),
        (Self::CopyMissing, "copy_missing"),
        (Self::CopyBehind, "copy_behind"),
        (Self::NoSpareHost, "no_spare_host"),
        (Self::Network, "network"),
        (Self::ClockOffset, "clock_offset"),
        (Self::Certificate, "certificate"),
        (Self::Backup, "backup"),
        (Self::PortFull, "port_full"),
        (Self::Overload, "overload"),
        (Self::FailingRequests, "failing_requests"),
        (Self::FailingSteps, "failing_steps"),
        (Self::NoFacts, "no_facts"),
        (Self::MixedVersions, "mixed_versions"),
        (Self::SlowNode, "slow_node"),
        (Self::LeadersDrained, "leaders_drained"),
        (Self::Service, "service"),
    ];
}

impl Problem {
    /// A problem of `service`.
    pub fn new(service: impl Into<String>, text: impl Into<String>) -> Self {
        Self { service: service.into(), text: text.into(), kind: ProblemKind::Service }
    }

    /// Sets the kind. Default: [`ProblemKind::Service`].
    #[must_use]
    pub const fn of_kind(mut self, kind: ProblemKind) -> Self {
        self.kind = kind;
        self
    }

    /// Replaces a text that may name kinds, documents or stores, for a client that may not read all of them.
    #[doc(hidden)]
    pub fn redact(&mut self) {
        use ProblemKind::{Certificate, DiskFull, DiskHung};
        let is_about_nodes = matches!(&*self.service, "cluster" | "connections" | "network" | "node")
            || matches!(self.kind, Certificate | DiskFull | DiskHung);
        if !is_about_nodes {
            let rights = "a token with `--administer` or `--read ''` shows it";
            self.text = format!("the service {} has a problem: {rights}", self.service);
        }
    }

    pub(crate) fn late_report() -> Self {
        let text = "a service did not report its state in time: the node may be overloaded";
        Self::new("node", text).of_kind(ProblemKind::NoFacts)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
