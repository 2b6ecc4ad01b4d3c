//! [`Pools`]: takes each message of a node to the pool of its kind, and follows the directory of kinds.

use std::any::Any;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::{AbortHandle, BoxFuture, abortable, ready};
use futures_util::stream::FuturesUnordered;
use parking_lot::{Mutex, RwLock};
use synod_actors::actor::{ActorSystem, CallRules, EntityEnvelope, EntityRouter};
use synod_actors::boxed_join::join_all;
use synod_actors::entity_name::{KindAlias, is_kind, kind_of};
use synod_actors::overload::RequestMark;
use synod_cluster::members::Cluster;
use synod_cluster::node::{Node, Service};
use synod_macros::boxed;
use synod_protocols::LogIndex;
use synod_telemetry::NodeLoad;
use synod_wire::error::AskError;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::messages::placement::PoolListing;
use crate::naming::pool::PoolName;
use crate::routing::directory::{LISTING_TIMEOUT, listing_in, listing_on_host};
use crate::routing::handle::Entities;
use crate::routing::placement_follower::follow;
use crate::routing::placement_store::PlacementStore;
use crate::routing::routes::KindRoutes;
use crate::routing::ruled_calls;

/// How often the directory is read while messages wait for it, and otherwise.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// All pools of shards of a cluster, as one node reaches them. [`Node::reach_pools`](crate::NodeEntities::reach_pools) gives it.
pub struct Pools {
    pub(crate) system: ActorSystem,
    cluster: Option<Cluster>,
    /// The default pool, and whether it is the only one. Messages then take no lock.
    sole: (OnceLock<Arc<Entities>>, AtomicBool),
    routes: RwLock<KindRoutes>,
    /// Told when the directory should be read at once.
    wanted: Notify,
    /// Chooses the next host to ask for the directory.
    turn: AtomicUsize,
    /// `None` once the node shuts down.
    tasks: Mutex<Option<Vec<AbortHandle>>>,
    /// What features keep for each node, one value of each type.
    features: Mutex<Vec<Arc<dyn Any + Send + Sync>>>,
    /// Held while the node begins to host a pool.
    pub(crate) starting: tokio::sync::Mutex<()>,
}

pub(crate) fn start_pools(node: &Node) -> Arc<Pools> {
    let system = node.system();
    let pools = Arc::new(Pools {
        system: system.clone(),
        cluster: node.cluster().ok(),
        sole: Default::default(),
        routes: RwLock::default(),
        wanted: Notify::new(),
        turn: AtomicUsize::new(0),
        tasks: Mutex::new(Some(Vec::new())),
        features: Mutex::default(),
        starting: tokio::sync::Mutex::default(),
    });
    if system.core.entity_router.set(Arc::downgrade(&pools) as Weak<dyn EntityRouter>).is_err() {
        return Pools::of(system).unwrap_or(pools);
    }
    node.add_service(pools.clone());
    pools.spawn(pools.clone().follow_directory());
    pools
}

impl Pools {
    /// The pools that have started, with `default` first. While the first map does not answer, those that this node knew before.
    #[boxed]
    pub async fn all(&self) -> Vec<Arc<Entities>> {
        self.refresh().await;
        let pools: Vec<_> = self.routes.read().pools.values().cloned().collect();
        let unread = pools.iter().map(|pool| pool.placements()).filter(|it| it.known().0 == LogIndex::ZERO);
        let reads: Vec<_> = unread.map(|placements| placements.read()).collect();
        // A pool whose placement is late shows no hosts.
        let _late = timeout(LISTING_TIMEOUT, join_all(reads)).await;
        pools
    }

    /// The pools that this node knows now, with `default` first.
    #[doc(hidden)]
    #[must_use]
    pub fn known(&self) -> Vec<Arc<Entities>> {
        self.routes.read().pools.values().cloned().collect()
    }

    /// Whether this node has read the list of pools since its start.
    #[doc(hidden)]
    #[must_use]
    pub fn has_listing(&self) -> bool {
        self.routes.read().listed.is_some()
    }

    /// The pool of a kind. For a kind that no host has claimed it is `default`, if the cluster has that pool.
    pub async fn of_kind(&self, kind: &str) -> Option<Arc<Entities>> {
        let known = self.known_of_kind(kind);
        if known.is_some() {
            return known;
        }
        self.all().await;
        let routes = self.routes.read();
        routes.pool_of(kind).map_or_else(|| routes.default_pool(), |pool| routes.pools.get(pool)).cloned()
    }

    /// The same, if it needs no request to another node.
    #[doc(hidden)]
    #[must_use]
    pub fn known_of_kind(&self, kind: &str) -> Option<Arc<Entities>> {
        self.routes.read().find(kind).cloned()
    }

    /// The kinds that belong to a pool, as far as this node knows. Hosts of release dea9174 claim none.
    #[must_use]
    pub fn kinds(&self, pool: &str) -> Vec<String> {
        let routes = self.routes.read();
        let kinds = routes.listed.iter().flatten().filter(|(kind, of)| of.as_str() == pool && is_kind(kind));
        kinds.map(|(kind, _)| kind.clone()).collect()
    }

    /// `None` unless this node knows the name as the new one of a kind.
    #[doc(hidden)]
    #[must_use]
    pub fn alias(&self, name: &str) -> Option<KindAlias> {
        let routes = self.routes.read();
        if routes.listed.is_none() && routes.pools.is_empty() {
            // Such a node does not read the directory by itself.
            self.wanted.notify_one();
        }
        routes.alias(name).cloned()
    }

    pub(crate) fn add_aliases(&self, aliases: &[KindAlias]) {
        self.routes.write().aliases.extend_from_slice(aliases);
    }

    pub(crate) fn of(system: &ActorSystem) -> Option<Arc<Self>> {
        let router: Arc<dyn Any + Send + Sync> = system.core.entity_router.get()?.upgrade()?;
        router.downcast().ok()
    }

    /// The state that a feature keeps on this node, if it has made one.
    pub(crate) fn feature<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        find_state(&self.features.lock())
    }

    /// The same, and the first call makes it. `make` must not ask for the state of a feature.
    pub(crate) fn feature_or_init<T: Any + Send + Sync>(&self, make: impl FnOnce() -> Arc<T>) -> Arc<T> {
        let mut features = self.features.lock();
        find_state(&features).unwrap_or_else(|| {
            let state = make();
            features.push(state.clone());
            state
        })
    }

    /// As [`Pools::of_kind`], without reading the directory if there is only one pool.
    pub(crate) async fn route(&self, kind: &str) -> Option<Arc<Entities>> {
        match self.sole.0.get().filter(|_| self.sole.1.load(Ordering::Acquire)) {
            Some(pool) => Some(pool.clone()),
            None => self.of_kind(kind).await,
        }
    }

    /// Whether the number of a pool's shards is known. The messages that waited for it have then gone on.
    pub(crate) fn is_ready(&self, pool: &Entities) -> bool {
        let was_ready = self.sole.1.load(Ordering::Acquire) || self.routes.read().is_counted(pool);
        was_ready || (pool.placements().is_counted() && self.update(0, |_| true))
    }

    /// Of the pools that the program has named, `default` or else the first.
    pub(crate) fn own(&self) -> Option<Arc<Entities>> {
        let routes = self.routes.read();
        let pool = routes.declared.iter().find(|pool| pool.is_default()).or(routes.declared.first())?;
        routes.pools.get(pool).cloned()
    }

    /// Whether the directory has a kind. `None` until it was read.
    pub(crate) fn is_listed(&self, kind: &str) -> Option<bool> {
        Some(self.routes.read().listed.as_ref()?.contains_key(kind))
    }

    pub(crate) fn hosts(&self, kind: &str) -> bool {
        self.routes.read().hosted.keys().any(|it| it == kind)
    }

    pub(crate) fn is_declared(&self, pool: &PoolName) -> bool {
        self.routes.read().declared.contains(pool)
    }

    /// The program hosts these kinds in a pool, or with no kinds reaches it. `None` if it has named the pool before.
    pub(crate) fn declare(
        &self,
        placements: Arc<PlacementStore>,
        kinds: Vec<String>,
    ) -> Option<Arc<Entities>> {
        let pool = placements.pool.clone();
        let declared = self.update(0, |routes| {
            if routes.declared.contains(&pool) {
                return None;
            }
            routes.declared.push(pool.clone());
            routes.hosted.extend(kinds.into_iter().map(|kind| (kind, pool.clone())));
            // A handle from the directory stays, because its queues keep the order of messages.
            Some(routes.pools.entry(pool).or_insert_with(|| Entities::new(&self.system, placements)).clone())
        });
        self.wanted.notify_one();
        declared
    }

    pub(crate) fn placements(&self, pool: &PoolName) -> Option<Arc<PlacementStore>> {
        self.routes.read().pools.get(pool).map(|pool| pool.placements().clone())
    }

    /// The pool to which shards of `own` send for a kind, if the directory names another one and its placement is known.
    pub(crate) fn other_pool(&self, own: &PoolName, kind: &str) -> Option<Arc<PlacementStore>> {
        let routes = self.routes.read();
        let pool = routes.pools.get(routes.listed_pool_of(kind).filter(|pool| *pool != own)?)?;
        // Until then the number of shards is only what this node's program says.
        (pool.placements().known().0 != LogIndex::ZERO).then(|| pool.placements().clone())
    }

    /// What this node tells clients. `None` until it has read the directory.
    pub(crate) fn listing(&self) -> Option<PoolListing> {
        let routes = self.routes.read();
        let kinds = routes.listed.as_ref()?.iter().map(|(kind, pool)| (kind.clone(), pool.to_string()));
        // Without a cluster, only the hosts know the number of shards.
        let is_fixed_host = self.cluster.is_none() && !routes.hosted.is_empty();
        let founded = routes
            .pools
            .values()
            .filter(|pool| is_fixed_host || pool.placements().known().0 != LogIndex::ZERO);
        let shards = founded.map(|pool| (pool.name().to_owned(), pool.placements().shards()));
        Some(PoolListing { kinds: kinds.collect(), shards: shards.collect() })
    }

    /// Runs a task until the node shuts down.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let (task, handle) = abortable(task);
        if self.tasks.lock().as_mut().map(|tasks| tasks.push(handle)).is_some() {
            self.system.core.run(0, async move { task.await.unwrap_or_default() });
        }
    }

    /// Reads nothing while the node uses no pool.
    async fn follow_directory(self: Arc<Self>) {
        loop {
            let (waits, is_used) = {
                let routes = self.routes.read();
                (routes.has_waiting(), !routes.pools.is_empty())
            };
            if !is_used && !waits {
                self.wanted.notified().await;
            } else if !waits {
                let _due = timeout(POLL_INTERVALS.1, self.wanted.notified()).await;
            }
            self.refresh().await;
            sleep(POLL_INTERVALS.0).await;
        }
    }

    pub(crate) async fn refresh(&self) {
        let (known, arrivals, is_host, is_first) = {
            let routes = self.routes.read();
            (routes.settled_pools(), routes.arrivals, !routes.hosted.is_empty(), routes.is_incomplete())
        };
        let mut listing = match &self.cluster {
            Some(cluster) => listing_in(cluster.map(), known).await,
            // Only a cluster has named pools.
            None => is_host.then(PoolListing::default),
        };
        // Shards go on without the first map, so a member that has just started asks their hosts.
        if listing.is_none() && self.cluster.is_some() && is_first {
            let mut answers: FuturesUnordered<_> =
                (0..self.system.members().len()).map(|turn| listing_on_host(&self.system, turn)).collect();
            while listing.as_ref().is_none_or(|it| it.shards.is_empty())
                && let Some(answer) = answers.next().await
            {
                listing = answer.or(listing);
            }
        } else if listing.is_none() && self.cluster.is_none() {
            listing = listing_on_host(&self.system, self.turn.fetch_add(1, Ordering::Relaxed)).await;
        }
        match listing {
            Some(listing) => self.update(arrivals, |routes| self.learn(routes, listing)),
            None => self.update(0, |_| ()),
        }
    }

    fn learn(&self, routes: &mut KindRoutes, PoolListing { kinds, mut shards }: PoolListing) {
        for alias in kinds.iter().filter_map(|(entry, _)| KindAlias::of_entry(entry)) {
            if routes.alias(&alias.name).is_none() {
                routes.aliases.push(alias);
            }
        }
        // Hosts without a cluster list no kinds and give no placement, so only a node that names their founders reaches them.
        shards.retain(|(pool, _)| !kinds.is_empty() || routes.pools.contains_key(&PoolName::new(pool)));
        let kinds = kinds.into_iter().map(|(kind, pool)| (kind, PoolName::new(&pool)));
        routes.listed.get_or_insert_default().extend(kinds);
        for (pool, shards) in shards.into_iter().filter(|(_, shards)| (1..=4096).contains(shards)) {
            let known = routes.pools.entry(PoolName::new(&pool)).or_insert_with_key(|pool| {
                let placements = PlacementStore::unplaced(pool.clone(), shards, self.cluster.clone());
                let (system, followed) = (self.system.clone(), placements.clone());
                self.spawn(async move { follow(&system, &followed).await });
                self.wanted.notify_one();
                Entities::new(&self.system, placements)
            });
            known.placements().expect_shards(shards);
        }
    }

    /// Changes the routes. The waiting messages go on under the same lock, so that no later one overtakes them.
    fn update<T>(&self, checked: u64, change: impl FnOnce(&mut KindRoutes) -> T) -> T {
        let mut routes = self.routes.write();
        let (result, failed) = (change(&mut routes), routes.flush(checked));
        let sole = routes.sole().map(|pool| self.sole.0.get_or_init(|| pool.clone()));
        self.sole.1.store(sole.is_some_and(|pool| routes.is_counted(pool)), Ordering::Release);
        drop(routes);
        for (envelope, cause) in failed {
            self.system.finish_envelope(envelope, Err(AskError::not_executed(cause)));
        }
        result
    }

    fn stop(&self) {
        let tasks = self.tasks.lock().take();
        tasks.iter().flatten().for_each(AbortHandle::abort);
    }
}

impl EntityRouter for Pools {
    fn ask_by(
        self: Arc<Self>,
        rules: CallRules,
        call: &EntityEnvelope,
    ) -> Option<BoxFuture<'static, Result<Bytes, AskError>>> {
        let call = call.copy();
        Some(Box::pin(async move { ruled_calls::ask(&*self, &self.system, rules, call).await }))
    }

    fn accept(&self, envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        if let Some(pool) = self.sole.0.get().filter(|_| self.sole.1.load(Ordering::Acquire)) {
            return pool.enqueue(envelope);
        }
        if let Some(pool) = self.known_of_kind(kind_of(&envelope.entity)).filter(|it| self.is_ready(it)) {
            return pool.enqueue(envelope);
        }
        let mut routes = self.routes.write();
        if let Some(pool) = routes.find(kind_of(&envelope.entity)).filter(|it| routes.is_counted(it)) {
            return pool.enqueue(envelope);
        }
        RequestMark::count_call();
        routes.hold(envelope).inspect(|()| self.wanted.notify_one())
    }
}

impl Service for Pools {
    fn outlasts_actors(&self) -> bool {
        true
    }

    fn report_load(&self, load: &mut NodeLoad) {
        self.known().iter().for_each(|pool| pool.queue_load().add_to(load));
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        self.stop();
        Box::pin(ready(()))
    }

    fn end(&self) {
        self.stop();
        self.routes.write().close();
    }
}

impl Entities {
    /// All pools of the cluster, as [`Pools::all`] gives them.
    #[boxed]
    pub async fn pools(&self) -> Vec<Arc<Self>> {
        let Some(pools) = Pools::of(self.system()) else { return Vec::new() };
        pools.all().await
    }

    /// The pool of a kind, as [`Pools::of_kind`] gives it.
    pub async fn pool_of(&self, kind: &str) -> Option<Arc<Self>> {
        Pools::of(self.system())?.of_kind(kind).await
    }
}

fn find_state<T: Any + Send + Sync>(states: &[Arc<dyn Any + Send + Sync>]) -> Option<Arc<T>> {
    states.iter().find_map(|state| state.clone().downcast().ok())
}
