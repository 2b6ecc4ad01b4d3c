//! Writes the fences and the marks of slow members at the leader of the first map, and hands leadership over at a fenced node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use synod_protocols::NodeId;
use synod_protocols::raft::Role;
use synod_protocols::repair::{BrokenLinks, SlowMarks, SlowNodes};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep, timeout};

use crate::kv::{Consistency, KvError, receives_entries};
use crate::members::fencing::row::FenceRow;
use crate::members::local_view::LocalView;
use crate::members::view::MemberState;
use crate::node::{KV, Node};
use crate::replicated::Replicas;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a new leader collects reports before it decides.
const COLLECTION_TIME: Duration = Duration::from_secs(2);
/// The pause between two attempts to hand over. A group takes no writes during one.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(2);
/// The same for a leader of the first map that has a broken link, and need not be fenced.
const VOLUNTARY_HANDOVER_INTERVAL: Duration = Duration::from_secs(30);

/// Runs until the node ends.
pub(crate) async fn keep_fences(local: Arc<LocalView>) {
    let Some(replicas) = Node::around(&local.system).map(|node| node.replicas()) else { return };
    join(maintain_row(&local, &replicas), obey(&local, &replicas)).await;
}

async fn maintain_row(local: &LocalView, replicas: &Replicas) {
    let (mut followed, mut next_handover) = (Instant::now(), Instant::now());
    let mut slow_nodes = SlowNodes::default();
    loop {
        sleep(POLL_INTERVAL).await;
        let status = local.map.status().await.ok().filter(receives_entries);
        if status.as_ref().is_none_or(|it| it.role != Role::Leader) {
            followed = Instant::now();
        }
        let Some(status) = status else { continue };
        let slow = find_slow(local, &mut slow_nodes);
        if followed.elapsed() >= COLLECTION_TIME {
            match decide(local, &slow).await {
                // At a voter with all its links, the first map serves the fenced members too.
                Ok(ends) if ends.contains(&status.id) && Instant::now() >= next_handover => {
                    next_handover = Instant::now() + VOLUNTARY_HANDOVER_INTERVAL;
                    let avoided = &local.fencing.unfit() | &local.fencing.demoted();
                    replicas.hand_over_avoiding(&[KV.to_owned()], &(&ends | &avoided)).await;
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::debug!(node = %local.system.name(), %error, "the fences are as before")
                }
            }
        }
        if let Ok((fences, _)) = FenceRow::read(&local.map, Consistency::Stale).await {
            local.fencing.learn(fences);
        }
    }
}

/// A member without a link to this node may be unable to report, so its silence does not count as quick.
fn find_slow(local: &LocalView, slow_nodes: &mut SlowNodes) -> SlowMarks {
    let view = local.view();
    let linked = view.present().filter(|(name, _)| local.is_linked(name)).map(|(name, _)| node_id(name));
    let samples = linked.filter_map(|node| Some((node, local.fencing.reported_delays(node)?))).collect();
    let voters: Vec<NodeId> = local.core().founders().voters.iter().map(node_id).collect();
    let in_force = local.fencing.known().row.slow_marks();
    slow_nodes.observe(local.system.core.now(), &samples, &voters, &in_force)
}

/// Makes the row fit the reports. Gives the ends of the broken links.
async fn decide(local: &LocalView, slow: &SlowMarks) -> Result<BTreeSet<NodeId>, KvError> {
    let (mut reports, mut row) = (local.fencing.reports(), FenceRow::default());
    row.set_slow_marks(slow);
    if reports.is_empty() && local.fencing.known().row == row {
        return Ok(BTreeSet::new());
    }
    let (before, written) = FenceRow::read(&local.map, Consistency::Stale).await?;
    let present: BTreeSet<NodeId> = local.view().present().map(|(name, _)| node_id(name)).collect();
    let core = local.core().founders();
    reports.retain(|report| present.contains(&report.node));
    let ids = |names: &[PeerName]| names.iter().map(node_id).collect();
    let mut links = BrokenLinks::new(node_id(local.system.name()), ids(&core.voters), &ids(&core.witnesses));
    for report in reports {
        for peer in report.broken_links.intersection(&present) {
            links.add(report.node, *peer);
            row.add_link(report.node, *peer);
        }
        row.bad_disks.extend(report.has_bad_disk.then_some(report.node));
    }
    row.fenced = links.fences(&before.row.fenced);
    row.disadvantaged = links.disadvantaged(&present, &row.fenced);
    if row.fenced.len() < 2 {
        row.links.clear();
    }
    row.drained.clone_from(&before.row.drained);
    for (name, _) in local.view().members.iter().filter(|(_, it)| it.state == MemberState::Removed) {
        row.drained.remove(&node_id(name));
    }
    if row != before.row {
        row.write(&local.map, written).await?;
    }
    Ok(links.ends())
}

async fn obey(local: &LocalView, replicas: &Replicas) {
    let node = local.system.name();
    loop {
        local.until_fenced().await;
        let peers = local.broken_links().iter().map(PeerName::as_str).collect::<Vec<_>>().join(", ");
        tracing::warn!(%node, peers, "this node is fenced because of broken links, and hands over its duties");
        // It can still win an election, and leads on if no other member can.
        while local.is_fenced() {
            let handover = async {
                let (led, unfit) = (movable(local, replicas).await, local.fencing.unfit());
                replicas.hand_over_avoiding(&led, &unfit).await;
            };
            let _late = timeout(HANDOVER_INTERVAL, handover).await;
            sleep(HANDOVER_INTERVAL).await;
        }
        tracing::info!(%node, "this node is no longer fenced");
    }
}

/// The groups that this node leads, without those that only a fenced voter can lead.
async fn movable(local: &LocalView, replicas: &Replicas) -> Vec<String> {
    let (row, mut movable) = (local.fencing.row(), Vec::new());
    if row.links.is_empty() {
        return replicas.led();
    }
    for service in replicas.led() {
        let voters = replicas.sole_voters(&service).await;
        if voters.is_none_or(|voters| row.fenced_leader(&voters, &BTreeSet::new()).is_none()) {
            movable.push(service);
        }
    }
    movable
}
