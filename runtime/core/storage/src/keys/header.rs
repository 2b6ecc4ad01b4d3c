//! The header of a segment, which also lists the segments that were in use when it was begun.
//!
//! Magic, version `u32`, checksum `u32`, store `u64`, number `u32`, how many segments are in use `u32`, then the number `u32` and the length
//! `u32` of each; all little-endian. The newest header and the retirements behind it say which files belong to the store.

use std::collections::BTreeMap;

use synod_protocols::StoreId;
use synod_protocols::small_code::CollectMap;

/// The newest format this program reads, and the one it writes.
pub(crate) const VERSION: u32 = 1;
/// The size of a header without the segments that it names.
pub(crate) const HEADER_BASE: usize = 32;

const MAGIC: &[u8; 8] = b"synodkey";
/// The size of what is said of one segment.
const EACH: usize = 8;

/// A segment's header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeysHeader {
    pub(crate) store: StoreId,
    pub(crate) number: u32,
    /// The earlier segments in use, with their lengths.
    pub(crate) others: BTreeMap<u32, u32>,
}

/// Why a header is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeysHeaderFault {
    Garbage,
    Version(u32),
}

impl KeysHeader {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BASE + EACH * self.others.len());
        out.extend_from_slice(MAGIC);
        out.extend_from_slice(&VERSION.to_le_bytes());
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&self.store.0.to_le_bytes());
        let count = u32::try_from(self.others.len()).expect("segments are counted in 32 bits");
        for number in [self.number, count].into_iter().chain(self.others.iter().flat_map(|(&n, &l)| [n, l])) {
            out.extend_from_slice(&number.to_le_bytes());
        }
        let checksum = crc32c::crc32c(&out);
        out[12..16].copy_from_slice(&checksum.to_le_bytes());
        out
    }

    /// How long the header is that begins with these bytes.
    pub(crate) fn length(base: &[u8]) -> Result<u64, KeysHeaderFault> {
        if base.len() < HEADER_BASE || !base.starts_with(MAGIC) {
            return Err(KeysHeaderFault::Garbage);
        }
        match u32_at(base, 8) {
            VERSION => Ok(HEADER_BASE as u64 + EACH as u64 * u64::from(u32_at(base, 28))),
            0 => Err(KeysHeaderFault::Garbage),
            later => Err(KeysHeaderFault::Version(later)),
        }
    }

    /// The header that `bytes` are.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, KeysHeaderFault> {
        if Self::length(bytes)? != bytes.len() as u64 {
            return Err(KeysHeaderFault::Garbage);
        }
        let mut unsigned = bytes.to_vec();
        unsigned[12..16].fill(0);
        if crc32c::crc32c(&unsigned) != u32_at(bytes, 12) {
            return Err(KeysHeaderFault::Garbage);
        }
        let store = u64::from_le_bytes(bytes[16..24].try_into().expect("eight bytes"));
        let others = bytes[HEADER_BASE..].chunks(EACH).map(|each| (u32_at(each, 0), u32_at(each, 4)));
        Ok(Self { store: StoreId(store), number: u32_at(bytes, 24), others: others.collect_map() })
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_comes_back_or_is_refused() {
        let header = KeysHeader {
            store: StoreId(5),
            number: 9,
            others: BTreeMap::from([(2, 4_000_000_000), (8, 77)]),
        };
        let bytes = header.encode();
        assert_eq!(KeysHeader::length(&bytes[..HEADER_BASE]), Ok(bytes.len() as u64));
        assert_eq!(KeysHeader::decode(&bytes), Ok(header));
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x40;
            assert!(KeysHeader::decode(&flipped).is_err(), "byte {at}");
        }
        let mut later = bytes.clone();
        later[8] = 9;
        assert_eq!(KeysHeader::decode(&later), Err(KeysHeaderFault::Version(9)));
        assert_eq!(KeysHeader::decode(&bytes[..40]), Err(KeysHeaderFault::Garbage));
        assert_eq!(KeysHeader::decode(b""), Err(KeysHeaderFault::Garbage));
    }
}
