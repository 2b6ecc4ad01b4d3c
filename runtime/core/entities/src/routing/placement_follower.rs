//! Follows the placement of a pool on clients, and on members that do not host it.

use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_actors::retry::Backoff;
use synod_protocols::LogIndex;
use synod_protocols::prng::Prng;
use synod_transport::{Address, PeerName};
use tokio::time::{sleep, timeout};

use crate::messages::interfaces::{PLACEMENT_SERVER, PlacementApi};
use crate::messages::placement::{AskPlacement, AskPoolPlacement, PlacementReply};
use crate::routing::placement_error::PlacementError;
use crate::routing::placement_store::PlacementStore;

/// The first pause between two questions, and the longest.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// Follows the placement until it is dropped.
pub(crate) async fn follow(system: &ActorSystem, placements: &PlacementStore) {
    let mut pauses = system.pauses(BACKOFF);
    let (mut rng, mut dialled) = (Prng::new(system.env().seed), Vec::new());
    loop {
        let learned = if placements.cluster.is_some() {
            placements.read().await.map(drop)
        } else if let Ok(Some(reply)) = timeout(BACKOFF.most, ask(system, placements, &mut rng)).await {
            connect(system, &reply.endpoints, &mut dialled);
            placements.learn(LogIndex(reply.index), &reply.placement)
        } else {
            Ok(())
        };
        match learned {
            Ok(()) | Err(PlacementError::Map(_)) => {}
            Err(error) => {
                return tracing::error!(node = %system.name(), %error, "this node reaches no entities");
            }
        }
        sleep(pauses.take()).await;
    }
}

/// Asks any node, as one may be cut off from the others.
async fn ask(system: &ActorSystem, placements: &PlacementStore, rng: &mut Prng) -> Option<PlacementReply> {
    let node = rng.pick(&system.members())?.clone();
    let server = system.lookup_on::<PlacementApi>(node.as_str(), PLACEMENT_SERVER).await?;
    let (pool, after) = (&placements.pool, placements.known().0.0);
    if pool.is_default() {
        server.ask(AskPlacement { after }).await.ok()
    } else {
        server.ask(AskPoolPlacement { pool: pool.to_string(), after }).await.ok()
    }
}

/// Keeps links to the hosts. `dialled` are those that this has dialled; configured addresses stay as they are.
fn connect(system: &ActorSystem, endpoints: &[(String, String)], dialled: &mut Vec<(String, String)>) {
    let (links, linked) = (&system.core.links, system.members());
    let unlinked = |name: &str| PeerName::new(name).filter(|name| !linked.contains(name));
    dialled.retain(|host| {
        let gone = unlinked(&host.0).filter(|_| !endpoints.contains(host));
        gone.inspect(|name| links.forget(name)).is_none()
    });
    for host in endpoints.iter().filter(|(_, endpoint)| !endpoint.is_empty()) {
        if let Some(name) = unlinked(&host.0).filter(|name| !links.is_dialled(name)) {
            system.connect(Address { endpoint: host.1.clone(), name: Some(name) });
            dialled.push(host.clone());
        }
    }
}
