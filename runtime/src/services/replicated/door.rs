//! The way through the actors of other nodes to their replicas of a service, and what is said to those actors.
//!
//! Decides nothing: it finds the actor, asks it, and says what became of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};
use synod_protocols::{LogIndex, NodeId, Outcome};
use synod_transport::{PeerName, Role};

use crate::actor::discovery::node_search::seek;
use crate::actor::{ActorRef, ActorSystem};
use crate::address::{node_id, stable_hash};
use crate::error::{AskError, Cause};
use crate::services::replicated::change::Change;
use crate::services::replicated::error::{ReplicaCause, ReplicaError};
use crate::services::replicated::forward::{Forward, LeaderAnswer};
use crate::services::replicated::introduction::introduce;
use crate::services::replicated::proof::Proof;
use crate::services::replicated::request::{Ask, Execute, Executed, LeaderReply, LeaderRequest, Queried};
use crate::services::replicated::unfit::Unfit;

/// How many actors of a node answer for all its replicas: enough for its threads, and for one busy service not to hold up all others.
const DESKS: u64 = 8;

/// A command for the leader.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<Executed, ReplicaError>")]
#[wire(id = "synod.replica.Execute")]
pub struct ExecuteHere {
    pub(super) service: String,
    pub(super) request: Execute,
}

/// A query for the leader.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<Queried, ReplicaError>")]
#[wire(id = "synod.replica.Query")]
pub struct QueryHere {
    pub(super) service: String,
    pub(super) query: Ask,
}

/// A change of members for the leader.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<LogIndex, ReplicaError>")]
#[wire(id = "synod.replica.Change")]
pub struct ChangeHere {
    pub(super) service: String,
    pub(super) change: Change,
}

/// A wish for another leader, for the one there is.
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<NodeId, ReplicaError>")]
#[wire(id = "synod.replica.Transfer")]
pub struct TransferHere {
    pub(super) service: String,
    pub(super) successor: Option<NodeId>,
}

/// A question to the leader: which index reflects everything acknowledged before?
#[derive(Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<LogIndex, ReplicaError>")]
#[wire(id = "synod.replica.ReadIndex")]
pub struct ReadIndexHere {
    pub(super) service: String,
    pub(super) proof: Proof,
}

interface!(
    // Consensus may elect a node that this one took for dead. Its requests carry tags and outcomes of their own.
    #[in_quarantine]
    pub ReplicaApi = "synod.replica" { ExecuteHere, QueryHere, ChangeHere, TransferHere, ReadIndexHere }
);

/// The way to a service's replicas on other nodes.
pub struct Doors {
    system: ActorSystem,
    service: Arc<str>,
    members: Arc<BTreeMap<NodeId, PeerName>>,
    ways: Ways,
}

/// References to the actors of other nodes that worked, until one does not; clones share them.
#[derive(Clone, Default)]
pub(crate) struct Ways(Arc<Mutex<BTreeMap<String, ActorRef<ReplicaApi>>>>);

impl Ways {}

/// The name of the actor that answers for a node's replica of a service.
pub(super) fn desk(service: &str, node: &PeerName, clients: bool) -> String {
    let number = stable_hash(service.as_bytes()) % DESKS;
    if clients { format!("replicas/{node}/{number}/clients") } else { format!("replicas/{node}/{number}") }
}

impl Doors {
    /// The way to these members' replicas of a service.
    #[must_use]
    pub fn new(
        system: ActorSystem,
        service: impl Into<Arc<str>>,
        members: impl Into<Arc<BTreeMap<NodeId, PeerName>>>,
    ) -> Self {
        Self { system, service: service.into(), members: members.into(), ways: Ways::default() }
    }

    /// The same, with what a node has learned of the way to others shared by all its services.
    pub(crate) fn sharing(self, ways: Ways) -> Self {
        Self { ways, ..self }
    }
}

impl Forward for Doors {
    fn refuses_hollow(&self) -> Option<String> {
        let refuses = |name: &&PeerName| self.system.refuses_hollow(name);
        self.members.values().find(refuses).map(PeerName::to_string)
    }

    fn node(&self) -> Option<(&ActorSystem, &BTreeMap<NodeId, PeerName>)> {
        Some((&self.system, &self.members))
    }

    /// Forgets the reference of an actor that it did not reach. An actor of an earlier process of that node is looked for again at once:
    /// the node is back.
    fn ask(&self, to: NodeId, request: LeaderRequest, patience: Duration) -> LeaderAnswer {
        let (system, ways, service) = (self.system.clone(), self.ways.clone(), self.service.clone());
        let clients = system.role() == Role::Client;
        let named = self.name_of(to).map(|member| desk(&service, &member, clients));
        Box::pin(async move {
            let Some(name) = named else {
                seek(&system.core, to);
                let unknown = format!("this node does not know {to} yet, and asks the other members for it");
                return Err(ReplicaError::not_executed(ReplicaCause::Link(unknown)));
            };
            let present = ways.0.lock().get(&name).cloned();
            if let Some(door) = present {
                match send(&door, &service, request.clone(), patience).await {
                    Ok(answer) => return answer,
                    Err(error) => {
                        ways.0.lock().remove(&name);
                        if error.cause != Cause::StaleIncarnation || error.outcome != Outcome::NotExecuted {
                            return Err(error.into());
                        }
                    }
                }
            }
            let search = tokio::time::timeout(patience, system.lookup::<ReplicaApi>(&name));
            let door = search.await.map_err(|_| ReplicaError::not_executed(ReplicaCause::Timeout))?;
            let door = door?;
            ways.0.lock().insert(name.clone(), door.clone());
            send(&door, &service, request, patience).await.unwrap_or_else(|error| {
                ways.0.lock().remove(&name);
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
        Box::pin(async move { introduce(&system, &voters, &newcomers).await })
    }
}

/// Sends a request as the message of its kind.
async fn send(
    door: &ActorRef<ReplicaApi>,
    service: &str,
    request: LeaderRequest,
    patience: Duration,
) -> Result<Result<LeaderReply, ReplicaError>, AskError> {
    let service = service.to_owned();
    Ok(match request {
        LeaderRequest::Execute(request) => {
            door.ask(ExecuteHere { service, request }).deadline(patience).await?.map(LeaderReply::Executed)
        }
        LeaderRequest::Query(query) => {
            door.ask(QueryHere { service, query }).deadline(patience).await?.map(LeaderReply::Queried)
        }
        LeaderRequest::Change(change) => {
            door.ask(ChangeHere { service, change }).deadline(patience).await?.map(LeaderReply::Index)
        }
        LeaderRequest::Transfer(successor) => {
            door.ask(TransferHere { service, successor }).deadline(patience).await?.map(LeaderReply::Leader)
        }
        LeaderRequest::ReadIndex(proof) => {
            door.ask(ReadIndexHere { service, proof }).deadline(patience).await?.map(LeaderReply::Index)
        }
    })
}
