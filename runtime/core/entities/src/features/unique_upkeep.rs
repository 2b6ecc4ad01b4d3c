//! Keeps the claims of declared unique values in line with the turns of their owners. `unique_values` is the caller's side.
//!
//! An owner has a row for each claim that it holds. A row stands for one take, and its removal sends one free.
//! So a late free spares a later claim, and an erasure needs no code of the program.

use std::any::Any;
use std::io;

use bytes::Bytes;
use synod_actors::entity_name::id_of;
use synod_wire::decode;
use synod_wire::error::Cause;

use crate::features::shard_turn::{Changed, ShardTurn};
use crate::messages::unique_values::{
    CHANGE_CLAIM, ChangeClaim, ClaimAction, READ_DECLARED, ReadDeclared, claim_of_owner, claim_of_value,
};
use crate::model::entity::{EntityTurn, encoded};
use crate::model::kinds::unique_definition::{DeclaredValue, UniqueDefinition};
use crate::model::row_access::state_change;
use crate::model::settings::EntitySettings;
use crate::model::transaction_call::TransactionCall;
use crate::model::turn_failure::{Failed, Unhandled};
use crate::model::turn_rows::TurnRows;
use crate::model::workflow_steps::pending::ChangeFn;
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::rows::keys::RowSpace;
use crate::persistence::rows::scan::{RowScan, RowView, ScannedRows};

/// An entity's declared values before its turn.
pub(crate) struct EarlierValues(Vec<(UniqueDefinition, DeclaredValue)>);

impl EarlierValues {
    pub(crate) fn of(turn: &EntityTurn, state: &dyn Any) -> Self {
        let mut values = Vec::new();
        for unique in UniqueDefinition::declared(&turn.settings, &turn.name) {
            values.push((unique.clone(), unique.value_of(state)));
        }
        Self(values)
    }

    /// Frees the values that the turn has given up, and notes those that need a claim.
    pub(crate) fn compare(
        self,
        entity: &str,
        state: &dyn Any,
        rows: &TurnRows,
        changed: &mut Changed,
    ) -> Result<(), Failed> {
        for (unique, before) in self.0 {
            let last = changed.actions.iter().filter_map(state_change).rfind(|(name, _)| *name == entity);
            let Some((_, exists)) = last else { break };
            let (name, after) = (unique.name, if exists { unique.value_of(state) } else { Ok(None) });
            if exists && after == before {
                continue;
            }
            match after {
                Ok(None) => {}
                Ok(Some(_)) => changed.unclaimed.push(name),
                Err(cause) => {
                    return Err(Failed::at_limit(cause, format!("its unique value {name} panicked")));
                }
            }
            if !exists || before != Ok(None) {
                let held = rows.scan(&RowScan::of_key(&row_of(entity, name)));
                let held = held.map_err(|why| Failed { why, is_torn: true, reason: None })?;
                release(entity, name, held, &mut changed.actions);
            }
        }
        Ok(())
    }
}

/// The changes that free all declared values of an entity.
pub(crate) fn claim_removal(turn: &mut dyn ShardTurn, entity: &str) -> Result<Vec<ShardChange>, Unhandled> {
    let (settings, mut changes) = (turn.shard().kinds.settings.clone(), Vec::new());
    for unique in UniqueDefinition::declared(&settings, entity) {
        let held = turn.scan_rows(&RowScan::of_key(&row_of(entity, unique.name)));
        release(entity, unique.name, held.map_err(|unread| turn.want_rows(entity, unread))?, &mut changes);
    }
    Ok(changes)
}

/// The same for one value, in a shard that does not run. Blocks.
pub(crate) fn stored_claim_removal(rows: &RowView, entity: &str, name: &str) -> io::Result<Vec<ShardChange>> {
    let mut changes = Vec::new();
    release(entity, name, rows.read(&[], &RowScan::of_key(&row_of(entity, name)))?, &mut changes);
    Ok(changes)
}

/// If `update` lets an entity hold a claim: the change that frees the claim instead.
pub(crate) fn free_in_place_of(entity: &str, update: &RowUpdate) -> Option<ShardChange> {
    let RowUpdate::Put { key, value } = update else { return None };
    let (name, _) = str::from_utf8(RowSpace::Claims.strip(key)?).ok()?.split_once('/')?;
    Some(ShardChange::Entity { name: entity.to_owned(), deed: send(entity, name, value, ClaimAction::Free) })
}

/// Why a turn must not take effect together with only these calls.
pub(crate) fn missing_claim(entity: &str, changed: &Changed, calls: &[TransactionCall]) -> Option<String> {
    let is_claimed = |name: &str| {
        calls.iter().any(|it| it.entity == entity && claim_in(it).is_some_and(|(kind, _)| kind == name))
    };
    let name = changed.unclaimed.iter().find(|name| !is_claimed(name))?;
    Some(format!("it changes its unique value {name} without a claim: pass the message to `Unique::claim`"))
}

/// Whether [`owner_work`] handles a call. It has to follow all other calls to its entity, and come from a member.
pub(crate) fn is_for_owner(settings: &EntitySettings, call: &TransactionCall) -> bool {
    matches!(call.message, CHANGE_CLAIM | READ_DECLARED)
        && UniqueDefinition::declared(settings, &call.entity).next().is_some()
}

pub(crate) fn owner_work(call: TransactionCall) -> ChangeFn {
    Box::new(move |state, turn| {
        if call.message == READ_DECLARED {
            let ReadDeclared { kind } = decode(&call.body, usize::MAX).map_err(|_| Cause::Decode)?;
            let held = held_claim(turn, &kind).map(|it| String::from_utf8_lossy(&it).into_owned());
            return encoded(&(needed_claim(turn, &*state, &kind)?, held));
        }
        let (name, new) = claim_in(&call).ok_or(Cause::Decode)?;
        let answer = if needed_claim(turn, &*state, &name)? == new {
            hold(turn, &name, new);
            Ok(())
        } else {
            Err("the state of the owner does not give the claimed value")
        };
        encoded(&answer)
    })
}

/// The row of the owner with this id. Without one, it is the prefix of all.
pub(crate) fn claim_row(name: &str, id: &str) -> Bytes {
    RowSpace::Claims.key(&[name.as_bytes(), b"/", id.as_bytes()])
}

fn release(entity: &str, name: &str, held: ScannedRows, changes: &mut Vec<ShardChange>) {
    let sent = |deed| ShardChange::Entity { name: entity.to_owned(), deed };
    for (key, claim) in held.rows {
        changes.push(RowUpdate::Remove(key).into());
        changes.push(sent(send(entity, name, &claim, ClaimAction::Free)));
    }
    // A program from before the declaration may have claimed the value.
    let action = ClaimAction::Replace { kind: name.to_owned(), new: None };
    changes.push(sent(send(entity, name, claim_of_owner(id_of(entity)).as_bytes(), action)));
}

/// The name of a unique value, and the claim that the call's entity is to hold.
fn claim_in(call: &TransactionCall) -> Option<(String, Option<String>)> {
    (call.message == CHANGE_CLAIM).then_some(())?;
    let ChangeClaim { action, .. } = decode(&call.body, usize::MAX).ok()?;
    let ClaimAction::Replace { kind, new } = action else { return None };
    Some((kind, new))
}

fn needed_claim(turn: &EntityTurn, state: &dyn Any, name: &str) -> Result<Option<String>, Cause> {
    let unique = UniqueDefinition::declared(&turn.settings, &turn.name).find(|it| it.name == name);
    Ok(unique.ok_or(Cause::Unsupported)?.value_of(state)?.as_deref().map(claim_of_value))
}

/// If the row is on the disk, the turn runs again.
fn held_claim(turn: &EntityTurn, name: &str) -> Option<Bytes> {
    let held = turn.rows.scan(&RowScan::of_key(&row_of(&turn.name, name)));
    held.inspect_err(|why| turn.rows.fail((*why, None))).ok()?.rows.pop().map(|(_, claim)| claim)
}

fn hold(turn: &mut EntityTurn, name: &str, new: Option<String>) {
    let key = row_of(&turn.name, name);
    if let Some(claim) = held_claim(turn, name) {
        turn.rows.changes.push(RowUpdate::Remove(key.clone()));
        turn.actions.push(send(&turn.name, name, &claim, ClaimAction::Free));
    }
    if let Some(claim) = new {
        turn.rows.changes.push(RowUpdate::Put { key, value: claim.into() });
    }
}

fn send(entity: &str, name: &str, claim: &[u8], action: ClaimAction) -> EntityAction {
    let body = encoded(&ChangeClaim { owner: id_of(entity).to_owned(), action }).expect("an id is short");
    let to = format!("{name}/{}", String::from_utf8_lossy(claim));
    EntityAction::Send(OutboxMessage { to, message: CHANGE_CLAIM, body })
}

fn row_of(entity: &str, name: &str) -> Bytes {
    claim_row(name, id_of(entity))
}
