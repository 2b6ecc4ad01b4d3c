//! Cleaning: what is of use in a segment is appended again, then the segment goes.
//!
//! A deletion is of use as long as there is an older segment, which may hold what it deletes. Its copy says where the first one stood, and deletes
//! nothing that was written since. What is removed is said in the newest segment before the file goes, so a file that comes back is ignored.

use std::io;

use parking_lot::Mutex;
use synod_wire::address::MachineId;

use super::progress::Progress;
use crate::keys::appender::{AppendKind, Appender};
use crate::keys::memory::index::RecordSummary;
use crate::keys::memory::view::KeysView;
use crate::keys::moved::Moved;
use crate::keys::record::{KeyRecord, MARK_BYTES, RecordAction, RecordPlace, SegmentSeal};
use crate::keys::segment::{catalog_path, directory, segment_path};
use crate::keys::walk::SegmentWalk;

/// Copies that wait for a sync, at most.
const MOVED_MAX: usize = 1 << 14;

/// A segment that is being cleaned.
pub(crate) struct SegmentCleaning {
    number: u32,
    end: u64,
    walk: SegmentWalk,
}

impl SegmentCleaning {
    /// Begins if there is space for what has to be copied.
    pub(crate) fn begin(
        appender: &mut Appender,
        view: &Mutex<KeysView>,
        number: u32,
    ) -> io::Result<Option<Self>> {
        let (needed, walk, end) = {
            let view = view.lock();
            let Some(segment) = view.index.segments.get(&number) else { return Ok(None) };
            let is_oldest = view.index.segments.keys().next() == Some(&number);
            let end = u64::from(segment.length);
            let seal = SegmentSeal::new(appender.store, number);
            let walk = SegmentWalk::new(&segment.file, seal, number, (u64::from(segment.start), end));
            (segment.to_copy(is_oldest), walk, end)
        };
        let has_room = appender.make_room(view, needed + MARK_BYTES as u64, AppendKind::Copies)?;
        Ok(has_room.then_some(Self { number, end, walk }))
    }

    pub(crate) fn number(&self) -> u32 {
        self.number
    }

    /// Goes through so many bytes of the segment; removes it at its end.
    pub(crate) fn step(
        &mut self,
        appender: &mut Appender,
        view: &Mutex<KeysView>,
        budget: u64,
    ) -> io::Result<Progress> {
        let upto = self.end.min(self.walk.offset() + budget);
        while self.walk.offset() < upto {
            // What cannot be read stays where it is: only what is whole is copied.
            let Ok(Some((record, place))) = self.walk.next() else { return Ok(Progress::Unreadable) };
            let Some(before) = needed(&view.lock(), &record, place) else { continue };
            let first = before.to_bytes();
            let value = if record.action == RecordAction::Put { record.value } else { &first };
            let copy = KeyRecord { closes: true, value, ..record };
            if !appender.make_room(view, KeyRecord::size(copy.key.len(), value.len()), AppendKind::Copies)? {
                return Ok(Progress::NoSpace);
            }
            let to = appender.append(&copy)?;
            let RecordSummary { action, machine, key, length, .. } = RecordSummary::of(&copy, to);
            appender.moved.push(Moved { action, machine, key: key.into(), length, before, from: place, to });
        }
        if appender.moved.len() > MOVED_MAX {
            appender.sync(view)?;
        }
        if self.walk.offset() < self.end { Ok(Progress::Underway) } else { self.retire(appender, view) }
    }

    /// Removes the segment, of which nothing is needed any more.
    fn retire(&self, appender: &mut Appender, view: &Mutex<KeysView>) -> io::Result<Progress> {
        appender.sync(view)?;
        if view.lock().index.segments.get(&self.number).is_none_or(|segment| segment.live > 0) {
            return Ok(Progress::Unreadable);
        }
        if !appender.make_room(view, MARK_BYTES as u64, AppendKind::Copies)? {
            return Ok(Progress::NoSpace);
        }
        let value = self.number.to_le_bytes();
        let machine = MachineId(0);
        appender.append(&KeyRecord {
            action: RecordAction::Retire,
            closes: true,
            machine,
            key: &[],
            value: &value,
        })?;
        appender.sync(view)?;
        let (segment, left) = {
            let segments = &mut view.lock().index.segments;
            (segments.remove(&self.number), segments.len())
        };
        appender.counters.segments.set(left as i64);
        appender.disk.remove(&segment_path(self.number))?;
        if segment.is_some_and(|segment| segment.listed) {
            appender.disk.remove(&catalog_path(self.number))?;
        }
        appender.disk.sync_directory(directory())?;
        appender.counters.reclaimed.inc();
        let end = appender.newest.as_ref().map_or(0, |newest| newest.end);
        appender.reserve(end)?;
        Ok(Progress::Done)
    }
}

/// Whether a record is of use elsewhere when its segment goes, and before which place it deletes.
fn needed(view: &KeysView, record: &KeyRecord<'_>, place: RecordPlace) -> Option<RecordPlace> {
    let found = view.index.find(record.machine, record.key);
    let before = record.deletes_before(place);
    let mut older =
        view.index.segments.range(..=before.segment).filter(|(number, _)| **number != place.segment);
    let is_needed = match record.action {
        RecordAction::Put => found.is_some_and(|value| value.record == place),
        RecordAction::Delete => found.is_none() && older.next().is_some(),
        RecordAction::Remove => older.next().is_some(),
        RecordAction::Mark | RecordAction::Retire => false,
    };
    is_needed.then_some(before)
}
