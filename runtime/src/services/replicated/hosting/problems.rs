//! The problems of replicas in words: one that has stopped or has no leader, and members whose vote does not count.

use std::collections::BTreeMap;

use synod_protocols::NodeId;
use synod_protocols::raft::Flaw;

use crate::cluster::Links;
use crate::node::{Problem, ProblemKind};
use crate::services::replicated::membership::names::group_of;

const SERVICE: &str = "replicas";

pub(crate) fn stopped(service: &str) -> Problem {
    Problem::new(SERVICE, format!("the replica of {service} has stopped: the node's log says why"))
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
