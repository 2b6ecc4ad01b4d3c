//! Compares and aligns encoded values whose maps or sets have different orders.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::address::stable_hash;
use crate::encoding::probe::{entries, is_map};
use crate::encoding::scan::parts;
use crate::encoding::tokens::{Scalar, Token, Tokens};

/// Gives the maps of `new` the order that they have in `old`. Other keys come last.
pub fn in_order_of(new: &[u8], old: &[u8]) -> Bytes {
    let header = new.len() - parts(new).map(<[u8]>::len).sum::<usize>();
    let mut out = new[..header].to_vec();
    if is_map(new) {
        let mut left = BTreeMap::new();
        left.extend(entries(new));
        let known = entries(old).take_while(|_| is_map(old));
        for (key, old_part) in known.chain(entries(new)) {
            if let Some(part) = left.remove(key) {
                out.extend_from_slice(key);
                out.extend_from_slice(&in_order_of(part, old_part));
            }
        }
    } else {
        let mut old_parts = parts(old);
        for part in parts(new) {
            out.extend_from_slice(&in_order_of(part, old_parts.next().unwrap_or(part)));
        }
    }
    // A map with a repeated key has lost an entry.
    if out.len() == new.len() { out.into() } else { Bytes::copy_from_slice(new) }
}

/// A hash that ignores the order of elements and entries, and the bits of a NaN. A set is encoded as a list, so lists lose their order too.
///
/// The logs of state machines hold such hashes, so it must never change.
pub fn unordered_hash(value: &[u8]) -> u64 {
    let of_pair =
        |first: u64, second: u64| stable_hash(&(u128::from(first) << 64 | u128::from(second)).to_le_bytes());
    match Tokens::new(value).take() {
        Some(Token::Scalar(Scalar::F32(number))) if number.is_nan() => stable_hash(&[]),
        Some(Token::Scalar(Scalar::F64(number))) if number.is_nan() => stable_hash(&[]),
        Some(Token::Array(_)) => of_pair(0, parts(value).map(unordered_hash).fold(0, u64::wrapping_add)),
        Some(Token::Map(_)) => {
            let hashes = entries(value).map(|(key, part)| of_pair(unordered_hash(key), unordered_hash(part)));
            of_pair(1, hashes.fold(0, u64::wrapping_add))
        }
        Some(_) | None => stable_hash(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_maps_are_reordered() {
        let cases: [[&[u8]; 3]; 5] = [
            [&[0x83, 1, 7, 2, 8, 3, 9], &[0x83, 3, 0, 4, 0, 1, 0], &[0x83, 3, 9, 1, 7, 2, 8]],
            [&[0x91, 0x82, 1, 7, 2, 8], &[0x91, 0x81, 2, 0], &[0x91, 0x82, 2, 8, 1, 7]],
            [&[0x92, 1, 2], &[0x92, 2, 1], &[0x92, 1, 2]],
            [&[0x82, 1, 7, 1, 8], &[0x81, 1, 8], &[0x82, 1, 7, 1, 8]],
            [&[0x81, 1, 7], &[], &[0x81, 1, 7]],
        ];
        for [new, old, wanted] in cases {
            assert_eq!(in_order_of(new, old), wanted);
        }
    }

    #[test]
    fn the_hash_is_that_of_stored_logs_in_any_order() {
        assert_eq!(unordered_hash(&[0x82, 1, 0x92, 7, 8, 2, 9]), 0x6BC2_7F4C_09DA_56C1);
        assert_eq!(unordered_hash(&[0x82, 2, 9, 1, 0x92, 8, 7]), 0x6BC2_7F4C_09DA_56C1);
        assert_ne!(unordered_hash(&[0x82, 1, 7, 2, 8]), unordered_hash(&[0x82, 1, 8, 2, 7]));
        assert_ne!(unordered_hash(&[0x81, 1, 7]), unordered_hash(&[0x81, 7, 1]));
    }
}
