//! Adds the rows of an entity's indexes to the changes of its turn.
//!
//! The old keys come from the stored list, never from the old state. So a turn leaves the right rows whichever program wrote before.
//! After that, an awake entity keeps a hash of its lists, and a turn with the same keys does not read them.

use std::any::Any;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::io;

use synod_actors::entity_name::kind_of;

use crate::features::indexes::layout::{IndexRows, is_left_out};
use crate::features::shard_turn::ShardTurn;
use crate::model::kinds::index_definition::IndexDefinition;
use crate::model::row_access::state_change;
use crate::model::turn_failure::{Failed, Unhandled};
use crate::model::turn_rows::TurnRows;
use crate::persistence::change::ShardChange;
use crate::persistence::rows::keys::{RowSpace, RowSpan};
use crate::persistence::rows::scan::{RowScan, RowView, ScannedRows};

/// The indexes of an entity's kind.
#[derive(Clone, Copy)]
pub(crate) struct TurnIndexes<'a> {
    pub(crate) definitions: &'a [IndexDefinition],
    /// Without it, each turn that changes the state reads the lists.
    pub(crate) hasher: Option<&'a RandomState>,
}

impl TurnIndexes<'_> {
    /// As [`index_turn`]. `known` is the hash of the entity's stored lists, if an earlier turn has compared or written them.
    ///
    /// A hash of the state at a wake would not do, because a check leaves the lists of an entity that cannot wake as they are.
    pub(crate) fn update(
        self,
        entity: &str,
        state: &dyn Any,
        rows: Option<&TurnRows>,
        known: &mut Option<u64>,
        changes: &mut Vec<ShardChange>,
    ) -> Result<(), Failed> {
        if self.definitions.is_empty() {
            return Ok(());
        }
        let Some(exists) = exists_after(entity, changes) else { return Ok(()) };
        let hash = exists.then(|| self.hash_of(state)).flatten();
        if hash.is_none() || hash != *known {
            index_turn(self.definitions, entity, state, rows, changes)?;
        }
        *known = hash;
        Ok(())
    }

    /// `None` if an index gives no keys for this state.
    fn hash_of(self, state: &dyn Any) -> Option<u64> {
        let mut hasher = self.hasher?.build_hasher();
        for index in self.definitions {
            index.keys_of(state).ok()?.hash(&mut hasher);
        }
        Some(hasher.finish())
    }
}

/// `state` is that after the turn. `rows` is `None` if the entity had no record before it, and so no keys.
pub(crate) fn index_turn(
    indexes: &[IndexDefinition],
    entity: &str,
    state: &dyn Any,
    rows: Option<&TurnRows>,
    changes: &mut Vec<ShardChange>,
) -> Result<(), Failed> {
    if indexes.is_empty() {
        return Ok(());
    }
    let Some(exists) = exists_after(entity, changes) else { return Ok(()) };
    let mut result = Ok(());
    for index in indexes {
        let keys = if exists { index.stored_keys_of(entity, state) } else { Ok(Vec::new()) };
        let index = IndexRows { kind: kind_of(entity), name: index.name };
        match rows.map(|rows| rows.scan(&RowScan::of_key(&index.list(entity)))).transpose() {
            Ok(stored) => match (keys, list_in(&stored.unwrap_or_default())) {
                (Ok(keys), stored) => changes.extend(index.replace(entity, stored, &keys)),
                // Its state gave no keys before this turn either.
                (Err(_), stored) if is_left_out(stored) => {}
                (Err((cause, reason)), _) => return Err(Failed::at_limit(cause, reason)),
            },
            // The further scans let one read fetch the lists of all indexes.
            Err(why) => result = Err(Failed { why, is_torn: true, reason: None }),
        }
    }
    result
}

/// The changes that take an entity out of all indexes. It runs no code of the program.
pub(crate) fn index_removal(turn: &mut dyn ShardTurn, entity: &str) -> Result<Vec<ShardChange>, Unhandled> {
    let (kind, mut changes) = (kind_of(entity), Vec::new());
    for name in Vec::from_iter(turn.shard().kinds.indexes(kind).iter().map(|index| index.name)) {
        let index = IndexRows { kind, name };
        let stored = turn.scan_rows(&RowScan::of_key(&index.list(entity)));
        let stored = stored.map_err(|unread| turn.want_rows(entity, unread))?;
        changes.extend(index.replace(entity, list_in(&stored), &[]));
    }
    Ok(changes)
}

/// The same for a shard that does not run, whose heads name the indexes. Blocks.
pub(crate) fn stored_index_removal(rows: &RowView, entity: &str) -> io::Result<Vec<ShardChange>> {
    let mut changes = Vec::new();
    for (head, _) in rows.pinned(&RowSpan::of_prefix(&RowSpace::IndexHeads.key(&[]))) {
        let Some(index) = IndexRows::of_head(&head).filter(|it| it.kind == kind_of(entity)) else { continue };
        let stored = rows.read(&[], &RowScan::of_key(&index.list(entity)))?;
        changes.extend(index.replace(entity, list_in(&stored), &[]));
    }
    Ok(changes)
}

/// Whether the entity has a record after these changes. `None` if they leave its state as it is.
fn exists_after(entity: &str, changes: &[ShardChange]) -> Option<bool> {
    changes.iter().filter_map(state_change).rfind(|(name, _)| *name == entity).map(|(_, exists)| exists)
}

fn list_in(scanned: &ScannedRows) -> &[u8] {
    scanned.rows.first().map_or(&[], |(_, list)| list)
}
