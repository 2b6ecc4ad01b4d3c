//! Finds this node's broken links, and reports them and a bad disk to the voters. It sends nothing while all is well.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join3;
use synod_transport::PeerName;
use tokio::time::sleep;

use crate::address::node_id;
use crate::node::Node;
use crate::services::disk_monitor::DiskMonitor;
use crate::services::members::fencing::link_history::LinkObservation;
use crate::services::members::fencing::state::FitnessReport;
use crate::services::members::local_view::LocalView;
use crate::services::members::server::{RELAYED_TIMEOUT, find_steady, report_fitness};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the node ends.
pub(crate) async fn monitor_links(local: Arc<LocalView>) {
    join3(observe(&local), confirm(&local), report(&local)).await;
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
        peers.retain(|peer| !silent.contains(peer));
        let Some(helper) = helper(local, turn).filter(|_| !peers.is_empty()) else { continue };
        let steady = find_steady(system, &helper, peers.iter().map(node_id).collect(), RELAYED_TIMEOUT).await;
        turn += u64::from(steady.len() < peers.len());
        let view = local.view();
        for peer in peers.into_iter().filter(|it| steady.contains(&node_id(it)) && !local.is_linked(it)) {
            local.fencing.links.lock().confirm(system.core.now(), &view, peer);
        }
    }
}

async fn report(local: &LocalView) {
    let disk = Node::around(&local.system).and_then(|node| node.service::<DiskMonitor>());
    let mut was_well = true;
    for turn in 0..u64::MAX {
        sleep(REPORT_INTERVAL).await;
        let report = FitnessReport {
            node: node_id(local.system.name()),
            broken_links: local.broken_links().iter().map(node_id).collect(),
            has_bad_disk: disk.as_ref().is_some_and(|disk| disk.problem().is_some()),
        };
        // The answers also tell a fenced node when its fence is lifted.
        if !(std::mem::replace(&mut was_well, report.is_well()) && was_well) || local.is_fenced() {
            let lacks_voter = local.core().founders().voters.iter().any(|voter| !local.is_linked(voter));
            report_fitness(local, report, helper(local, turn).filter(|_| lacks_voter)).await;
        }
    }
}

/// One of the linked members. Each node begins with another one.
fn helper(local: &LocalView, turn: u64) -> Option<PeerName> {
    let mut linked = local.system.members();
    let place = node_id(local.system.name()).0.wrapping_add(turn).checked_rem(linked.len() as u64)?;
    Some(linked.swap_remove(place as usize))
}
