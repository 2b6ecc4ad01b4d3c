//! The bytes of a record.
//!
//! Checksum `u32`, value length `u32`, key length `u16`, kind `u8`, 1 for the last record of a write `u8`, machine `u64`, key, value; all
//! little-endian. The checksum (CRC-32C) covers everything behind it and begins with the record's [`Seal`] and offset, so that a record
//! which turns up anywhere else does not verify.

use synod_protocols::StoreId;
use synod_wire::address::MachineId;

use crate::keys::options::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

/// The size of a record without key and value.
pub(crate) const RECORD_HEADER: usize = 20;
/// The size of a mark.
pub(crate) const MARK_BYTES: usize = RECORD_HEADER + 4;

/// What a record does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordAction {
    /// Gives a key its value.
    Put = 1,
    /// Deletes a key: a tombstone. Its value is empty, or the place before which it deletes.
    Delete = 2,
    /// Deletes all keys of a machine; as [`RecordAction::Delete`].
    Remove = 3,
    /// Says up to which offset of its segment everything is durable.
    Mark = 4,
    /// Says that a segment is not needed any more.
    Retire = 5,
}

/// Where a record stands. Places are ordered as the records were written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordPlace {
    pub(crate) segment: u32,
    pub(crate) offset: u32,
}

/// A record in its parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyRecord<'a> {
    pub(crate) action: RecordAction,
    /// Whether it is the last one of its write. A write counts whole or not at all.
    pub(crate) closes: bool,
    pub(crate) machine: MachineId,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
}

/// Binds checksums to one segment of one store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentSeal(u32);

impl SegmentSeal {
    pub(crate) fn new(store: StoreId, segment: u32) -> Self {
        Self(crc32c::crc32c_append(crc32c::crc32c(&store.0.to_le_bytes()), &segment.to_le_bytes()))
    }

    fn checksum(self, offset: u32, covered: &[u8]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c_append(self.0, &offset.to_le_bytes()), covered)
    }
}

impl RecordPlace {
    pub(crate) fn to_bytes(self) -> [u8; 8] {
        (u64::from(self.segment) << 32 | u64::from(self.offset)).to_le_bytes()
    }

    pub(crate) fn of_bytes(bytes: [u8; 8]) -> Self {
        let number = u64::from_le_bytes(bytes);
        Self { segment: (number >> 32) as u32, offset: number as u32 }
    }
}

impl<'a> KeyRecord<'a> {
    /// The space of a record.
    pub(crate) fn size(key: usize, value: usize) -> u64 {
        (RECORD_HEADER + key + value) as u64
    }

    /// Appends the record to `out`, to be written at `offset`.
    pub(crate) fn encode(&self, seal: SegmentSeal, offset: u32, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        let value = u32::try_from(self.value.len()).expect("the value's length was checked");
        let key = u16::try_from(self.key.len()).expect("the key's length was checked");
        out.extend_from_slice(&value.to_le_bytes());
        out.extend_from_slice(&key.to_le_bytes());
        out.extend_from_slice(&[self.action as u8, u8::from(self.closes)]);
        out.extend_from_slice(&self.machine.0.to_le_bytes());
        out.extend_from_slice(self.key);
        out.extend_from_slice(self.value);
        let checksum = seal.checksum(offset, &out[start + 4..]);
        out[start..start + 4].copy_from_slice(&checksum.to_le_bytes());
    }

    /// How long the record is whose header this is, if it can be one.
    pub(crate) fn length(header: &[u8; RECORD_HEADER]) -> Option<usize> {
        let (value, key) = lengths(header);
        let possible =
            RecordAction::of(header[10]).is_some() && key <= KEY_BYTES_MAX && value <= VALUE_BYTES_MAX;
        possible.then_some(RECORD_HEADER + key + value)
    }

    /// The record that `bytes` are, if they verify.
    pub(crate) fn decode(bytes: &'a [u8], seal: SegmentSeal, offset: u32) -> Option<Self> {
        let (header, rest) = bytes.split_first_chunk::<RECORD_HEADER>()?;
        let (checksum, covered) = bytes.split_first_chunk()?;
        if Self::length(header)? != bytes.len()
            || seal.checksum(offset, covered) != u32::from_le_bytes(*checksum)
        {
            return None;
        }
        let (key, value) = rest.split_at(lengths(header).1);
        let machine = u64::from_le_bytes(*header.last_chunk().expect("the header ends with eight bytes"));
        let action = RecordAction::of(header[10])?;
        Some(Self { action, closes: header[11] == 1, machine: MachineId(machine), key, value })
    }

    /// Before which place a tombstone at `place` deletes. A copy of one says so, for what was written since stays.
    pub(crate) fn deletes_before(&self, place: RecordPlace) -> RecordPlace {
        match self.action {
            RecordAction::Delete | RecordAction::Remove => {
                self.value.try_into().map_or(place, RecordPlace::of_bytes)
            }
            RecordAction::Put | RecordAction::Mark | RecordAction::Retire => place,
        }
    }

    /// The number that a mark or a retirement says.
    pub(crate) fn number(&self) -> u32 {
        self.value.try_into().map_or(0, u32::from_le_bytes)
    }
}

/// The greatest durable offset of which a mark in `bytes` speaks, wherever it stands; `offset` is where `bytes` begin.
pub(crate) fn greatest_mark(bytes: &[u8], seal: SegmentSeal, offset: u32) -> Option<u32> {
    let marks =
        bytes.windows(MARK_BYTES).enumerate().filter(|(_, window)| window[10] == RecordAction::Mark as u8);
    let found = marks.filter_map(|(at, window)| KeyRecord::decode(window, seal, offset + at as u32));
    found.map(|mark| mark.number()).max()
}

fn lengths(header: &[u8; RECORD_HEADER]) -> (usize, usize) {
    let value = u32::from_le_bytes([header[4], header[5], header[6], header[7]]);
    (value as usize, usize::from(u16::from_le_bytes([header[8], header[9]])))
}

impl RecordAction {
    pub(crate) fn of(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Put,
            2 => Self::Delete,
            3 => Self::Remove,
            4 => Self::Mark,
            5 => Self::Retire,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEAL: SegmentSeal = SegmentSeal(7);

    fn sample() -> (KeyRecord<'static>, Vec<u8>) {
        let record = KeyRecord {
            action: RecordAction::Put,
            closes: true,
            machine: MachineId(9),
            key: b"key",
            value: b"value",
        };
        let mut bytes = Vec::new();
        record.encode(SEAL, 100, &mut bytes);
        (record, bytes)
    }

    #[test]
    fn a_record_comes_back_at_its_place_only() {
        let (record, bytes) = sample();
        assert_eq!(bytes.len() as u64, KeyRecord::size(3, 5));
        assert_eq!(KeyRecord::length(bytes.first_chunk().unwrap()), Some(bytes.len()));
        assert_eq!(KeyRecord::decode(&bytes, SEAL, 100), Some(record));
        assert_eq!(KeyRecord::decode(&bytes, SEAL, 101), None);
        assert_eq!(KeyRecord::decode(&bytes, SegmentSeal::new(StoreId(1), 1), 100), None);
    }

    #[test]
    fn no_flipped_bit_and_no_cut_goes_unnoticed() {
        let (_, bytes) = sample();
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(KeyRecord::decode(&flipped, SEAL, 100), None, "bit {bit}");
        }
        for length in 0..bytes.len() {
            assert_eq!(KeyRecord::decode(&bytes[..length], SEAL, 100), None, "length {length}");
        }
    }

    #[test]
    fn a_mark_is_found_wherever_it_stands() {
        let mut bytes = vec![4; 77];
        for durable in [900_u32, 300] {
            let value = durable.to_le_bytes();
            let mark = KeyRecord {
                action: RecordAction::Mark,
                closes: true,
                machine: MachineId(0),
                key: &[],
                value: &value,
            };
            let offset = 1000 + bytes.len() as u32;
            mark.encode(SEAL, offset, &mut bytes);
            bytes.extend_from_slice(&[0; 31]);
        }
        assert_eq!(greatest_mark(&bytes, SEAL, 1000), Some(900));
        assert_eq!(greatest_mark(&bytes, SEAL, 1001), None);
    }

    #[test]
    fn a_copied_tombstone_deletes_before_the_place_of_the_first_one() {
        let (here, first) =
            (RecordPlace { segment: 9, offset: 1 }, RecordPlace { segment: 3, offset: 1 << 31 });
        let value = first.to_bytes();
        let mut tombstone = KeyRecord {
            action: RecordAction::Delete,
            closes: true,
            machine: MachineId(1),
            key: b"k",
            value: &value,
        };
        assert_eq!(tombstone.deletes_before(here), first);
        tombstone.value = &[];
        assert_eq!(tombstone.deletes_before(here), here);
    }
}
