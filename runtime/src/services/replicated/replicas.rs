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
use crate::services::replicated::door::{
    ChangeHere, ExecuteHere, QueryHere, ReadIndexHere, ReplicaApi, TransferHere, Ways, desk,
};
use crate::services::replicated::error::{ReplicaCause, ReplicaError};
use crate::services::replicated::forward::LeaderAnswer;
use crate::services::replicated::founding_records::FoundingRecords;
use crate::services::replicated::gauges::Gauges;
use crate::services::replicated::leader_probe::finds_leader;
use crate::services::replicated::names::SHARD_GROUPS;
use crate::services::replicated::one_copy::OneCopy;
use crate::services::replicated::problems;
use crate::services::replicated::replica::Replica;
use crate::services::replicated::request::{Executed, LeaderReply, LeaderRequest, Queried};
use crate::services::replicated::standing::Standing;
use crate::services::state_machine::StateMachine;
use crate::wire::{Form, encode};

/// Maximum number of services that hand leadership over at the same time.
const HANDOVERS: usize = 256;
/// Maximum number of services with gauges besides shards, the first by name. A scrape of all would take long where there are thousands.
const MEASURED: usize = 100;
/// Maximum number of services without a leader that a node reports.
const LEADERLESS_MAX: usize = 8;
/// How long the replicas of a node may take to answer a scrape.
const PATIENCE: Duration = Duration::from_secs(1);

/// The replicas of one node, and what it has once for all of them.
pub(crate) struct Replicas {
    pub(super) system: ActorSystem,
    services: Arc<Opened>,
    /// The actors that were brought to life, one after another.
    desks: tokio::sync::Mutex<BTreeSet<String>>,
    /// What is known of other nodes, once for all services.
    pub(super) ways: Ways,
    pub(super) rosters: OneCopy<BTreeMap<NodeId, PeerName>>,
    pub(super) settings: OneCopy<Config>,
    /// How many handles of services on other nodes were made.
    pub(super) remotes: AtomicU64,
    /// The services that are open to clients.
    open: BTreeSet<String>,
    pub(super) own_name: Arc<str>,
    /// Set when the node enters a cluster.
    pub(crate) records: OnceLock<Arc<dyn FoundingRecords>>,
    /// The services that the program has started since, each with whether this node is a founder, and the number of its records.
    pub(super) own: Mutex<BTreeMap<Arc<str>, (bool, MachineId)>>,
}

#[derive(Default)]
struct Opened(Mutex<BTreeMap<Arc<str>, OpenReplica>>);

#[derive(Clone)]
struct OpenReplica {
    audience: Audience,
    replica: Arc<dyn Answers>,
}

/// A replica without its type.
pub(super) trait Answers: Send + Sync {
    fn answer(&self, from: Audience, request: LeaderRequest) -> LeaderAnswer;
    fn status(&self) -> BoxFuture<'static, Result<Status, ReplicaError>>;
    fn standing(&self) -> Standing;
}

impl Replicas {
    pub(crate) fn start(system: &ActorSystem, open: BTreeSet<String>) -> Arc<Self> {
        let (replicas, gauges) = (Arc::new(Self::new(system, open)), Arc::new(Gauges::new(system)));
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
    pub(super) fn new(system: &ActorSystem, open: BTreeSet<String>) -> Self {
        Self {
            system: system.clone(),
            services: Arc::default(),
            desks: tokio::sync::Mutex::default(),
            ways: Ways::default(),
            rosters: OneCopy::default(),
            settings: OneCopy::default(),
            remotes: AtomicU64::new(0),
            open,
            own_name: system.name().as_str().into(),
            records: OnceLock::new(),
            own: Mutex::default(),
        }
    }

    /// Asks the replicas how they stand.
    async fn measure(&self, gauges: &Gauges) {
        let services = self.services();
        gauges.count(services.len());
        let (shards, others): (Vec<_>, _) = services.into_iter().partition(|it| it.starts_with(SHARD_GROUPS));
        let services: Vec<String> = others.into_iter().take(MEASURED).chain(shards).collect();
        let asked = services.iter().map(|service| self.status(service));
        if let Ok(told) = timeout(PATIENCE, join_all(asked)).await {
            gauges.tell(services.iter().zip(&told));
        }
    }

    /// Lets others reach this node's replica of a service.
    ///
    /// # Errors
    /// [`SpawnError::NameTaken`] when the service is open already.
    pub(super) async fn open<S: StateMachine>(
        &self,
        service: &Arc<str>,
        replica: Replica<S>,
        audience: Audience,
    ) -> Result<(), SpawnError> {
        self.man::<false>(service).await?;
        if audience == Audience::Clients {
            self.man::<true>(service).await?;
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
    pub(super) fn close(&self, service: &str) -> bool {
        self.services.0.lock().remove(service).is_some()
    }

    /// The services that are open, in order.
    pub(super) fn services(&self) -> Vec<String> {
        self.services.0.lock().keys().map(ToString::to_string).collect()
    }

    /// How this node's replica of a service stands; `None` if it is not open.
    async fn status(&self, service: &str) -> Option<Result<Status, ReplicaError>> {
        let found = self.services.0.lock().get(service).cloned()?;
        Some(found.replica.status().await)
    }

    /// This node's replica of a service, if it is open.
    pub(super) fn replica(&self, service: &str) -> Option<Arc<dyn Answers>> {
        self.services.0.lock().get(service).map(|found| found.replica.clone())
    }

    /// Hands leadership of a service over, if this node has it and somebody takes it.
    pub(super) async fn yield_leadership(&self, service: &str) {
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
            let lacks_leader = |it: &Arc<dyn Answers>| it.standing().leader.is_none();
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
        let report = |(_, service, replica): (bool, Arc<str>, Arc<dyn Answers>)| async move {
            let knows_leader = || replica.standing().leader.is_some();
            let is_led = finds_leader(&self.system, &self.ways, &service, knows_leader).await;
            (!is_led).then(|| problems::leaderless(&service))
        };
        join_all(suspects.into_iter().map(report)).await.into_iter().flatten().collect()
    }

    /// Sees to it that there is an actor for the service.
    async fn man<const CLIENTS: bool>(&self, service: &str) -> Result<(), SpawnError> {
        let name = desk(service, self.system.name(), CLIENTS);
        let mut desks = self.desks.lock().await;
        if !desks.contains(&name) {
            let services = self.services.clone();
            let answer_bytes_max =
                self.system.core.settings.limits.message_bytes_max.saturating_sub(HEAD_BYTES);
            let desk = move || Desk::<CLIENTS> { services: services.clone(), answer_bytes_max };
            self.system.spawn_by_links(name.clone(), desk).await?;
            desks.insert(name);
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
        Box::pin(async move { self.relieve(&drain.leaving, &drain.up).await == 0 })
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        let hand_over = move |service: String| async move { self.yield_leadership(&service).await };
        Box::pin(futures_util::stream::iter(self.services()).for_each_concurrent(HANDOVERS, hand_over))
    }
}

impl Opened {
    /// The replica of a service that this audience may ask.
    fn find(&self, service: &str, audience: Audience) -> Result<Arc<dyn Answers>, ReplicaError> {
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

impl<S: StateMachine> Answers for Replica<S> {
    fn answer(&self, from: Audience, request: LeaderRequest) -> LeaderAnswer {
        let replica = self.clone();
        Box::pin(async move { Self::answer(&replica, from, request).await?.try_map(encoded) })
    }

    fn status(&self) -> BoxFuture<'static, Result<Status, ReplicaError>> {
        let replica = self.clone();
        Box::pin(async move { Self::status(&replica).await })
    }

    fn standing(&self) -> Standing {
        self.shared.standing().get()
    }
}

/// Answers for replicas of one node, to members of the cluster; with `CLIENTS`, to its clients.
struct Desk<const CLIENTS: bool> {
    services: Arc<Opened>,
    /// An answer to a query that has more does not travel.
    answer_bytes_max: usize,
}

/// What stands around an answer takes less.
const HEAD_BYTES: usize = 64;

impl<const CLIENTS: bool> Desk<CLIENTS> {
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

impl<const CLIENTS: bool> Actor for Desk<CLIENTS> {
    type Context = Context<Self>;
}

impl<const CLIENTS: bool> Supervised for Desk<CLIENTS> {}

/// By hand, for the derive does not know an interface that is open to clients in one place and closed in another.
impl<const CLIENTS: bool> Remote for Desk<CLIENTS> {
    const MAILBOX: usize = 16_384;

    fn serves() -> Vec<Served<Self>> {
        if CLIENTS {
            vec![Served::to_clients::<ReplicaApi>()]
        } else {
            vec![Served::to_members::<ReplicaApi>()]
        }
    }
}

impl<const CLIENTS: bool> Handler<ExecuteHere> for Desk<CLIENTS> {
    type Result = ResponseFuture<Result<Executed, ReplicaError>>;

    fn handle(&mut self, message: ExecuteHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Execute(message.request), LeaderReply::executed)
    }
}

impl<const CLIENTS: bool> Handler<QueryHere> for Desk<CLIENTS> {
    type Result = ResponseFuture<Result<Queried, ReplicaError>>;

    fn handle(&mut self, message: QueryHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Query(message.query), LeaderReply::queried)
    }
}

impl<const CLIENTS: bool> Handler<ChangeHere> for Desk<CLIENTS> {
    type Result = ResponseFuture<Result<LogIndex, ReplicaError>>;

    fn handle(&mut self, message: ChangeHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Change(message.change), LeaderReply::index)
    }
}

impl<const CLIENTS: bool> Handler<TransferHere> for Desk<CLIENTS> {
    type Result = ResponseFuture<Result<NodeId, ReplicaError>>;

    fn handle(&mut self, message: TransferHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::Transfer(message.successor), LeaderReply::leader)
    }
}

impl<const CLIENTS: bool> Handler<ReadIndexHere> for Desk<CLIENTS> {
    type Result = ResponseFuture<Result<LogIndex, ReplicaError>>;

    fn handle(&mut self, message: ReadIndexHere, _context: &mut Context<Self>) -> Self::Result {
        self.answer(&message.service, LeaderRequest::ReadIndex(message.proof), LeaderReply::index)
    }
}

/// The answer to a query as it travels.
pub(super) fn encoded<A: Serialize>((answer, index): (A, LogIndex)) -> Result<Queried, ReplicaError> {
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
