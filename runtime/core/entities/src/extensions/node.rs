//! The methods that entities add to a node.

use std::sync::Arc;

use easy_ext::ext;
use synod_actors::actor::{ActorRef, Interface};
use synod_actors::entity_name::checked_name;
use synod_cluster::ServiceError;
use synod_cluster::node::Node;

use crate::features::feeds::projection::Projection;
use crate::features::feeds::registry::add_projection;
use crate::features::transactions::calls::{Transaction, transact};
use crate::features::transactions::typed::Transactable;
use crate::limits::quarantine::service::await_stuck;
use crate::model::kinds::registry::Kinds;
use crate::model::options::EntityOptions;
use crate::model::typed::{EntitiesOf, EntityKind, NOT_STARTED, check_reaches_entities, entities_of};
use crate::naming::pool::PoolName;
use crate::routing::handle::Entities;
use crate::routing::pools::Pools;
use crate::start::{reach_entities, reach_pools, start_pool};

/// Calls and hosts entities on a [`Node`]. The prelude imports it.
#[ext(NodeEntities)]
impl Node {
    /// The entities of a kind. `K` is the entity's type or its interface.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node neither hosts nor reaches entities.
    pub fn entities_of<K: EntityKind>(&self) -> Result<EntitiesOf<K>, ServiceError> {
        entities_of(self)
    }

    /// The entity with this id, wherever it is, awake or not. There is always one: without events it is as new.
    ///
    /// The reference can be used like one to an actor and travel in messages. A message that had no effect is sent again until its deadline, also while the
    /// entity moves to another node.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node neither hosts nor reaches entities, or the id is longer than 1,024 bytes.
    pub fn entity<I: Interface>(&self, kind: &str, id: &str) -> Result<ActorRef<I>, ServiceError> {
        check_reaches_entities(self)?;
        let name = checked_name(kind, id).map_err(ServiceError::Settings)?;
        Ok(ActorRef::entity(name.into(), Some(self.system().core.clone())))
    }

    /// Lets up to 64 messages take effect together. An `Err` or a panic of one handler aborts all.
    pub fn transact<T: Transactable>(&self, messages: T) -> Transaction<T> {
        transact(self, messages)
    }

    /// Always true, because each release that can be a member runs transactions.
    pub fn has_transactions(&self) -> bool {
        true
    }

    /// Runs a projection of a kind's [feed](Kinds::with_feed) for the shards that this node owns, now or later.
    ///
    /// Every host of the kind calls this after each start, once it hosts the entities. A new name begins from the states.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the name is invalid or taken, or this node hosts no feed of the kind.
    pub fn projection(
        &self,
        name: &str,
        kind: &str,
        projection: impl Projection,
    ) -> Result<(), ServiceError> {
        add_projection(self, name, kind, projection)
    }

    /// Hosts entities of these kinds. Every host calls this after each start, with the same founders and kinds.
    ///
    /// The shards begin on the `founders`. In a [`Cluster`](synod_cluster::members::Cluster), which the node has to enter first, they follow the members that host entities from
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
    /// The node has to be in a [`Cluster`](synod_cluster::members::Cluster), and may host several pools. A kind belongs to its first pool for good. A new pool starts in the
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
        start_pool(self, name, founders, kinds, options).await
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
        reach_entities(self, founders, options)
    }

    /// Reaches the entities of all pools without hosting any. It needs no founders or options, and may be called again.
    ///
    /// A member enters its [`Cluster`](synod_cluster::members::Cluster) first. A client needs the address of one host of any pool.
    pub fn reach_pools(&self) -> Arc<Pools> {
        reach_pools(self)
    }

    /// How the cluster's entities are spread, and how the shards stand: the pool `default`, or the first pool of a node that hosts only others.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node neither hosts nor reaches entities.
    pub fn entities(&self) -> Result<Arc<Entities>, ServiceError> {
        let own = Pools::of(self.system()).and_then(|pools| pools.own());
        own.ok_or_else(|| ServiceError::Settings(NOT_STARTED.to_owned()))
    }

    /// Completes with the reason when code of an entity has passed [its limit](Kinds::with_blocking_limit), and is set aside.
    ///
    /// Only a new process frees the thread. `App` restarts by itself. Without it, await this in `main`, and end the process.
    pub async fn stuck(&self) -> String {
        await_stuck(self).await
    }
}
