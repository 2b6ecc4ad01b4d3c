//! Finds this node's broken links, and reports them, a bad disk and long delays to the voters. It sends nothing while all is well.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join4;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep, sleep_until};

use crate::members::fencing::link_history::LinkObservation;
use crate::members::fencing::state::FitnessReport;
use crate::members::local_view::LocalView;
use crate::members::server::{DIRECT_TIMEOUT, RELAYED_TIMEOUT, find_steady, report_fitness};
use crate::monitors::disk_monitor::DiskMonitor;
use crate::node::Node;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the node ends.
pub(crate) async fn monitor_links(local: Arc<LocalView>) {
    join4(observe(&local), confirm(&local), confirm_ended(&local), report(&local)).await;
}

/// It waits for no other node, so it is late only if this node is.
async fn observe(local: &LocalView) {
    loop {
        let view = local.view();
        let missing =
            view.present().map(|(name, _)| name).filter(|name| !local.is_linked(name)).cloned().collect();
        let connections = local
            .system
            .core
            .links
            .members()
            .iter()
            .filter_map(|it| Some((it.node(), (it.peer().incarnation, it.carrier()?.0))))
            .collect();
        let has_unanswered_probes =
            local.unreachable().remove(local.system.name()).is_some_and(|it| !it.is_empty());
        let own_incarnation = local.system.incarnation();
        let seen = LinkObservation { own_incarnation, missing, connections, has_unanswered_probes };
        local.fencing.links.lock().observe(local.system.core.now(), &view, seen);
        sleep(POLL_INTERVAL).await;
    }
}

/// Asks other members in turn whether the peers without a link run.
async fn confirm(local: &LocalView) {
    let (system, mut turn) = (&local.system, 0);
    loop {
        sleep(POLL_INTERVAL).await;
        let mut peers = local.fencing.links.lock().in_doubt(system.core.now());
        if peers.is_empty() {
            continue;
        }
        // The failure detector has asked other members about these already.
        let silent = local.unreachable().remove(system.name()).unwrap_or_default();
        peers.retain(|peer| !silent.contains(peer) && is_link_expected(local, peer));
        let Some(helper) = helper(local, turn).filter(|_| !peers.is_empty()) else { continue };
        let steady = find_steady(system, &helper, peers.iter().map(node_id).collect(), RELAYED_TIMEOUT).await;
        turn += u64::from(steady.len() < peers.len());
        let view = local.view();
        if steady.is_empty() {
            // All members ask about a dead one. Only in a small cluster is the next helper likely to know better.
            sleep(POLL_INTERVAL * (view.members.len() / 8).min(4) as u32).await;
        }
        for peer in peers.into_iter().filter(|it| steady.contains(&node_id(it)) && !local.is_linked(it)) {
            local.fencing.links.lock().confirm(system.core.now(), &view, peer);
        }
    }
}

/// Asks a peer itself, as soon as its link returns. A short break can end before a third member answers.
async fn confirm_ended(local: &LocalView) {
    let system = &local.system;
    loop {
        let changed = system.core.links.changed.notified();
        let peers = local.fencing.links.lock().in_doubt(system.core.now());
        for peer in peers {
            if local.is_linked(&peer)
                && !find_steady(system, &peer, [node_id(&peer)].into(), DIRECT_TIMEOUT).await.is_empty()
            {
                let view = local.view();
                local.fencing.links.lock().confirm(system.core.now(), &view, peer);
            }
        }
        changed.await;
    }
}

async fn report(local: &LocalView) {
    let disk = Node::around(&local.system).and_then(|node| node.service::<DiskMonitor>());
    let (mut was_well, mut began) = (true, Instant::now());
    for turn in 0..u64::MAX {
        // Without a pause after a timeout, one report is always waiting for a link that returns only briefly.
        sleep_until(began + REPORT_INTERVAL).await;
        began = Instant::now();
        let report = FitnessReport {
            node: node_id(local.system.name()),
            broken_links: local.broken_links().iter().map(node_id).collect(),
            has_bad_disk: disk.as_ref().is_some_and(|disk| disk.problem().is_some()),
            delays: local.delays_to_report(),
        };
        // That also withdraws the report of an earlier process. The answers tell the node when its fence is lifted.
        let is_unfit = local.fencing.unfit().contains(&report.node);
        if !(std::mem::replace(&mut was_well, report.is_well()) && was_well) || is_unfit {
            let mut voters = local.core().founders().voters;
            voters.retain(|voter| voter != local.system.name());
            let relay = helper(local, turn).filter(|_| voters.iter().any(|voter| !local.is_linked(voter)));
            report_fitness(local, report, voters, relay).await;
        }
    }
}

/// A firewall may separate members on purpose. Then their link has never worked, neither votes, and neither uses the other's shards.
fn is_link_expected(local: &LocalView, peer: &PeerName) -> bool {
    let ends = [peer.as_str(), local.system.name().as_str()];
    local.system.core.links.has_met(peer)
        || local.core().voters.iter().any(|voter| ends.contains(&voter.as_str()))
        || local.fencing.needed_peers.lock().contains(&node_id(peer))
}

/// One of the linked members. Each node begins with another one.
fn helper(local: &LocalView, turn: u64) -> Option<PeerName> {
    let mut linked = local.system.members();
    let place = node_id(local.system.name()).0.wrapping_add(turn).checked_rem(linked.len() as u64)?;
    Some(linked.swap_remove(place as usize))
}
