//! One message to an entity that is awake: runs its handler, and turns what it did into changes for the log.
//!
//! Hosts and the test kit share it.

use std::time::UNIX_EPOCH;

use bytes::Bytes;
use synod_telemetry::TraceContext;

use crate::features::feeds::declaration::has_feed;
use crate::features::feeds::records::entry_for;
use crate::features::history::declaration::DeclaredHistory;
use crate::features::history::recording::record_turn;
use crate::features::indexes::upkeep::TurnIndexes;
use crate::features::shard_turn::{Changed, UndoneTurn, check_size};
use crate::features::unique_upkeep::EarlierValues;
use crate::host::resident_entities::Resident;
use crate::host::saving::Save;
use crate::model::collections::compatibility::check_collections;
use crate::model::collections::key_log::log_keys;
use crate::model::entity::{EntityTurn, millis};
use crate::model::kinds::registry::{EntityWork, IncomingMessage};
use crate::model::stored_schema::collection_marks::CollectionMark;
use crate::model::turn_failure::Failed;
use crate::persistence::annotations::{changes_of, set_count, trace_of_sends};
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::erasure::erasure_of;
use crate::persistence::record::EntityRecord;

/// Maximum size of the events, rows, sends and reminders of one message.
const DEEDS_BYTES_MAX: usize = 3 << 20;
/// Bytes that the name, twice, and the count take beside a saved state, at most.
const STATE_HEAD_BYTES: usize = 2_400;

/// Lets an entity handle a message, and gives the answer. Its state is saved if that is due and fits into a round of `round_bytes_max`.
pub(crate) fn run_turn(
    resident: &mut Resident,
    call: IncomingMessage<'_>,
    caller: Option<[u32; 4]>,
    mut turn: EntityTurn,
    indexes: TurnIndexes<'_>,
    round_bytes_max: usize,
) -> Result<(Bytes, Changed), Failed> {
    let message =
        if let EntityWork::Message(number, body) = &call.work { Some((*number, *body)) } else { None };
    let Resident { entity, saving, index_hash, may_have_key_logs, .. } = resident;
    let was_stored = saving.is_stored();
    let unique_values = EarlierValues::of(&turn, entity.as_any());
    saving.prepare(&**entity);
    turn.event_number = saving.event_number();
    if !was_stored {
        turn.start.begin();
    }
    let (answer, mut changed) = (entity.receive(call, &mut turn)?, Changed::default());
    changed.is_refused = turn.is_refused;
    check_collections(&turn)?;
    if turn.is_refused && !turn.keeps_changes {
        let is_torn =
            turn.actions.iter().any(|it| matches!(it, EntityAction::Event(_) | EntityAction::Delete));
        changed.undone = Some(if is_torn { UndoneTurn::Torn } else { UndoneTurn::Intact });
        return Ok((answer, changed));
    }
    if !turn.included.is_empty() {
        changed.inclusion.calls = std::mem::take(&mut turn.included);
        changed.inclusion.ids = turn.ids.get_mut().used().to_vec();
    }
    let imported_number = turn.imported_number;
    changed.skipped_numbers = imported_number.map_or(0, |number| saving.skip_to(number));
    let history =
        record_turn(&turn, message, caller, saving.event_number(), &mut saving.woken_from, round_bytes_max)?;
    let EntityTurn { name, mut actions, start, rows, now, settings, is_erasure, .. } = turn;
    check_size(
        actions.iter().map(EntityAction::size).chain(rows.changes.iter().map(RowUpdate::size)).sum(),
        DEEDS_BYTES_MAX,
    )?;
    if is_erasure {
        changed.actions.push(erasure_of(&name, millis(now.duration_since(UNIX_EPOCH).unwrap_or_default())));
    }
    if has_feed(&settings, &name) {
        changed.actions.extend(entry_for(&name, now, saving.event_number(), &actions));
    }
    let has_count = saving.saved() > 0 && actions.contains(&EntityAction::Delete);
    match saving.count(&**entity, &actions, round_bytes_max.saturating_sub(STATE_HEAD_BYTES))? {
        Save::NotDue => {}
        Save::State(state) => {
            changed.state.extend(changes_of(&name, EntityAction::State(state)));
            changed.state.push(set_count(&name, saving.saved()));
        }
        Save::Skipped(reason) => changed.unsaved = Some(reason),
    }
    if actions.iter().any(|it| matches!(it, EntityAction::State(_))) {
        changed.actions.push(set_count(&name, saving.saved()));
    }
    let trace = TraceContext::current().and_then(|parent| {
        trace_of_sends(actions.iter().filter(|it| matches!(it, EntityAction::Send(_))).count(), parent)
    });
    // Only now, because any other state among the actions counts as an event.
    start.insert_into(&mut actions, round_bytes_max);
    changed.actions.extend(actions.into_iter().flat_map(|action| changes_of(&name, action)));
    changed.actions.extend(trace);
    changed.lacks_start = start.is_lost(round_bytes_max);
    changed.actions.extend(has_count.then(|| set_count(&name, 0)));
    if (imported_number == Some(0) || rows.changes.iter().any(|it| matches!(it, RowUpdate::Put { .. })))
        && let Some(state) = saving.first_state(&**entity)?
    {
        if DeclaredHistory::of(&settings, &name).is_some() {
            saving.woken_from = Some(Box::new(EntityRecord::of_state(&state)));
        }
        changed.actions.extend(changes_of(&name, EntityAction::State(state)));
    }
    indexes.update(&name, entity.as_any(), was_stored.then_some(&rows), index_hash, &mut changed.actions)?;
    unique_values.compare(&name, entity.as_any(), &rows, &mut changed)?;
    let key_logs = log_keys(&name, &rows, may_have_key_logs);
    changed.actions.extend(key_logs.map_err(|why| Failed { why, is_torn: true, reason: None })?);
    changed.actions.extend(rows.changes.into_iter().map(ShardChange::Row));
    changed.actions.extend(rows.new_marks.iter().map(CollectionMark::change));
    changed.actions.extend(history);
    Ok((answer, changed))
}
