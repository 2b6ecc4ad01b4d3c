//! The index with the pending changes on top of it, as callers see it. Memory only.

use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;
use synod_wire::address::MachineId;

use super::index::KeyIndex;
use super::pending::{Awaited, PendingChanges};

/// Records by key, as they will be when all that was submitted is durable.
#[derive(Default)]
pub(crate) struct KeysView {
    pub(crate) index: KeyIndex,
    pub(crate) pending: PendingChanges,
}

impl KeysView {
    pub(crate) fn contains(&self, machine: MachineId, key: &[u8]) -> bool {
        match self.pending.find(machine, key) {
            Awaited::Value(_) => true,
            Awaited::Absent => false,
            Awaited::Unchanged => self.index.find(machine, key).is_some(),
        }
    }

    /// Whether a deletion of the key has anything to delete, now or when the changes under way are done.
    pub(crate) fn may_contain(&self, machine: MachineId, key: &[u8]) -> bool {
        self.index.find(machine, key).is_some() || self.pending.writes(machine, key)
    }

    pub(crate) fn len(&self, machine: MachineId) -> usize {
        let is_removed = self.pending.removes(machine);
        let stored = if is_removed { 0 } else { self.index.len(machine) };
        let changes = self.pending.from(machine, Bound::Unbounded);
        changes.fold(stored, |count, (key, will_be)| {
            let is = !is_removed && self.index.find(machine, key).is_some();
            count + usize::from(will_be) - usize::from(is)
        })
    }

    /// The first keys of a machine after `after` that begin with `prefix`, in order.
    pub(crate) fn scan(
        &self,
        machine: MachineId,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Vec<Bytes> {
        let from = match after {
            Some(after) if after >= prefix => Bound::Excluded(after),
            Some(_) | None => Bound::Included(prefix),
        };
        let stored = (!self.pending.removes(machine)).then(|| self.index.from(machine, from));
        let stored = stored.into_iter().flatten().take_while(|key| key.starts_with(prefix)).peekable();
        let changing = self.pending.from(machine, from).take_while(|(key, _)| key.starts_with(prefix));
        merged(stored, changing.peekable()).take(limit).map(Bytes::copy_from_slice).collect()
    }
}

/// Joins two ordered rows of keys. What changes counts more than what is stored.
fn merged<'a>(
    mut stored: Peekable<impl Iterator<Item = &'a [u8]>>,
    mut changing: Peekable<impl Iterator<Item = (&'a [u8], bool)>>,
) -> impl Iterator<Item = &'a [u8]> {
    std::iter::from_fn(move || {
        loop {
            match (stored.peek(), changing.peek()) {
                (Some(&key), Some(&(change, _))) if key < change => return stored.next(),
                (_, None) => return stored.next(),
                (same, Some(&(change, will_be))) => {
                    if same == Some(&change) {
                        stored.next();
                    }
                    changing.next();
                    if will_be {
                        return Some(change);
                    }
                }
            }
        }
    })
}
