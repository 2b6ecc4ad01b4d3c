//! The entities of a cluster, as a node's programs host and reach them.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join4};
use synod_macros::boxed;
use synod_protocols::shard::{Placement, ShardHost};
use synod_transport::PeerName;
use tokio::time::timeout;

use crate::actor::{ActorRef, Interface};
use crate::node::{Node, Service};
use crate::services::entities::caller_shares::KeptShares;
use crate::services::entities::control::availability::monitor;
use crate::services::entities::control::claim::{ClaimObstacle, KindClaim};
use crate::services::entities::control::controller::control;
use crate::services::entities::control::gauges::ShardGauges;
use crate::services::entities::control::host_probe::probe_hosts;
use crate::services::entities::control::local_pool::{LocalPool, correct_shards, record_shards};
use crate::services::entities::control::local_replicas::LocalReplicas;
use crate::services::entities::control::purge_schedule::PurgeSchedule;
use crate::services::entities::control::reconfiguration::reconfigure;
use crate::services::entities::control::stored_problems::StoredProblems;
use crate::services::entities::control::table_upkeep::TableUpkeep;
use crate::services::entities::feeds::registry::Projections;
use crate::services::entities::history::status::HostedHistories;
use crate::services::entities::hosting::metrics::HostMetrics;
use crate::services::entities::hosting::region::HostContext;
use crate::services::entities::indexes::host::IndexHost;
use crate::services::entities::jobs::host::host_jobs;
use crate::services::entities::kinds::lax_rules::refuse_lax;
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::live::questions::LiveQuestions;
use crate::services::entities::messages::interfaces::PLACEMENT_SERVER;
use crate::services::entities::name::checked_name;
use crate::services::entities::options::{EntityOptions, SHARDS_MAX};
use crate::services::entities::persistence::pages::Pages;
use crate::services::entities::pool::PoolName;
use crate::services::entities::quarantine::state::WorkQuarantine;
use crate::services::entities::routing::handle::Entities;
use crate::services::entities::routing::hosted_declarations::HostedDeclarations;
use crate::services::entities::routing::placement_follower::follow;
use crate::services::entities::routing::placement_server::PlacementServer;
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::services::entities::routing::pools::Pools;
use crate::services::entities::routing::shared_sender::SharedSender;
use crate::services::entities::schemas::cache::SchemaCache;
use crate::services::entities::unique_ids::UniqueIds;
use crate::services::entities::unique_values::backfill::ClaimBackfills;
use crate::services::entities::workflows::executions::WorkflowHost;
use crate::services::error::ServiceError;
use crate::services::hosting::members_by_id;
use crate::services::members::Cluster;
use crate::storage::Store;

const ALREADY_STARTED: &str = "this node has its entities already";
const NOT_STARTED: &str = "call host_entities or reach_entities before you use entities";
/// Maximum time for which a host that starts waits for the placement.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// What the pools on one host share.
struct HostResources {
    pages: Arc<Pages>,
    upkeep: Arc<TableUpkeep>,
    gauges: ShardGauges,
    quarantine: Arc<WorkQuarantine>,
}

impl Service for HostResources {}

impl Node {
    /// Reaches the entities of all pools without hosting any. It needs no founders or options, and may be called again.
    ///
    /// A member enters its [`Cluster`] first. A client needs the address of one host of any pool.
    pub fn reach_pools(&self) -> Arc<Pools> {
        let pools = Pools::of(self.system()).unwrap_or_else(|| self.start_pools());
        pools.feature_or_init(|| LiveQuestions::start(self));
        pools
    }

    /// Hosts entities of these kinds. Every host calls this after each start, with the same founders and kinds.
    ///
    /// The shards begin on the `founders`. In a [`Cluster`], which the node has to enter first, they follow the members that host entities from
    /// then on, and start in the background. Without one they stay on the founders, and all hosts need the same number of shards at their first start.
    ///
    /// # Errors
    /// [`ServiceError`]; some shards may run on this node then. A kind of another pool is [`ServiceError::Settings`] if the cluster answers
    /// within a second. If it answers later, the node logs the error and hosts nothing.
    pub async fn host_entities(
        &self,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
        kinds: Kinds,
        options: EntityOptions,
    ) -> Result<(), ServiceError> {
        self.host_pool(PoolName::default().as_str(), founders, kinds, options).await
    }

    /// Hosts entities of these kinds in a named pool, which has its own hosts and shards. [`Node::host_entities`] hosts the pool `default`.
    ///
    /// The node has to be in a [`Cluster`], and may host several pools. A kind belongs to its first pool for good. A new pool starts in the
    /// background, once its `founders` have joined and all members are up and support pools. Until then, the node's readiness gives the reason.
    ///
    /// # Errors
    /// As [`Node::host_entities`].
    pub async fn host_pool(
        &self,
        name: &str,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
        kinds: Kinds,
        options: EntityOptions,
    ) -> Result<(), ServiceError> {
        let founders = founders.into_iter().map(|founder| founder.as_ref().to_owned()).collect();
        self.start_pool(name, founders, kinds, options).await
    }

    #[boxed]
    async fn start_pool(
        &self,
        name: &str,
        founders: Vec<String>,
        kinds: Kinds,
        options: EntityOptions,
    ) -> Result<(), ServiceError> {
        if let Some(mistake) = &kinds.mistake {
            return Err(ServiceError::Settings(mistake.clone()));
        }
        kinds.check_aliases().map_err(ServiceError::Settings)?;
        self.system().check_migrated()?;
        PeerName::new(name).ok_or_else(|| ServiceError::Name(name.to_owned()))?;
        let pool = PoolName::new(name);
        let told = self.placements(pool.clone(), &founders, &options)?.known().1;
        let names: Vec<String> = kinds.names().map(str::to_owned).collect();
        let store = self.drivers().ok_or(ServiceError::NoDirectory)?.store().clone();
        let local = if pool.is_default() { LocalPool::read(self, &store).await? } else { LocalPool::Empty };
        let options = EntityOptions { shards: local.shards(self, &told), ..options };
        let placements = self.placements(pool, &founders, &options)?;
        self.check_host(&placements, &names, &store).await?;
        let claim = KindClaim::new(&placements, &kinds, local);
        if claim.is_none() {
            self.adopt_directory(local, &kinds, options.shards).await?;
        }
        // Founders start before the first map has a majority. Without an answer, the claim makes this check later.
        if let Some(claim) = &claim
            && let Ok(Err(ClaimObstacle::Refused(error))) = timeout(FIRST_READ_TIMEOUT, claim.check()).await
        {
            return Err(ServiceError::Settings(error));
        }
        let pools = self.reach_pools();
        let _starting = pools.starting.lock().await;
        self.check_undeclared(&placements.pool)?;
        SchemaCache::of(&pools).hosted.lock().extend(kinds.routable_types());
        let resources = self.host_resources(&pools, store).await?;
        let shares = KeptShares::new(&kinds.settings, kinds.keys_kept());
        let kinds = kinds.with_settings(UniqueIds::new(self.env().seed, name)).with_settings(shares);
        let kinds = kinds.with_settings(claim.as_ref().map(|it| it.later_fields.clone()).unwrap_or_default());
        let kinds = host_jobs(self, &pools, ClaimBackfills::add(self, kinds));
        Projections::host(self, &kinds);
        HostedHistories::add(self, &kinds.settings);
        HostedDeclarations::add(&pools, &kinds);
        resources.quarantine.watch_kinds(&kinds);
        let host = self.host_context(&resources, kinds, options, placements.clone());
        let replicas = Arc::new(LocalReplicas::new(self.clone(), Arc::new(host)));
        resources.upkeep.add(&replicas);
        StoredProblems::add(&replicas);
        match &claim {
            Some(claim) => self.add_service(claim.clone()),
            None => {
                let placement = placements.known().1;
                let hosts = placement.hosts.values().filter_map(|host| PeerName::new(&host.name));
                pools.spawn(self.system().share_level(hosts.collect()));
                replicas.open_missing(&placement).await?;
            }
        }
        let (monitoring, purging) = (monitor(replicas.clone()), PurgeSchedule::add(&replicas));
        let (gauges, directory) = (resources.gauges.clone(), pools.clone());
        self.begin_entities(placements, names, async move {
            let (node, placements) = (&replicas.node, &replicas.host.placements);
            let controlling = async {
                let (Some(claim), Some(cluster)) = (&claim, &placements.cluster) else {
                    return correct_shards(&replicas).await;
                };
                if claim.run(node).await {
                    // So that the first sends of its shards find their pools, and no shard runs work that is set aside.
                    join(directory.refresh(), replicas.host.quarantine.refresh()).await;
                    tokio::select! {
                        biased;
                        () = control(&replicas, cluster) => {}
                        () = Box::pin(claim.follow_later_programs()) => {}
                    }
                } else {
                    follow(node.system(), placements).await;
                }
            };
            join4(controlling, reconfigure(&replicas, gauges), monitoring, purging).await;
        })
    }

    /// Reaches entities without hosting any, with the same founders and options as the hosts of the pool `default`.
    ///
    /// A client needs the address of one host, and reaches the kinds that are [open to clients](Kinds::open_to_clients). Both reach all other pools too.
    ///
    /// # Errors
    /// [`ServiceError`].
    pub fn reach_entities(
        &self,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
        options: &EntityOptions,
    ) -> Result<(), ServiceError> {
        let (system, placements) =
            (self.system().clone(), self.placements(PoolName::default(), founders, options)?);
        self.begin_entities(placements.clone(), Vec::new(), async move { follow(&system, &placements).await })
    }

    /// The entity with this id, wherever it is, awake or not. There is always one: without events it is as new.
    ///
    /// The reference can be used like one to an actor and travel in messages. A message that had no effect is sent again until its deadline, also while the
    /// entity moves to another node.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node neither hosts nor reaches entities, or the id is longer than 1,024 bytes.
    pub fn entity<I: Interface>(&self, kind: &str, id: &str) -> Result<ActorRef<I>, ServiceError> {
        self.check_reaches_entities()?;
        let name = checked_name(kind, id).map_err(ServiceError::Settings)?;
        Ok(ActorRef::entity(name.into(), Some(self.system().core.clone())))
    }

    /// How the cluster's entities are spread, and how the shards stand: the pool `default`, or the first pool of a node that hosts only others.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node neither hosts nor reaches entities.
    pub fn entities(&self) -> Result<Arc<Entities>, ServiceError> {
        let own = Pools::of(self.system()).and_then(|pools| pools.own());
        own.ok_or_else(|| ServiceError::Settings(NOT_STARTED.to_owned()))
    }

    pub(crate) fn check_reaches_entities(&self) -> Result<(), ServiceError> {
        let router = self.system().core.entity_router.get();
        router.map(drop).ok_or_else(|| ServiceError::Settings(NOT_STARTED.to_owned()))
    }

    fn check_undeclared(&self, pool: &PoolName) -> Result<(), ServiceError> {
        if Pools::of(self.system()).is_some_and(|pools| pools.is_declared(pool)) {
            return Err(ServiceError::Settings(pool.label(ALREADY_STARTED)));
        }
        Ok(())
    }

    /// The checks that need no other node. A restored directory gives the number of shards.
    async fn check_host(
        &self,
        placements: &PlacementStore,
        kinds: &[String],
        store: &Store,
    ) -> Result<(), ServiceError> {
        let (pool, is_alone) = (&placements.pool, placements.cluster.is_none());
        if !pool.is_default() && (is_alone || kinds.is_empty()) {
            let rule = "a named pool needs a kind and a cluster: call Cluster::found or Cluster::join before host_pool";
            return Err(ServiceError::Settings(pool.label(rule)));
        }
        // It would found shards again that have moved away.
        if is_alone && Cluster::is_remembered_by(self).await {
            let rule =
                "this node belongs to a cluster: call Cluster::found or Cluster::join before host_entities";
            return Err(ServiceError::Settings(rule.to_owned()));
        }
        if is_alone && !placements.known().1.hosts.contains_key(&self.id()) {
            return Err(ServiceError::NotMember(self.name().to_string()));
        }
        let restored = store.restored().count(&pool.backup_part());
        if restored != 0 && is_alone {
            let rule = "this node was restored from a backup: call Cluster::found or Cluster::join before host_entities";
            return Err(ServiceError::Settings(rule.to_owned()));
        }
        if restored != 0 {
            placements.expect_shards(restored as u32);
        } else if is_alone {
            placements.confirm_count();
        }
        Ok(())
    }

    /// What the claim does in a cluster. The directory does not say which kinds an earlier release stored, so all count.
    async fn adopt_directory(
        &self,
        local: LocalPool,
        kinds: &Kinds,
        shards: u32,
    ) -> Result<(), ServiceError> {
        match local {
            LocalPool::Recorded { .. } => return Ok(()),
            LocalPool::Empty => {}
            LocalPool::Unrecorded { .. } => {
                refuse_lax(kinds.lax_differences().iter()).map_err(ServiceError::Settings)?;
            }
        }
        record_shards(self, shards).await;
        Ok(())
    }

    fn host_context(
        &self,
        resources: &HostResources,
        kinds: Kinds,
        options: EntityOptions,
        placements: Arc<PlacementStore>,
    ) -> HostContext {
        let metrics = HostMetrics::new(self, &placements.pool, &kinds);
        let workflows = WorkflowHost::new(self, kinds.clone(), &metrics.step_failures);
        HostContext {
            system: self.system().clone(),
            indexes: IndexHost::new(self, &kinds),
            kinds,
            options,
            placements,
            pages: resources.pages.clone(),
            budget: resources.upkeep.budget.clone(),
            gate: resources.upkeep.gate.clone(),
            metrics,
            workflows,
            watches: self
                .reach_pools()
                .feature::<LiveQuestions>()
                .map(|live| live.watches.clone())
                .unwrap_or_default(),
            sends: SharedSender::new(self.system()),
            hosted: AtomicUsize::new(0),
            quarantine: resources.quarantine.clone(),
            refusals: Default::default(),
        }
    }

    /// Starts them for the node's first pool.
    async fn host_resources(
        &self,
        pools: &Arc<Pools>,
        store: Store,
    ) -> Result<Arc<HostResources>, ServiceError> {
        if let Some(resources) = self.service::<HostResources>() {
            return Ok(resources);
        }
        let (keys, served) = (self.keys().await?.clone(), pools.clone());
        self.spawn(PLACEMENT_SERVER, move || PlacementServer(served.clone())).await?;
        let (pages, gauges) =
            (Pages::new(keys, store.clone(), self.metrics()), ShardGauges::register(self.metrics()));
        let quarantine = WorkQuarantine::start(self).await;
        pools.spawn(quarantine.clone().follow());
        let budget = pools.feature_or_init(|| LiveQuestions::start(self)).budget.clone();
        let upkeep = TableUpkeep::new(budget, store.snapshots().pauses().clone(), self.metrics());
        self.add_service(upkeep.clone());
        pools.spawn(upkeep.clone().run(pages.clone(), store, self.env().spawner.has_threads()));
        let resources = Arc::new(HostResources { pages, upkeep, gauges, quarantine });
        self.add_service(resources.clone());
        Ok(resources)
    }

    fn placements(
        &self,
        pool: PoolName,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
        options: &EntityOptions,
    ) -> Result<Arc<PlacementStore>, ServiceError> {
        let founders = members_by_id(founders)?;
        self.check_undeclared(&pool)?;
        let rules = [
            (!founders.is_empty(), "entities need a node that hosts them"),
            ((1..=SHARDS_MAX).contains(&options.shards), "EntityOptions::shards has to be 1 to 4,096"),
            (
                (1..=ShardHost::WEIGHT_MAX).contains(&options.weight),
                "EntityOptions::weight has to be 1 to 1,000",
            ),
            (options.moves_max > 0, "EntityOptions::moves_max has to be 1 or more"),
        ];
        if let Some((_, rule)) = rules.into_iter().find(|(holds, _)| !holds) {
            return Err(ServiceError::Settings(rule.to_owned()));
        }
        let founders = founders.into_iter().map(|(node, name)| (node, name.to_string()));
        let (mut founding, cluster) = (Placement::founding(founders, options.shards), self.cluster().ok());
        if cluster.is_some() {
            founding.deal_leaders();
        }
        Ok(PlacementStore::new(pool, founding, cluster))
    }

    fn begin_entities(
        &self,
        placements: Arc<PlacementStore>,
        kinds: Vec<String>,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), ServiceError> {
        let (pools, started) = (self.reach_pools(), placements.pool.label(ALREADY_STARTED));
        let entities = pools.declare(placements.clone(), kinds).ok_or(ServiceError::Settings(started))?;
        pools.spawn(join(task, probe_hosts(self, placements)).map(drop));
        self.add_service(entities);
        Ok(())
    }
}

impl Cluster {
    /// The entities that this node hosts or reaches, as [`Node::entities`] gives them.
    #[must_use]
    pub fn entities(&self) -> Option<Arc<Entities>> {
        Pools::of(self.system())?.own()
    }

    /// All pools, if this node hosts or reaches any.
    #[must_use]
    pub fn pools(&self) -> Option<Arc<Pools>> {
        Pools::of(self.system())
    }
}
