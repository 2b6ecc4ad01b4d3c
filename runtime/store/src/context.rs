//! [`StoreContext`]: what a client has seen, as text that it can carry. Checksums tie it to its store and key.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use synod::internal::wire::address::stable_hash;

use crate::error::StoreError;

/// Maximum size of a context.
const BYTES_MAX: usize = 64 << 10;
/// The text of the empty context.
const EMPTY: &str = "-";
/// Any other text is a checksum of the key, one of the store and the version, and the version. A checksum has this many digits.
const CHECKSUM_DIGITS: usize = 8;

/// The writes that a client has seen. Reads and writes return one, and a write replaces the values that its context has seen.
///
/// It belongs to one key. At `causal` it is also the token of a session, for any key.
/// The default has seen nothing. Its text fits into headers and cookies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct StoreContext(String);

/// The values of a key, and the context with which a write replaces them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Versioned<V> {
    /// Empty if the key has no value. Several are siblings: the values of concurrent writes, oldest first.
    pub values: Vec<V>,
    /// What the read has seen.
    pub context: StoreContext,
}

/// The store and the key of a request. A context from elsewhere would replace values that nobody has seen.
#[derive(Clone, Copy)]
pub(crate) struct ContextScope {
    store: u64,
    key: u64,
}

impl ContextScope {
    pub(crate) fn of(store: &str, key: &str) -> Self {
        Self { store: stable_hash(store.as_bytes()), key: stable_hash(key.as_bytes()) }
    }

    pub(crate) fn seal(self, version: &impl ToString) -> StoreContext {
        let version = version.to_string();
        StoreContext(format!("{:08x}{:08x}{version}", fold(self.key), self.checksum(&version)))
    }

    /// The version in a context of this key, or `None` for the empty context.
    pub(crate) fn open<T: FromStr>(self, context: &StoreContext) -> Result<Option<T>, StoreError> {
        let version = self.open_any_key(context)?;
        if self.is_of_another_key(context) {
            return Err(StoreError::invalid("the context belongs to another key"));
        }
        Ok(version)
    }

    /// The same for a context of any key of this store.
    pub(crate) fn open_any_key<T: FromStr>(self, context: &StoreContext) -> Result<Option<T>, StoreError> {
        if context.0.is_empty() {
            return Ok(None);
        }
        let version =
            context.0.get(2 * CHECKSUM_DIGITS..).filter(|it| context.checksum(1) == Some(self.checksum(it)));
        let reason = "the context is damaged, belongs to another store, or is from before a restore: read the key without it";
        version.and_then(|version| version.parse().ok()).map(Some).ok_or_else(|| StoreError::invalid(reason))
    }

    pub(crate) fn is_of_another_key(self, context: &StoreContext) -> bool {
        !context.0.is_empty() && context.checksum(0) != Some(fold(self.key))
    }

    fn checksum(self, version: &str) -> u32 {
        fold(self.store.rotate_left(21) ^ stable_hash(version.as_bytes()))
    }
}

impl StoreContext {
    fn checksum(&self, place: usize) -> Option<u32> {
        u32::from_str_radix(self.0.get(place * CHECKSUM_DIGITS..(place + 1) * CHECKSUM_DIGITS)?, 16).ok()
    }
}

impl fmt::Display for StoreContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { EMPTY } else { &self.0 })
    }
}

impl FromStr for StoreContext {
    type Err = StoreError;

    fn from_str(text: &str) -> Result<Self, StoreError> {
        let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
        match text.len() {
            _ if text == EMPTY => Ok(Self::default()),
            CHECKSUM_DIGITS..=BYTES_MAX if text.bytes().all(is_digit) => Ok(Self(text.to_owned())),
            _ => Err(StoreError::invalid("the context is not one that a read or write has returned")),
        }
    }
}

impl TryFrom<String> for StoreContext {
    type Error = StoreError;

    fn try_from(text: String) -> Result<Self, StoreError> {
        text.parse()
    }
}

impl From<StoreContext> for String {
    fn from(context: StoreContext) -> Self {
        context.to_string()
    }
}

const fn fold(hash: u64) -> u32 {
    (hash ^ (hash >> 32)) as u32
}
