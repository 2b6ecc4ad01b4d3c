//! Takes erased entities out of the open transactions of a backup, so that a restore does not write their data again.

use bytes::Bytes;

use crate::services::entities::messages::transactions::{TransactionChain, encode_keyed};
use crate::services::entities::persistence::change::{EntityAction, ShardChange};
use crate::services::entities::persistence::journal::Journal;
use crate::services::entities::persistence::packed_changes::{pack_changes, unpack_changes};
use crate::services::entities::transactions::intent::Intent;
use crate::services::entities::unique_upkeep::free_in_place_of;
use crate::wire::{decode, encode_body};

/// No entity handles this message.
const NO_MESSAGE: u32 = 0;

/// The changes that leave the turns of erased entities only their sends. The transactions may still commit, as they may have elsewhere.
pub(crate) fn intents_without(journal: &Journal, is_erased: &dyn Fn(&str) -> bool) -> Vec<ShardChange> {
    let mut changes = Vec::new();
    for (id, mut intent) in Intent::all_in(journal).flatten() {
        if !intent.entities.iter().any(|entity| is_erased(entity)) {
            continue;
        }
        for (index, event_number, packed) in &mut intent.turns {
            let Some(entity) = intent.entities.get(*index).filter(|entity| is_erased(entity)) else {
                continue;
            };
            let kept = |change: ShardChange| match change {
                ShardChange::Entity { deed: EntityAction::Send(_), .. } => Some(change),
                ShardChange::Row(update) => free_in_place_of(entity, &update),
                ShardChange::Entity { .. } | ShardChange::Answered { .. } | ShardChange::Arrived(_) => None,
            };
            let sends = Vec::from_iter(unpack_changes(packed).into_iter().flatten().filter_map(kept));
            *event_number = 0;
            *packed = pack_changes(&sends);
        }
        changes.push(intent.store(id));
    }
    changes
}

/// An encoded chain whose remaining calls to erased entities fail, which aborts its transaction. `None` if it has no such call.
pub(crate) fn chain_without(body: &[u8], is_erased: &dyn Fn(&str) -> bool) -> Option<Bytes> {
    let (mut chain, mut is_changed) = (decode::<TransactionChain>(body, usize::MAX).ok()?, false);
    for call in chain.calls.iter_mut().filter(|call| is_erased(&call.entity)) {
        call.message = NO_MESSAGE;
        call.body = Bytes::new();
        is_changed = true;
    }
    is_changed.then(|| if chain.search.is_some() { encode_keyed(&chain) } else { encode_body(&chain) })
}
