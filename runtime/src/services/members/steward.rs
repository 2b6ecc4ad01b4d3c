//! What the leader of the first map does for the cluster: it lets nodes in, and ends the processes that others cannot reach.
//!
//! Every node runs it, and only the leader's acts. Each step is one write that fails if the rows have changed, so two leaders do no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::detector::subjects;
use synod_protocols::membership::{Cut, CutDetector};
use synod_protocols::raft::Role;
use synod_protocols::{NodeId, Timestamp};
use synod_transport::PeerName;
use tokio::time::timeout;

use crate::address::node_id;
use crate::services::kv::KvError;
use crate::services::members::known::Known;
use crate::services::members::rows;
use crate::services::members::view::{ClusterMember, MemberState, View};

/// How often it looks when nothing is reported.
const LOOK: Duration = Duration::from_millis(500);
/// How long a node that was taken for dead has to be reached by all before it is let in again. A detector takes less to miss it.
const PROBATION: Duration = Duration::from_secs(4);
/// How long a node has to be out of reach of another one before that counts. Detectors have needed two seconds or so by then.
const GRACE: Duration = Duration::from_secs(3);
/// For how long members are remembered that were removed.
const REMEMBERED: Duration = Duration::from_secs(24 * 3600);
/// How long nodes that only some others reach delay the removal of those that nobody reaches.
const DOUBT: Duration = Duration::from_secs(3);

/// The processes that wait to be let in, and since when this node knows them.
type Arrivals = BTreeMap<(PeerName, u64), Timestamp>;

/// Looks after the members until the node ends.
pub(super) async fn look_after(known: Arc<Known>) {
    let mut arrivals = Arrivals::new();
    loop {
        let _ = timeout(LOOK, known.reported.notified()).await;
        let leads = known.map.status().await.is_ok_and(|status| status.role == Role::Leader);
        if leads && let Err(error) = look(&known, &mut arrivals).await {
            tracing::debug!(node = %known.system.name(), %error, "the members are as before");
        }
    }
}

async fn look(known: &Known, arrivals: &mut Arrivals) -> Result<(), KvError> {
    let view = known.view();
    let arrived = arrived(known, &view, arrivals);
    set(known, &view, &arrived.iter().collect::<Vec<_>>(), MemberState::Up).await?;
    let gone = unreachable(known, &view);
    set(known, &view, &gone.iter().collect::<Vec<_>>(), MemberState::Down).await?;
    forget(known, &view).await
}

/// Deletes the rows of members that were removed long ago. The last change stays: it gives the view its number.
async fn forget(known: &Known, view: &View) -> Result<(), KvError> {
    let is_old = |member: &ClusterMember| {
        let since = Duration::from_millis(known.wall_ms().saturating_sub(member.since_ms));
        member.state == MemberState::Removed && since > REMEMBERED
    };
    for (name, _) in view.members.iter().filter(|(_, member)| is_old(member)) {
        if let Some((member, index)) = rows::find(&known.map, name).await?
            && is_old(&member)
            && index.0 != view.number
        {
            rows::delete(&known.map, name, index).await?;
        }
    }
    Ok(())
}

/// The nodes that are let in: linked with this one, and reached by all others for a while if they were taken for dead before.
fn arrived(known: &Known, view: &View, arrivals: &mut Arrivals) -> Vec<PeerName> {
    let (now, linked, reports) = (known.system.core.now(), known.system.members(), known.unreachable());
    let joining = view.members.iter().filter(|(_, member)| member.state == MemberState::Joining);
    let joining: BTreeMap<_, _> =
        joining.map(|(name, member)| ((name.clone(), member.incarnation), member)).collect();
    arrivals.retain(|process, _| joining.contains_key(process));
    let is_let_in = |(process, member): (&(PeerName, u64), &&ClusterMember)| {
        let (name, since) = (&process.0, *arrivals.entry(process.clone()).or_insert(now));
        let is_linked = name == known.system.name() || linked.contains(name);
        let is_reached = reports.values().all(|unreachable| !unreachable.contains(name));
        let probation = if member.falls == 0 { Duration::ZERO } else { PROBATION };
        (is_linked && is_reached && now.since(since) >= probation).then(|| name.clone())
    };
    joining.iter().filter_map(is_let_in).collect()
}

/// The members that leave in the next view because the others do not reach them.
fn unreachable(known: &Known, view: &View) -> Vec<PeerName> {
    let probed: BTreeMap<NodeId, &PeerName> = probed(view).map(|name| (node_id(name), name)).collect();
    let all: BTreeSet<NodeId> = probed.keys().copied().collect();
    let by_observer = all.iter().map(|&observer| (observer, subjects(observer, &all))).collect();
    let core = known.core();
    let holders = core.voters.iter().chain(&core.witnesses).filter_map(|name| PeerName::new(name));
    let cutter = CutDetector::new(&by_observer, holders.map(|name| node_id(&name)).collect(), DOUBT);
    let Cut::Leave(leaving) = cutter.decide(known.system.core.now(), &known.accusations(GRACE)) else {
        return Vec::new();
    };
    let leaving = leaving.iter().filter_map(|node| probed.get(node));
    // One that was not let in yet waits, as long as it runs.
    let linked = known.system.members();
    let runs = |name: &PeerName| name == known.system.name() || linked.contains(name);
    leaving
        .filter(|name| view.members[**name].state != MemberState::Joining || !runs(name))
        .map(|name| (*name).clone())
        .collect()
}

/// The members that probe each other.
pub(super) fn probed(view: &View) -> impl Iterator<Item = &PeerName> {
    view.present().map(|(name, _)| name)
}

/// Gives members another state in one view, if they are still as in `view`.
async fn set(known: &Known, view: &View, names: &[&PeerName], state: MemberState) -> Result<(), KvError> {
    let mut changes = Vec::with_capacity(names.len());
    for &name in names {
        let Some((present, index)) = rows::find(&known.map, name).await? else { continue };
        if Some(&present) == view.members.get(name) {
            let since_ms = known.wall_ms();
            changes.push((name.clone(), ClusterMember { state, since_ms, ..present }, index));
        }
    }
    if !changes.is_empty() && rows::write_all(&known.map, &changes).await? {
        let names: Vec<_> = changes.iter().map(|(name, ..)| name.as_str()).collect();
        tracing::debug!(node = %known.system.name(), members = names.join(", "), state = state.as_str(), "the cluster has changed");
    }
    Ok(())
}
