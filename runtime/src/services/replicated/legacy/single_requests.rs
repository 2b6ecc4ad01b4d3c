//! One method of [`Replica`] for each kind of request, and the constructor of a `Remote`, as programs of release 815b648 call them.

use std::sync::Arc;

use synod_protocols::{LogIndex, NodeId};

use crate::services::replicated::audience::Audience;
use crate::services::replicated::caller::Caller;
use crate::services::replicated::error::ReplicaError;
use crate::services::replicated::hosting::server::encoded;
use crate::services::replicated::local::replica::Replica;
use crate::services::replicated::membership::change::Change;
use crate::services::replicated::proof::Proof;
use crate::services::replicated::request::{Ask, Execute, Executed, LeaderRequest, Queried};
use crate::services::replicated::routing::forward::Forward;
use crate::services::state_machine::StateMachine;

/// Each is [`Replica::answer`] for a member, and has its errors.
#[doc(hidden)]
impl<S: StateMachine> Replica<S> {
    pub async fn execute(&self, request: Execute) -> Result<Executed, ReplicaError> {
        self.answer(Audience::Members, LeaderRequest::Execute(request)).await?.executed()
    }

    pub async fn query(&self, query: &Ask) -> Result<Queried, ReplicaError> {
        encoded::<S>(self.answer(Audience::Members, LeaderRequest::Query(query.clone())).await?.queried()?)
    }

    pub async fn change(&self, change: &Change) -> Result<LogIndex, ReplicaError> {
        self.answer(Audience::Members, LeaderRequest::Change(change.clone())).await?.index()
    }

    pub async fn read_index(&self, proof: Proof) -> Result<LogIndex, ReplicaError> {
        self.answer(Audience::Members, LeaderRequest::ReadIndex(proof)).await?.index()
    }

    pub async fn transfer(&self, to: Option<NodeId>) -> Result<NodeId, ReplicaError> {
        self.answer(Audience::Members, LeaderRequest::Transfer(to)).await?.leader()
    }
}

#[doc(hidden)]
impl<S: StateMachine> Caller<S> {
    /// The service of `members`, or `None` without any. No two handles in a cluster may have the same `seed`.
    #[must_use]
    pub fn new(
        members: impl IntoIterator<Item = NodeId>,
        forward: Arc<dyn Forward>,
        seed: u64,
    ) -> Option<Self> {
        let members: Vec<NodeId> = members.into_iter().collect();
        (!members.is_empty()).then(|| Self::client(members, forward, seed))
    }
}
