//! Entities whose kind belongs to their type: the traits that `#[entity]` implements, and the calls that need no string.

use std::marker::PhantomData;
use std::sync::Arc;

use synod_actors::actor::{ActorRef, ActorSystem, Interface, RemoteMessage, number_of};
use synod_cluster::ServiceError;
use synod_cluster::node::Node;

use crate::model::entity::{Entity, Live, Receive};
use crate::model::kinds::index_definition::IndexDefinition;
use crate::model::kinds::registry::{Kinds, Reaches};
use crate::model::kinds::workflow_definition::WorkflowDefinition;
use crate::model::one_way::check_no_parameters;
use crate::model::refusal_conversion::RefusalConversion;
use crate::model::stored_schema::declared::CollectionDefinition;

/// A kind of entities, as callers see it. `#[entity]` implements it for the entity and for its interface.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no kind of entities",
    note = "write `#[entity(\"kind\")]` on its `impl` block"
)]
pub trait EntityKind: 'static {
    /// The name of the kind, under which its entities are stored.
    ///
    /// For `#[entity("booking", was = "reservation")]` it is `reservation`. See [`Kinds::renamed`].
    const KIND: &'static str;
    /// Empty unless the attribute has `was`.
    #[doc(hidden)]
    const NEW_NAME: &'static str = "";
    /// Whether transactions visit this kind after all others. The option `transact_last` of `#[entity]` sets it for the interface.
    const IS_LAST_IN_TRANSACTIONS: bool = false;
    /// Whether the attribute that declares the interface has `strict`.
    #[doc(hidden)]
    const IS_STRICT_INTERFACE: bool = false;
    /// By the position of a message in the interface.
    #[doc(hidden)]
    const REFUSAL_CONVERSIONS: &'static [Option<RefusalConversion>] = &[];
    /// The interface.
    type Api: Interface;
    /// The client.
    type Ref: From<ActorRef<Self::Api>>;

    /// The entity with this id, for [`Invocation::send`](crate::EntityCall::send). The client belongs to no node, so awaiting its calls fails with `Unbound`.
    #[must_use]
    fn at(id: impl AsRef<str>) -> Self::Ref {
        ActorRef::entity(name::<Self>(id.as_ref()), None).into()
    }
}

/// An entity that receives all messages of its kind. `#[entity]` implements it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be hosted by its type",
    note = "write `#[entity(\"kind\")]` on its `impl` block"
)]
pub trait HostedEntity: Entity + EntityKind<Api: Reaches<Self> + EntityKind> {
    /// Whether the kind is [open to clients](Kinds::open_to_clients).
    const IS_OPEN: bool = false;
    /// Whether it is [open to the API gateway alone](Kinds::open_to_gateway).
    const IS_OPEN_TO_GATEWAY: bool = false;
    /// Whether it has the option [`strict`](Kinds::strict).
    const IS_STRICT_KIND: bool = false;

    #[doc(hidden)]
    #[must_use]
    fn add_declared_unique_values(kinds: Kinds) -> Kinds {
        kinds
    }

    #[doc(hidden)]
    #[must_use]
    fn workflows() -> Vec<WorkflowDefinition> {
        Vec::new()
    }

    #[doc(hidden)]
    #[must_use]
    fn declared_indexes() -> Vec<IndexDefinition> {
        Vec::new()
    }

    /// A `None` stands for any collections that code outside the block may use.
    #[doc(hidden)]
    #[must_use]
    fn declared_collections() -> Vec<Option<CollectionDefinition>> {
        vec![None]
    }
}

/// A kind may use only the declared ones.
pub(crate) fn collections_of<E: HostedEntity>() -> Vec<Option<CollectionDefinition>> {
    let mut all = E::declared_collections();
    all.retain(Option::is_some);
    all
}

/// The entities of one kind, as a node reaches them.
///
/// ```
/// use synod::prelude::*;
///
/// #[entity("counter")]
/// trait Counter {
///     fn add(counter: &mut Live<Self>, n: u64) -> u64;
/// }
///
/// async fn count_visit(node: &Node, page: &str) -> Result<u64, Box<dyn std::error::Error>> {
///     let counters = node.entities_of::<CounterApi>()?;
///     // An entity needs no creation: it begins as its `Default`.
///     Ok(counters.get(page).add(1).await?)
/// }
/// ```
pub struct EntitiesOf<K> {
    pub(crate) system: ActorSystem,
    kind: PhantomData<fn() -> K>,
}

/// The entities of a kind.
pub(crate) fn entities_of<K: EntityKind>(node: &Node) -> Result<EntitiesOf<K>, ServiceError> {
    check_reaches_entities(node)?;
    Ok(EntitiesOf { system: node.system().clone(), kind: PhantomData })
}

impl<K: EntityKind> EntitiesOf<K> {
    /// The entity with this id. If the id is longer than 1,024 bytes, its calls fail with `TooLarge`.
    #[must_use]
    pub fn get(&self, id: impl AsRef<str>) -> K::Ref {
        ActorRef::entity(name::<K>(id.as_ref()), Some(self.system.core.clone())).into()
    }
}

impl<K> Clone for EntitiesOf<K> {
    fn clone(&self) -> Self {
        Self { system: self.system.clone(), kind: PhantomData }
    }
}

impl Kinds {
    /// Adds the kind that `#[entity]` declares for `E`.
    #[must_use]
    pub fn entity<E: HostedEntity>(self) -> Self {
        let kinds = self.with::<E, E::Api>(E::KIND).with_workflows(E::KIND, <E as HostedEntity>::workflows());
        let kinds = kinds.with_collections(E::KIND, collections_of::<E>());
        let mut kinds = kinds.with_indexes(E::KIND, E::declared_indexes());
        if E::declared_collections().iter().any(Option::is_none) {
            kinds.passing_live.push(E::KIND.to_owned());
        }
        for (message, conversion) in E::Api::messages().iter().zip(E::Api::REFUSAL_CONVERSIONS) {
            kinds.refusal_conversions.extend(conversion.map(|it| (number_of(message.id), it)));
        }
        let kinds = if E::IS_STRICT_KIND { kinds.strict(E::KIND) } else { kinds };
        let kinds = if E::IS_OPEN_TO_GATEWAY { kinds.open_to_gateway(E::KIND) } else { kinds };
        let kinds = if E::NEW_NAME.is_empty() { kinds } else { kinds.renamed(E::KIND, E::NEW_NAME) };
        let kinds = E::add_declared_unique_values(kinds);
        if E::IS_OPEN { kinds.open_to_clients(E::KIND) } else { kinds }
    }
}

impl<E: Entity + EntityKind> Live<'_, E> {
    /// A client of this entity, for a reminder or as an address for replies.
    #[must_use]
    pub fn this(&self) -> E::Ref {
        ActorRef::entity(self.turn.name.clone(), None).into()
    }

    /// Cancels the reminder that [`Invocation::remind`](crate::EntityCall::remind) set for this message, which has no parameters.
    pub fn cancel<M: RemoteMessage>(&mut self)
    where
        E: Receive<M>,
    {
        const { check_no_parameters::<M>() };
        self.forget(M::ID);
    }
}

fn name<K: EntityKind + ?Sized>(id: &str) -> Arc<str> {
    [K::KIND, "/", id].concat().into()
}

pub(crate) fn check_reaches_entities(node: &Node) -> Result<(), ServiceError> {
    let router = node.system().core.entity_router.get();
    router.map(drop).ok_or_else(|| ServiceError::Settings(NOT_STARTED.to_owned()))
}

pub(crate) const NOT_STARTED: &str = "call host_entities or reach_entities before you use entities";
