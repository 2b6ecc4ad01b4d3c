//! [`ValueFormat`]: how a typed cache stores the value of one key, and which stored values count as its own.
//!
//! A value is MessagePack with named fields. From format level 4 on, the value of a key with [names](super::key_names) begins with their hash.
//! From level 5 on, that hash also covers a [type with fields](super::value_type).

use std::panic::catch_unwind;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::decode;

use crate::caches::engine::CacheEngine;
use crate::caches::key_names::hash_of_names;
use crate::caches::value_type::{ValueType, has_stored_fields};

/// Stands before the hash. No value of MessagePack begins with this byte.
const HASH_MARKER: u8 = 0xC1;

#[derive(Clone, Copy)]
pub(super) struct ValueFormat {
    key_names: Option<u64>,
    value_type: ValueType,
}

impl ValueFormat {
    pub(super) fn of<K: Serialize + ?Sized>(key: &K, value_type: ValueType) -> Self {
        Self { key_names: hash_of_names(key), value_type }
    }

    /// The stored form of an encoded value.
    pub(super) fn stored(self, engine: &CacheEngine, value: Bytes) -> Bytes {
        match self.written_hash(engine) {
            Some(hash) => [&[HASH_MARKER][..], &hash.to_le_bytes(), &value].concat().into(),
            None => value,
        }
    }

    /// `None` if the value is of another key, or of another type.
    pub(super) fn read<V: Serialize + DeserializeOwned>(
        self,
        engine: &CacheEngine,
        stored: &[u8],
    ) -> Option<V> {
        let (hash, bytes) = split(stored);
        let value = self.is_own(engine, hash).then(|| decoded::<V>(stored))??;
        let has_proof_of_type = hash == self.full_hash() && !self.value_type.has_hidden_fields;
        (self.value_type.hash.is_none() || has_proof_of_type || has_stored_fields(&value, bytes))
            .then_some(value)
    }

    /// Another node may have learned of the finish of an upgrade first. A value from before it may be that of any key and type.
    fn is_own(self, engine: &CacheEngine, hash: Option<u64>) -> bool {
        hash == self.full_hash() || hash == self.written_hash(engine)
    }

    /// The hash that all nodes of the cluster read.
    fn written_hash(self, engine: &CacheEngine) -> Option<u64> {
        if engine.hashes_value_types() { self.full_hash() } else { self.key_names }
    }

    fn full_hash(self) -> Option<u64> {
        let of_both = self.value_type.hash.map(|hash| hash.wrapping_add(self.key_names.unwrap_or(0)));
        of_both.or(self.key_names)
    }
}

/// The value, whatever its key is. `None` if the type refuses it, or panics.
pub(super) fn decoded<V: DeserializeOwned>(stored: &[u8]) -> Option<V> {
    let value = split(stored).1;
    catch_unwind(|| decode(value, value.len()).ok()).ok()?
}

fn split(stored: &[u8]) -> (Option<u64>, &[u8]) {
    match stored.strip_prefix(&[HASH_MARKER]).and_then(<[u8]>::split_first_chunk) {
        Some((hash, value)) => (Some(u64::from_le_bytes(*hash)), value),
        None => (None, stored),
    }
}
