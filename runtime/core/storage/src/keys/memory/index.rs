//! The position of each key's newest record, and the live bytes of each segment.

use std::collections::BTreeMap;
use std::ops::Bound;

use synod_wire::address::MachineId;

use super::tree::{KeyTree, ValuePlace};
use crate::keys::record::{KeyRecord, RecordAction, RecordPlace};
use crate::keys::segment::KeysSegment;

/// What the index has to know of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordSummary<'a> {
    pub(crate) action: RecordAction,
    pub(crate) machine: MachineId,
    pub(crate) key: &'a [u8],
    pub(crate) place: RecordPlace,
    /// The length of its value.
    pub(crate) length: u32,
    /// Before which place it deletes, if it does.
    pub(crate) before: RecordPlace,
}

/// All machines' keys, and the segments.
#[derive(Default)]
pub(crate) struct KeyIndex {
    machines: BTreeMap<MachineId, KeyTree>,
    pub(crate) segments: BTreeMap<u32, KeysSegment>,
}

/// Bytes that are of no use any more, by segment.
type Freed = BTreeMap<u32, u64>;

impl<'a> RecordSummary<'a> {
    pub(crate) fn of(record: &KeyRecord<'a>, place: RecordPlace) -> Self {
        let KeyRecord { action, machine, key, value, .. } = *record;
        let length = u32::try_from(value.len()).expect("a value's length is 32 bits");
        Self { action, machine, key, place, length, before: record.deletes_before(place) }
    }

    fn size(&self) -> u64 {
        KeyRecord::size(self.key.len(), self.length as usize)
    }
}

impl KeyIndex {
    pub(crate) fn find(&self, machine: MachineId, key: &[u8]) -> Option<ValuePlace> {
        self.machines.get(&machine)?.find(key)
    }

    /// The number of keys of a machine.
    pub(crate) fn len(&self, machine: MachineId) -> usize {
        self.machines.get(&machine).map_or(0, KeyTree::len)
    }

    /// The number of all keys.
    pub(crate) fn total(&self) -> usize {
        self.machines.values().map(KeyTree::len).sum()
    }

    /// The keys of a machine from a bound on, in order.
    pub(crate) fn from<'a>(
        &'a self,
        machine: MachineId,
        from: Bound<&[u8]>,
    ) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let tree = self.machines.get(&machine);
        tree.map(|tree| tree.from(from).map(|(key, _)| key)).into_iter().flatten()
    }

    /// Takes a record up. Records come in the order of their places.
    pub(crate) fn apply(&mut self, trace: &RecordSummary<'_>) {
        let end = trace.place.offset + trace.size() as u32;
        let segment = self.segment(trace.place);
        segment.length = segment.length.max(end);
        match trace.action {
            RecordAction::Put => {
                let value = ValuePlace { record: trace.place, length: trace.length };
                let earlier = self.machines.entry(trace.machine).or_default().insert(trace.key, value);
                self.segment(trace.place).live += trace.size();
                self.release(trace.key, earlier);
            }
            RecordAction::Delete => {
                self.segment(trace.place).tombstones += trace.size();
                if self.find(trace.machine, trace.key).is_some_and(|value| value.record < trace.before) {
                    self.delete(trace.machine, trace.key);
                }
            }
            RecordAction::Remove => {
                self.segment(trace.place).tombstones += trace.size();
                if let Some(tree) = self.take(trace.machine) {
                    let (rest, freed) = sort_out(&tree, trace.before);
                    self.give_back(trace.machine, rest, &freed);
                }
            }
            RecordAction::Mark | RecordAction::Retire => {}
        }
    }

    /// Takes all keys of a machine out. What they occupied counts as live until [`Self::give_back`].
    pub(crate) fn take(&mut self, machine: MachineId) -> Option<KeyTree> {
        self.machines.remove(&machine)
    }

    /// Puts the keys back that a removal left, and says what the others occupied.
    pub(crate) fn give_back(&mut self, machine: MachineId, rest: KeyTree, freed: &Freed) {
        if rest.len() > 0 {
            self.machines.insert(machine, rest);
        }
        for (segment, bytes) in freed {
            if let Some(segment) = self.segments.get_mut(segment) {
                segment.live -= bytes;
            }
        }
    }

    fn delete(&mut self, machine: MachineId, key: &[u8]) {
        let Some(tree) = self.machines.get_mut(&machine) else { return };
        let earlier = tree.remove(key);
        if tree.len() == 0 {
            self.machines.remove(&machine);
        }
        self.release(key, earlier);
    }

    fn release(&mut self, key: &[u8], earlier: Option<ValuePlace>) {
        if let Some(value) = earlier {
            self.segment(value.record).live -= value.record_bytes(key);
        }
    }

    fn segment(&mut self, place: RecordPlace) -> &mut KeysSegment {
        self.segments.get_mut(&place.segment).expect("a segment stays as long as the index leads to it")
    }
}

/// The keys of a tree that were written at `before` or later, and what the others occupy.
pub(crate) fn sort_out(tree: &KeyTree, before: RecordPlace) -> (KeyTree, Freed) {
    let (mut rest, mut freed) = (KeyTree::default(), Freed::new());
    for (key, value) in tree.from(Bound::Unbounded) {
        if value.record < before {
            *freed.entry(value.record.segment).or_default() += value.record_bytes(key);
        } else {
            rest.insert(key, value);
        }
    }
    (rest, freed)
}
