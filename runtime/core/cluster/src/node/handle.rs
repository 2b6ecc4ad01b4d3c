//! [`Node`]: one process's end of the cluster: actors, protocols, services, and their end in order.
//!
//! A value, never a global: a hundred of them live in one test. What each part does stands in its own room.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::{
    ActorRef, ActorSystem, DeclaredActor, Factory, Interface, LookupError, NamedRef, Remote, Scope,
    SpawnError, Spawned, Terminated, declared,
};
use synod_actors::env::{Env, spawn_boxed};
use synod_actors::links::FormatLevel;
use synod_macros::boxed;
use synod_protocols::{NodeId, Timestamp};
use synod_telemetry::{Metrics, NodeLoad};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::sync::OnceCell;

use crate::driver::CreateError;
use crate::node::actor_health::ActorHealth;
use crate::node::config::RaftConfig;
use crate::node::data_check::DataCheck;
use crate::node::drivers::Drivers;
use crate::node::error::NodeFailure;
use crate::node::gauges::NodeGauges;
use crate::node::health::Problem;
use crate::node::service::{Service, Services, Serving};

/// One node of the cluster. Clones are the same node.
///
/// Two traits of the prelude have further methods. `NodeEntities` has `entities_of`, `transact`, `projection` and `host_entities`.
/// `NodeOperations` has `builder`, `client`, `start`, `verdict` and `backup_all`.
///
/// ```
/// use synod::prelude::*;
///
/// /// Only for a program without `App`, which starts the node and gives it to handlers and hooks.
/// async fn start(identity: Identity) -> Result<Node, Box<dyn std::error::Error>> {
///     let builder = Node::builder("shop", "node-2").tls(identity).directory("data");
///     let node = builder.bind("0.0.0.0:7400".parse()?).join(["node-1.example:7400"]).start().await?;
///     Cluster::join(&node).await?;
///     Ok(node)
/// }
/// ```
#[derive(Clone)]
pub struct Node {
    inner: Arc<NodeInner>,
}

struct NodeInner {
    system: ActorSystem,
    drivers: Option<Drivers>,
    /// Without a directory: the drivers of protocols that keep nothing, once there is one.
    memory: OnceCell<Drivers>,
    raft: RaftConfig,
    directory: PathBuf,
    gauges: NodeGauges,
    services: Services,
    started: Timestamp,
    attached: Arc<Attached>,
}

/// The node as its actors find it. The node lives until it is shut down, whoever holds it, and no longer: its threads end then.
#[derive(Default)]
struct Attached(Mutex<Option<Arc<NodeInner>>>);

/// Stays at one of the node's places: when that ends and nobody has shut the node down, as in a simulated process that is killed,
/// the node ends too.
struct NodeEndGuard(Weak<Attached>);

impl Drop for NodeEndGuard {
    fn drop(&mut self) {
        if let Some(attached) = self.0.upgrade() {
            attached.set(None);
        }
    }
}

impl Attached {
    fn set(&self, inner: Option<Arc<NodeInner>>) {
        let before = std::mem::replace(&mut *self.0.lock(), inner);
        // Not under the lock: it may be the last one.
        if let Some(before) = before {
            before.services.end();
        }
    }
}

impl Node {
    #[doc(hidden)]
    pub fn new(system: ActorSystem, drivers: Option<Drivers>, directory: PathBuf, raft: RaftConfig) -> Self {
        let started = system.env().clock.now();
        let attached = Arc::<Attached>::default();
        system.attach(&attached);
        let gauges = NodeGauges::new(system.metrics());
        let (memory, services) = (OnceCell::new(), Services::default());
        services.add(Arc::new(ActorHealth(system.clone())));
        let inner =
            NodeInner { system, drivers, memory, raft, directory, gauges, services, started, attached };
        let inner = Arc::new(inner);
        let measured = Arc::downgrade(&inner);
        inner.system.metrics().source(move || {
            let measured = measured.clone();
            Box::pin(async move {
                if let Some(NodeInner { gauges, system, drivers, directory, services, .. }) =
                    measured.upgrade().as_deref()
                {
                    gauges.count(&services.problems().await);
                    gauges
                        .upgrade_unfinished
                        .set((system.core.greetings.level() < FormatLevel::LATEST).into());
                    // A simulated node has no certificates, and its metrics must depend only on the seed.
                    if system.metrics().certificates().is_some() {
                        gauges.measure_memory();
                    }
                    gauges.measure(&system.core.links, drivers.is_some().then_some(&**directory));
                }
            })
        });
        inner.attached.set(Some(inner.clone()));
        let guard = NodeEndGuard(Arc::downgrade(&inner.attached));
        let stay = move || {
            spawn_boxed(async move {
                let _guard = guard;
                std::future::pending::<()>().await;
            });
        };
        inner.system.env().spawner.start_at(0, Box::new(stay));
        Self { inner }
    }

    /// The node on which an actor lives, for its factory: `|scope: &Scope| …`. `None` in an actor system without a node, and
    /// once the node is shut down.
    #[must_use]
    pub fn of(scope: &Scope) -> Option<Self> {
        Self::around(scope.system())
    }

    /// The node of an actor system, until it is shut down.
    #[doc(hidden)]
    pub fn around(system: &ActorSystem) -> Option<Self> {
        let attached = system.attached::<Attached>()?;
        let inner = attached.0.lock().clone();
        Some(Self { inner: inner? })
    }

    /// Brings an actor to life under a name: supervised, registered, found by [`Node::lookup`] from any node.
    ///
    /// # Errors
    /// [`SpawnError`]; nothing is left of the actor then.
    pub async fn spawn<A, S>(
        &self,
        name: impl Into<String>,
        factory: impl Factory<A, S>,
    ) -> Result<Spawned<A>, SpawnError>
    where
        A: Remote,
        S: 'static,
    {
        let name: String = name.into();
        let factory = declared(DeclaredActor { name: name.as_str().into(), is_permanent: false }, factory);
        self.inner.system.spawn(name, factory).await
    }

    /// The actor with this name, wherever it is.
    ///
    /// # Errors
    /// [`LookupError`].
    pub async fn lookup<I: Interface>(&self, name: &str) -> Result<ActorRef<I>, LookupError> {
        self.inner.system.lookup(name).await
    }

    /// The actors with this name, for a caller that outlives them: each request goes to one that can be reached.
    #[must_use]
    pub fn named<I: Interface>(&self, name: &str) -> NamedRef<I> {
        self.inner.system.named(name)
    }

    /// As [`Node::lookup`], waiting for the actor to come to life and its node to be reached.
    ///
    /// # Errors
    /// What the last attempt said when `wait_max` ran out. [`LookupError::WrongInterface`] and [`LookupError::Denied`] at once.
    pub async fn wait_for<I: Interface>(
        &self,
        name: &str,
        wait_max: Duration,
    ) -> Result<ActorRef<I>, LookupError> {
        let until = tokio::time::Instant::now() + wait_max;
        loop {
            match self.lookup(name).await {
                Err(LookupError::NotFound(_) | LookupError::Unreachable { .. })
                    if tokio::time::Instant::now() < until =>
                {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                result => return result,
            }
        }
    }

    /// Completes when the actor is no more, at once for one that is dead.
    pub async fn watch<I: Interface>(&self, reference: &ActorRef<I>) -> Terminated {
        self.inner.system.watch(reference).await
    }

    /// Keeps a service until the node ends, and shuts it down with the node. On a node that has ended, the service ends at once.
    pub fn add_service<S: Service>(&self, service: Arc<S>) {
        self.inner.services.add(service);
    }

    /// The service of this type that was added first.
    #[must_use]
    pub fn service<S: Service>(&self) -> Option<Arc<S>> {
        self.service_with(|_| true)
    }

    pub(crate) fn service_with<S: Service>(&self, fits: impl Fn(&S) -> bool) -> Option<Arc<S>> {
        self.inner.services.find(fits)
    }

    /// Whether all services of this node are ready for requests.
    ///
    /// # Errors
    /// The problem of the first one that is not.
    #[boxed]
    pub async fn readiness(&self) -> Result<(), Problem> {
        self.inner.services.readiness().await
    }

    /// Whether all services of this node can serve callers now.
    ///
    /// # Errors
    /// The problem of the first one that cannot.
    #[boxed]
    pub async fn serving(&self) -> Result<Serving, Problem> {
        self.inner.services.serving().await
    }

    /// Whether this program may use the stored data of all services of this node.
    #[doc(hidden)]
    #[must_use]
    pub fn data_check(&self) -> DataCheck {
        self.inner.services.data_check()
    }

    /// Whether it serves as a gateway and holds no replicated data. A node with a new disk cannot know that.
    #[doc(hidden)]
    #[boxed]
    pub async fn is_only_gateway(&self) -> bool {
        let services = &self.inner.services;
        let is_gateway = !self.is_disk_new() && services.serving().await == Ok(Serving::Gateway);
        is_gateway && !services.may_have_copies(self.name().as_str()).await
    }

    /// What is wrong with the services of this node now, in the order in which they were added.
    #[boxed]
    pub async fn problems(&self) -> Vec<Problem> {
        self.inner.services.problems().await
    }

    /// Where this node's time went in the last seconds.
    #[doc(hidden)]
    #[must_use]
    pub fn recent_load(&self) -> NodeLoad {
        let mut load = NodeLoad::default();
        self.inner.services.all().iter().for_each(|service| service.report_load(&mut load));
        load
    }

    /// The same by a time limit. After it, the problems of a few seconds ago, or one that says that they are unknown.
    pub(crate) async fn problems_within(&self, limit: Duration) -> Vec<Problem> {
        self.inner.services.problems_within(limit).await
    }

    /// The [`Service::status`] of each service that has one and answers in time, by name.
    #[boxed]
    pub async fn statuses(&self) -> BTreeMap<String, serde_json::Value> {
        self.inner.services.statuses().await
    }

    /// The names in earlier answers of [`Node::statuses`] that belong to the program's own services.
    #[doc(hidden)]
    #[must_use]
    pub fn own_service_names(&self) -> Vec<&'static str> {
        self.inner.services.own_names()
    }

    /// All services, in the order in which they were added.
    #[doc(hidden)]
    pub fn services(&self) -> Vec<Arc<dyn Service>> {
        self.inner.services.all()
    }

    /// What runs protocols here; `None` on a node without a directory.
    #[doc(hidden)]
    pub fn drivers(&self) -> Option<&Drivers> {
        self.inner.drivers.as_ref()
    }

    /// Whether this start found no log, or a damaged one.
    #[doc(hidden)]
    #[must_use]
    pub fn is_disk_new(&self) -> bool {
        self.drivers().is_some_and(|drivers| drivers.is_disk_new)
    }

    /// What runs protocols that keep nothing on a node without a directory.
    pub(crate) async fn drivers_in_memory(&self) -> Result<&Drivers, CreateError> {
        let begin = || Drivers::without_directory(self.system(), self.inner.raft);
        self.inner.memory.get_or_try_init(begin).await
    }

    /// Timing and sizes of consensus.
    pub(crate) fn raft(&self) -> &RaftConfig {
        &self.inner.raft
    }

    /// The actors of this node.
    #[must_use]
    pub fn system(&self) -> &ActorSystem {
        &self.inner.system
    }

    /// The node's name.
    #[must_use]
    pub fn name(&self) -> &PeerName {
        self.inner.system.name()
    }

    /// Where this node listens for its peers. When it was bound to port 0, the port is the one it was given.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.inner.system.transport().local_address()
    }

    /// The number by which protocols name this node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        node_id(self.name())
    }

    /// Clock, spawner, seed, network and disk.
    #[must_use]
    pub fn env(&self) -> &Env {
        self.inner.system.env()
    }

    /// What the node counts.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        self.inner.system.metrics()
    }

    /// Where damaged logs are kept that were set aside by this start and earlier ones. They are the operator's to look at and to remove.
    #[must_use]
    pub fn set_aside(&self) -> Vec<PathBuf> {
        let logs = self.inner.drivers.iter().flat_map(Drivers::set_aside);
        logs.map(|aside| self.inner.directory.join(aside)).collect()
    }

    /// How long the node has been running.
    #[must_use]
    pub fn uptime(&self) -> Duration {
        self.env().clock.now().since(self.inner.started)
    }

    /// Completes when the node can keep nothing any more, for a write or sync of its log has failed, or when a replica could not install
    /// its leader's snapshot for a fault of the disk and has stopped, or when all replicas have ended by a fault of synod or because the node met another cluster. Whoever runs a process for the node ends it then; the rest of the cluster goes on without it. Never, for a node that keeps nothing.
    pub fn failed(&self) -> impl Future<Output = NodeFailure> + Send + use<> {
        let directory = self.inner.directory.clone();
        let failed = self.inner.drivers.as_ref().map(Drivers::failed);
        async move {
            match failed {
                Some(failed) => NodeFailure { directory, source: failed.await },
                None => std::future::pending().await,
            }
        }
    }

    /// From now on the node's copies count in no verdict. For a process that closes its ports before [`Node::shutdown`].
    #[doc(hidden)]
    pub fn announce_shutdown(&self) {
        self.inner.services.announce_shutdown();
        self.inner.system.announce_shutdown();
    }

    /// Completes when a shutdown begins, while the ports are open and the actors run. End an endless response of your own with it.
    pub fn stopping(&self) -> impl Future<Output = ()> + use<> {
        let stopping = self.inner.services.stopping();
        async move { *stopping.wait().await }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.inner.services.is_stopping()
    }

    /// What runs protocols here, with or without a directory.
    pub(super) fn any_drivers(&self) -> Option<&Drivers> {
        self.drivers().or(self.inner.memory.get())
    }

    /// Ends the services. Actors no longer find the node.
    pub(super) fn detach(&self) {
        self.inner.attached.set(None);
    }
}
