//! [`Unique`]: values that belong to at most one entity each, on top of transactions.
//!
//! One entity for each value names its owner, and one for each owner names its value. The latter frees the earlier value by a send.
//! So the messages of a change depend on no read, and a retry or a replay gives the same ones.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_protocols::Outcome;
use tokio::time::sleep;

use crate::actor::{Accepts, ActorRef, Invocation, RemoteMessage};
use crate::error::{AskError, Cause};
use crate::node::Node;
use crate::services::entities::entity::{Entity, Live, Receive, stored};
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::name::id_of;
use crate::services::entities::transactions::error::TransactionError;
use crate::services::entities::transactions::typed::Transactable;
use crate::services::entities::typed::EntityKind;

/// A claim waits for the send that frees its value, about 5 s in all. Each pause is twice the one before.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const ATTEMPTS_MAX: u32 = 10;

/// Values of which each belongs to at most one entity of the kind `K`, and each entity has at most one.
///
/// Values are compared byte by byte, and only their SHA-256 is stored. Hosts call [`Kinds::with_unique`].
pub struct Unique<K> {
    kind: &'static str,
    owners: PhantomData<fn() -> K>,
}

/// Why a unique value was not claimed or released.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UniqueError {
    /// Another entity has the value. Nothing changed.
    #[error("the value belongs to another entity")]
    Taken,
    /// The owner refused its message, which has position 0, or the transaction failed.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
}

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
    /// The claims are entities of a kind with this name.
    #[must_use]
    pub const fn new(kind: &'static str) -> Self {
        Self { kind, owners: PhantomData }
    }

    /// Gives the value to the receiver of the message, and frees its earlier one. All of it takes effect with the message, or nothing does.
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
            match node.transact((to.invoke(copy), self.change(owner, Some(value)))).await {
                Err(error @ TransactionError::Refused(_)) if error.position() != Some(0) => {}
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
        Ok(node.transact((message, change)).await?.0)
    }

    /// The id of the entity that has the value.
    ///
    /// # Errors
    /// As any ask.
    pub async fn owner_of(&self, node: &Node, value: &str) -> Result<Option<String>, AskError> {
        find_owner(node, self.kind, value).await
    }

    /// Up to two messages for a transaction of your own, which give the entity with the id `owner` this value or none.
    ///
    /// The first one refuses if another entity has the value, or has given it up only a moment ago.
    #[must_use]
    pub fn change(&self, owner: &str, value: Option<&str>) -> impl Transactable + use<K> {
        messages_of_change(self.kind, owner, value)
    }
}

impl Kinds {
    /// Adds the kind that stores the claims of these values.
    #[must_use]
    pub fn with_unique<K>(self, values: &Unique<K>) -> Self {
        self.with_claims(values.kind)
    }

    fn with_claims(self, kind: &str) -> Self {
        self.with::<ValueClaim, ValueClaimApi>(kind)
    }
}

/// For a value, the id of its owner. For an owner, the id of its value's claim.
#[derive(Default, Serialize, Deserialize)]
struct ValueClaim {
    other: Option<String>,
    /// The takes of a value without their frees. So a late free cannot undo a later take by the same owner.
    takes: u64,
}

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Option<String>")]
#[wire(id = "synod.unique.Read")]
struct ReadClaim;

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Result<(), String>")]
#[wire(id = "synod.unique.Change")]
struct ChangeClaim {
    owner: String,
    action: ClaimAction,
}

#[derive(Wire, Serialize, Deserialize)]
enum ClaimAction {
    /// To an owner's claim. The others go to a value's claim.
    Replace {
        kind: String,
        new: Option<String>,
    },
    Take,
    Free,
}

crate::interface!(ValueClaimApi = "synod.unique" { ReadClaim, ChangeClaim });

impl EntityKind for ValueClaimApi {
    /// Each reference has the kind of its [`Unique`] instead.
    const KIND: &'static str = "synod.unique";
    type Api = Self;
    type Ref = ActorRef<Self>;
}

impl Entity for ValueClaim {
    type Event = (String, u64);

    fn apply(&mut self, (other, takes): (String, u64)) {
        *self = Self { other: Some(other), takes };
    }
}

impl Receive<ReadClaim> for ValueClaim {
    fn receive(claim: &mut Live<'_, Self>, ReadClaim: ReadClaim) -> Option<String> {
        claim.other.clone()
    }
}

impl Receive<ChangeClaim> for ValueClaim {
    fn receive(claim: &mut Live<'_, Self>, ChangeClaim { owner, action }: ChangeClaim) -> Result<(), String> {
        let is_of_another = claim.other.as_ref().is_some_and(|other| *other != owner);
        let next = match action {
            ClaimAction::Replace { kind, new } => {
                if let Some(old) = claim.other.clone() {
                    claim.send::<ValueClaimApi, _>(
                        &kind,
                        &old,
                        ChangeClaim { owner, action: ClaimAction::Free },
                    );
                }
                new.map(|new| (new, 0))
            }
            ClaimAction::Take if is_of_another => return Err(UniqueError::Taken.to_string()),
            ClaimAction::Take => Some((owner, claim.takes + 1)),
            ClaimAction::Free if is_of_another => return Ok(()),
            ClaimAction::Free => (claim.takes > 1).then(|| (owner, claim.takes - 1)),
        };
        // No event keeps an earlier value. An erasure would keep the claim's id, and so the hash, for good.
        claim.delete();
        next.into_iter().for_each(|event| claim.persist(event));
        Ok(())
    }
}

fn owner_id(name: Option<&Arc<str>>) -> Result<&str, UniqueError> {
    name.map(|name| id_of(name)).ok_or(UniqueError::not_executed(Cause::NoSuchActor))
}

/// The claim of a value still names its last owner while the free is under way.
#[synod_macros::boxed]
async fn find_owner(node: &Node, kind: &str, value: &str) -> Result<Option<String>, AskError> {
    let id = hashed("value", value);
    let Some(owner) = claim_at(Some(node), kind, &id).ask(ReadClaim).await? else { return Ok(None) };
    let owned = claim_at(Some(node), kind, &hashed("owner", &owner)).ask(ReadClaim).await?;
    Ok((owned == Some(id)).then_some(owner))
}

fn messages_of_change(
    kind: &str,
    owner: &str,
    value: Option<&str>,
) -> Vec<Invocation<ValueClaimApi, ChangeClaim>> {
    let message =
        |id: &str, action| claim_at(None, kind, id).invoke(ChangeClaim { owner: owner.to_owned(), action });
    let new = value.map(|value| hashed("value", value));
    let mut messages = Vec::from_iter(new.as_ref().map(|id| message(id, ClaimAction::Take)));
    messages.push(message(&hashed("owner", owner), ClaimAction::Replace { kind: kind.to_owned(), new }));
    messages
}

fn claim_at(node: Option<&Node>, kind: &str, id: &str) -> ActorRef<ValueClaimApi> {
    ActorRef::entity([kind, "/", id].concat().into(), node.map(|node| node.system().core.clone()))
}

fn hashed(role: &str, text: &str) -> String {
    let hash = digest(&SHA256, text.as_bytes());
    hash.as_ref().iter().fold(format!("{role}-"), |id, byte| id + &format!("{byte:02x}"))
}
