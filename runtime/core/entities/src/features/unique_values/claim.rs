//! The entity that stores a claim, and the reads that find the owner of a value.

use serde::{Deserialize, Serialize};
use synod_actors::actor::{ActorRef, ActorSystem, Interface, Invocation};
use synod_actors::boxed_join::join_all;
use synod_macros::boxed;
use synod_wire::error::{AskError, Cause};

use crate::features::transactions::calls::Transaction;
use crate::features::transactions::error::TransactionError;
use crate::messages::unique_values::{
    ChangeClaim, ClaimAction, ReadClaim, ReadDeclared, claim_of_owner, claim_of_value,
};
use crate::model::entity::{Entity, Live, Receive};
use crate::model::typed::EntityKind;

pub(super) const TAKEN: &str = "the value belongs to another entity";
/// Maximum number of entities that share a value from before its declaration.
const SHARERS_MAX: usize = 64;
/// Maximum number of stored entities that get their claims at the same time.
pub(crate) const PAGE_MAX: usize = 64;

pub(super) type ClaimCall = Invocation<ValueClaimApi, ChangeClaim>;

/// For a value, the id of its owner. For an owner, the id of its value's claim.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ValueClaim {
    other: Option<String>,
    /// The takes of a value without their frees. So a late free cannot undo a later take by the same owner.
    takes: u64,
    /// Duplicates, and the owner before a swap until its free arrives. The last one is next in line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    sharers: Vec<(String, u64)>,
}

synod_macros::interface!(pub(crate) ValueClaimApi = "synod.unique" { ReadClaim, ChangeClaim });
synod_macros::interface!(ValueOwnerApi = "synod.unique.owner" { ReadDeclared });

impl EntityKind for ValueClaimApi {
    /// Each reference has the kind of its `Unique` instead.
    const KIND: &'static str = "synod.unique";
    type Api = Self;
    type Ref = ActorRef<Self>;
}

impl EntityKind for ValueOwnerApi {
    const KIND: &'static str = "synod.unique.owner";
    type Api = Self;
    type Ref = ActorRef<Self>;
}

impl Entity for ValueClaim {
    /// The owner's event is the last one, and the only one that counts for release 0.2.1.
    type Event = (String, u64);

    fn apply(&mut self, (other, takes): (String, u64)) {
        if let Some(earlier) = self.other.replace(other) {
            self.sharers.push((earlier, self.takes));
        }
        self.takes = takes;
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
        let mut holders = claim.sharers.clone();
        holders.extend(claim.other.clone().map(|other| (other, claim.takes)));
        let position = holders.iter().position(|(holder, _)| *holder == owner);
        match (action, position) {
            (ClaimAction::Replace { kind, new }, _) => {
                if let Some((old, _)) = holders.pop() {
                    let free = ChangeClaim { owner, action: ClaimAction::Free };
                    // A free returns no `Err`.
                    claim.send_ignoring_error::<ValueClaimApi, _>(&kind, &old, free);
                }
                holders.extend(new.map(|new| (new, 0)));
            }
            (ClaimAction::Expect(value), _) if claim.other.as_ref() == Some(&value) => return Ok(()),
            (ClaimAction::Expect(_), _) => return Err("the owner has another value".to_owned()),
            (ClaimAction::Take, _) if is_of_another => return Err(TAKEN.to_owned()),
            (ClaimAction::TakeFrom(giver), _) if is_of_another && claim.other.as_ref() != Some(&giver) => {
                return Err(TAKEN.to_owned());
            }
            (ClaimAction::Take | ClaimAction::TakeFrom(_), _) => {
                let takes = position.map_or(0, |at| holders.remove(at).1);
                holders.push((owner, takes + 1));
            }
            (ClaimAction::Share, Some(at)) => holders[at].1 += 1,
            (ClaimAction::Share, None) if holders.len() >= SHARERS_MAX => return Err(TAKEN.to_owned()),
            (ClaimAction::Share, None) => holders.insert(0, (owner, 1)),
            (ClaimAction::Free, Some(at)) if holders[at].1 > 1 => holders[at].1 -= 1,
            (ClaimAction::Free, Some(at)) => drop(holders.remove(at)),
            (ClaimAction::Free, None) => return Ok(()),
        }
        // No event keeps an earlier value. An erasure would keep the claim's id, and so the hash, for good.
        claim.delete();
        holders.into_iter().for_each(|event| claim.persist(event));
        Ok(())
    }
}

/// `declared_by` is the kind of the owners, if it declares the value.
#[boxed]
pub(super) async fn find_owner(
    system: &ActorSystem,
    name: &str,
    declared_by: Option<&str>,
    value: &str,
) -> Result<Option<String>, AskError> {
    let id = claim_of_value(value);
    let named = match declared_by {
        Some(_) => read_claim_after_backfill(system, name, &id).await?,
        None => read_claim(system, name, &id).await?,
    };
    let Some(owner) = named else { return Ok(None) };
    // The claim of a value still names its last owner while the free is under way.
    let owned = match declared_by {
        Some(kind) => read_declared(system, name, kind, &owner).await.map_err(ask_error)?.0,
        None => read_claim(system, name, &claim_of_owner(&owner)).await?,
    };
    Ok((owned == Some(id)).then_some(owner))
}

pub(crate) async fn read_claim(
    system: &ActorSystem,
    name: &str,
    id: &str,
) -> Result<Option<String>, AskError> {
    reference::<ValueClaimApi>(Some(system), name, id).ask(ReadClaim).await
}

/// Unlike an ask, a transaction waits until all stored values have their claims.
async fn read_claim_after_backfill(
    system: &ActorSystem,
    name: &str,
    id: &str,
) -> Result<Option<String>, AskError> {
    let read = reference::<ValueClaimApi>(Some(system), name, id).invoke(ReadClaim);
    Transaction::new(read).await.map_err(ask_error)
}

/// Brings the claims of stored entities in line with their states. For each, it gives the owner of its value, if it has one.
///
/// A failure of the entity itself has position 0.
pub(crate) async fn claim_all(
    system: &ActorSystem,
    kind: &str,
    name: &str,
    ids: &[String],
) -> Vec<Result<Option<String>, TransactionError>> {
    let mut claims = Vec::new();
    for id in ids {
        claims.push(claim_stored(system, kind, name, id));
    }
    join_all(claims).await
}

async fn claim_stored(
    system: &ActorSystem,
    kind: &str,
    name: &str,
    id: &str,
) -> Result<Option<String>, TransactionError> {
    let (needed, mut held) = read_declared(system, name, kind, id).await?;
    // A claim of `Unique::new` stays as it is, so that its program can still free it after a roll-back.
    if needed.is_some() && held.is_none() {
        held = read_claim(system, name, &claim_of_owner(id)).await?;
    }
    if needed != held {
        let replace = ClaimAction::Replace { kind: name.to_owned(), new: needed.clone() };
        let mut calls = vec![claim_call(Some(system), kind, id, id, replace)];
        calls.extend(needed.as_ref().map(|claim| claim_call(None, name, claim, id, ClaimAction::Share)));
        match Transaction::new(calls).await {
            // It has changed its value meanwhile, which takes a claim.
            Err(error @ TransactionError::Refused(_)) if error.position() == Some(0) => return Ok(None),
            Ok(_) | Err(TransactionError::Refused(_)) => {}
            Err(error) => return Err(error),
        }
    }
    let Some(claim) = needed else { return Ok(None) };
    Ok(read_claim(system, name, &claim).await?)
}

/// The id of the claim that an owner's state needs, and of the one that it holds.
pub(super) async fn read_declared(
    system: &ActorSystem,
    name: &str,
    kind: &str,
    id: &str,
) -> Result<(Option<String>, Option<String>), TransactionError> {
    let read =
        reference::<ValueOwnerApi>(Some(system), kind, id).invoke(ReadDeclared { kind: name.to_owned() });
    Transaction::new(read).await
}

/// A message to the entity with this kind and id.
pub(crate) fn claim_call(
    system: Option<&ActorSystem>,
    kind: &str,
    id: &str,
    owner: &str,
    action: ClaimAction,
) -> ClaimCall {
    reference::<ValueClaimApi>(system, kind, id).invoke(ChangeClaim { owner: owner.to_owned(), action })
}

fn ask_error(error: TransactionError) -> AskError {
    if let TransactionError::Failed { cause, .. } | TransactionError::Ask(AskError { cause, .. }) = error {
        AskError::not_executed(cause)
    } else {
        AskError::not_executed(Cause::Unsupported)
    }
}

pub(super) fn reference<I: Interface>(system: Option<&ActorSystem>, kind: &str, id: &str) -> ActorRef<I> {
    ActorRef::entity([kind, "/", id].concat().into(), system.map(|system| system.core.clone()))
}
