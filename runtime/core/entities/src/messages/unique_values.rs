//! The messages of unique values, and the ids of claims. Outboxes and idempotency keys store them, so add only variants.

use actix::Message;
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use synod_actors::actor::number_of;
use synod_macros::Wire;
use synod_wire::{WireId, decode};

use crate::naming::keys::json::to_hex;

pub(crate) const CHANGE_CLAIM: u32 = number_of(ChangeClaim::ID);
pub(crate) const READ_CLAIM: u32 = number_of(ReadClaim::ID);
pub(crate) const READ_DECLARED: u32 = number_of(ReadDeclared::ID);

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Option<String>")]
#[wire(id = "synod.unique.Read", read = true)]
pub(crate) struct ReadClaim;

/// Asks an owner, in a transaction, for the id of the claim that its state needs, and of the one that it holds.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "(Option<String>, Option<String>)")]
#[wire(id = "synod.unique.ReadDeclared", read = true)]
pub(crate) struct ReadDeclared {
    /// The kind of the claims.
    pub(crate) kind: String,
}

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Result<(), String>")]
#[wire(id = "synod.unique.Change")]
pub(crate) struct ChangeClaim {
    pub(crate) owner: String,
    pub(crate) action: ClaimAction,
}

/// Asks a shard's host whether the declared values of its stored entities have their claims.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Option<bool>")]
#[wire(id = "synod.unique.Claimed")]
pub(crate) struct AskClaimed {
    /// The kind of the claims.
    pub(crate) kind: String,
    /// The hash of the method that gives the values.
    pub(crate) source: u64,
}

/// It goes to a value's claim, unless its variant says otherwise.
#[derive(Wire, Serialize, Deserialize)]
pub(crate) enum ClaimAction {
    /// To an owner's claim, or to the owner of a declared value.
    Replace {
        kind: String,
        new: Option<String>,
    },
    Take,
    Free,
    /// As `Take`, also from this owner, which gets another value in the same transaction.
    TakeFrom(String),
    /// For a stored value that others may have too. They keep their precedence.
    Share,
    /// To an owner's claim. It refuses unless that names this claim.
    Expect(String),
}

/// Whether this call of a transaction takes a value without a claim for a free one. It then has to wait for the backfill.
pub(crate) fn needs_all_claims(message: u32, body: &Bytes) -> bool {
    let action = || decode::<ChangeClaim>(body, usize::MAX).map(|change| change.action);
    match message {
        READ_CLAIM => true,
        CHANGE_CLAIM => matches!(action(), Ok(ClaimAction::Take | ClaimAction::TakeFrom(_))),
        _ => false,
    }
}

pub(crate) fn claim_of_value(value: &str) -> String {
    hashed("value", value)
}

pub(crate) fn claim_of_owner(owner: &str) -> String {
    hashed("owner", owner)
}

fn hashed(role: &str, text: &str) -> String {
    format!("{role}-{}", to_hex(digest(&SHA256, text.as_bytes()).as_ref()))
}
