//! The newest segment, and the one place where it is appended to.
//!
//! Only jobs of the writer touch it, one after another. An error of any method here is final.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_protocols::StoreId;
use synod_wire::address::MachineId;

use crate::disk::{Disk, DiskFile};
use crate::keys::counters::KeysCounters;
use crate::keys::memory::view::KeysView;
use crate::keys::moved::Moved;
use crate::keys::options::KeysOptions;
use crate::keys::record::{KeyRecord, MARK_BYTES, RecordAction, RecordPlace, SegmentSeal};
use crate::keys::watermark::{Flush, Watermark};

/// Records are written as soon as so many bytes of them wait.
const BUFFER_BYTES: usize = 1 << 20;
/// Keep no more memory than this between writes.
const BUFFER_KEPT: usize = 64 << 10;

/// What appends to the store.
pub(crate) struct Appender {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) options: KeysOptions,
    pub(crate) counters: KeysCounters,
    pub(crate) store: StoreId,
    /// The newest segment; none before the first write.
    pub(crate) newest: Option<Newest>,
    /// Records that are appended and not written: those that end at the newest segment's end.
    pub(crate) buffer: Vec<u8>,
    /// How many bytes were appended so far.
    pub(crate) appended: u64,
    /// Records that cleaning has appended again since the last sync.
    pub(crate) moved: Vec<Moved>,
    /// Whether there was less space than wanted when some was last reserved.
    pub(crate) short_of_space: bool,
}

/// The segment that grows.
pub(crate) struct Newest {
    pub(crate) number: u32,
    pub(crate) file: Arc<dyn DiskFile>,
    /// Where its first record is.
    pub(crate) start: u64,
    /// Where the next record goes.
    pub(crate) end: u64,
    /// Up to where the file has room.
    pub(crate) reserved: u64,
    /// Up to where everything is durable.
    pub(crate) durable: u64,
    /// Up to where a mark says so.
    pub(crate) said: u64,
}

/// What is appended. Each kind leaves the room of those behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendKind {
    Values,
    Deletions,
    /// What cleaning appends again.
    Copies,
}

impl Appender {
    /// Appends a record for which there is room, and gives its place.
    pub(crate) fn append(&mut self, record: &KeyRecord<'_>) -> io::Result<RecordPlace> {
        let newest = self.newest.as_mut().expect("room was made in a segment");
        let place = RecordPlace { segment: newest.number, offset: offset(newest.end) };
        record.encode(SegmentSeal::new(self.store, place.segment), place.offset, &mut self.buffer);
        let size = KeyRecord::size(record.key.len(), record.value.len());
        newest.end += size;
        self.appended += size;
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(place)
    }

    /// Appends a mark if there is something durable of which none speaks, and room; false otherwise.
    pub(crate) fn mark(&mut self) -> io::Result<bool> {
        let end = self.newest.as_ref().map_or(0, |newest| newest.end + MARK_BYTES as u64);
        let upto = end + self.kept(AppendKind::Values, end);
        let Some(newest) = &mut self.newest else { return Ok(false) };
        let wanted = newest.durable > newest.said && upto <= newest.reserved;
        if wanted {
            newest.said = newest.durable;
            let value = offset(newest.durable).to_le_bytes();
            let machine = MachineId(0);
            self.append(&KeyRecord {
                action: RecordAction::Mark,
                closes: true,
                machine,
                key: &[],
                value: &value,
            })?;
        }
        Ok(wanted)
    }

    /// Notes outside the segments what is durable. A failure leaves the earlier watermark or none, and both are true.
    pub(crate) fn write_watermark(&self, flush: Flush) {
        let Some(newest) = &self.newest else { return };
        let end = RecordPlace { segment: newest.number, offset: offset(newest.durable) };
        if let Err(error) = (Watermark { store: self.store, end }).write(&*self.disk, flush) {
            tracing::debug!(%error, "the watermark of the keyed store was not written");
        }
    }

    /// Writes what is appended, with one write.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        if let Some(newest) = &self.newest
            && !self.buffer.is_empty()
        {
            newest.file.write_at(newest.end - self.buffer.len() as u64, &self.buffer)?;
            self.counters.bytes.inc_by(self.buffer.len() as u64);
            self.buffer.clear();
            self.buffer.shrink_to(BUFFER_KEPT);
        }
        Ok(())
    }

    /// Makes everything appended durable, and lets the index lead to what was moved.
    pub(crate) fn sync(&mut self, view: &Mutex<KeysView>) -> io::Result<()> {
        self.flush()?;
        if let Some(newest) = &mut self.newest
            && newest.durable < newest.end
        {
            newest.file.sync()?;
            self.counters.syncs.inc();
            newest.durable = newest.end;
        }
        if !self.moved.is_empty() {
            let mut view = view.lock();
            std::mem::take(&mut self.moved).iter().for_each(|moved| moved.take_effect(&mut view));
        }
        Ok(())
    }
}

/// An offset in a segment, which is shorter than 4 GiB.
pub(crate) fn offset(end: u64) -> u32 {
    u32::try_from(end).expect("room is made below 4 GiB")
}
