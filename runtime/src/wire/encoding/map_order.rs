//! Compares and aligns encoded values whose maps or sets have different orders.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};

use bytes::Bytes;

use crate::wire::encoding::probe::{entries, is_map};
use crate::wire::encoding::scan::parts;
use crate::wire::encoding::tokens::{Scalar, Token, Tokens};

/// Gives the maps of `new` the order that they have in `old`. Other keys come last.
pub(crate) fn in_order_of(new: &[u8], old: &[u8]) -> Bytes {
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

/// A hash that ignores the order of elements and entries, and the bits of a NaN.
pub(crate) fn unordered_hash(value: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    match Tokens::new(value).take() {
        Some(Token::Scalar(Scalar::F32(number))) if number.is_nan() => {}
        Some(Token::Scalar(Scalar::F64(number))) if number.is_nan() => {}
        Some(Token::Array(_)) => {
            hasher.write_u64(parts(value).map(unordered_hash).fold(0, u64::wrapping_add))
        }
        Some(Token::Map(_)) => {
            let hashes = entries(value)
                .map(|(key, part)| (unordered_hash(key) | 1).wrapping_mul(unordered_hash(part)));
            hasher.write_u64(hashes.fold(1, u64::wrapping_add));
        }
        Some(_) | None => hasher.write(value),
    }
    hasher.finish()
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
}
