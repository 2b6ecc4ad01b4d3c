//! The interface of a host's entry store. The runtime has a hash table with an eviction policy, and the simulation evicts at random.

use bytes::Bytes;

use super::message::{Hit, Stamp};
use crate::types::Timestamp;

/// A stored value.
#[derive(Clone, Debug)]
pub struct Item {
    /// The value.
    pub value: Bytes,
    /// When it expires, or [`Timestamp::NEVER`].
    pub expires: Timestamp,
    pub(super) stamp: Stamp,
    /// At the owner, a bit for each node that may have a copy. In a copy, the generation that it belongs to.
    pub(super) mark: u64,
}

/// A bounded map. It reports every entry that it gives up, because other nodes may have copies.
pub trait ItemStore {
    /// The entry of a key, expired or not. Counts as a use.
    fn find(&mut self, key: &[u8]) -> Option<&mut Item>;

    /// The entry of a key, for a write that depends on it. The value that follows a miss here was not loaded for a reader.
    fn find_for_write(&mut self, key: &[u8]) -> Option<&mut Item> {
        self.find(key)
    }

    /// Stores an entry, unless the policy rejects it. Passes the key's earlier entry and all evicted ones to `gone`.
    fn insert(&mut self, key: &[u8], item: Item, gone: impl FnMut(&[u8], Item));

    /// Removes an entry.
    fn remove(&mut self, key: &[u8]) -> Option<Item>;

    /// Removes a bounded number of expired entries, and passes them to `gone`.
    fn expire(&mut self, now: Timestamp, gone: impl FnMut(&[u8], Item));

    /// Removes the entries whose keys are not to be kept.
    fn retain(&mut self, keep: impl FnMut(&[u8]) -> bool);

    /// The number of entries.
    fn count(&self) -> usize;

    /// The number of entries with a time to live, if the store counts them.
    fn count_expiring(&self) -> Option<usize> {
        None
    }

    /// At most `limit` keys that have not expired, and the position of further ones. A key keeps its position while it is stored.
    fn scan(&self, now: Timestamp, from: u32, limit: usize) -> (Vec<Bytes>, Option<u32>);
}

impl Item {
    /// The entry as a reader gets it.
    #[must_use]
    pub fn hit(&self, now: Timestamp) -> Hit {
        let left = (self.expires != Timestamp::NEVER).then(|| self.expires.since(now));
        Hit { value: self.value.clone(), stamp: self.stamp, left }
    }
}
