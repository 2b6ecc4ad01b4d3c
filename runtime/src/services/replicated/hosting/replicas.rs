//! The replicas of a node, and the few actors through which others ask them: so few for all services, not one each.
//!
//! Decides nothing: an actor hands requests to the replica of the service they name, and answers back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use bytes::BytesMut;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join, join_all};
use parking_lot::Mutex;
use serde::Serialize;
use synod_protocols::raft::{Config, Role, Status};
use synod_protocols::{LogIndex, NodeId};
use synod_transport::PeerName;
use tokio::time::timeout;

use crate::actor::{ActorSystem, Remote, Served, SpawnError};
use crate::address::MachineId;
use crate::node::{Drain, KV, Problem, Service};
use crate::services::replicated::audience::Audience;
use crate::services::replicated::error::{ReplicaCause, ReplicaError};
use crate::services::replicated::hosting::founding_records::FoundingRecords;
use crate::services::replicated::hosting::gauges::ReplicaGauges;
use crate::services::replicated::hosting::problems;
use crate::services::replicated::interner::Interner;
use crate::services::replicated::leader_status::LeaderStatus;
use crate::services::replicated::local::replica::Replica;
use crate::services::replicated::membership::names::SHARD_GROUPS;
use crate::services::replicated::request::{Executed, LeaderReply, LeaderRequest, Queried};
use crate::services::replicated::routing::actor_forwarder::{
    ChangeHere, ExecuteHere, QueryHere, ReadIndexHere, ReplicaApi, ServerRefs, TransferHere, server_name,
};
use crate::services::replicated::routing::forward::LeaderAnswer;
use crate::services::replicated::routing::leader_probe::finds_leader;
use crate::services::state_machine::StateMachine;
use crate::wire::{Form, encode};

/// Maximum number of services that hand leadership over at the same time.
const HANDOVERS_MAX: usize = 256;
/// Maximum number of services with gauges besides shards, the first by name. A scrape of all would take long where there are thousands.
const MEASURED_MAX: usize = 100;
/// Maximum number of services without a leader that a node reports.
const LEADERLESS_MAX: usize = 8;
/// How long the replicas of a node may take to answer a scrape.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(1);

/// The replicas of one node, and what it has once for all of them.
pub(crate) struct Replicas {
    pub(crate) system: ActorSystem,
    services: Arc<OpenReplicas>,
    /// The actors that were brought to life, one after another.
    servers: tokio::sync::Mutex<BTreeSet<String>>,
    /// What is known of other nodes, once for all services.
    pub(crate) refs: ServerRefs,
    pub(crate) rosters: Interner<BTreeMap<NodeId, PeerName>>,
    pub(crate) settings: Interner<Config>,
    /// How many handles of services on other nodes were made.
    pub(crate) remotes: AtomicU64,
    /// The services that are open to clients.
    open: BTreeSet<String>,
    pub(crate) own_name: Arc<str>,
    /// Set when the node enters a cluster.
    pub(crate) records: OnceLock<Arc<dyn FoundingRecords>>,
    /// The services that the program has started since, each with whether this node is a founder, and the number of its records.
    pub(crate) own: Mutex<BTreeMap<Arc<str>, (bool, MachineId)>>,
}

#[derive(Default)]
struct OpenReplicas(Mutex<BTreeMap<Arc<str>, OpenReplica>>);

#[derive(Clone)]
struct OpenReplica {
    audience: Audience,
    replica: Arc<dyn ErasedReplica>,
}

/// A replica without its type.
pub(crate) trait ErasedReplica: Send + Sync {
    fn answer(&self, from: Audience, request: LeaderRequest) -> LeaderAnswer;
    fn status(&self) -> BoxFuture<'static, Result<Status, ReplicaError>>;
    fn standing(&self) -> LeaderStatus;
}

impl Replicas {
    pub(crate) fn start(system: &ActorSystem, open: BTreeSet<String>) -> Arc<Self> {
        let (replicas, gauges) = (Arc::new(Self::new(system, open)), Arc::new(ReplicaGauges::new(system)));
        let measured = Arc::downgrade(&replicas);
        system.metrics().source(move || {
            let (measured, gauges) = (measured.upgrade(), gauges.clone());
            Box::pin(async move {
                if let Some(replicas) = measured {
                    replicas.measure(&gauges).await;
                }
            })
        });
        replicas
    }

    /// The same without metrics.
    pub(crate) fn new(system: &ActorSystem, open: BTreeSet<String>) -> Self {
        Self {
            system: system.clone(),
            services: Arc::default(),
            servers: tokio::sync::Mutex::default(),
            refs: ServerRefs::default(),
            rosters: Interner::default(),
            settings: Interner::default(),
            remotes: AtomicU64::new(0),
            open,
            own_name: system.name().as_str().into(),
            records: OnceLock::new(),
            own: Mutex::default(),
        }
    }

    /// Asks the replicas how they stand.
    async fn measure(&self, gauges: &ReplicaGauges) {
        let services = self.services();
        gauges.count(services.len());
        let (shards, others): (Vec<_>, _) = services.into_iter().partition(|it| it.starts_with(SHARD_GROUPS));
        let services: Vec<String> = others.into_iter().take(MEASURED_MAX).chain(shards).collect();
        let asked = services.iter().map(|service| self.status(service));
        if let Ok(told) = timeout(SCRAPE_TIMEOUT, join_all(asked)).await {
            gauges.tell(services.iter().zip(&told));
        }
    }

    /// Lets others reach this node's replica of a service.
    ///
    /// # Errors
    /// [`SpawnError::NameTaken`] when the service is open already.
    pub(crate) async fn open<S: StateMachine>(
        &self,
        service: &Arc<str>,
        replica: Replica<S>,
        audience: Audience,
    ) -> Result<(), SpawnError> {
        self.start_server::<false>(service).await?;
        if audience == Audience::Clients {
            self.start_server::<true>(service).await?;
        }
        let mut services = self.services.0.lock();
        if services.contains_key(service) {
            return Err(SpawnError::NameTaken(service.to_string()));
        }
        services.insert(Arc::clone(service), OpenReplica { audience, replica: Arc::new(replica) });
        Ok(())
    }

    /// Whether a service of this name is open to clients.
    pub(crate) fn is_open_to_clients(&self, service: &str) -> bool {
        self.open.contains(service)
    }

    /// Lets nobody reach a service any more. Says whether it was open.
    pub(crate) fn close(&self, service: &str) -> bool {
        self.services.0.lock().remove(service).is_some()
    }

    /// The services that are open, in order.
    pub(crate) fn services(&self) -> Vec<String> {
        self.services.0.lock().keys().map(ToString::to_string).collect()
    }

    /// How this node's replica of a service stands; `None` if it is not open.
    async fn status(&self, service: &str) -> Option<Result<Status, ReplicaError>> {
        let found = self.services.0.lock().get(service).cloned()?;
        Some(found.replica.status().await)
    }

    /// This node's replica of a service, if it is open.
    pub(crate) fn replica(&self, service: &str) -> Option<Arc<dyn ErasedReplica>> {
        self.services.0.lock().get(service).map(|found| found.replica.clone())
    }

    /// Hands leadership of a service over, if this node has it and somebody takes it.
    pub(crate) async fn yield_leadership(&self, service: &str) {
        let found = self.services.0.lock().get(service).cloned();
        if let Some(found) = found {
            // A node that does not lead has nothing to hand over, and one that nobody can follow keeps it.
            drop(found.replica.answer(Audience::Members, LeaderRequest::Transfer(None)).await);
        }
    }

    /// The program's own services that have no leader. Nodes that never were their members leave that to the others.
    async fn leaderless(&self) -> Vec<Problem> {
        let (own, mut suspects) = (self.own.lock().clone(), Vec::new());
        for (service, (is_founder, _)) in own {
            let lacks_leader = |it: &Arc<dyn ErasedReplica>| it.standing().leader.is_none();
            let Some(replica) = self.replica(&service).filter(lacks_leader) else { continue };
            let Ok(status) = replica.status().await else { continue };
            let is_member = status.membership.member(status.id).is_some();
            if is_founder || is_member {
                suspects.push((!is_member, service, replica));
            }
        }
        // Members first: a former one knows no leader of a service that works.
        suspects.sort_by_key(|(is_outside, ..)| *is_outside);
        suspects.truncate(LEADERLESS_MAX);
        let report = |(_, service, replica): (bool, Arc<str>, Arc<dyn ErasedReplica>)| async move {
            let knows_leader = || replica.standing().leader.is_some();
            let is_led = finds_leader(&self.system, &self.refs, &service, knows_leader).await;
            (!is_led).then(|| problems::leaderless(&service))
        };
        join_all(suspects.into_iter().map(report)).await.into_iter().flatten().collect()
    }

    /// Sees to it that there is an actor for the service.
    async fn start_server<const CLIENTS: bool>(&self, service: &str) -> Result<(), SpawnError> {
        let name = server_name(service, self.system.name(), CLIENTS);
        let mut servers = self.servers.lock().await;
        if !servers.contains(&name) {
            let services = self.services.clone();
            let answer_bytes_max =
                self.system.core.settings.limits.message_bytes_max.saturating_sub(HEAD_BYTES);
            let server_name =
                move || ReplicaServer::<CLIENTS> { services: services.clone(), answer_bytes_max };
            self.system.spawn_by_links(name.clone(), server_name).await?;
            servers.insert(name);
        }
        Ok(())
    }
}

impl Service for Replicas {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let opened = self.services.0.lock().clone();
        let report = move |(service, OpenReplica { replica, .. }): (Arc<str>, OpenReplica)| async move {
            let standing = replica.standing();
            if standing.has_stopped {
                return vec![problems::stopped(&service)];
            }
            // `/status` has the flaws of the first map, and shards mend their own.
            if standing.role != Role::Leader || *service == *KV || service.starts_with(SHARD_GROUPS) {
                return Vec::new();
            }
            let flaws = replica.status().await.map(|status| status.flaws).unwrap_or_default();
            problems::of_flaws(&service, &flaws, &self.system.core.links)
        };
        Box::pin(async move {
            let (flawed, leaderless) =
                join(join_all(opened.into_iter().map(report)), self.leaderless()).await;
            [flawed.concat(), leaderless].concat()
        })
    }

    fn drain<'a>(&'a self, drain: &'a Drain) -> BoxFuture<'a, bool> {
        Box::pin(async move { self.replace_leavers(&drain.leaving, &drain.up).await == 0 })
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        let hand_over = move |service: String| async move { self.yield_leadership(&service).await };
        Box::pin(futures_util::stream::iter(self.services()).for_each_concurrent(HANDOVERS_MAX, hand_over))
    }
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
        Box::pin(async move { Self::answer(&replica, from, request).await?.try_map(encoded) })
    }

    fn status(&self) -> BoxFuture<'static, Result<Status, ReplicaError>> {
        let replica = self.clone();
        Box::pin(async move { Self::status(&replica).await })
    }

    fn standing(&self) -> LeaderStatus {
        self.shared.standing().get()
    }
}

/// Answers for replicas of one node, to members of the cluster; with `CLIENTS`, to its clients.
struct ReplicaServer<const CLIENTS: bool> {
    services: Arc<OpenReplicas>,
    /// An answer to a query that has more does not travel.
    answer_bytes_max: usize,
}

/// What stands around an answer takes less.
const HEAD_BYTES: usize = 64;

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
pub(crate) fn encoded<A: Serialize>((answer, index): (A, LogIndex)) -> Result<Queried, ReplicaError> {
    let mut out = BytesMut::new();
    encode(&answer, Form::Compact, &mut out).map_err(|error| {
        tracing::error!(%error, "an answer cannot be encoded");
        ReplicaError::not_executed(ReplicaCause::Unsupported)
    })?;
    Ok(Queried { index, answer: out.freeze() })
}

/// An answer, if it can be sent: whoever asks is told how large it is, and does not ask again.
fn within(queried: Queried, limit: usize) -> Result<Queried, ReplicaError> {
    let size = queried.answer.len();
    if size <= limit {
        Ok(queried)
    } else {
        Err(ReplicaError::not_executed(ReplicaCause::TooLarge { size, limit }))
    }
}
