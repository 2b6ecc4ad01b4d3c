//! The tags of a segment's entries. Takes no memory for entries without tags.

use std::collections::{BTreeMap, HashMap};

use synod_protocols::cache::EntryId;

/// Entries by tag, and tags by entry.
#[derive(Default)]
pub(crate) struct Tags {
    /// With the hash of the key, by which the entry is found.
    entries: HashMap<String, BTreeMap<EntryId, u64>>,
    tags: HashMap<EntryId, Vec<String>>,
}

impl Tags {
    #[inline]
    pub(crate) fn insert(&mut self, id: EntryId, hash: u64, tags: Vec<String>) {
        if tags.is_empty() {
            return;
        }
        for tag in &tags {
            self.entries.entry(tag.clone()).or_default().insert(id, hash);
        }
        self.tags.insert(id, tags);
    }

    /// Forgets an entry.
    #[inline]
    pub(crate) fn remove(&mut self, id: EntryId) {
        if self.tags.is_empty() {
            return;
        }
        for tag in self.tags.remove(&id).unwrap_or_default() {
            if let Some(entries) = self.entries.get_mut(&tag) {
                entries.remove(&id);
                if entries.is_empty() {
                    self.entries.remove(&tag);
                }
            }
        }
    }

    /// The entries with a tag, and the hashes of their keys.
    pub(crate) fn of(&self, tag: &str) -> Vec<(EntryId, u64)> {
        let entries = self.entries.get(tag).into_iter().flatten();
        entries.map(|(&id, &hash)| (id, hash)).collect()
    }
}
