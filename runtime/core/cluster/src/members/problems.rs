//! The problems of a node's membership: founders that are missing, other clusters, and a first map from before a recovery.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::links::{CLOSED_FOR_WRITES, UPGRADE_ADVICE};
use synod_transport::PeerName;
use tokio::time::sleep;

use crate::members::local_view::LocalView;
use crate::node::Problem;

const SERVICE: &str = "cluster";
/// How often the log says that the cluster is not founded yet.
const REMINDER_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) async fn readiness(local: &LocalView) -> Result<(), Problem> {
    let reason = unfounded(local).or_else(|| superseded(local)).or(outdated(local).await);
    reason.map_or(Ok(()), |reason| Err(Problem::new(SERVICE, reason)))
}

/// The members of other clusters, and the outdated nodes, that this node met lately.
pub(crate) fn foreign_members(local: &LocalView) -> Vec<Problem> {
    let core = &local.system.core;
    let problem = |(peer, reason): (PeerName, String)| {
        if reason.ends_with(UPGRADE_ADVICE) {
            return Problem::new(SERVICE, format!("no link to {peer}, because {reason}"));
        }
        let advice = "stop the one that is wrong, or move its directory aside so that it joins the other";
        Problem::new(SERVICE, format!("no link to {peer}, because {reason}: {advice}"))
    };
    core.greetings.refused(core.now()).into_iter().map(problem).collect()
}

pub(crate) fn write_closure(local: &LocalView) -> Option<Problem> {
    local.system.is_closed_for_writes().then(|| Problem::new(SERVICE, CLOSED_FOR_WRITES))
}

/// Logs which founders are missing, until this node's replica has entries.
pub(crate) async fn remind(local: Arc<LocalView>) {
    while local.system.core.greetings.with(|admission| admission.may_hold_back()) {
        sleep(REMINDER_INTERVAL).await;
        if let Some(reason) = unfounded(&local) {
            tracing::warn!(node = %local.system.name(), reason, "this node is not ready");
        }
    }
}

/// Why an empty founder does not found.
fn unfounded(local: &LocalView) -> Option<String> {
    let core = &local.system.core;
    let linked = core.links.member_peers();
    let (identity, missing) = core.greetings.with(|admission| {
        let origin = admission.origin();
        admission.may_hold_back().then(|| (origin.identity.clone(), admission.missing_founders(&linked)))
    })?;
    if let Some(identity) = identity {
        // A node that was removed gets no entries, and serves through the others.
        let is_voter = local.core().voters.iter().any(|voter| voter == local.system.name().as_str());
        let advice = if local.map.replicated()?.replica().shared.standing().get().leader.is_some() {
            let own = local.system.name();
            format!("If it lost its disk, run `synod nodes replace {own} {own}`")
        } else {
            "It waits for a leader. Check that the volumes of all voters are mounted".to_owned()
        };
        return is_voter.then(|| format!("this node has none of the data of cluster {identity}. {advice}"));
    }
    let names: Vec<&str> = missing.iter().map(PeerName::as_str).collect();
    (!names.is_empty()).then(|| {
        format!(
            "the cluster is founded once every founder has answered that it is empty, and {} did not. \
             Start all founders, and let the network carry UDP between them, with an MTU of at least 1,280. \
             For a new cluster only, you can set members.found_with_majority = true",
            names.join(", ")
        )
    })
}

fn superseded(local: &LocalView) -> Option<String> {
    let (view, own) = (local.view(), local.system.name());
    let member = view.members.get(own).filter(|member| member.incarnation > local.system.incarnation())?;
    Some(format!(
        "a process at {} that started later is {own}: this one joins once that one is down",
        member.endpoint
    ))
}

/// A node that outlived a recovery with a replica of the first map, which the recovered map never continues.
async fn outdated(local: &LocalView) -> Option<String> {
    let origin = local.system.core.greetings.with(|admission| admission.origin().clone());
    let identity = origin.identity.filter(|_| origin.has_entries)?;
    let status = local.map.status().await.ok()?;
    identity.is_later_than(status.last_index).then(|| {
        format!(
            "this node's first map is from before the recovery of cluster {identity}: \
             move its groups and shards to other nodes, then move its directory aside"
        )
    })
}
