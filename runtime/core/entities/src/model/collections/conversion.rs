//! Moves an entity's rows from an earlier collection into the one that replaces it, a page at a time.
//!
//! A page removes and adds its rows together. So each row is in one of the two, and no progress is stored.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use synod_actors::entity_name::kind_of;

use crate::model::collections::compatibility::{check_collections, check_key, mark_key};
use crate::model::collections::stored_form::{fault, row_key};
use crate::model::entity::EntityTurn;
use crate::model::stored_schema::collection_marks::CollectionMark;
use crate::model::stored_schema::declared::{ConversionStep, DeclaredKind};
use crate::model::turn_failure::{TurnRefusal, Unhandled};
use crate::model::turn_rows::{RowFault, TurnRows};
use crate::persistence::change::{RowUpdate, ShardChange};
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::RowSpan;
use crate::persistence::rows::scan::RowScan;

const PAGE_ROWS_MAX: usize = 256;
const PAGE_BYTES_MAX: usize = 256 << 10;
pub(crate) const SAME_KEY: &str = "gives two rows the same key";

/// Whether an entity may still have rows in an earlier collection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConversionProgress {
    Partial,
    Complete,
}

/// Adds the next page to the turn's changes. Only a page of one row exceeds `bytes_max`.
pub(crate) fn convert_page(turn: &mut EntityTurn, bytes_max: usize) -> Result<ConversionProgress, RowFault> {
    let settings = turn.settings.clone();
    let steps = DeclaredKind::conversions_of(&settings, kind_of(&turn.name));
    let bytes_max = bytes_max.min(PAGE_BYTES_MAX);
    for (at, step) in steps.iter().enumerate() {
        let prefix = row_key(&turn.name, step.source.name, &[]);
        let scan =
            RowScan { rows_max: PAGE_ROWS_MAX, bytes_max, ..RowScan::all(RowSpan::of_prefix(&prefix)) };
        let found = turn.rows.scan(&scan).map_err(|why| (why, None))?;
        if found.rows.is_empty() {
            continue;
        }
        let moved = put_converted(turn, step, &found.rows, bytes_max)?;
        if found.is_full || moved < found.rows.len() {
            for (key, _) in found.rows.into_iter().take(moved) {
                turn.rows.write(RowUpdate::Remove(key));
            }
            return Ok(ConversionProgress::Partial);
        }
        // Later scans skip the tombstones of all pages at once.
        turn.rows.write(RowUpdate::Clear(prefix));
        if at + 1 < steps.len() {
            return Ok(ConversionProgress::Partial);
        }
    }
    Ok(ConversionProgress::Complete)
}

/// Adds all pages, for a turn that never waits for the disk.
pub(crate) fn convert_all(turn: &mut EntityTurn) -> Result<(), RowFault> {
    while convert_page(turn, usize::MAX)? == ConversionProgress::Partial {}
    Ok(())
}

/// The changes of the pages. By their mark, an earlier program refuses the entity.
pub(crate) fn conversion_changes(rows: TurnRows) -> Vec<ShardChange> {
    let mut changes = Vec::from_iter(rows.changes.into_iter().map(ShardChange::Row));
    changes.extend(rows.new_marks.iter().map(CollectionMark::change));
    changes
}

/// The new key and value of one row. It writes nothing.
pub(crate) fn converted_row(
    turn: &mut EntityTurn,
    step: &ConversionStep,
    row: &SortedRow,
) -> Result<SortedRow, RowFault> {
    let ran = catch_unwind(AssertUnwindSafe(|| (step.conversion.convert_row)(step, &mut *turn, row)));
    let converted = ran.map_err(|_| refusal(step, "panics"))??;
    if turn.rows.partly_read(&row.0).is_some() {
        return Err(refusal(step, "would lose a stored field that its type and Entity::REMOVED lack"));
    }
    Ok(converted)
}

/// Gives how many of the first rows it has converted.
fn put_converted(
    turn: &mut EntityTurn,
    step: &ConversionStep,
    rows: &[SortedRow],
    bytes_max: usize,
) -> Result<usize, RowFault> {
    // Otherwise both programs would refuse the entity, each for the other's collection.
    check_collections(turn).map_err(|failed| (failed.why, failed.reason))?;
    check_key(turn, step.source.name, step.source.key)?;
    mark_key(turn, step.target.name, step.target.key)?;
    let (mut converted, mut bytes) = (BTreeMap::new(), 0);
    for row in rows {
        let (key, value) = converted_row(turn, step, row)?;
        bytes += RowUpdate::Remove(row.0.clone()).size();
        bytes += RowUpdate::Put { key: key.clone(), value: value.clone() }.size();
        if bytes > bytes_max && !converted.is_empty() {
            break;
        }
        if converted.insert(key, value).is_some() {
            return Err(refusal(step, SAME_KEY));
        }
    }
    // It goes on after a miss, so that one read of the disk fetches the blocks of all keys.
    let mut is_paged = false;
    for key in converted.keys() {
        match turn.rows.scan(&RowScan::of_key(key)) {
            Ok(found) if found.rows.is_empty() => {}
            Ok(_) => return Err(refusal(step, SAME_KEY)),
            Err(_) => is_paged = true,
        }
    }
    if is_paged {
        return Err((Unhandled::Paged, None));
    }
    let count = converted.len();
    converted.into_iter().for_each(|(key, value)| turn.rows.write(RowUpdate::Put { key, value }));
    Ok(count)
}

fn refusal(step: &ConversionStep, what: &str) -> RowFault {
    let reason = format!(
        "the conversion from {:?} {what}: no row is lost, so mend it and deploy again",
        step.source.name
    );
    fault(step.target.name, TurnRefusal::Unreadable, &reason)
}
