//! The cache of acceptor states, and the requests that wait for a state to be read from disk.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::paxos::acceptor::Acceptor;
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::message::Request;
use crate::paxos::registers::recent_cache::RecentCache;
use crate::types::{NodeId, RequestId, WriteId};

/// One acceptor's state, and the write with which it is on the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct CachedAcceptor {
    pub(crate) acceptor: Acceptor<Cell>,
    pub(crate) write: WriteId,
}

/// What a proposer asks of an acceptor, and in which epoch.
pub(crate) type AcceptorRequest = (NodeId, u64, Request);

/// What is in memory of all acceptors.
#[derive(Clone, Debug)]
pub(crate) struct AcceptorCache {
    slots: RecentCache<CachedAcceptor>,
    /// What is asked of acceptors whose state is being read.
    waiting: BTreeMap<Bytes, Vec<AcceptorRequest>>,
    reading: BTreeMap<RequestId, Bytes>,
    last_request: RequestId,
}

impl AcceptorCache {
    pub(crate) const fn new(limit: usize) -> Self {
        Self {
            slots: RecentCache::new(limit),
            waiting: BTreeMap::new(),
            reading: BTreeMap::new(),
            last_request: RequestId::ZERO,
        }
    }

    /// Takes a state out, to be put back after it was used.
    pub(crate) fn take(&mut self, key: &Bytes) -> Option<CachedAcceptor> {
        self.slots.remove(key)
    }

    /// Puts a state back. Those that are not on the disk yet stay in memory.
    pub(crate) fn put(&mut self, key: Bytes, slot: CachedAcceptor, durable: WriteId) {
        let bytes = key.len() + slot.acceptor.accepted().map_or(0, |accepted| accepted.value.size());
        self.slots.insert(key, slot, bytes, |slot| slot.write > durable);
    }

    /// Lets a request wait until a state is read. Gives the id of the reading if it is to begin now. A proposer that asks again is answered once.
    pub(crate) fn wait(&mut self, key: &Bytes, question: AcceptorRequest) -> Option<RequestId> {
        let is_reading = self.waiting.contains_key(key);
        let waiting = self.waiting.entry(key.clone()).or_default();
        if !waiting.contains(&question) {
            waiting.push(question);
        }
        (!is_reading).then(|| self.read(key.clone()))
    }

    /// A new id for the reading of a key.
    pub(crate) fn read(&mut self, key: Bytes) -> RequestId {
        let request = self.next_request();
        self.reading.insert(request, key);
        request
    }

    /// An id that was never used.
    pub(crate) fn next_request(&mut self) -> RequestId {
        self.last_request = self.last_request.next();
        self.last_request
    }

    /// The key that was read.
    pub(crate) fn key_of(&mut self, request: RequestId) -> Option<Bytes> {
        self.reading.remove(&request)
    }

    /// What waited for a key.
    pub(crate) fn waited(&mut self, key: &Bytes) -> Vec<AcceptorRequest> {
        self.waiting.remove(key).unwrap_or_default()
    }

    /// Puts a state there that was read, unless there is a later one.
    pub(crate) fn put_read(&mut self, key: &Bytes, acceptor: Acceptor<Cell>, durable: WriteId) {
        if self.slots.get(key).is_none() {
            self.put(key.clone(), CachedAcceptor { acceptor, write: WriteId::ZERO }, durable);
        }
    }

    /// Forgets all states, those too that are being read.
    pub(crate) fn clear(&mut self) {
        self.slots.clear();
        self.reading.clear();
        self.waiting.clear();
    }

    /// How many states are in memory.
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }
}
