//! The actor through which members ask a compared replica for a check, for its state, or to give that state to all replicas.

use std::convert::identity;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::{ActorSystem, SpawnError, Spawned};
use synod_macros::{Remote, Wire, boxed, interface};
use synod_protocols::{LogIndex, NodeId};
use synod_wire::address::node_id;
use synod_wire::error::Cause;
use tokio::time::{Instant, timeout};

use crate::node::Node;
use crate::replicated::error::ReplicaError;
use crate::replicated::hosting::adoption::adopt;
use crate::replicated::hosting::compared_replica::{
    ComparedService, FrozenReplica, STATE_BYTES_MAX, refusal,
};
use crate::replicated::hosting::problems::stop_reason;
use crate::replicated::membership::names::VOTER_MACHINES;
use crate::replicated::request::Queried;

const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<Queried, ReplicaError>")]
#[wire(id = "synod.comparison.Request")]
pub(super) enum ComparisonRequest {
    /// The leader is to write a check.
    Check,
    /// The answer is the encoded state of this replica. That of the other requests is empty.
    Read,
    /// All replicas are to take the state of this one.
    Adopt { timeout_ms: u32 },
}

interface!(pub(super) ComparisonApi = "synod.comparison" { ComparisonRequest });

#[derive(Remote)]
#[remote(ComparisonApi)]
pub(super) struct ComparisonServer(ComparedService);

impl Node {
    /// The encoded state of a declared state machine, as the replica on the node `from` has it now.
    ///
    /// # Errors
    /// The cause `Forbidden` has a sentence for the operator.
    #[doc(hidden)]
    #[boxed]
    pub async fn read_machine_state(
        &self,
        name: &str,
        from: &str,
        deadline: Duration,
    ) -> Result<Queried, ReplicaError> {
        ask(self.system(), name, from, ComparisonRequest::Read, deadline).await
    }

    /// Replaces the state of all replicas of a declared state machine by the one on the node `from`, which becomes their leader.
    /// Gives the index from which they have it.
    ///
    /// # Errors
    /// The cause `Forbidden` has a sentence for the operator. It is safe to repeat the call after any error.
    #[doc(hidden)]
    #[boxed]
    pub async fn adopt_machine_state(
        &self,
        name: &str,
        from: &str,
        deadline: Duration,
    ) -> Result<LogIndex, ReplicaError> {
        // The node's own error has to arrive before the deadline.
        let timeout_ms = u32::try_from(deadline.as_millis() * 9 / 10).unwrap_or(u32::MAX);
        Ok(ask(self.system(), name, from, ComparisonRequest::Adopt { timeout_ms }, deadline).await?.index)
    }
}

pub(super) async fn start_server(service: ComparedService) -> Result<Spawned<ComparisonServer>, SpawnError> {
    let (system, name) = (service.system.clone(), server_name(&service.name));
    system.spawn(name, move || ComparisonServer(service.clone())).await
}

/// Asks the leader for a check. `None` means to try again.
pub(super) async fn request_check(service: &ComparedService, leader: NodeId) -> Option<()> {
    let system = &service.system;
    let is_own = leader == node_id(system.name());
    let leader = if is_own { system.name().clone() } else { system.core.links.name_of(leader)? };
    ask(system, &service.name, leader.as_str(), ComparisonRequest::Check, CHECK_TIMEOUT).await.ok().map(drop)
}

async fn ask(
    system: &ActorSystem,
    name: &str,
    node: &str,
    request: ComparisonRequest,
    deadline: Duration,
) -> Result<Queried, ReplicaError> {
    let server = server_name(name);
    let found = timeout(deadline, system.find_on::<ComparisonApi>(node, &server)).await;
    let server = found.unwrap_or(Err(Cause::Unreachable)).map_err(|cause| match cause {
        Cause::NoSuchActor => refusal(format!(
            "{node} runs no replica of a declared SerdeStateMachine called {name}: see `synod status` for the name, and for problems of that node"
        )),
        _ => refusal(format!("{node} is no member that answers: check the name, or start that node")),
    })?;
    server.ask(request).deadline(deadline).await?
}

/// `name` is that of the state machine, or of its service.
fn server_name(name: &str) -> String {
    format!("{VOTER_MACHINES}{}/comparison", name.strip_prefix(VOTER_MACHINES).unwrap_or(name))
}

impl Actor for ComparisonServer {
    type Context = Context<Self>;
}

impl Handler<ComparisonRequest> for ComparisonServer {
    type Result = ResponseFuture<Result<Queried, ReplicaError>>;

    fn handle(&mut self, request: ComparisonRequest, _: &mut Context<Self>) -> Self::Result {
        Box::pin(answer(self.0.clone(), request))
    }
}

async fn answer(service: ComparedService, request: ComparisonRequest) -> Result<Queried, ReplicaError> {
    if let Some(stop) = service.replica.stop() {
        let node = service.system.name();
        return Err(refusal(format!("the replica on {node} has stopped: {}", stop_reason(stop))));
    }
    let index = match request {
        ComparisonRequest::Check => {
            service.digests.is_requested.store(true, Ordering::Relaxed);
            service.replica.applied()
        }
        ComparisonRequest::Read => return read(&service).await,
        ComparisonRequest::Adopt { timeout_ms } => {
            adopt(service, Instant::now() + Duration::from_millis(timeout_ms.into())).await?
        }
    };
    Ok(Queried { index, answer: Bytes::new() })
}

async fn read(service: &ComparedService) -> Result<Queried, ReplicaError> {
    let FrozenReplica { index, state, .. } = service.replica.freeze(&service.name);
    let answer = service.encode(state, identity).await?;
    if answer.len() > STATE_BYTES_MAX {
        let way_out = "Your program's `export` writes the state of the leader";
        return Err(refusal(format!(
            "the state has {} bytes, and at most 8 MiB are shown. {way_out}",
            answer.len()
        )));
    }
    Ok(Queried { index, answer })
}
