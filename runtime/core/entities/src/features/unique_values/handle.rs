//! [`Unique`]: claims, swaps and releases values together with messages to their owners.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use synod_actors::actor::{Accepts, ActorSystem, Invocation, RemoteMessage};
use synod_actors::entity_name::{id_of, kind_of};
use synod_cluster::node::Node;
use synod_protocols::Outcome;
use synod_wire::address::stable_hash;
use synod_wire::error::{AskError, Cause};
use tokio::time::sleep;

use crate::features::transactions::calls::transact;
use crate::features::transactions::error::TransactionError;
use crate::features::transactions::typed::{Transactable, TransactionAnswers, TransactionCalls};
use crate::features::unique_values::claim::{
    ClaimCall, TAKEN, ValueClaim, ValueClaimApi, claim_call, find_owner, read_claim,
};
use crate::messages::unique_values::{ClaimAction, claim_of_owner, claim_of_value};
use crate::model::entity::{Entity, stored};
use crate::model::kinds::registry::Kinds;
use crate::model::kinds::unique_definition::{UniqueDefinition, UniqueValueFn};
use crate::model::typed::EntityKind;
use crate::routing::hosted_declarations::HostedDeclarations;

/// A claim waits for the send that frees its value, about 5 s in all. Each pause is twice the one before.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const ATTEMPTS_MAX: u32 = 10;

/// Values of which each belongs to at most one entity of the kind `K`, and each entity has at most one.
///
/// Values are compared byte by byte, and only their SHA-256 is stored.
/// For `#[unique("email")] fn email(&self)` of `User`, `#[entity]` writes the constant `USER_EMAIL`.
pub struct Unique<K> {
    erased: ErasedUnique,
    owners: PhantomData<fn() -> K>,
}

/// Why a unique value was not claimed or released.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UniqueError {
    /// Another entity has the value. Nothing changed.
    #[error("{TAKEN}")]
    Taken,
    /// The owner refused its message, which has position 0, its state gives another value, or the transaction failed.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
}

#[derive(Clone, Copy)]
struct ErasedUnique {
    /// The kind of the claims.
    name: &'static str,
    owner_kind: &'static str,
    ranks_last: bool,
    is_declared: bool,
}

/// The part of a transaction that changes claims, and the value for whose free it waits.
struct ClaimCalls(ErasedUnique, Vec<ClaimCall>, Option<String>);

impl UniqueError {
    /// Whether the call may have taken effect.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Taken => Outcome::NotExecuted,
            Self::Transaction(error) => error.outcome(),
        }
    }

    fn not_executed(cause: Cause) -> Self {
        TransactionError::Ask(AskError::not_executed(cause)).into()
    }
}

impl<K: EntityKind<Api: EntityKind>> Unique<K> {
    /// Values that their kind does not declare, so a claim outlives its owner.
    ///
    /// The claims are entities of a kind with this name. Hosts call [`Kinds::with_unique`].
    #[must_use]
    pub const fn new(kind: &'static str) -> Self {
        let ranks_last = <K::Api as EntityKind>::IS_LAST_IN_TRANSACTIONS;
        let erased = ErasedUnique { name: kind, owner_kind: K::KIND, ranks_last, is_declared: false };
        Self { erased, owners: PhantomData }
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn declared(kind: &'static str) -> Self {
        let mut values = Self::new(kind);
        values.erased.is_declared = true;
        values
    }

    /// Gives the value to the receiver of the message, and frees its earlier one. All of it takes effect with the message, or nothing does.
    ///
    /// After a deploy that adds `#[unique]` or changes its method, it waits until the stored values are claimed.
    ///
    /// # Errors
    /// [`UniqueError`]. An owner may claim its own value again.
    pub async fn claim<M: RemoteMessage>(
        &self,
        node: &Node,
        value: &str,
        message: Invocation<K::Api, M>,
    ) -> Result<M::Result, UniqueError>
    where
        K::Api: Accepts<M>,
    {
        let Invocation { to, message } = message;
        let owner = owner_id(to.entity_name())?;
        for attempt in 0..ATTEMPTS_MAX {
            let (_, copy) = stored(&message).map_err(UniqueError::not_executed)?;
            let change =
                ClaimCalls(self.erased, self.erased.change(owner, Some(value), ClaimAction::Take), None);
            match transact(node, (to.invoke(copy), change)).await {
                Err(error @ TransactionError::Refused(_)) if error.position() == Some(1) => {}
                result => return Ok(result?.0),
            }
            let holder =
                self.owner_of(node, value).await.map_err(|error| UniqueError::not_executed(error.cause))?;
            if holder.is_some_and(|holder| holder != owner) {
                return Err(UniqueError::Taken);
            }
            sleep(FIRST_PAUSE * (1 << attempt)).await;
        }
        Err(UniqueError::not_executed(Cause::Timeout))
    }

    /// Frees the value of the message's receiver, if it has one, together with the message.
    ///
    /// # Errors
    /// [`UniqueError`].
    pub async fn release<M: RemoteMessage>(
        &self,
        node: &Node,
        message: Invocation<K::Api, M>,
    ) -> Result<M::Result, UniqueError>
    where
        K::Api: Accepts<M>,
    {
        let change = self.change(owner_id(message.to.entity_name())?, None);
        Ok(transact(node, (message, change)).await?.0)
    }

    /// The id of the entity that has the value. It waits for the claims of stored values, as [`Unique::claim`] does.
    ///
    /// # Errors
    /// As any ask.
    pub async fn owner_of(&self, node: &Node, value: &str) -> Result<Option<String>, AskError> {
        let ErasedUnique { name, owner_kind, is_declared, .. } = self.erased;
        HostedDeclarations::check_unique(node.system(), name, owner_kind).map_err(AskError::not_executed)?;
        find_owner(node.system(), name, is_declared.then_some(owner_kind), value).await
    }

    /// Up to two messages for a transaction of your own, which give the entity with the id `owner` this value or none.
    ///
    /// The first one refuses if another entity has the value.
    #[must_use]
    pub fn change(&self, owner: &str, value: Option<&str>) -> impl Transactable + use<K> {
        ClaimCalls(self.erased, self.erased.change(owner, value, ClaimAction::Take), value.map(str::to_owned))
    }

    /// Four messages for a transaction of your own, by which two entities exchange their values. Each id stands with its new value.
    ///
    /// The first and the third refuse if a further entity has their value.
    #[must_use]
    pub fn swap(&self, one: (&str, &str), other: (&str, &str)) -> impl Transactable + use<K> {
        ClaimCalls(self.erased, self.erased.swap(one, other), None)
    }
}

impl Kinds {
    /// Adds the kind that stores the claims of a [`Unique::new`].
    #[must_use]
    pub fn with_unique<K>(self, values: &Unique<K>) -> Self {
        self.with_claims(values.erased, None, "")
    }

    /// All new and deleted entities have the default state, so its value counts as none.
    #[doc(hidden)]
    #[must_use]
    pub fn with_declared_unique<E: Entity, K, R: Into<Option<String>> + 'static>(
        self,
        values: &Unique<K>,
        method: fn(&E) -> R,
        body: &str,
    ) -> Self {
        let blank: Option<String> = method(&E::default()).into();
        let value_of = move |state: &dyn Any| {
            let state = state.downcast_ref().expect("a unique value belongs to the type of its kind");
            let value: Option<String> = method(state).into();
            if value == blank { None } else { value }
        };
        self.with_claims(values.erased, Some(Arc::new(value_of)), body)
    }

    fn with_claims(self, values: ErasedUnique, method: Option<Arc<UniqueValueFn>>, body: &str) -> Self {
        let ErasedUnique { name, owner_kind, .. } = values;
        let source = stable_hash(body.as_bytes());
        UniqueDefinition { name, owner_kind, method, source }
            .add_to(self.with::<ValueClaim, ValueClaimApi>(name).strict(name))
    }
}

impl ErasedUnique {
    /// Waits while the claim of a value names an entity that has given it up. A retry would not do, because a key keeps the refusal.
    async fn await_free(self, system: ActorSystem, value: String) {
        let (id, declared_by) = (claim_of_value(&value), self.is_declared.then_some(self.owner_kind));
        for attempt in 0..ATTEMPTS_MAX {
            let is_claimed = matches!(read_claim(&system, self.name, &id).await, Ok(Some(_)));
            if !is_claimed || find_owner(&system, self.name, declared_by, &value).await != Ok(None) {
                return;
            }
            sleep(FIRST_PAUSE * (1 << attempt)).await;
        }
    }

    fn change(self, owner: &str, value: Option<&str>, take: ClaimAction) -> Vec<ClaimCall> {
        let new = value.map(claim_of_value);
        let mut calls = Vec::from_iter(new.as_ref().map(|id| claim_call(None, self.name, id, owner, take)));
        let replace = ClaimAction::Replace { kind: self.name.to_owned(), new };
        calls.push(if self.is_declared {
            claim_call(None, self.owner_kind, owner, owner, replace)
        } else {
            claim_call(None, self.name, &claim_of_owner(owner), owner, replace)
        });
        calls
    }

    fn swap(self, one: (&str, &str), other: (&str, &str)) -> Vec<ClaimCall> {
        // With equal values, the giver would keep what it gives.
        let take = |giver: &str| {
            if one.1 == other.1 { ClaimAction::Take } else { ClaimAction::TakeFrom(giver.to_owned()) }
        };
        let mut calls = self.change(one.0, Some(one.1), take(other.0));
        calls.append(&mut self.change(other.0, Some(other.1), take(one.0)));
        calls
    }
}

impl Transactable for ClaimCalls {
    type Answers = Vec<Result<(), String>>;

    fn add_calls(&self, list: &mut TransactionCalls) -> Result<(), TransactionError> {
        let (ErasedUnique { name, owner_kind, ranks_last, .. }, first) = (self.0, list.calls.len());
        list.claims.push((first, name, owner_kind));
        self.1.add_calls(list)?;
        if let Some(value) = self.2.clone() {
            let unique = self.0;
            list.waits.push(Box::new(move |system| Box::pin(unique.await_free(system, value.clone()))));
        }
        for call in &mut list.calls[first..] {
            call.ranks_last = ranks_last && kind_of(&call.entity) == owner_kind;
        }
        Ok(())
    }

    fn take_answers(&self, list: &mut TransactionAnswers) -> Option<Self::Answers> {
        self.1.take_answers(list)
    }
}

fn owner_id(name: Option<&Arc<str>>) -> Result<&str, UniqueError> {
    name.map(|name| id_of(name)).ok_or(UniqueError::not_executed(Cause::NoSuchActor))
}
