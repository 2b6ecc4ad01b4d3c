//! The entities of a cluster, as a node's programs host and reach them.

use std::any::Any;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{AbortHandle, BoxFuture, abortable, join, ready};
use synod_protocols::prng::Prng;
use synod_protocols::shard::{MessageId, Placement, RECEIPTS_KEPT, ShardHost, shard_of};
use tokio::time::{Instant, timeout};

use crate::actor::{ActorRef, ActorSystem, EntityEnvelope, EntityRouter, Interface};
use crate::node::{Node, Service};
use crate::services::entities::control::availability::monitor;
use crate::services::entities::control::controller::control;
use crate::services::entities::control::host_probe::probe_hosts;
use crate::services::entities::control::local_replicas::LocalReplicas;
use crate::services::entities::control::reconfiguration::reconfigure;
use crate::services::entities::entity::checked_name;
use crate::services::entities::error::PlacementError;
use crate::services::entities::hosting::region::HostContext;
use crate::services::entities::kinds::Kinds;
use crate::services::entities::options::EntityOptions;
use crate::services::entities::persistence::pages::Pages;
use crate::services::entities::pool::PoolName;
use crate::services::entities::routing::locator::ShardLocator;
use crate::services::entities::routing::placement_server::{PLACEMENT_SERVER, PlacementServer, follow};
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::services::entities::routing::shard_queue::ShardQueue;
use crate::services::error::ServiceError;
use crate::services::hosting::members_by_id;
use crate::services::members::Cluster;

const ALREADY_STARTED: &str = "this node has its entities already";
/// Maximum time for which a host that starts waits for the placement.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(1);

/// The way to the entities of a cluster.
pub struct Entities {
    system: ActorSystem,
    queues: Arc<[ShardQueue]>,
    placements: Arc<PlacementStore>,
    /// Draws the name by which owners know each queue.
    seed: u64,
    /// Ends the task that follows the placement.
    following: AbortHandle,
}

impl Service for Entities {
    fn hand_over(&self) -> BoxFuture<'_, ()> {
        self.following.abort();
        Box::pin(ready(()))
    }

    fn end(&self) {
        self.following.abort();
    }
}

impl Node {
    /// Hosts entities of these kinds. Every host calls this after each start, with the same founders, kinds and number of shards.
    ///
    /// The shards begin on the `founders`. In a [`Cluster`], which the node has to enter first, they follow the members that host entities from
    /// then on, and start in the background. Without one they stay on the founders.
    ///
    /// # Errors
    /// [`ServiceError`]; some shards may run on this node then. A wrong number of shards is [`ServiceError::Settings`] if the cluster answers
    /// within a second. If it answers later, the node logs the error and hosts nothing.
    pub async fn host_entities(
        &self,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
        kinds: Kinds,
        options: EntityOptions,
    ) -> Result<(), ServiceError> {
        if let Some(mistake) = &kinds.mistake {
            return Err(ServiceError::Settings(mistake.clone()));
        }
        let placements = self.placements(founders, &options)?;
        let store = self.drivers().ok_or(ServiceError::NoDirectory)?.store().clone();
        let (cluster, founding) = (placements.cluster.clone(), placements.known().1);
        // It would found shards again that have moved away.
        if cluster.is_none() && Cluster::is_remembered_by(self).await {
            let rule =
                "this node belongs to a cluster: call Cluster::found or Cluster::join before host_entities";
            return Err(ServiceError::Settings(rule.to_owned()));
        }
        if cluster.is_none() && !founding.hosts.contains_key(&self.id()) {
            return Err(ServiceError::NotMember(self.name().to_string()));
        }
        let restored = store.restored().count(&placements.pool.backup_part());
        if restored != 0 && cluster.is_none() {
            let rule = "this node was restored from a backup: call Cluster::found or Cluster::join before host_entities";
            return Err(ServiceError::Settings(rule.to_owned()));
        }
        if restored != 0 && restored != options.shards as usize {
            let other = PlacementError::OtherShards { found: restored, told: options.shards };
            return Err(ServiceError::Settings(other.to_string()));
        }
        // Founders start before the first map has a majority. Without an answer, the controller makes this check later.
        if let Ok(Err(error @ (PlacementError::OtherShards { .. } | PlacementError::Unreadable))) =
            timeout(FIRST_READ_TIMEOUT, placements.read()).await
        {
            return Err(ServiceError::Settings(error.to_string()));
        }
        let (system, told) = (self.system().clone(), placements.clone());
        self.spawn(PLACEMENT_SERVER, move || PlacementServer(told.clone())).await?;
        let (pages, hosted) =
            (Pages::new(self.keys().await?.clone(), store, self.metrics()), AtomicUsize::new(0));
        let host = HostContext { system, kinds, options, placements: placements.clone(), pages, hosted };
        let replicas = Arc::new(LocalReplicas::new(self.clone(), Arc::new(host)));
        if cluster.is_none() {
            replicas.open_missing(&founding).await?;
        }
        let monitoring = monitor(replicas.clone());
        self.begin_entities(placements, async move {
            let leading = join(reconfigure(&replicas), monitoring);
            match cluster {
                Some(cluster) => join(control(&replicas, &cluster), leading).await.0,
                None => leading.await.0,
            }
        })
    }

    /// Reaches entities without hosting any, with the same founders and number of shards as the hosts.
    ///
    /// A client needs the address of one host, and reaches the kinds that are [open to clients](Kinds::open_to_clients).
    ///
    /// # Errors
    /// [`ServiceError`].
    pub fn reach_entities(
        &self,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
        options: &EntityOptions,
    ) -> Result<(), ServiceError> {
        let (system, placements) = (self.system().clone(), self.placements(founders, options)?);
        self.begin_entities(placements.clone(), async move { follow(&system, &placements).await })
    }

    /// The entity with this id, wherever it is, awake or not. There is always one: without events it is as new.
    ///
    /// The reference can be used like one to an actor and travel in messages. A message that had no effect is sent again until its deadline, also while the
    /// entity moves to another node.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node neither hosts nor reaches entities, or the id is longer than 1,024 bytes.
    pub fn entity<I: Interface>(&self, kind: &str, id: &str) -> Result<ActorRef<I>, ServiceError> {
        self.entities()?;
        let name = checked_name(kind, id).map_err(ServiceError::Settings)?;
        Ok(ActorRef::entity(name.into(), Some(self.system().core.clone())))
    }

    /// How the cluster's entities are spread, and how the shards stand.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node neither hosts nor reaches entities.
    pub fn entities(&self) -> Result<Arc<Entities>, ServiceError> {
        let missing = "call host_entities or reach_entities before you use entities";
        self.service::<Entities>().ok_or_else(|| ServiceError::Settings(missing.to_owned()))
    }

    fn placements(
        &self,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
        options: &EntityOptions,
    ) -> Result<Arc<PlacementStore>, ServiceError> {
        let founders = members_by_id(founders)?;
        let rules = [
            (self.service::<Entities>().is_none(), ALREADY_STARTED),
            (!founders.is_empty(), "entities need a node that hosts them"),
            ((1..=4096).contains(&options.shards), "EntityOptions::shards has to be 1 to 4,096"),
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
        Ok(PlacementStore::new(
            PoolName::default(),
            Placement::founding(founders, options.shards),
            self.cluster().ok(),
        ))
    }

    fn begin_entities(
        &self,
        placements: Arc<PlacementStore>,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), ServiceError> {
        let (system, (task, following)) =
            (self.system(), abortable(join(task, probe_hosts(self, placements.clone()))));
        let queues = (0..placements.shards).map(|_| ShardQueue::default()).collect();
        let seed = system.env().seed ^ self.id().0;
        let entities = Arc::new(Entities { system: system.clone(), queues, placements, seed, following });
        let postman: Weak<dyn EntityRouter> = Arc::downgrade(&(entities.clone() as Arc<dyn EntityRouter>));
        if system.core.entity_router.set(postman).is_err() {
            return Err(ServiceError::Settings(ALREADY_STARTED.to_owned()));
        }
        system.core.run(0, async move { task.await.map(drop).unwrap_or_default() });
        self.add_service(entities);
        Ok(())
    }
}

impl Entities {
    pub(crate) fn placements(&self) -> &PlacementStore {
        &self.placements
    }

    pub(crate) const fn system(&self) -> &ActorSystem {
        &self.system
    }
}

impl Cluster {
    /// The entities that this node hosts or reaches.
    #[must_use]
    pub fn entities(&self) -> Option<Arc<Entities>> {
        let postman: Arc<dyn Any + Send + Sync> = self.system().core.entity_router.get()?.upgrade()?;
        postman.downcast().ok()
    }
}

impl EntityRouter for Entities {
    fn accept(&self, mut envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        // Later nobody could tell whether it took effect.
        envelope.until = envelope.until.min(Instant::now() + RECEIPTS_KEPT / 2);
        let shard = shard_of(envelope.entity.as_bytes(), self.queues.len() as u32);
        let place = shard as usize;
        if self.queues[place].push(envelope)? {
            let locator = ShardLocator::new(self.system.clone(), shard, self.placements.clone());
            let (queues, system) = (self.queues.clone(), self.system.clone());
            // The other names are for clients, and for senders whose receipts never expire.
            let sender = Prng::fork(self.seed, u64::from(shard)).next_u64() % MessageId::CLIENT;
            self.system.core.run(place, async move { queues[place].run(&system, sender, locator).await });
        }
        Ok(())
    }
}
