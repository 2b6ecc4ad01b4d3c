//! The order and the bytes of the records in a snapshot.
//!
//! A record is its name and its value, each behind its length as a `u32`. A value that expires begins with a mark and the log time.

use std::io::{self, BufRead};
use std::num::NonZeroU64;

use crate::address::stable_hash;
use crate::services::entities::persistence::framing::{invalid, read_part, write_part};
use crate::services::entities::persistence::record::{EntityRecord, take_part};

/// Records are sorted by bucket, then by name. The offsets of feeds depend on this order.
pub(super) const BUCKETS: usize = 64;
/// A segment of a feed ends with the entry that takes it to this size. Each read goes through one from its start.
pub(crate) const SEGMENT_BYTES: u64 = 16 << 10;
/// A name above this was never written by us.
const NAME_BYTES_MAX: u32 = 64 << 10;
/// A record above this was never written by us: it holds one state and the events until the next one.
const RECORD_BYTES_MAX: u32 = 1 << 30;
/// No state has this length.
const EXPIRES: [u8; 4] = (u32::MAX - 1).to_le_bytes();

/// The log time in nanoseconds from which a record is absent, if there is one.
pub(crate) type RecordExpiry = Option<NonZeroU64>;

/// A record in a snapshot.
#[derive(Clone, Copy)]
pub(crate) struct TableRow<'a> {
    pub(crate) name: &'a str,
    pub(crate) expiry: RecordExpiry,
    /// As [`EntityRecord::bytes`] gives them.
    pub(crate) parts: &'a [u8],
}

/// Gives a name its bucket and its place in a filter.
#[derive(Clone, Copy)]
pub(super) struct NameHash(pub(super) u64);

impl NameHash {
    pub(super) const fn of(name: &str) -> Self {
        Self(stable_hash(name.as_bytes()))
    }

    pub(super) const fn bucket(self) -> usize {
        self.0 as usize % BUCKETS
    }
}

impl<'a> TableRow<'a> {
    /// Takes the first row from `rest`.
    pub(super) fn take(rest: &mut &'a [u8]) -> io::Result<Self> {
        let mut take = || {
            let (name, value) = (std::str::from_utf8(take_part(rest)?).ok()?, take_part(rest)?);
            let Some(value) = value.strip_prefix(&EXPIRES) else {
                return Some(Self { name, expiry: None, parts: value });
            };
            let (expiry, parts) = value.split_first_chunk()?;
            Some(Self { name, expiry: NonZeroU64::new(u64::from_le_bytes(*expiry)), parts })
        };
        take().ok_or_else(|| invalid("a malformed record"))
    }

    /// The row with this name.
    pub(super) fn find(mut rows: &'a [u8], name: &str) -> io::Result<Option<Self>> {
        while !rows.is_empty() {
            let mut row = rows;
            let (found, _) = take_part(&mut rows)
                .zip(take_part(&mut rows))
                .ok_or_else(|| invalid("a malformed record"))?;
            if found == name.as_bytes() {
                return Self::take(&mut row).map(Some);
            }
        }
        Ok(None)
    }

    /// Reads the next `count` rows, each with its length. Only one that crosses the end of the reader's buffer is copied.
    pub(super) fn read_each(
        reader: &mut dyn BufRead,
        count: u32,
        visit: &mut dyn FnMut(TableRow<'_>, usize) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut check = |row: TableRow<'_>, length| {
            EntityRecord::check(row.parts).ok_or_else(|| invalid("a malformed record"))?;
            visit(row, length)
        };
        for _ in 0..count {
            let buffered = reader.fill_buf()?;
            let mut rest = buffered;
            if let Ok(row) = TableRow::take(&mut rest) {
                let length = buffered.len() - rest.len();
                check(row, length)?;
                reader.consume(length);
            } else {
                let mut copy = Vec::new();
                read_part(reader, NAME_BYTES_MAX, &mut copy)?;
                read_part(reader, RECORD_BYTES_MAX, &mut copy)?;
                check(TableRow::take(&mut &copy[..])?, copy.len())?;
            }
        }
        Ok(())
    }

    /// Whether it is a segment of a feed that takes no more entries. The length of its state does not count.
    pub(super) fn is_full_segment(self) -> bool {
        self.parts.len() as u64 >= 4 + SEGMENT_BYTES && self.name.starts_with("#:f/")
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) -> io::Result<()> {
        write_part(out, &[self.name.as_bytes()])?;
        match self.expiry {
            Some(expiry) => write_part(out, &[&EXPIRES, &expiry.get().to_le_bytes(), self.parts]),
            None => write_part(out, &[self.parts]),
        }
    }

    pub(crate) fn record(self) -> io::Result<EntityRecord> {
        EntityRecord::from_bytes(self.parts.to_vec()).ok_or_else(|| invalid("a malformed record"))
    }
}

/// Compares as the order of records does.
pub(crate) fn rank_of(name: String) -> (usize, String) {
    (bucket_of(&name), name)
}

pub(crate) fn bucket_of(name: &str) -> usize {
    NameHash::of(name).bucket()
}

/// Whether memory always has the record, because entries or the start of a tenure read it: those of feeds and their offsets,
/// the marks of paused and runnable workflows and of far reminders, and erasures. Its value may be paged out.
pub(super) const fn is_pinned(name: &str) -> bool {
    matches!(name.as_bytes(), [b'#', b':', b'f' | b'o' | b'p' | b'r' | b't' | b'x', ..])
}

pub(super) fn is_expired(expiry: RecordExpiry, now: u64) -> bool {
    expiry.is_some_and(|expiry| expiry.get() <= now)
}
