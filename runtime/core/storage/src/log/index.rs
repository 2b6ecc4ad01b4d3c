//! The index of the live records.
//!
//! Holds no bodies. The same steps are taken when a record is appended and when it is found again, in the same order.

use std::collections::BTreeMap;

use synod_wire::address::MachineId;

use crate::log::cells::Cells;
use crate::log::entries::Entries;
use crate::log::record::{LogRecord, LogRecordKind};
use crate::log::slot::RecordSlot;

/// What is of use of one machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct MachineIndex {
    pub(crate) cells: Cells,
    pub(crate) entries: Entries,
    /// The last entry compacted away, and the record that says so.
    pub(crate) compacted: Option<(u64, RecordSlot)>,
}

/// What is of use of all machines.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    machines: BTreeMap<MachineId, MachineIndex>,
    live: BTreeMap<u64, u64>,
}

impl MachineIndex {
    pub(crate) fn compacted_upto(&self) -> u64 {
        self.compacted.map_or(0, |(upto, _)| upto)
    }

    /// The index of the last entry, or of the last one compacted away when there is none.
    pub(crate) fn last(&self) -> u64 {
        self.entries.last().unwrap_or(self.compacted_upto())
    }

    fn slots(&self) -> impl Iterator<Item = (LogRecordKind, u64, RecordSlot)> {
        let cells = self.cells.iter().map(|(key, slot)| (LogRecordKind::Cell, key, slot));
        let entries = self.entries.iter().map(|(index, slot)| (LogRecordKind::Copy, index, slot));
        let compacted = self.compacted.iter().map(|&(upto, slot)| (LogRecordKind::Compact, upto, slot));
        compacted.chain(cells).chain(entries)
    }
}

impl Index {
    /// Takes a record into account; `dropped` hears of every slot that is of no use any more, its own perhaps.
    pub(crate) fn apply(
        &mut self,
        record: &LogRecord,
        slot: RecordSlot,
        dropped: &mut dyn FnMut(RecordSlot),
    ) {
        let place = record.place;
        let mut gone = Vec::new();
        let machine = match record.kind {
            LogRecordKind::Mark | LogRecordKind::End => return dropped(slot),
            LogRecordKind::Forget => {
                gone.push(slot);
                if let Some(machine) = self.machines.remove(&record.machine) {
                    gone.extend(machine.slots().map(|(_, _, slot)| slot));
                }
                return self.forget(gone, slot, dropped);
            }
            LogRecordKind::Entry
            | LogRecordKind::Copy
            | LogRecordKind::Cell
            | LogRecordKind::Truncate
            | LogRecordKind::Compact => self.machines.entry(record.machine).or_default(),
        };
        match record.kind {
            LogRecordKind::Entry => {
                gone.extend(machine.entries.take_from(place));
                machine.entries.insert(place, slot);
            }
            LogRecordKind::Copy => gone.extend(machine.entries.insert(place, slot)),
            LogRecordKind::Cell => gone.extend(machine.cells.insert(place, slot)),
            LogRecordKind::Truncate => {
                gone.push(slot);
                gone.extend(machine.entries.take_from(place));
            }
            LogRecordKind::Compact if place < machine.compacted_upto() => gone.push(slot),
            LogRecordKind::Compact => {
                gone.extend(machine.entries.take_upto(place));
                gone.extend(machine.compacted.replace((place, slot)).map(|(_, slot)| slot));
            }
            LogRecordKind::Forget | LogRecordKind::Mark | LogRecordKind::End => {}
        }
        self.forget(gone, slot, dropped);
    }

    pub(crate) fn machine(&self, machine: MachineId) -> Option<&MachineIndex> {
        self.machines.get(&machine)
    }

    pub(crate) fn machines(&self) -> impl Iterator<Item = (MachineId, &MachineIndex)> {
        self.machines.iter().map(|(&id, machine)| (id, machine))
    }

    /// The bytes of records in a segment that are of use.
    pub(crate) fn live_in(&self, segment: u64) -> u64 {
        self.live.get(&segment).copied().unwrap_or(0)
    }

    /// The first segment with a record that is of use.
    pub(crate) fn oldest_of_use(&self) -> Option<u64> {
        self.live.first_key_value().map(|(&segment, _)| segment)
    }

    /// The bytes of all records that are of use.
    pub(crate) fn live(&self) -> u64 {
        self.live.values().sum()
    }

    /// The bytes of the largest record that is of use.
    pub(crate) fn largest(&self) -> u64 {
        let slots = self.machines.values().flat_map(MachineIndex::slots);
        slots.map(|(_, _, slot)| slot.size()).max().unwrap_or(0)
    }

    /// The records of use in a segment, as what they would be appended again.
    pub(crate) fn in_segment(&self, segment: u64) -> Vec<(MachineId, LogRecordKind, u64, RecordSlot)> {
        let all = self.machines.iter().flat_map(|(&id, machine)| {
            machine.slots().map(move |(kind, place, slot)| (id, kind, place, slot))
        });
        all.filter(|(_, _, _, slot)| slot.segment == segment).collect()
    }

    /// Whether the record at `slot` is still the one of use for its place.
    pub(crate) fn is_live(
        &self,
        machine: MachineId,
        kind: LogRecordKind,
        place: u64,
        slot: RecordSlot,
    ) -> bool {
        let Some(machine) = self.machines.get(&machine) else { return false };
        match kind {
            LogRecordKind::Entry | LogRecordKind::Copy => machine.entries.get(place) == Some(slot),
            LogRecordKind::Cell => machine.cells.get(place) == Some(slot),
            LogRecordKind::Compact => machine.compacted == Some((place, slot)),
            LogRecordKind::Truncate | LogRecordKind::Forget | LogRecordKind::Mark | LogRecordKind::End => {
                false
            }
        }
    }

    /// Accounts for a slot that came and for those that went.
    fn forget(&mut self, gone: Vec<RecordSlot>, came: RecordSlot, dropped: &mut dyn FnMut(RecordSlot)) {
        *self.live.entry(came.segment).or_default() += came.size();
        for slot in gone {
            if let Some(live) = self.live.get_mut(&slot.segment) {
                *live -= slot.size();
                if *live == 0 {
                    self.live.remove(&slot.segment);
                }
            }
            dropped(slot);
        }
    }
}
