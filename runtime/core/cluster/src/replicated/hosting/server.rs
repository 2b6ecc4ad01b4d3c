//! The actors through which other nodes reach this node's replicas. All services share a few of them.
//!
//! Decides nothing: an actor hands requests to the replica of the service they name, and answers back.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use bytes::BytesMut;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_actors::actor::{Remote, Served};
use synod_protocols::raft::Status;
use synod_protocols::{LogIndex, NodeId, Term};
use synod_wire::encode;

use crate::node::{BackupError, BackupPart};
use crate::replicated::audience::Audience;
use crate::replicated::digests::Digests;
use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::hosting::backup_parts::part_of;
use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::local::replica::Replica;
use crate::replicated::local::shared::ReplicaStop;
use crate::replicated::membership::names::Names;
use crate::replicated::program_checks::Suspension;
use crate::replicated::request::{Executed, LeaderReply, LeaderRequest, Queried};
use crate::replicated::routing::actor_forwarder::{
    ChangeHere, ExecuteHere, QueryHere, ReadIndexHere, ReplicaApi, TransferHere,
};
use crate::replicated::routing::forward::LeaderAnswer;
use crate::state_machine::StateMachine;

#[derive(Default)]
pub struct OpenReplicas(pub(super) Mutex<BTreeMap<Arc<str>, OpenReplica>>);

#[derive(Clone)]
pub(super) struct OpenReplica {
    pub(super) audience: Audience,
    pub(super) replica: Arc<dyn ErasedReplica>,
}

/// A replica without its type.
pub(crate) trait ErasedReplica: Send + Sync {
    fn answer(&self, from: Audience, request: LeaderRequest) -> LeaderAnswer;
    fn status(&self) -> BoxFuture<'static, Result<Status, ReplicaError>>;
    fn standing(&self) -> LeaderStatus;
    fn stop(&self) -> Option<ReplicaStop>;
    fn digests(&self) -> Option<&Digests>;
    fn suspension(&self) -> Option<Suspension>;
    /// The last entry that a continuous backup has to save, and the last applied one. `None` if none covers the group.
    fn written(&self) -> Option<(LogIndex, LogIndex)>;
    fn move_pin(&self);
    fn snapshot_refusal(&self) -> Option<String>;
    fn follow_early(&self, term: Term, leader: NodeId);
    fn backup(&self, cluster: String, names: Names) -> BoxFuture<'static, Result<BackupPart, BackupError>>;
}

impl OpenReplicas {
    /// The replica of a service that this audience may ask.
    fn find(&self, service: &str, audience: Audience) -> Result<Arc<dyn ErasedReplica>, ReplicaError> {
        let services = self.0.lock();
        let found = services.get(service).filter(|found| match audience {
            Audience::Members => true,
            Audience::Clients => found.audience == Audience::Clients,
        });
        match found {
            Some(found) => Ok(found.replica.clone()),
            // It may be on its way, as at the start of a node.
            None => {
                let what = format!("{service} is not served there");
                Err(ReplicaError::not_executed(ReplicaCause::Link(what)))
            }
        }
    }
}

impl<S: StateMachine> ErasedReplica for Replica<S> {
    fn answer(&self, from: Audience, request: LeaderRequest) -> LeaderAnswer {
        let replica = self.clone();
        Box::pin(async move { Self::answer(&replica, from, request).await?.try_map(encoded::<S>) })
    }

    fn status(&self) -> BoxFuture<'static, Result<Status, ReplicaError>> {
        let replica = self.clone();
        Box::pin(async move { Self::status(&replica).await })
    }

    fn standing(&self) -> LeaderStatus {
        self.shared.standing().get()
    }

    fn stop(&self) -> Option<ReplicaStop> {
        self.shared.stop()
    }

    fn digests(&self) -> Option<&Digests> {
        self.shared.digests.as_deref()
    }

    fn suspension(&self) -> Option<Suspension> {
        self.shared.suspension()
    }

    fn written(&self) -> Option<(LogIndex, LogIndex)> {
        Some((self.shared.pin.as_ref()?.written(), self.shared.applied()))
    }

    fn move_pin(&self) {
        Self::move_pin(self);
    }

    fn snapshot_refusal(&self) -> Option<String> {
        self.shared.snapshot_refusal()
    }

    fn follow_early(&self, term: Term, leader: NodeId) {
        self.shared.follow_early(term, leader);
    }

    fn backup(&self, cluster: String, names: Names) -> BoxFuture<'static, Result<BackupPart, BackupError>> {
        Box::pin(part_of(self.clone(), cluster, names))
    }
}

/// Answers for replicas of one node, to members of the cluster; with `CLIENTS`, to its clients.
pub(super) struct ReplicaServer<const CLIENTS: bool> {
    pub(super) services: Arc<OpenReplicas>,
    /// An answer to a query that has more does not travel.
    pub(super) answer_bytes_max: usize,
}

/// What stands around an answer takes less.
pub(super) const HEAD_BYTES: usize = 64;

impl<const CLIENTS: bool> ReplicaServer<CLIENTS> {
    const AUDIENCE: Audience = if CLIENTS { Audience::Clients } else { Audience::Members };

    /// Lets the replica of a service answer; `read` takes the answer to the message out of the reply.
    fn answer<T: 'static>(
        &self,
        service: &str,
        request: LeaderRequest,
        read: fn(LeaderReply) -> Result<T, ReplicaError>,
    ) -> ResponseFuture<Result<T, ReplicaError>> {
        let (replica, limit) = (self.services.find(service, Self::AUDIENCE), self.answer_bytes_max);
        Box::pin(async move {
            read(replica?.answer(Self::AUDIENCE, request).await?.try_map(|queried| within(queried, limit))?)
        })
    }
}

impl<const CLIENTS: bool> Actor for ReplicaServer<CLIENTS> {
    type Context = Context<Self>;
}

impl<const CLIENTS: bool> Supervised for ReplicaServer<CLIENTS> {}

/// By hand, for the derive does not know an interface that is open to clients in one place and closed in another.
impl<const CLIENTS: bool> Remote for ReplicaServer<CLIENTS> {
    const MAILBOX: usize = 16_384;

    fn serves() -> Vec<Served<Self>> {
        if CLIENTS {
            vec![Served::to_clients::<ReplicaApi>()]
        } else {
            vec![Served::to_members::<ReplicaApi>()]
        }
    }
}

impl<const CLIENTS: bool> Handler<ExecuteHere> for ReplicaServer<CLIENTS> {
    type Result = ResponseFuture<Result<Executed, ReplicaError>>;

    fn handle(&mut self, message: ExecuteHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Execute(message.request), LeaderReply::executed)
    }
}

impl<const CLIENTS: bool> Handler<QueryHere> for ReplicaServer<CLIENTS> {
    type Result = ResponseFuture<Result<Queried, ReplicaError>>;

    fn handle(&mut self, message: QueryHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Query(message.query), LeaderReply::queried)
    }
}

impl<const CLIENTS: bool> Handler<ChangeHere> for ReplicaServer<CLIENTS> {
    type Result = ResponseFuture<Result<LogIndex, ReplicaError>>;

    fn handle(&mut self, message: ChangeHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Change(message.change), LeaderReply::index)
    }
}

impl<const CLIENTS: bool> Handler<TransferHere> for ReplicaServer<CLIENTS> {
    type Result = ResponseFuture<Result<NodeId, ReplicaError>>;

    fn handle(&mut self, message: TransferHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Transfer(message.successor), LeaderReply::leader)
    }
}

impl<const CLIENTS: bool> Handler<ReadIndexHere> for ReplicaServer<CLIENTS> {
    type Result = ResponseFuture<Result<LogIndex, ReplicaError>>;

    fn handle(&mut self, message: ReadIndexHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::ReadIndex(message.proof), LeaderReply::index)
    }
}

/// The answer to a query as it travels.
fn encoded<S: StateMachine>((answer, index): (S::Answer, LogIndex)) -> Result<Queried, ReplicaError> {
    let mut out = BytesMut::new();
    encode(&answer, S::ANSWER_FORM, &mut out).map_err(|error| {
        tracing::error!(%error, "an answer cannot be encoded");
        ReplicaError::not_executed(ReplicaCause::Unsupported)
    })?;
    Ok(Queried { index, answer: out.freeze() })
}

/// Refuses an answer above the limit. The error has its size, and the caller does not retry.
fn within(queried: Queried, limit: usize) -> Result<Queried, ReplicaError> {
    let size = queried.answer.len();
    if size <= limit {
        Ok(queried)
    } else {
        Err(ReplicaError::not_executed(ReplicaCause::TooLarge { size, limit }))
    }
}
