//! Asks all linked members whether one of them leads a service, for a replica that knows no leader.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_protocols::NodeId;
use synod_protocols::small_code::CollectMap;
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep};

use crate::replicated::proof::Proof;
use crate::replicated::request::LeaderRequest;
use crate::replicated::routing::actor_forwarder::{ActorForwarder, ServerRefs};
use crate::replicated::routing::forward::Forward;

/// How long another node may take to show that it leads.
const TIMEOUT: Duration = Duration::from_secs(1);
/// How long a service may be without a leader before that is a problem.
const ELECTION_GRACE: Duration = Duration::from_millis(800);

/// Whether this node comes to know a leader of the service, or another node leads it, within the time of an election.
pub(crate) async fn finds_leader(
    system: &ActorSystem,
    refs: &ServerRefs,
    service: &str,
    knows_leader: impl Fn() -> bool,
) -> bool {
    let until = Instant::now() + ELECTION_GRACE;
    while !knows_leader() && !has_other_leader(system, refs, service).await {
        if Instant::now() >= until {
            return false;
        }
        sleep(ELECTION_GRACE / 4).await;
    }
    true
}

/// Whether another node leads the service.
pub(crate) async fn has_other_leader(system: &ActorSystem, refs: &ServerRefs, service: &str) -> bool {
    let linked: BTreeMap<NodeId, _> =
        system.members().into_iter().map(|name| (node_id(&name), name)).collect_map();
    let nodes: Vec<NodeId> = linked.keys().copied().collect();
    let forwarder = ActorForwarder::new(system.clone(), service, linked).sharing(refs.clone());
    let ask = |node| forwarder.ask(node, LeaderRequest::ReadIndex(Proof::Round), TIMEOUT);
    join_all(nodes.into_iter().map(ask)).await.iter().any(Result::is_ok)
}
