//! Admits nodes, and ends the processes that others cannot reach. This is the job of the first map's leader.
//!
//! Every node runs it, and only the leader's acts. Each step is one write that fails if the rows have changed, so two leaders do no harm.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::detector::all_subjects;
use synod_protocols::membership::{Cut, CutDetector};
use synod_protocols::raft::Role;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, Timestamp};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::timeout;

use crate::kv::KvError;
use crate::members::local_view::LocalView;
use crate::members::rows;
use crate::members::view::{ClusterMember, MemberState, View};

/// How often it looks when nothing is reported.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node that was taken for dead has to be reached by all before it is let in again. A detector takes less to miss it.
const PROBATION: Duration = Duration::from_secs(4);
/// How long a node has to be out of reach of another one before that counts. Detectors have needed two seconds or so by then.
const GRACE: Duration = Duration::from_secs(3);
/// For how long members are remembered that were removed.
const REMOVED_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// How long nodes that only some others reach delay the removal of those that nobody reaches.
const DISPUTE_DELAY: Duration = Duration::from_secs(3);
/// Maximum number of members that change in one view. Each takes two of a transaction's 1,024 steps.
const CHANGES_MAX: usize = 500;

/// The processes that wait to be let in, and since when this node knows them.
type JoiningSince = BTreeMap<(PeerName, u64), Timestamp>;

/// Looks after the members until the node ends.
pub(crate) async fn coordinate(local: Arc<LocalView>) {
    let mut arrivals = JoiningSince::new();
    loop {
        let _ = timeout(POLL_INTERVAL, local.reported.notified()).await;
        let leads = local.map.status().await.is_ok_and(|status| status.role == Role::Leader);
        if leads && let Err(error) = look(&local, &mut arrivals).await {
            tracing::debug!(node = %local.system.name(), %error, "the members are as before");
        }
    }
}

async fn look(local: &LocalView, arrivals: &mut JoiningSince) -> Result<(), KvError> {
    let view = local.view();
    let arrived = arrived(local, &view, arrivals);
    set(local, &view, &arrived.iter().collect::<Vec<_>>(), MemberState::Up).await?;
    let gone = unreachable(local, &view);
    set(local, &view, &gone.iter().collect::<Vec<_>>(), MemberState::Down).await?;
    forget(local, &view).await
}

/// Deletes the rows of members that were removed long ago. The last change stays: it gives the view its number.
async fn forget(local: &LocalView, view: &View) -> Result<(), KvError> {
    let is_old = |member: &ClusterMember| {
        let since = Duration::from_millis(local.wall_ms().saturating_sub(member.since_ms));
        member.state == MemberState::Removed && since > REMOVED_RETENTION
    };
    for (name, _) in view.members.iter().filter(|(_, member)| is_old(member)) {
        if let Some((member, index)) = rows::find(&local.map, name).await?
            && is_old(&member)
            && index.0 != view.number
        {
            rows::delete(&local.map, name, index).await?;
        }
    }
    Ok(())
}

/// The nodes that are let in: linked with this one, and reached by all others for a while if they were taken for dead before.
fn arrived(local: &LocalView, view: &View, arrivals: &mut JoiningSince) -> Vec<PeerName> {
    let (now, reports) = (local.system.core.now(), local.unreachable());
    let joining = view.members.iter().filter(|(_, member)| member.state == MemberState::Joining);
    let joining: VecMap<_, _> =
        joining.map(|(name, member)| ((name.clone(), member.incarnation), member)).collect();
    arrivals.retain(|process, _| joining.contains_key(process));
    let is_let_in = |(process, member): (&(PeerName, u64), &&ClusterMember)| {
        let (name, since) = (&process.0, *arrivals.entry(process.clone()).or_insert(now));
        let is_reached = reports.values().all(|unreachable| !unreachable.contains(name));
        let probation = if member.falls == 0 { Duration::ZERO } else { PROBATION };
        (local.is_linked(name) && is_reached && now.since(since) >= probation).then(|| name.clone())
    };
    joining.iter().filter_map(is_let_in).collect()
}

/// The members that leave in the next view because the others do not reach them.
fn unreachable(local: &LocalView, view: &View) -> Vec<PeerName> {
    let accusations = local.accusations(GRACE);
    if accusations.iter().next().is_none() {
        return Vec::new();
    }
    let probed: VecMap<NodeId, &PeerName> = probed(view).map(|name| (node_id(name), name)).collect();
    let by_observer = all_subjects(&probed.keys().copied().collect());
    let core = local.core();
    let holders = core.voters.iter().chain(&core.witnesses).filter_map(|name| PeerName::new(name));
    let cutter = CutDetector::new(&by_observer, holders.map(|name| node_id(&name)).collect(), DISPUTE_DELAY);
    let Cut::Leave(leaving) = cutter.decide(local.system.core.now(), &accusations) else {
        return Vec::new();
    };
    let leaving = leaving.iter().filter_map(|node| probed.get(node));
    // One that was not let in yet waits, as long as it runs.
    leaving
        .filter(|name| view.members[**name].state != MemberState::Joining || !local.is_linked(name))
        .map(|name| (*name).clone())
        .collect()
}

/// The members that probe each other.
pub(crate) fn probed(view: &View) -> impl Iterator<Item = &PeerName> {
    view.present().map(|(name, _)| name)
}

/// Gives members another state in one view, if they are still as in `view`.
async fn set(local: &LocalView, view: &View, names: &[&PeerName], state: MemberState) -> Result<(), KvError> {
    let mut changes = Vec::with_capacity(names.len());
    for &name in names.iter().take(CHANGES_MAX) {
        let Some((present, index)) = rows::find(&local.map, name).await? else { continue };
        if Some(&present) == view.members.get(name) {
            let since_ms = local.wall_ms();
            changes.push((name.clone(), ClusterMember { state, since_ms, ..present }, index));
        }
    }
    if !changes.is_empty() && rows::write_all(&local.map, &changes).await? {
        let names: Vec<_> = changes.iter().map(|(name, ..)| name.as_str()).collect();
        tracing::debug!(node = %local.system.name(), members = names.join(", "), state = state.as_str(), "the cluster has changed");
    }
    Ok(())
}
