//! The actor through which other members ask a compared replica for a check, or for its state.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, ResponseFuture};
use serde::{Deserialize, Serialize};
use synod_macros::{Remote, Wire, boxed, interface};
use synod_protocols::{LogIndex, NodeId};
use tokio::time::{Instant, timeout};

use crate::actor::{SpawnError, Spawned};
use crate::address::node_id;
use crate::error::Cause;
use crate::node::Node;
use crate::services::replicated::error::ReplicaError;
use crate::services::replicated::hosting::adoption::{adopt, refusal};
use crate::services::replicated::hosting::compared_replica::ComparedService;
use crate::services::replicated::membership::names::VOTER_MACHINES;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "()")]
#[wire(id = "synod.comparison.RequestCheck")]
pub(super) struct RequestCheck;

/// Asks a node to give its state to all replicas.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<LogIndex, ReplicaError>")]
#[wire(id = "synod.comparison.Adopt")]
pub(super) struct AdoptState {
    timeout_ms: u32,
}

interface!(pub(super) ComparisonApi = "synod.comparison" { RequestCheck, AdoptState });

#[derive(Clone, Remote)]
#[remote(ComparisonApi)]
pub(super) struct ComparisonServer {
    pub(super) service: ComparedService,
    pub(super) is_requested: Arc<AtomicBool>,
}

impl Node {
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
        let name = name.strip_prefix(VOTER_MACHINES).unwrap_or(name);
        let server = server_name(&format!("{VOTER_MACHINES}{name}"));
        let found = timeout(deadline, self.system().find_on::<ComparisonApi>(from, &server)).await;
        let server = found.unwrap_or(Err(Cause::Unreachable)).map_err(|cause| match cause {
            Cause::NoSuchActor => refusal(format!(
                "{from} runs no replica of a declared SerdeStateMachine called {name}: check the name, and choose a voter that `synod status` names"
            )),
            _ => refusal(format!("{from} is no member that answers: check the name, or start that node")),
        })?;
        // The node's own error has to arrive before the deadline.
        let timeout_ms = u32::try_from(deadline.as_millis() * 9 / 10).unwrap_or(u32::MAX);
        server.ask(AdoptState { timeout_ms }).deadline(deadline).await?
    }
}

/// Asks the leader for a check. `None` means to try again.
pub(super) async fn request_check(service: &ComparedService, leader: NodeId) -> Option<()> {
    let system = &service.system;
    let is_own = leader == node_id(system.name());
    let leader = if is_own { system.name().clone() } else { system.core.links.name_of(leader)? };
    let ask = async {
        let server =
            system.find_on::<ComparisonApi>(leader.as_str(), &server_name(&service.name)).await.ok()?;
        server.ask(RequestCheck).deadline(REQUEST_TIMEOUT).await.ok()
    };
    timeout(REQUEST_TIMEOUT, ask).await.ok()?
}

impl ComparisonServer {
    pub(super) async fn start(self) -> Result<Spawned<Self>, SpawnError> {
        let (system, name) = (self.service.system.clone(), server_name(&self.service.name));
        system.spawn(name, move || self.clone()).await
    }
}

impl Actor for ComparisonServer {
    type Context = Context<Self>;
}

impl Handler<RequestCheck> for ComparisonServer {
    type Result = ();

    fn handle(&mut self, _: RequestCheck, _: &mut Context<Self>) {
        self.is_requested.store(true, Ordering::Relaxed);
    }
}

impl Handler<AdoptState> for ComparisonServer {
    type Result = ResponseFuture<Result<LogIndex, ReplicaError>>;

    fn handle(&mut self, request: AdoptState, _: &mut Context<Self>) -> Self::Result {
        let until = Instant::now() + Duration::from_millis(request.timeout_ms.into());
        Box::pin(adopt(self.service.clone(), until))
    }
}

fn server_name(service: &str) -> String {
    format!("{service}/comparison")
}
