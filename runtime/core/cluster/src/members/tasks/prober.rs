//! Probes other members, and tells those who hold the first map which ones this node cannot reach.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_actors::boxed_join::join_all;
use synod_protocols::detector::{Command, Config, Detector, Event, subjects};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::time::{Instant, sleep};

use crate::driver::PlainHost;
use crate::members::local_view::{LocalView, REPORT_LIFETIME};
use crate::members::messages::ReportUnreachable;
use crate::members::server::server_on;
use crate::members::tasks::coordinator::probed;
use crate::node::{Machine, Node};
use crate::service_error::ServiceError;

/// How often a report is repeated.
const REPORT_INTERVAL: Duration = Duration::from_secs(4);
/// How long a node may take to receive a report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The name of the machine.
const NAME: &str = "synod/members";

/// Begins to probe.
///
/// # Errors
/// [`ServiceError`].
pub(crate) async fn host(node: &Node) -> Result<Machine<Detector>, ServiceError> {
    node.host::<Detector>(NAME, Config::lan(node.id()), || Box::new(PlainHost)).await
}

/// Probes until the node ends.
pub(crate) async fn watch_over(local: Arc<LocalView>, detector: Machine<Detector>) {
    let Ok(mut events) = detector.events().await else { return };
    let (mut views, mut unreachable, mut before) = (local.views(), BTreeSet::new(), BTreeSet::new());
    // An earlier process of this node may have reported members.
    let mut last_accusation = Instant::now();
    loop {
        let view = views.borrow_and_update().clone();
        let mut members: BTreeSet<PeerName> = probed(&view).cloned().collect();
        if !members.contains(local.system.name()) {
            // The others took this node for dead, and do not answer it.
            members.clear();
        }
        let ids = members.iter().map(node_id).collect();
        let subjects = subjects(node_id(local.system.name()), &ids);
        if detector.command(Command::Members { members: ids }).await.is_err() {
            return;
        }
        // What the detector told before it took these members is about the ones before.
        loop {
            match events.try_recv() {
                Ok(event) => note(&mut unreachable, &before, event),
                Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        // Of the others it knows nothing yet, or no longer probes them.
        unreachable.retain(|name| before.contains(name) && subjects.contains(&node_id(name)));
        before.clone_from(&members);
        loop {
            local.detector.update(local.system.name(), &view, &unreachable);
            // An empty report only withdraws earlier ones, and those expire.
            if !unreachable.is_empty() || last_accusation.elapsed() <= REPORT_LIFETIME + REPORT_INTERVAL {
                report(&local, &unreachable).await;
            }
            if !unreachable.is_empty() {
                last_accusation = Instant::now();
            }
            tokio::select! {
                biased;
                changed = views.changed() => match changed {
                    Ok(()) => break,
                    Err(_ended) => return,
                },
                event = events.recv() => match event {
                    Ok(event) => note(&mut unreachable, &members, event),
                    Err(RecvError::Closed) => return,
                    // What was missed is found out again: the detector begins anew with all members.
                    Err(RecvError::Lagged(_)) => {
                        unreachable.clear();
                        let nobody = Command::Members { members: BTreeSet::new() };
                        if detector.command(nobody).await.is_err() {
                            return;
                        }
                        break;
                    }
                },
                () = sleep(REPORT_INTERVAL) => {}
            }
        }
    }
}

fn note(unreachable: &mut BTreeSet<PeerName>, members: &BTreeSet<PeerName>, event: Event) {
    let name = |id| members.iter().find(|name| node_id(name) == id).cloned();
    match event {
        Event::Unreachable { peer } => unreachable.extend(name(peer)),
        Event::Reachable { peer } => unreachable.retain(|local| node_id(local) != peer),
    }
}

/// Tells the nodes that may lead the first map.
async fn report(local: &LocalView, unreachable: &BTreeSet<PeerName>) {
    let own = local.system.name();
    local.report(own, unreachable);
    let core = local.core();
    let others = core.voters.iter().filter_map(|name| PeerName::new(name));
    join_all(others.filter(|name| name != own && !unreachable.contains(name)).map(|name| async move {
        let unreachable = unreachable.iter().map(ToString::to_string).collect();
        let report = ReportUnreachable { name: own.to_string(), unreachable };
        // It is repeated.
        let _ = server_on(&local.system, &name).ask(report).deadline(REPORT_TIMEOUT).await;
    }))
    .await;
}
