//! The order and the bytes of the records in a snapshot.
//!
//! A record is its name and its value, each behind its length as a `u32`. A value that expires begins with a mark and the log time.
//! In a run of changes, two other marks precede appended events and tombstones.

use std::borrow::Cow;
use std::io::{self, BufRead};
use std::num::NonZeroU64;

use synod_actors::entity_name::kind_of;
use synod_wire::address::stable_hash;

use crate::persistence::framing::{invalid, read_part, write_part};
use crate::persistence::record::{EntityRecord, take_part};
use crate::persistence::side_records::{FAR_REMINDERS, SideRecord, owning_entity, split_owner};

/// Records are sorted by bucket, then by name. The offsets of feeds depend on this order.
pub(super) const BUCKETS: usize = 64;
/// A segment of a feed ends with the entry that takes it to this size. Each read goes through one from its start.
pub(crate) const SEGMENT_BYTES: u64 = 16 << 10;
/// A name above this was never written by us.
const NAME_BYTES_MAX: u32 = 64 << 10;
/// A record above this was never written by us: it holds one state and the events until the next one.
const RECORD_BYTES_MAX: u32 = 1 << 30;
/// No state has these lengths.
const EXPIRES: [u8; 4] = (u32::MAX - 1).to_le_bytes();
const APPENDS: [u8; 4] = (u32::MAX - 2).to_le_bytes();
const REMOVES: [u8; 4] = (u32::MAX - 3).to_le_bytes();
/// A record without state and events. Appended events follow these bytes.
pub(super) const NO_PARTS: &[u8] = &u32::MAX.to_le_bytes();

/// Precedes the name of an entity that has expired, in its tombstone as an owner.
pub(super) const EXPIRED_OWNERS: &str = "#:z/";

/// The log time in nanoseconds from which a record is absent, if there is one.
pub(crate) type RecordExpiry = Option<NonZeroU64>;

/// What a run does to the record of older runs. The oldest one only puts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordEffect {
    Put,
    Append,
    Remove,
}

/// The rows of one name in adjacent runs, as one.
pub(super) struct JoinedRow<'a> {
    pub(super) effect: RecordEffect,
    pub(super) expiry: RecordExpiry,
    pub(super) parts: Cow<'a, [u8]>,
}

/// A record in a run.
#[derive(Clone, Copy)]
pub(crate) struct TableRow<'a> {
    pub(crate) name: &'a str,
    pub(crate) effect: RecordEffect,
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

impl<'a> JoinedRow<'a> {
    /// Puts the row of the next older run below those so far.
    pub(super) fn add(newer: Option<Self>, older: TableRow<'a>) -> Self {
        let Some(mut joined) = newer else {
            return Self { effect: older.effect, expiry: older.expiry, parts: older.parts.into() };
        };
        if joined.effect == RecordEffect::Append {
            joined.parts = [older.parts, &joined.parts[NO_PARTS.len()..]].concat().into();
            if older.effect != RecordEffect::Append {
                joined.effect = RecordEffect::Put;
            }
        }
        joined
    }
}

impl<'a> TableRow<'a> {
    /// What the tombstone of an owner does to each of its records.
    pub(super) const TOMBSTONE: Self =
        Self { name: "", effect: RecordEffect::Remove, expiry: None, parts: NO_PARTS };

    /// Takes the first row from `rest`.
    pub(super) fn take(rest: &mut &'a [u8]) -> io::Result<Self> {
        let mut take = || {
            let (name, value) = (std::str::from_utf8(take_part(rest)?).ok()?, take_part(rest)?);
            let (effect, expiry, parts) = match value.split_first_chunk::<4>()? {
                (&EXPIRES, rest) => {
                    let (expiry, parts) = rest.split_first_chunk()?;
                    (RecordEffect::Put, NonZeroU64::new(u64::from_le_bytes(*expiry)), parts)
                }
                (&APPENDS, parts) if parts.starts_with(NO_PARTS) => (RecordEffect::Append, None, parts),
                (&REMOVES, []) => (RecordEffect::Remove, None, NO_PARTS),
                _ => (RecordEffect::Put, None, value),
            };
            Some(Self { name, effect, expiry, parts })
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
            // Adjacent names mostly differ in their last byte, and comparing that needs no call.
            if found.last() == name.as_bytes().last() && found == name.as_bytes() {
                return Self::take(&mut row).map(Some);
            }
        }
        Ok(None)
    }

    /// Reads the next `count` rows, each with its length. Only one that crosses the end of the reader's buffer is copied.
    pub(crate) fn read_each(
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

    pub(crate) fn write(self, out: &mut Vec<u8>) -> io::Result<()> {
        write_part(out, &[self.name.as_bytes()])?;
        match (self.effect, self.expiry) {
            (RecordEffect::Put, Some(expiry)) => {
                write_part(out, &[&EXPIRES, &expiry.get().to_le_bytes(), self.parts])
            }
            (RecordEffect::Put, None) => write_part(out, &[self.parts]),
            (RecordEffect::Append, _) => write_part(out, &[&APPENDS, self.parts]),
            (RecordEffect::Remove, _) => write_part(out, &[&REMOVES]),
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
/// the marks of paused and runnable workflows and of far reminders, and the erasures of release 0.4.0. Its value may be paged out.
pub(super) const fn is_pinned(name: &str) -> bool {
    is_pinned_bytes(name.as_bytes())
}

pub(super) const fn is_pinned_bytes(name: &[u8]) -> bool {
    matches!(name, [b'#', b':', b'f' | b'o' | b'p' | b'r' | b't' | b'x', ..])
}

pub(super) fn is_expired(expiry: RecordExpiry, now: u64) -> bool {
    expiry.is_some_and(|expiry| expiry.get() <= now)
}

/// Whether a record of this length is a segment of a feed that takes no more entries. The length of its state does not count.
pub(super) fn is_full_segment(name: &str, length: usize) -> bool {
    length as u64 >= 4 + SEGMENT_BYTES && name.starts_with("#:f/")
}

/// Whether the tombstone of an owner hides this record.
///
/// A tombstone names an erased entity, an expired one, an owner behind the prefix of far reminders, or a kind behind that of used ids.
pub(super) fn has_erased_owner(name: &str, is_erased: &dyn Fn(&str) -> bool) -> bool {
    let Some(entity) = owning_entity(name) else { return false };
    let has_expired = || is_erased(&[EXPIRED_OWNERS, entity].concat());
    let is_erased_under = |prefix: &str, owner: &str| is_erased(&name[..prefix.len() + owner.len()]);
    is_erased(entity)
        || match SideRecord::of(name) {
            None => is_erased_under(FAR_REMINDERS, split_owner(name).0) || has_expired(),
            Some(SideRecord::Open | SideRecord::Ended | SideRecord::Runnable | SideRecord::Paused) => {
                has_expired()
            }
            Some(side @ SideRecord::Uses) => is_erased_under(side.prefix(), kind_of(entity)),
            Some(SideRecord::Answer) => false,
        }
}
