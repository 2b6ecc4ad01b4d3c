//! [`ValueFormat`]: how a typed cache stores the value of one key, and which stored values count as its own.
//!
//! A value is MessagePack with named fields. From format level 4 on, the value of a key with [names](super::key_names) begins with their hash.

use std::panic::catch_unwind;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::services::caches::engine::CacheEngine;
use crate::services::caches::key_names::hash_of_names;
use crate::wire::decode;

/// Stands before the hash. No value of MessagePack begins with this byte.
const HASH_MARKER: u8 = 0xC1;

#[derive(Clone, Copy)]
pub(super) struct ValueFormat {
    key_names: Option<u64>,
}

impl ValueFormat {
    pub(super) fn of<K: Serialize + ?Sized>(key: &K) -> Self {
        Self { key_names: hash_of_names(key) }
    }

    /// The stored form of an encoded value.
    pub(super) fn stored(self, engine: &CacheEngine, value: Bytes) -> Bytes {
        match self.key_names {
            Some(hash) if engine.hashes_key_names() => {
                [&[HASH_MARKER][..], &hash.to_le_bytes(), &value].concat().into()
            }
            Some(_) | None => value,
        }
    }

    /// `None` if the value is of another key, or does not fit the type.
    pub(super) fn read<V: DeserializeOwned>(self, engine: &CacheEngine, stored: &[u8]) -> Option<V> {
        if self.is_of_key(engine, stored) { decoded(stored) } else { None }
    }

    fn is_of_key(self, engine: &CacheEngine, stored: &[u8]) -> bool {
        match split(stored).0 {
            Some(hash) => self.key_names == Some(hash),
            // A value from before the finish of the upgrade may be that of any key with these bytes.
            None => self.key_names.is_none() || !engine.hashes_key_names(),
        }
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
