//! A hash that tells a repeated message from another one. It is stored, so it never changes.
//!
//! The order of a map's entries does not count, because two processes encode one `HashMap` differently. Nor does the form of
//! a number, so that JSON and Rust agree. It guards against mistakes, not against attackers.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use synod_wire::address::stable_hash;
use synod_wire::decode;

/// The hash of nil, of an empty sequence and of an empty map.
const EMPTY: u64 = 0;

pub(crate) fn fingerprint(message: &[u8]) -> u64 {
    decode(message, usize::MAX).map_or_else(|_| stable_hash(message), |ValueHash(hash)| hash)
}

struct ValueHash(u64);

impl<'de> Deserialize<'de> for ValueHash {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(EMPTY)).map(Self)
    }
}

impl<'de> Visitor<'de> for ValueHash {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: Error>(self) -> Result<u64, E> {
        Ok(EMPTY)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<u64, E> {
        Ok(mix(1, value.into()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<u64, E> {
        Ok(mix(2, value))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<u64, E> {
        Ok(mix(if value < 0 { 3 } else { 2 }, value.unsigned_abs()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<u64, E> {
        let is_whole = value.fract() == 0.0 && value.abs() < 2_f64.powi(53);
        if is_whole { self.visit_i64(value as i64) } else { Ok(mix(4, value.to_bits())) }
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<u64, E> {
        self.visit_bytes(value.as_bytes())
    }

    fn visit_bytes<E: Error>(self, value: &[u8]) -> Result<u64, E> {
        Ok(mix(5, stable_hash(value)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<u64, A::Error> {
        let mut hash = EMPTY;
        while let Some(Self(item)) = items.next_element()? {
            hash = mix(!hash, item);
        }
        Ok(hash)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<u64, A::Error> {
        let mut hash = EMPTY;
        while let Some((Self(key), Self(value))) = entries.next_entry()? {
            hash = hash.wrapping_add(mix(key, value));
        }
        Ok(hash)
    }
}

fn mix(first: u64, second: u64) -> u64 {
    stable_hash(&(u128::from(first) << 64 | u128::from(second)).to_le_bytes())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use synod_wire::encode_body;

    use super::*;

    #[test]
    fn only_the_order_of_entries_and_the_form_of_numbers_do_not_count() {
        let of = |value: &Value| fingerprint(&encode_body(value));
        assert_eq!(fingerprint(b"\x82\xa1b\x02\xa1a\xd0\x01"), of(&json!({"a": 1.0, "b": 2})));
        assert_eq!(of(&json!(null)), of(&json!({})));
        let others = json!([
            null, 0, 1, -1, 1.5, true, "", "1", [null], [1, 2], [2, 1], [[1], 2], {"a": null}, {"b": null},
            {"a": 1, "b": 2}, {"a": 2, "b": 1}
        ]);
        let hashes: std::collections::BTreeSet<u64> = others.as_array().unwrap().iter().map(of).collect();
        assert_eq!(hashes.len(), others.as_array().unwrap().len());
    }
}
