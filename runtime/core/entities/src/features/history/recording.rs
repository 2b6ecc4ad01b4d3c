//! Adds the events of a turn to its entity's history. They are among the turn's changes, so they take effect with it or not at all.

use std::time::UNIX_EPOCH;

use bytes::Bytes;
use synod_wire::{decode, encode_body};

use crate::features::history::declaration::DeclaredHistory;
use crate::features::history::layout::{BASE, EVENT, HistoryRows, StoredEvent, number_and_sort};
use crate::model::entity::EntityTurn;
use crate::model::principal::{Principal, caller_id};
use crate::model::state_version::untagged;
use crate::model::turn_failure::Failed;
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::RowOrder;
use crate::persistence::rows::scan::RowScan;

/// The changes that follow a turn's actions. Each [`EntityAction::State`] among those counts as one event, and becomes a base.
///
/// `number` is that of the last event before the turn. `woken_from` is the entity's record until its first change, which takes it.
pub(crate) fn record_turn(
    turn: &EntityTurn,
    message: Option<(u32, &Bytes)>,
    caller: Option<[u32; 4]>,
    mut number: u64,
    woken_from: &mut Option<Box<EntityRecord>>,
    round_bytes_max: usize,
) -> Result<Vec<ShardChange>, Failed> {
    let Some(declared) = DeclaredHistory::of(&turn.settings, &turn.name) else { return Ok(Vec::new()) };
    let (mut actions, mut changes) = (&turn.actions[..], Vec::new());
    if let Some(at) = actions.iter().rposition(|it| matches!(it, EntityAction::Delete)) {
        (actions, number, *woken_from) = (&actions[at + 1..], 0, None);
    }
    let Some(version) = actions.iter().find_map(version_of) else { return Ok(changes) };
    let rows = HistoryRows { entity: &turn.name, source: &turn.rows, round_bytes_max };
    if let Some(start) = turn.start.bytes(round_bytes_max) {
        changes.push(rows.put_base(0, &EntityRecord::of_state(start)));
    }
    if let Some(record) = woken_from.take()
        && !last_row(rows)?.is_some_and(|last| continues(&last, number, version))
    {
        changes.push(rows.put_base(number, &record));
    }
    let mut stored = origin_of(turn, declared, message);
    stored.caller = stored.caller.or(caller.map(caller_id));
    for action in actions {
        if let EntityAction::Event(event) = action {
            (number, stored.event) = (number + 1, event.clone());
            changes.push(RowUpdate::Put { key: rows.key(number, EVENT), value: encode_body(&stored) }.into());
        } else if let EntityAction::State(state) = action {
            number += 1;
            changes.push(rows.put_base(number, &EntityRecord::of_state(state)));
        }
    }
    if let Some(kept_ms) = declared.kept_ms
        && rows.value(&rows.next_base_key())?.is_none()
    {
        changes.push(rows.put_next_base(None));
        changes.push(rows.expire_after(kept_ms));
    }
    Ok(changes)
}

fn version_of(action: &EntityAction) -> Option<u8> {
    let (EntityAction::Event(stored) | EntityAction::State(stored)) = action else { return None };
    Some(untagged(stored).0)
}

fn last_row(rows: HistoryRows<'_>) -> Result<Option<SortedRow>, Failed> {
    let scan = RowScan { order: RowOrder::Descending, rows_max: 1, ..RowScan::all(rows.span()) };
    Ok(rows.scan(&scan)?.rows.pop())
}

/// Whether a history with this last row can go on after `number` with events of this version.
fn continues((key, value): &SortedRow, number: u64, version: u8) -> bool {
    let has_version = |last: StoredEvent| untagged(&last.event).0 == version;
    let (last, sort) = number_and_sort(key);
    last == number && (sort == BASE || decode::<StoredEvent>(value, usize::MAX).is_ok_and(has_version))
}

/// The fields that all events of a turn share.
fn origin_of(turn: &EntityTurn, declared: &DeclaredHistory, message: Option<(u32, &Bytes)>) -> StoredEvent {
    let time_ms = turn.now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    let mut stored = StoredEvent { time_ms, message: None, caller: None, event: Bytes::new() };
    if let Some((number, body)) = message
        && let Some(&(_, id, takes_caller)) = declared.messages.iter().find(|it| it.0 == number)
    {
        stored.message = Some(id.to_owned());
        // In any other message, a client may have written the field.
        if takes_caller {
            stored.caller = Principal::in_message(body).map(|it| it.id());
        }
    }
    stored
}
