//! The records in memory, the actions that wait for a record, and the Merkle tree that follows every change.
//!
//! A record stays in memory until its write is durable, because a read of the disk may miss it until then.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::store::quorum::command::KeyPosition;
use crate::store::quorum::merkle::MerkleTree;
use crate::store::quorum::record::StoredKey;
use crate::store::quorum::tasks::KeyAction;
use crate::store::version::Versions;
use crate::types::WriteId;

/// Maximum size of the writes that are not durable yet, and of the versions that wait for a record.
const BACKLOG_BYTES_MAX: usize = 32 << 20;
/// The memory that an entry takes beside its key and versions.
const ENTRY_BYTES: usize = 320;

/// The part of a store's records that is in memory.
#[derive(Clone, Debug)]
pub(super) struct RecordTable {
    pub(super) tree: MerkleTree,
    /// Actions whose record is in memory.
    pub(super) ready: VecDeque<(KeyPosition, KeyAction)>,
    pub(super) durable: WriteId,
    cached: BTreeMap<KeyPosition, (StoredKey, WriteId)>,
    /// The cached keys, oldest first.
    order: VecDeque<KeyPosition>,
    cached_bytes: usize,
    waiting: BTreeMap<KeyPosition, Vec<KeyAction>>,
    unsynced: VecDeque<(WriteId, usize)>,
    backlog_bytes: usize,
    /// While the tree is built: it has all keys up to this one, and those in the set.
    loading: Option<(Bytes, BTreeSet<KeyPosition>)>,
}

impl RecordTable {
    pub(super) fn new() -> Self {
        Self {
            tree: MerkleTree::new(),
            ready: VecDeque::new(),
            durable: WriteId::ZERO,
            cached: BTreeMap::new(),
            order: VecDeque::new(),
            cached_bytes: 0,
            waiting: BTreeMap::new(),
            unsynced: VecDeque::new(),
            backlog_bytes: 0,
            loading: Some(Default::default()),
        }
    }

    /// Queues an action. Returns whether the record has to be read from the disk now.
    pub(super) fn enqueue(&mut self, key: &KeyPosition, action: KeyAction) -> bool {
        if self.cached.contains_key(key) {
            self.ready.push_back((key.clone(), action));
            return false;
        }
        self.backlog_bytes += size_of_action(&action);
        let waiting = self.waiting.entry(key.clone()).or_default();
        waiting.push(action);
        waiting.len() == 1
    }

    pub(super) fn fetched(&mut self, key: KeyPosition, stored: StoredKey) {
        for action in self.waiting.remove(&key).unwrap_or_default() {
            self.backlog_bytes -= size_of_action(&action);
            self.ready.push_back((key.clone(), action));
        }
        self.cached_bytes += size_of_entry(&key, &stored);
        self.order.push_back(key.clone());
        self.cached.insert(key, (stored, WriteId::ZERO));
    }

    /// The record of a ready action, and its last write. A record from before `since` counts as absent.
    pub(super) fn get(&self, key: &KeyPosition, since: u64) -> (StoredKey, WriteId) {
        let (stored, write) = self.cached.get(key).expect("records stay in memory while actions are ready");
        (
            if stored.since >= since { stored.clone() } else { StoredKey { since, ..StoredKey::default() } },
            *write,
        )
    }

    /// Whether the disk has a record from before `since`.
    pub(super) fn is_void(&self, key: &KeyPosition, since: u64) -> bool {
        self.cached.get(key).is_some_and(|(stored, _)| stored.since < since && !stored.versions.is_empty())
    }

    /// Replaces the record of a ready action.
    pub(super) fn set(&mut self, key: &KeyPosition, since: u64, stored: StoredKey, write: WriteId) {
        self.count(key, since);
        let entry = self.cached.get_mut(key).expect("records stay in memory while actions are ready");
        let absent = Versions::default();
        let old = if entry.0.since >= since { &entry.0.versions } else { &absent };
        self.tree.replace(key, old, &stored.versions);
        let bytes = size_of_entry(key, &stored);
        self.cached_bytes = self.cached_bytes + bytes - size_of_entry(key, &entry.0);
        self.backlog_bytes += bytes;
        self.unsynced.push_back((write, bytes));
        *entry = (stored, write);
    }

    /// Adds the record of a ready action to the tree, unless the tree has it.
    pub(super) fn count(&mut self, key: &KeyPosition, since: u64) {
        if let Some((upto, counted)) = &mut self.loading
            && key.0 > *upto
            && counted.insert(key.clone())
        {
            let (stored, _) = self.get(key, since);
            self.tree.replace(key, &Versions::default(), &stored.versions);
        }
    }

    /// The tree has all keys up to this one, or with `None` all keys.
    pub(super) fn loaded(&mut self, upto: Option<Bytes>) {
        self.loading = self.loading.take().zip(upto).map(|((_, mut counted), upto)| {
            let counted = counted.split_off(&KeyPosition(upto.clone()));
            (upto, counted)
        });
    }

    /// Empties the tree, to build it again.
    pub(super) fn unload(&mut self) {
        (self.tree, self.loading) = (MerkleTree::new(), Some(Default::default()));
    }

    pub(super) const fn is_loaded(&self) -> bool {
        self.loading.is_none()
    }

    /// Whether the disk is so far behind that further work is refused.
    pub(super) const fn is_backlogged(&self) -> bool {
        self.backlog_bytes > BACKLOG_BYTES_MAX
    }

    pub(super) fn persisted(&mut self, upto: WriteId) {
        self.durable = upto;
        while let Some((_, bytes)) = self.unsynced.pop_front_if(|(write, _)| *write <= upto) {
            self.backlog_bytes -= bytes;
        }
    }

    /// Forgets the oldest durable records beyond the limit. No action may be ready.
    pub(super) fn evict(&mut self, bytes_max: usize) {
        while self.cached_bytes > bytes_max
            && let Some(key) = self.order.pop_front()
        {
            if self.cached.get(&key).is_some_and(|(_, write)| *write > self.durable) {
                self.order.push_back(key);
                if self.cached_bytes <= bytes_max + self.backlog_bytes {
                    break;
                }
            } else if let Some((stored, _)) = self.cached.remove(&key) {
                self.cached_bytes -= size_of_entry(&key, &stored);
            }
        }
    }
}

fn size_of_entry(key: &KeyPosition, stored: &StoredKey) -> usize {
    ENTRY_BYTES + key.0.len() + stored.versions.bytes()
}

fn size_of_action(action: &KeyAction) -> usize {
    ENTRY_BYTES + if let KeyAction::Merge { versions, .. } = action { versions.bytes() } else { 0 }
}
