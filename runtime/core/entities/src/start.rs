//! The entities of a cluster, as a node's programs host and reach them.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join4};
use synod_cluster::ServiceError;
use synod_cluster::hosting::members_by_id;
use synod_cluster::members::Cluster;
use synod_cluster::members::migration_check::check_migrated;
use synod_cluster::members::upgrade::share_level;
use synod_cluster::node::{Node, Service};
use synod_macros::boxed;
use synod_protocols::shard::{Placement, ShardHost};
use synod_storage::Store;
use synod_transport::PeerName;
use tokio::time::timeout;

use crate::control::availability::monitor;
use crate::control::claim::{ClaimObstacle, KindClaim};
use crate::control::controller::control;
use crate::control::gauges::ShardGauges;
use crate::control::host_probe::probe_hosts;
use crate::control::local_pool::{LocalPool, correct_shards, record_shards};
use crate::control::local_replicas::LocalReplicas;
use crate::control::purge_schedule::PurgeSchedule;
use crate::control::reconfiguration::reconfigure;
use crate::control::stored_problems::StoredProblems;
use crate::control::table_upkeep::TableUpkeep;
use crate::features::feeds::registry::Projections;
use crate::features::history::status::HostedHistories;
use crate::features::indexes::host::IndexHost;
use crate::features::jobs::host::host_jobs;
use crate::features::live::questions::LiveQuestions;
use crate::features::unique_values::backfill::ClaimBackfills;
use crate::features::workflows::executions::WorkflowHost;
use crate::host::metrics::HostMetrics;
use crate::host::region::HostContext;
use crate::limits::caller_shares::KeptShares;
use crate::limits::quarantine::state::WorkQuarantine;
use crate::messages::interfaces::PLACEMENT_SERVER;
use crate::model::kinds::lax_rules::refuse_lax;
use crate::model::kinds::registry::Kinds;
use crate::model::options::{EntityOptions, SHARDS_MAX};
use crate::model::unique_ids::UniqueIds;
use crate::naming::pool::PoolName;
use crate::persistence::pages::Pages;
use crate::routing::hosted_declarations::HostedDeclarations;
use crate::routing::placement_follower::follow;
use crate::routing::placement_server::PlacementServer;
use crate::routing::placement_store::PlacementStore;
use crate::routing::pools::{Pools, start_pools};
use crate::routing::schemas::cache::SchemaCache;
use crate::routing::shared_sender::SharedSender;

const ALREADY_STARTED: &str = "this node has its entities already";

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

/// Reaches the entities of all pools without hosting any.
pub(crate) fn reach_pools(node: &Node) -> Arc<Pools> {
    let pools = Pools::of(node.system()).unwrap_or_else(|| start_pools(node));
    pools.feature_or_init(|| LiveQuestions::start(node));
    pools
}

#[boxed]
pub(crate) async fn start_pool(
    node: &Node,
    name: &str,
    founders: Vec<String>,
    kinds: Kinds,
    options: EntityOptions,
) -> Result<(), ServiceError> {
    if let Some(mistake) = &kinds.mistake {
        return Err(ServiceError::Settings(mistake.clone()));
    }
    kinds.check_aliases().map_err(ServiceError::Settings)?;
    check_migrated(node.system())?;
    PeerName::new(name).ok_or_else(|| ServiceError::Name(name.to_owned()))?;
    let pool = PoolName::new(name);
    let told = placements(node, pool.clone(), &founders, &options)?.known().1;
    let names: Vec<String> = kinds.names().map(str::to_owned).collect();
    let store = node.drivers().ok_or(ServiceError::NoDirectory)?.store().clone();
    let local = if pool.is_default() { LocalPool::read(node, &store).await? } else { LocalPool::Empty };
    let options = EntityOptions { shards: local.shards(node, &told), ..options };
    let placements = placements(node, pool, &founders, &options)?;
    check_host(node, &placements, &names, &store).await?;
    let claim = KindClaim::new(&placements, &kinds, local);
    if claim.is_none() {
        adopt_directory(node, local, &kinds, options.shards).await?;
    }
    // Founders start before the first map has a majority. Without an answer, the claim makes this check later.
    if let Some(claim) = &claim
        && let Ok(Err(ClaimObstacle::Refused(error))) = timeout(FIRST_READ_TIMEOUT, claim.check()).await
    {
        return Err(ServiceError::Settings(error));
    }
    let pools = reach_pools(node);
    let _starting = pools.starting.lock().await;
    check_undeclared(node, &placements.pool)?;
    SchemaCache::of(&pools).hosted.lock().extend(kinds.routable_types());
    let resources = host_resources(node, &pools, store).await?;
    let shares = KeptShares::new(&kinds.settings, kinds.keys_kept());
    let kinds = kinds.with_settings(UniqueIds::new(node.env().seed, name)).with_settings(shares);
    let kinds = kinds.with_settings(claim.as_ref().map(|it| it.later_fields.clone()).unwrap_or_default());
    let kinds = host_jobs(node, &pools, ClaimBackfills::add(node, kinds));
    Projections::host(node, &kinds);
    HostedHistories::add(node, &kinds.settings);
    HostedDeclarations::add(&pools, &kinds);
    resources.quarantine.watch_kinds(&kinds);
    let host = host_context(node, &resources, kinds, options, placements.clone());
    let replicas = Arc::new(LocalReplicas::new(node.clone(), Arc::new(host)));
    resources.upkeep.add(&replicas);
    StoredProblems::add(&replicas);
    match &claim {
        Some(claim) => node.add_service(claim.clone()),
        None => {
            let placement = placements.known().1;
            let hosts = placement.hosts.values().filter_map(|host| PeerName::new(&host.name));
            pools.spawn(share_level(node.system(), hosts.collect()));
            replicas.open_missing(&placement).await?;
        }
    }
    let (monitoring, purging) = (monitor(replicas.clone()), PurgeSchedule::add(&replicas));
    let (gauges, directory) = (resources.gauges.clone(), pools.clone());
    begin_entities(node, placements, names, async move {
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
pub(crate) fn reach_entities(
    node: &Node,
    founders: impl IntoIterator<Item = impl AsRef<str>>,
    options: &EntityOptions,
) -> Result<(), ServiceError> {
    let (system, placements) =
        (node.system().clone(), placements(node, PoolName::default(), founders, options)?);
    begin_entities(node, placements.clone(), Vec::new(), async move { follow(&system, &placements).await })
}

fn check_undeclared(node: &Node, pool: &PoolName) -> Result<(), ServiceError> {
    if Pools::of(node.system()).is_some_and(|pools| pools.is_declared(pool)) {
        return Err(ServiceError::Settings(pool.label(ALREADY_STARTED)));
    }
    Ok(())
}

/// The checks that need no other node. A restored directory gives the number of shards.
async fn check_host(
    node: &Node,
    placements: &PlacementStore,
    kinds: &[String],
    store: &Store,
) -> Result<(), ServiceError> {
    let (pool, is_alone) = (&placements.pool, placements.cluster.is_none());
    if !pool.is_default() && (is_alone || kinds.is_empty()) {
        let rule =
            "a named pool needs a kind and a cluster: call Cluster::found or Cluster::join before host_pool";
        return Err(ServiceError::Settings(pool.label(rule)));
    }
    // It would found shards again that have moved away.
    if is_alone && Cluster::is_remembered_by(node).await {
        let rule =
            "this node belongs to a cluster: call Cluster::found or Cluster::join before host_entities";
        return Err(ServiceError::Settings(rule.to_owned()));
    }
    if is_alone && !placements.known().1.hosts.contains_key(&node.id()) {
        return Err(ServiceError::NotMember(node.name().to_string()));
    }
    let restored = store.restored().count(&pool.backup_part());
    if restored != 0 && is_alone {
        let rule =
            "this node was restored from a backup: call Cluster::found or Cluster::join before host_entities";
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
    node: &Node,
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
    record_shards(node, shards).await;
    Ok(())
}

fn host_context(
    node: &Node,
    resources: &HostResources,
    kinds: Kinds,
    options: EntityOptions,
    placements: Arc<PlacementStore>,
) -> HostContext {
    let metrics = HostMetrics::new(node, &placements.pool, &kinds);
    let workflows = WorkflowHost::new(node, kinds.clone(), &metrics.step_failures);
    HostContext {
        system: node.system().clone(),
        indexes: IndexHost::new(node, &kinds),
        kinds,
        options,
        placements,
        pages: resources.pages.clone(),
        budget: resources.upkeep.budget.clone(),
        gate: resources.upkeep.gate.clone(),
        metrics,
        workflows,
        watches: reach_pools(node)
            .feature::<LiveQuestions>()
            .map(|live| live.watches.clone())
            .unwrap_or_default(),
        sends: SharedSender::new(node.system()),
        hosted: AtomicUsize::new(0),
        quarantine: resources.quarantine.clone(),
        refusals: Default::default(),
    }
}

/// Starts them for the node's first pool.
async fn host_resources(
    node: &Node,
    pools: &Arc<Pools>,
    store: Store,
) -> Result<Arc<HostResources>, ServiceError> {
    if let Some(resources) = node.service::<HostResources>() {
        return Ok(resources);
    }
    let (keys, served) = (node.keys().await?.clone(), pools.clone());
    node.spawn(PLACEMENT_SERVER, move || PlacementServer(served.clone())).await?;
    let (pages, gauges) =
        (Pages::new(keys, store.clone(), node.metrics()), ShardGauges::register(node.metrics()));
    let quarantine = WorkQuarantine::start(node).await;
    pools.spawn(quarantine.clone().follow());
    let budget = pools.feature_or_init(|| LiveQuestions::start(node)).budget.clone();
    let upkeep = TableUpkeep::new(budget, store.snapshots().pauses().clone(), node.metrics());
    node.add_service(upkeep.clone());
    pools.spawn(upkeep.clone().run(pages.clone(), store, node.env().spawner.has_threads()));
    let resources = Arc::new(HostResources { pages, upkeep, gauges, quarantine });
    node.add_service(resources.clone());
    Ok(resources)
}

fn placements(
    node: &Node,
    pool: PoolName,
    founders: impl IntoIterator<Item = impl AsRef<str>>,
    options: &EntityOptions,
) -> Result<Arc<PlacementStore>, ServiceError> {
    let founders = members_by_id(founders)?;
    check_undeclared(node, &pool)?;
    let rules = [
        (!founders.is_empty(), "entities need a node that hosts them"),
        ((1..=SHARDS_MAX).contains(&options.shards), "EntityOptions::shards has to be 1 to 4,096"),
        ((1..=ShardHost::WEIGHT_MAX).contains(&options.weight), "EntityOptions::weight has to be 1 to 1,000"),
        (options.moves_max > 0, "EntityOptions::moves_max has to be 1 or more"),
    ];
    if let Some((_, rule)) = rules.into_iter().find(|(holds, _)| !holds) {
        return Err(ServiceError::Settings(rule.to_owned()));
    }
    let founders = founders.into_iter().map(|(node, name)| (node, name.to_string()));
    let (mut founding, cluster) = (Placement::founding(founders, options.shards), node.cluster().ok());
    if cluster.is_some() {
        founding.deal_leaders();
    }
    Ok(PlacementStore::new(pool, founding, cluster))
}

fn begin_entities(
    node: &Node,
    placements: Arc<PlacementStore>,
    kinds: Vec<String>,
    task: impl Future<Output = ()> + Send + 'static,
) -> Result<(), ServiceError> {
    let (pools, started) = (reach_pools(node), placements.pool.label(ALREADY_STARTED));
    let entities = pools.declare(placements.clone(), kinds).ok_or(ServiceError::Settings(started))?;
    pools.spawn(join(task, probe_hosts(node, placements)).map(drop));
    node.add_service(entities);
    Ok(())
}
