//! Serves the placement to clients and to nodes that host nothing, and follows it on those.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, MessageResult};
use synod_protocols::LogIndex;
use synod_protocols::prng::Prng;
use synod_transport::{Address, PeerName};
use tokio::time::{sleep, timeout};

use crate::actor::ActorSystem;
use crate::address::node_id;
use crate::retry::Backoff;
use crate::services::entities::error::PlacementError;
use crate::services::entities::routing::messages::{AskPlacement, PlacementApi, PlacementReply};
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::wire::encode_body;

/// The name of the actor on each node.
pub(crate) const PLACEMENT_SERVER: &str = "entities/signpost";
/// The first pause between two questions, and the longest.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// Tells the placement.
#[derive(crate::Remote)]
#[remote(PlacementApi, clients)]
pub(crate) struct PlacementServer(pub(crate) Arc<PlacementStore>);

impl Actor for PlacementServer {
    type Context = Context<Self>;
}

impl Handler<AskPlacement> for PlacementServer {
    type Result = MessageResult<AskPlacement>;

    fn handle(&mut self, AskPlacement { after }: AskPlacement, _: &mut Context<Self>) -> Self::Result {
        let (LogIndex(index), placement) = self.0.known();
        let view = self.0.cluster.as_ref().map(|cluster| cluster.view()).unwrap_or_default();
        let hosts = view.present().filter(|(name, _)| placement.hosts.contains_key(&node_id(name)));
        MessageResult(PlacementReply {
            index,
            placement: if index > after { encode_body(&*placement) } else { Default::default() },
            endpoints: hosts.map(|(name, member)| (name.to_string(), member.endpoint.clone())).collect(),
        })
    }
}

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
    server.ask(AskPlacement { after: placements.known().0.0 }).await.ok()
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
