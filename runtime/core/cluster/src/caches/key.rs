//! The key of a stored entry. A short one stands in the hash table itself, so a lookup follows no pointer to compare it.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

const SHORT_BYTES: usize = 22;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum StoredKey {
    /// The length, and the key followed by zeros.
    Short(u8, [u8; SHORT_BYTES]),
    Long(Arc<[u8]>),
}

impl From<&[u8]> for StoredKey {
    fn from(key: &[u8]) -> Self {
        let mut bytes = [0; SHORT_BYTES];
        let Some(room) = bytes.get_mut(..key.len()) else { return Self::Long(key.into()) };
        room.copy_from_slice(key);
        Self::Short(key.len() as u8, bytes)
    }
}

impl Deref for StoredKey {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(length, bytes) => &bytes[..usize::from(*length)],
            Self::Long(bytes) => bytes,
        }
    }
}

impl Borrow<[u8]> for StoredKey {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl Hash for StoredKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}
