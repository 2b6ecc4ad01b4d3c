//! The status of a replica and its group, with nodes by name, for people, logs and JSON.
//!
//! Programs that decide by it take [`Status`], in which nodes have the numbers that protocols know.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use synod_protocols::raft::{Duty, Role, Status};
use synod_protocols::small_code::CollectMap;

use crate::replicated::membership::names::Names;

/// A replica and its group at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overview {
    /// The service.
    pub service: String,
    /// The replica's node.
    pub node: String,
    /// `leader`, `follower` or `candidate`.
    pub role: String,
    /// The node that leads, as far as the replica knows.
    pub leader: Option<String>,
    /// The term of that leadership.
    pub term: u64,
    /// The last index that the replica knows to be committed.
    pub commit_index: u64,
    /// The last index whose effect its state holds.
    pub applied_index: u64,
    /// Whether its disk has no room for entries.
    pub disk_full: bool,
    /// The members, and what each does: `voter`, `witness` or `learner`.
    pub members: BTreeMap<String, String>,
}

impl Overview {
    pub(crate) fn new(status: &Status, names: &Names) -> Self {
        let role = match status.role {
            Role::Leader => "leader",
            Role::Follower => "follower",
            Role::PreCandidate | Role::Candidate => "candidate",
        };
        let duty = |duty| match duty {
            Duty::Voter => "voter",
            Duty::Witness | Duty::JoiningWitness => "witness",
            Duty::Learner => "learner",
        };
        let members = status.membership.members().iter();
        Self {
            service: names.service.to_string(),
            node: names.node.to_string(),
            role: role.to_owned(),
            leader: status.leader.map(|leader| names.of(leader)),
            term: status.term.0,
            commit_index: status.commit.0,
            applied_index: status.applied.0,
            disk_full: !status.space,
            members: members
                .map(|(&node, member)| (names.of(node), duty(member.duty).to_owned()))
                .collect_map(),
        }
    }
}

impl fmt::Display for Overview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, node, role, term, commit_index, applied_index, .. } = self;
        write!(f, "{service} on {node}: {role} in term {term}, ")?;
        match &self.leader {
            Some(leader) => write!(f, "led by {leader}")?,
            None => write!(f, "without a leader")?,
        }
        write!(f, ", {applied_index} of {commit_index} entries applied")?;
        if self.disk_full { write!(f, ", no room on the disk") } else { Ok(()) }
    }
}
