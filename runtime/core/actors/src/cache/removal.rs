//! Entries on their way out: collected under a lock, handed to the listener and dropped when it is free.

/// Why an entry left the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RemovalCause {
    /// Another value took its place.
    Replaced,
    /// Its time was over.
    Expired,
    /// The cache was full. Also the cause for a new entry that is not admitted.
    Size,
    /// The program removed it.
    Invalidated,
}

/// An entry that has left.
pub(crate) type RemovedEntry<K, V> = (K, V, RemovalCause);

/// The entries that one insert removes. Usually that is one, which needs no allocation.
pub(crate) struct Removals<K, V> {
    pub(crate) first: Option<RemovedEntry<K, V>>,
    pub(crate) others: Vec<RemovedEntry<K, V>>,
}

impl<K, V> Removals<K, V> {
    #[inline]
    pub(crate) fn push(&mut self, removed: RemovedEntry<K, V>) {
        if self.first.is_none() {
            self.first = Some(removed);
        } else {
            self.others.push(removed);
        }
    }
}
