//! Chooses the identity under which a node changes a CRDT.
//!
//! A writer may only change a copy that has all its earlier changes, or a merge would swallow one. So the node remembers the last value that it
//! wrote to each key, and takes a new identity if a read lacks it.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use synod::internal::wire::address::stable_hash;
use synod::protocols::prng::Prng;
use synod::services::Outcome;
use tokio::sync::{Mutex as AsyncMutex, MutexGuard};

use crate::protocol::crdt::Writer;

/// Maximum size of the remembered values of a store.
const MEMORY_BYTES_MAX: usize = 8 << 20;
/// The size of an entry without its key and value.
const ENTRY_BYTES: usize = 96;
/// The number of locks that the keys share.
const LOCKS: usize = 256;

/// The writers of one store at one node.
pub(super) struct Writers {
    locks: Vec<AsyncMutex<()>>,
    /// Whether a read at this node has every write that this node completed before.
    reads_own_writes: bool,
    state: Mutex<State>,
}

struct State {
    rng: Prng,
    /// The writer of the keys that are not remembered.
    usual: Writer,
    last: BTreeMap<String, LastWrite>,
    bytes: usize,
}

struct LastWrite {
    writer: Writer,
    value: Bytes,
    /// Whether every later read has it.
    is_visible: bool,
}

/// The right to update one key.
pub(crate) struct UpdateTurn<'a> {
    writers: &'a Writers,
    key: &'a str,
    /// The entry before the write in progress.
    before: Option<LastWrite>,
    _lock: MutexGuard<'a, ()>,
}

impl Writers {
    /// `seed` differs for each node, store and start.
    pub(super) fn new(seed: u64, reads_own_writes: bool) -> Self {
        let mut rng = Prng::new(seed);
        let state = State { usual: Writer::new(rng.next_u64()), rng, last: BTreeMap::new(), bytes: 0 };
        let locks = (0..LOCKS).map(|_| AsyncMutex::new(())).collect();
        Self { locks, reads_own_writes, state: Mutex::new(state) }
    }

    pub(super) async fn turn<'a>(&'a self, key: &'a str) -> UpdateTurn<'a> {
        let lock = self.locks[stable_hash(key.as_bytes()) as usize % LOCKS].lock().await;
        UpdateTurn { writers: self, key, before: None, _lock: lock }
    }
}

impl UpdateTurn<'_> {
    /// The writer for a change of the copy that was read. `includes` says whether that copy has all of an earlier value.
    pub(crate) fn writer(&self, includes: impl FnOnce(Bytes) -> bool) -> Writer {
        let state = self.writers.state.lock();
        let Some(last) = state.last.get(self.key) else { return state.usual };
        let (writer, value) = (last.writer, last.value.clone());
        drop(state);
        if includes(value) { writer } else { Writer::new(self.writers.state.lock().rng.next_u64()) }
    }

    /// Call it before the write, because the caller may be dropped during it.
    pub(crate) fn begin_write(&mut self, writer: Writer, value: Bytes) {
        let mut state = self.writers.state.lock();
        if state.bytes > MEMORY_BYTES_MAX {
            state.forget();
        }
        self.before = state.replace(self.key, Some(LastWrite { writer, value, is_visible: false }));
    }

    /// `failure` is `None` after a success.
    pub(crate) fn end_write(&mut self, failure: Option<Outcome>) {
        let mut state = self.writers.state.lock();
        if failure == Some(Outcome::NotExecuted) {
            state.replace(self.key, self.before.take());
        } else if let Some(last) = state.last.get_mut(self.key) {
            last.is_visible = failure.is_none() && self.writers.reads_own_writes;
        }
    }
}

impl LastWrite {
    fn bytes(&self, key: &str) -> usize {
        ENTRY_BYTES + key.len() + self.value.len()
    }
}

impl State {
    fn replace(&mut self, key: &str, write: Option<LastWrite>) -> Option<LastWrite> {
        self.bytes += write.as_ref().map_or(0, |write| write.bytes(key));
        let before = match write {
            Some(write) => self.last.insert(key.to_owned(), write),
            None => self.last.remove(key),
        };
        self.bytes -= before.as_ref().map_or(0, |write| write.bytes(key));
        before
    }

    /// Forgets the keys that the usual writer can go on with. If too many others are left, it forgets all and takes a new usual writer.
    fn forget(&mut self) {
        self.last.retain(|_, last| !last.is_visible || last.writer != self.usual);
        self.bytes = self.last.iter().map(|(key, last)| last.bytes(key)).sum();
        if self.bytes > MEMORY_BYTES_MAX / 2 {
            (self.usual, self.last, self.bytes) = (Writer::new(self.rng.next_u64()), BTreeMap::new(), 0);
        }
    }
}
