//! Stamps that change when a key is removed, so that a condition can say "still absent, and never written since".
//!
//! Keys share 65,536 stamps by their hash. Each is read like the stamp of a key with a reserved prefix. Earlier versions find that key absent.

use std::collections::BTreeMap;

use super::message::Stamp;

const PREFIX: &str = "\0removal ";

/// The stamps that were read since the last removal of one of their keys.
#[derive(Default)]
pub(super) struct Removals(BTreeMap<u16, Stamp>);

/// What the keys begin with that have the stamp of this key's removals. The rest has to lead to the same owner.
#[must_use]
pub fn removal_prefix(key: &[u8]) -> String {
    format!("{PREFIX}{:04x}", bucket(key))
}

impl Removals {
    /// The stamp of a key with the reserved prefix; `None` for other keys. `last` is the owner's last stamp.
    pub(super) fn stamp(&mut self, key: &[u8], last: &mut Stamp) -> Option<Stamp> {
        let digits = std::str::from_utf8(key.strip_prefix(PREFIX.as_bytes())?.get(..4)?).ok()?;
        Some(*self.0.entry(u16::from_str_radix(digits, 16).ok()?).or_insert_with(|| {
            *last = last.next();
            *last
        }))
    }

    pub(super) fn record(&mut self, key: &[u8]) {
        if !self.0.is_empty() {
            self.0.remove(&bucket(key));
        }
    }

    pub(super) fn record_all(&mut self) {
        self.0.clear();
    }
}

/// FNV-1a, folded.
fn bucket(key: &[u8]) -> u16 {
    let hash =
        key.iter().fold(0x811C_9DC5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
    (hash ^ hash >> 16) as u16
}
