//! The turn in which an entity takes imported lines. Indexes, feeds and live reads follow it as they do any other turn.

use std::any::Any;

use bytes::Bytes;
use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;
use synod_wire::{Input, encode_named};

use crate::features::shard_turn::{ShardTurn, tombstone_of};
use crate::messages::import::{LineOutcome, PutLines};
use crate::messages::unique_values::claim_of_value;
use crate::model::collections::compatibility::mark_key;
use crate::model::collections::stored_form::split_row_key;
use crate::model::entity::{EntityTurn, encoded};
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::state_version::VersionTypes;
use crate::model::stored_schema::declared::CollectionDefinition;
use crate::model::turn_failure::Unhandled;
use crate::model::turn_rows::RowFault;
use crate::model::workflow_steps::pending::ChangeFn;
use crate::operations::import::line::{LineTarget, LineValue, declared_kind, event_number, read_line};
use crate::operations::import::omitted_fields::first_reset;
use crate::persistence::change::{EntityAction, RowUpdate};
use crate::persistence::rows::scan::RowScan;

/// `present` is the encoded state, if the entity is stored.
pub(crate) fn put_work(refusal: Option<&'static str>, put: PutLines, present: Option<Bytes>) -> ChangeFn {
    Box::new(move |state: &mut dyn Any, turn: &mut EntityTurn| {
        let (settings, mut outcomes) = (turn.settings.clone(), Vec::new());
        for text in &put.lines {
            let line = refusal.map_or_else(|| Input::parse(text), |reason| Err(reason.to_owned()));
            let read = line.and_then(|mut line| Ok((read_line(&settings, &turn.name, &mut line)?, line)));
            let ((target, value), line) = match read {
                Ok(read) => read,
                Err(reason) => {
                    outcomes.push(LineOutcome::Refused(format!("{reason:.500}")));
                    continue;
                }
            };
            outcomes.push(match target {
                LineTarget::State(_) if !turn.actions.is_empty() => return Err(Cause::Decode),
                LineTarget::State(types) => {
                    let number = event_number(&line).filter(|it| *it > 0 || present.is_none());
                    let raises_number = number.is_some_and(|it| it > turn.event_number);
                    match obstacle(&put, &line, &value, present.as_deref()) {
                        Some(LineOutcome::Unchanged) if raises_number => {
                            put_state(&put, types, (value, number), state, turn)?
                        }
                        Some(outcome) => outcome,
                        None => put_state(&put, types, (value, number), state, turn)?,
                    }
                }
                // It goes on after a miss, so that one read of the disk fetches the blocks of all keys.
                LineTarget::Row(collection, key) => put_row(&put, collection, key, (&line, &value), turn)
                    .unwrap_or_else(|fault| {
                        turn.rows.fail(fault);
                        LineOutcome::Unchanged
                    }),
            });
        }
        encoded(&outcomes)
    })
}

/// Why an entity takes no lines at all.
pub(crate) fn refusal_of(turn: &dyn ShardTurn, entity: &str) -> Result<Option<&'static str>, Unhandled> {
    Ok(tombstone_of(turn, entity)?.map(|_| "its id was erased"))
}

/// Why a value does not replace the present one.
fn obstacle(
    put: &PutLines,
    line: &Input<'_>,
    value: &LineValue,
    present: Option<&[u8]>,
) -> Option<LineOutcome> {
    if value.equals(present?) {
        return Some(LineOutcome::Unchanged);
    }
    if let Some(omitted) = line["omitted"].to_value().as_array()
        && let Some(field) = first_reset(omitted, &value.json_of(present?), &value.json_of(&value.encoded))
    {
        return Some(LineOutcome::Refused(format!(
            "--overwrite would reset its field {:.200}, which the line omits: add it, or use `patch`",
            field.trim_start_matches('.')
        )));
    }
    let reason = "it exists with other contents, which only --overwrite replaces";
    (!put.overwrites).then(|| LineOutcome::Refused(reason.to_owned()))
}

/// The state counts as one event, or gets its `number` if that is larger. Only an entity that is not stored may get the number 0.
pub(super) fn put_state(
    put: &PutLines,
    types: &VersionTypes,
    (mut value, number): (LineValue, Option<u64>),
    state: &mut dyn Any,
    turn: &mut EntityTurn,
) -> Result<LineOutcome, Cause> {
    // An entity that has only had rows is saved without an event, as by its first row.
    if number == Some(0) && (types.default)().is_some_and(|default| value.equals(&default)) {
        turn.imported_number = number;
        return Ok(LineOutcome::Written);
    }
    let (stored, mut claims) = (value.stored(), Vec::new());
    let new: &mut dyn Any = &mut *value.typed;
    for unique in UniqueDefinition::declared(&turn.settings, &turn.name) {
        let before = unique.value_of(&*state).ok().flatten();
        if let Some(after) = unique.value_of(&*new)?.filter(|it| before.as_ref() != Some(it)) {
            claims.push((unique.name.to_owned(), claim_of_value(&after)));
        }
    }
    if !claims.is_empty() && !put.has_claims {
        return Ok(LineOutcome::Unclaimed(claims));
    }
    turn.add_action(EntityAction::State(stored));
    turn.imported_number = number;
    (types.swap)(state, new);
    Ok(LineOutcome::Written)
}

fn put_row(
    put: &PutLines,
    collection: &CollectionDefinition,
    key: Bytes,
    (line, value): (&Input<'_>, &LineValue),
    turn: &mut EntityTurn,
) -> Result<LineOutcome, RowFault> {
    mark_key(turn, collection.name, collection.key)?;
    let found = turn.rows.scan(&RowScan::of_key(&key)).map_err(|why| (why, None))?;
    let removed = declared_kind(&turn.settings, kind_of(&turn.name)).map(|it| it.removed_names());
    let removed = removed.unwrap_or_default();
    // A row that cannot be read differs from all values.
    let present = found.rows.first().map(|(key, stored)| {
        let read = (collection.read)(split_row_key(key).unwrap_or_default().1, stored, removed);
        read.ok().and_then(|(row, _)| encode_named(&*row, None)).unwrap_or_default()
    });
    if let Some(outcome) = obstacle(put, line, value, present.as_deref()) {
        return Ok(outcome);
    }
    turn.rows.write_counted(RowUpdate::Put { key, value: value.stored() });
    Ok(LineOutcome::Written)
}
