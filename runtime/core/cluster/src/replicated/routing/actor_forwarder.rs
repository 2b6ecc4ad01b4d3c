//! Forwards requests to the replicas of other nodes through their server actors, and defines those messages.
//!
//! Decides nothing: it finds the actor, asks it, and says what became of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_actors::actor::discovery::node_search::seek;
use synod_actors::actor::{ActorRef, ActorSystem};
use synod_macros::{Wire, interface};
use synod_protocols::vec_map::VecMap;
use synod_protocols::{LogIndex, NodeId, Outcome};
use synod_transport::{PeerName, Role};
use synod_wire::address::{node_id, stable_hash};
use synod_wire::error::{AskError, Cause};

use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::membership::change::Change;
use crate::replicated::membership::unfit::Unfit;
use crate::replicated::proof::Proof;
use crate::replicated::request::{Ask, Execute, Executed, LeaderReply, LeaderRequest, Queried};
use crate::replicated::routing::forward::{Forward, LeaderAnswer};
use crate::replicated::routing::reachability::check_reachability;

/// How many actors of a node answer for all its replicas: enough for its threads, and for one busy service not to hold up all others.
const SERVERS: u64 = 8;

/// A command for the leader.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<Executed, ReplicaError>")]
#[wire(id = "synod.replica.Execute")]
pub struct ExecuteHere {
    pub(crate) service: String,
    pub(crate) request: Execute,
}

/// A query for the leader.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<Queried, ReplicaError>")]
#[wire(id = "synod.replica.Query")]
pub struct QueryHere {
    pub(crate) service: String,
    pub(crate) query: Ask,
}

/// A change of members for the leader.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<LogIndex, ReplicaError>")]
#[wire(id = "synod.replica.Change")]
pub struct ChangeHere {
    pub(crate) service: String,
    pub(crate) change: Change,
}

/// A wish for another leader, for the one there is.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<NodeId, ReplicaError>")]
#[wire(id = "synod.replica.Transfer")]
pub struct TransferHere {
    pub(crate) service: String,
    pub(crate) successor: Option<NodeId>,
}

/// A question to the leader: which index reflects everything acknowledged before?
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<LogIndex, ReplicaError>")]
#[wire(id = "synod.replica.ReadIndex")]
pub struct ReadIndexHere {
    pub(crate) service: String,
    pub(crate) proof: Proof,
}

interface!(
    // Consensus may elect a node that this one took for dead. Its requests carry tags and outcomes of their own.
    #[in_quarantine]
    pub ReplicaApi = "synod.replica" { ExecuteHere, QueryHere, ChangeHere, TransferHere, ReadIndexHere }
);

/// The way to a service's replicas on other nodes.
pub struct ActorForwarder {
    system: ActorSystem,
    service: Arc<str>,
    members: Arc<BTreeMap<NodeId, PeerName>>,
    refs: ServerRefs,
}

/// References to the actors of other nodes that worked, until one does not; clones share them.
#[derive(Clone, Default)]
pub(crate) struct ServerRefs(Arc<Mutex<VecMap<String, ActorRef<ReplicaApi>>>>);

impl ServerRefs {}

/// The name of the actor that answers for a node's replica of a service.
pub(crate) fn server_name(service: &str, node: &PeerName, clients: bool) -> String {
    let number = stable_hash(service.as_bytes()) % SERVERS;
    if clients { format!("replicas/{node}/{number}/clients") } else { format!("replicas/{node}/{number}") }
}

impl ActorForwarder {
    /// The way to these members' replicas of a service.
    #[must_use]
    pub fn new(
        system: ActorSystem,
        service: impl Into<Arc<str>>,
        members: impl Into<Arc<BTreeMap<NodeId, PeerName>>>,
    ) -> Self {
        Self { system, service: service.into(), members: members.into(), refs: ServerRefs::default() }
    }

    /// The same, with what a node has learned of the way to others shared by all its services.
    pub(crate) fn sharing(self, refs: ServerRefs) -> Self {
        Self { refs, ..self }
    }
}

impl Forward for ActorForwarder {
    fn node(&self) -> Option<&ActorSystem> {
        Some(&self.system)
    }

    /// Forgets the reference of an actor that it did not reach. An actor of an earlier process of that node is looked for again at once:
    /// the node is back.
    fn ask(&self, to: NodeId, request: LeaderRequest, time_limit: Duration) -> LeaderAnswer {
        let (system, refs, service) = (self.system.clone(), self.refs.clone(), self.service.clone());
        let clients = system.role() == Role::Client;
        let named = self.name_of(to).map(|member| (server_name(&service, &member, clients), member));
        Box::pin(async move {
            let Some((name, member)) = named else {
                seek(&system.core, to);
                let unknown = format!("this node does not know {to} yet, and asks the other members for it");
                return Err(ReplicaError::not_executed(ReplicaCause::Link(unknown)));
            };
            let present = refs.0.lock().get(&name).cloned();
            if let Some(server) = present {
                match send(&server, &service, request.clone(), time_limit).await {
                    Ok(answer) => return answer,
                    Err(error) => {
                        refs.0.lock().remove(&name);
                        if error.cause != Cause::StaleIncarnation || error.outcome != Outcome::NotExecuted {
                            return Err(error.into());
                        }
                    }
                }
            }
            let search =
                tokio::time::timeout(time_limit, system.lookup_at::<ReplicaApi>(Some(&member), &name));
            let server = search.await.map_err(|_| ReplicaError::not_executed(ReplicaCause::Timeout))?;
            let server = server?;
            refs.0.lock().insert(name.clone(), server.clone());
            send(&server, &service, request, time_limit).await.unwrap_or_else(|error| {
                refs.0.lock().remove(&name);
                Err(error.into())
            })
        })
    }

    /// Also of those that came after this node was configured.
    fn name_of(&self, node: NodeId) -> Option<PeerName> {
        self.members.get(&node).cloned().or_else(|| self.system.core.links.name_of(node))
    }

    fn reaches(&self, node: NodeId) -> bool {
        let seen = self.system.core.links.location_of(node);
        node == node_id(self.system.name()) || seen.is_some_and(|(.., is_linked)| is_linked)
    }

    fn introduce(
        &self,
        voters: BTreeSet<NodeId>,
        newcomers: BTreeSet<NodeId>,
    ) -> BoxFuture<'static, Result<(), Unfit>> {
        let system = self.system.clone();
        Box::pin(async move { check_reachability(&system, &voters, &newcomers).await })
    }
}

/// Sends a request as the message of its kind.
async fn send(
    server: &ActorRef<ReplicaApi>,
    service: &str,
    request: LeaderRequest,
    time_limit: Duration,
) -> Result<Result<LeaderReply, ReplicaError>, AskError> {
    let service = service.to_owned();
    Ok(match request {
        LeaderRequest::Execute(request) => server
            .ask(ExecuteHere { service, request })
            .deadline(time_limit)
            .await?
            .map(LeaderReply::Executed),
        LeaderRequest::Query(query) => {
            server.ask(QueryHere { service, query }).deadline(time_limit).await?.map(LeaderReply::Queried)
        }
        LeaderRequest::Change(change) => {
            server.ask(ChangeHere { service, change }).deadline(time_limit).await?.map(LeaderReply::Index)
        }
        LeaderRequest::Transfer(successor) => server
            .ask(TransferHere { service, successor })
            .deadline(time_limit)
            .await?
            .map(LeaderReply::Leader),
        LeaderRequest::ReadIndex(proof) => {
            server.ask(ReadIndexHere { service, proof }).deadline(time_limit).await?.map(LeaderReply::Index)
        }
    })
}
