//! Takes erased entities out of the open transactions of a backup, so that a restore does not write their data again.

use bytes::Bytes;
use synod_wire::error::Cause;
use synod_wire::{decode, encode_body};

use crate::features::transactions::intent::Intent;
use crate::features::unique_upkeep::free_in_place_of;
use crate::messages::transactions::{IntentDecision, TransactionChain, TransactionReply, TransactionRequest};
use crate::messages::workflows::WITHDRAWN;
use crate::model::transaction_call::TransactionCall;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::journal::Journal;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::packed_changes::{pack_changes, unpack_changes};

/// The changes that leave the turns of erased entities only their sends, and take the dropped sends out of all turns.
///
/// The transactions may still commit, as they may have elsewhere.
pub(crate) fn intents_without(
    journal: &Journal,
    is_erased: &dyn Fn(&str) -> bool,
    is_dropped: &dyn Fn(&OutboxMessage) -> bool,
) -> Vec<ShardChange> {
    let mut changes = Vec::new();
    for (id, mut intent) in Intent::all_in(journal).flatten() {
        let mut is_changed = false;
        for (index, event_number, packed) in &mut intent.turns {
            let mut actions = unpack_changes(packed).unwrap_or_default();
            let count = actions.len();
            actions.retain(|it| !send_in(it).is_some_and(is_dropped));
            if let Some(entity) = intent.entities.get(*index).filter(|entity| is_erased(entity)) {
                actions = actions.into_iter().filter_map(|it| left_by_erasure(entity, it)).collect();
                *event_number = 0;
            } else if actions.len() == count {
                continue;
            }
            *packed = pack_changes(&actions);
            is_changed = true;
        }
        changes.extend(is_changed.then(|| intent.store(id)));
    }
    changes
}

/// An encoded chain whose remaining calls to erased entities fail, which aborts its transaction. `None` if it has no such call.
pub(crate) fn chain_without(body: &[u8], is_erased: &dyn Fn(&str) -> bool) -> Option<Bytes> {
    let mut chain = decode::<TransactionChain>(body, usize::MAX).ok()?;
    let is_changed = withdraw_calls(chain.calls.iter_mut().chain(chain.included.calls_mut()), is_erased);
    is_changed.then(|| chain.encode())
}

/// The same for the request of a workflow.
pub(crate) fn request_without(body: &[u8], is_erased: &dyn Fn(&str) -> bool) -> Option<Bytes> {
    let mut request = decode::<TransactionRequest>(body, usize::MAX).ok()?;
    withdraw_calls(request.calls.iter_mut(), is_erased).then(|| encode_body(&request))
}

/// An encoded decision without the calls for a further attempt, which no restored shard begins. `None` if it has none for an erased entity.
pub(crate) fn decision_without(body: &[u8], is_erased: &dyn Fn(&str) -> bool) -> Option<Bytes> {
    let decision = decode::<IntentDecision>(body, usize::MAX).ok()?;
    let inclusion = decision.reply.as_ref()?.inclusion()?;
    let reply = Some(TransactionReply::Failed(0, Cause::Timeout.code()));
    inclusion
        .calls
        .iter()
        .any(|it| is_erased(&it.entity))
        .then(|| encode_body(&IntentDecision { reply, ..decision }))
}

fn send_in(change: &ShardChange) -> Option<&OutboxMessage> {
    let ShardChange::Entity { deed: EntityAction::Send(posted), .. } = change else { return None };
    Some(posted)
}

fn left_by_erasure(entity: &str, change: ShardChange) -> Option<ShardChange> {
    match change {
        ShardChange::Entity { deed: EntityAction::Send(_), .. } => Some(change),
        ShardChange::Row(update) => free_in_place_of(entity, &update),
        ShardChange::Entity { .. } | ShardChange::Answered { .. } | ShardChange::Arrived(_) => None,
    }
}

/// Says whether there was a call to an erased entity.
fn withdraw_calls<'a>(
    calls: impl Iterator<Item = &'a mut TransactionCall>,
    is_erased: &dyn Fn(&str) -> bool,
) -> bool {
    let mut is_changed = false;
    for call in calls.filter(|call| is_erased(&call.entity)) {
        call.message = WITHDRAWN;
        call.body = Bytes::new();
        is_changed = true;
    }
    is_changed
}
