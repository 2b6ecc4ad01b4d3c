//! The problems of replicas in words: one that has stopped, differs or has no leader, and members whose vote does not count.

use std::collections::BTreeMap;

use synod_actors::links::Links;
use synod_protocols::NodeId;
use synod_protocols::raft::Flaw;

use crate::node::{Problem, ProblemKind};
use crate::replicated::digests::{Digests, StateMismatch};
use crate::replicated::local::shared::ReplicaStop;
use crate::replicated::membership::names::{VOTER_MACHINES, group_of};
use crate::replicated::program_checks::Suspension;

const SERVICE: &str = "replicas";

pub(crate) fn stopped(service: &str, stop: ReplicaStop) -> Problem {
    Problem::new(SERVICE, format!("the replica of {service} has stopped: {}", stop_reason(stop)))
}

/// The cause, and the way out.
pub(crate) fn stop_reason(stop: ReplicaStop) -> String {
    match stop {
        ReplicaStop::Panic(index) => format!(
            "the state machine panicked at the command with index {index}, and the node's log has the message. \
             A restart applies that command again, so deploy a program that does not panic at it"
        ),
        ReplicaStop::UnknownCommand(index) => {
            format!("this program cannot read the command with index {index}. Deploy one that knows it")
        }
        ReplicaStop::Other => "the node's log says why. Mend that, and start the node again".to_owned(),
    }
}

/// The replica differs from its leader, or is no longer compared.
pub(crate) fn of_comparison(service: &str, node: &str, digests: &Digests) -> Option<Problem> {
    let name = service.strip_prefix(VOTER_MACHINES).unwrap_or(service);
    let text = match digests.mismatch() {
        Some(StateMismatch { index, leader }) => {
            let other = if leader == node { "before its restart".to_owned() } else { format!("on {leader}") };
            format!(
                "the replicas of the state machine {name} differ: at index {index}, the state on {node} is not what it was {other}. \
                 Usually `update` has changed, or is not deterministic. Before you restart a node, look at each copy with \
                 `synod machine show {name} --from NODE`, and keep one with `synod machine adopt {name} --from NODE`. \
                 Then mend `update`, and adopt once more"
            )
        }
        None if digests.has_given_up() => format!(
            "the replica of the state machine {name} is no longer compared, because a clone of its state takes over half of \
             raft.election_timeout_ms. Raise that setting or make the clone cheaper, and restart the node"
        ),
        None => return None,
    };
    Some(Problem::new(SERVICE, text))
}

pub(crate) fn unchecked(service: &str, suspension: &Suspension) -> Problem {
    let text = format!("this node's replica of {service} does not answer, because {suspension}");
    Problem::new(SERVICE, text).of_kind(ProblemKind::CopyBehind)
}

pub(crate) fn without_snapshots(service: &str, reason: &str) -> Problem {
    Problem::new(SERVICE, format!("backups of {service} fail and its log grows, because {reason}"))
}

pub(crate) fn leaderless(service: &str) -> Problem {
    let cause = "most of its voters are down or lost their disks. Start them on their volumes";
    Problem::new(SERVICE, format!("the service {service} has no leader: {cause}"))
}

/// The members that an operator has to re-add, as the leader of `service` sees them.
pub(crate) fn of_flaws(service: &str, flaws: &BTreeMap<NodeId, Flaw>, links: &Links) -> Vec<Problem> {
    let group = group_of(service);
    let lost = flaws.iter().filter(|(_, flaw)| **flaw == Flaw::OtherDisk { rejoins: false });
    let problem = |(&member, _)| {
        let member = links.name_of(member).map_or_else(|| member.to_string(), |name| name.to_string());
        let text = match group {
            Some(group) => format!(
                "{member} lost its disk and has no vote in the group {group}; run: synod member --group {group} replace {member}"
            ),
            None => format!(
                "{member} lost its disk and has no vote in {service}: replace it with `change_members`"
            ),
        };
        Problem::new(SERVICE, text).of_kind(ProblemKind::CopyLost)
    };
    lost.map(problem).collect()
}
