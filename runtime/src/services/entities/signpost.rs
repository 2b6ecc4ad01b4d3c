//! How clients, and nodes that host nothing, learn where the shards are: they ask a node that knows.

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
use crate::services::entities::places::Places;
use crate::services::entities::words::{AskPlacement, Directions, SignpostApi};
use crate::wire::encode_body;

/// The name of the actor on each node.
pub(super) const SIGNPOST: &str = "entities/signpost";
/// The first pause between two questions, and the longest.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(1));

/// Tells the placement.
#[derive(crate::Remote)]
#[remote(SignpostApi, clients)]
pub(super) struct Signpost(pub(super) Arc<Places>);

impl Actor for Signpost {
    type Context = Context<Self>;
}

impl Handler<AskPlacement> for Signpost {
    type Result = MessageResult<AskPlacement>;

    fn handle(&mut self, AskPlacement { after }: AskPlacement, _: &mut Context<Self>) -> Self::Result {
        let (LogIndex(index), placement) = self.0.known();
        let view = self.0.cluster.as_ref().map(|cluster| cluster.view()).unwrap_or_default();
        let hosts = view.present().filter(|(name, _)| placement.hosts.contains_key(&node_id(name)));
        MessageResult(Directions {
            index,
            placement: if index > after { encode_body(&*placement) } else { Default::default() },
            endpoints: hosts.map(|(name, member)| (name.to_string(), member.endpoint.clone())).collect(),
        })
    }
}

/// Follows the placement until it is dropped.
pub(super) async fn follow(system: &ActorSystem, places: &Places) {
    let mut pauses = system.pauses(BACKOFF);
    let (mut chance, mut dialled) = (Prng::new(system.env().seed), Vec::new());
    loop {
        let learned = if places.cluster.is_some() {
            places.read().await.map(drop)
        } else if let Ok(Some(directions)) = timeout(BACKOFF.most, ask(system, places, &mut chance)).await {
            connect(system, &directions.endpoints, &mut dialled);
            places.learn(LogIndex(directions.index), &directions.placement)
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
async fn ask(system: &ActorSystem, places: &Places, chance: &mut Prng) -> Option<Directions> {
    let node = chance.pick(&system.members())?.clone();
    let signpost = system.lookup_on::<SignpostApi>(node.as_str(), SIGNPOST).await?;
    signpost.ask(AskPlacement { after: places.known().0.0 }).await.ok()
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
