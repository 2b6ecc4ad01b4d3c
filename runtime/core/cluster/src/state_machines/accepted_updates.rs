//! The row that counts the changes of a state machine's `update` that programs have acknowledged.
//!
//! Replicas compare their states only with digests of the same count. So an entry is needed for one start, and cannot hide a later change.

use synod_wire::schema_changes::accepted_changes::{AcceptedChanges, ChangeEntry};
use synod_wire::schema_changes::role::MACHINE_SCHEMA;
use synod_wire::{decode, encode_body};

use crate::kv::{Consistency, Kv, KvError};
use crate::row_requests::ConditionalWrite;
use crate::state_machines::initial_state::INITIAL_STATE_KEYS;

/// The entry that acknowledges the change of `update` after `count` earlier ones.
pub(super) fn next_update_entry(machine: &str, count: u16) -> ChangeEntry {
    ChangeEntry::new(&format!("{MACHINE_SCHEMA}{machine}/update"), &format!("change {count}"))
}

/// The count with the program's own entries, and the write that stores it if they have raised it.
pub(super) async fn count_accepted_updates(
    map: &Kv,
    machine: &str,
    accepted: &AcceptedChanges,
) -> Result<(u16, Option<ConditionalWrite>), KvError> {
    // Under this prefix, a recovery carries the row over.
    let key = format!("{INITIAL_STATE_KEYS}{machine}/updates");
    let row = map.get(&key, Consistency::Linearizable).await?.value;
    let stored: u16 = row.as_ref().and_then(|row| decode(&row.value, usize::MAX).ok()).unwrap_or(0);
    let is_open = |count: &u16| !accepted.contains(&next_update_entry(machine, *count));
    let count = (stored..u16::MAX).find(is_open).unwrap_or(u16::MAX);
    let write = ConditionalWrite { key, before: row.map(|row| row.index), value: encode_body(&count) };
    Ok((count, (count > stored).then_some(write)))
}
