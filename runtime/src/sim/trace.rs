//! The rolling hashes of everything that happened in a simulation of nodes, one of its events and one of what its network carried:
//! same seed, same hashes, in any process.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use synod_transport::PeerName;
use synod_wire::address::{node_id, stable_hash};
use tokio::time::Instant;

/// Two shared, growing hashes; clones add to the same ones.
#[derive(Clone)]
pub struct Trace {
    origin: Instant,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    events: Roll,
    packets: Roll,
    /// The packets and bytes of each sender.
    sent: BTreeMap<u64, (u64, u64)>,
}

/// A rolling hash, and how much went into it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Roll {
    /// The hash.
    pub hash: u64,
    /// How many things were taken in.
    pub count: u64,
}

impl Roll {
    fn take(&mut self, words: &[u64]) {
        for word in words {
            self.hash = (self.hash ^ word).wrapping_mul(0x0100_0000_01B3).rotate_left(17);
        }
        self.count += 1;
    }
}

impl Trace {
    /// An empty trace that begins now.
    pub(crate) fn new() -> Self {
        Self { origin: Instant::now(), state: Arc::default() }
    }

    /// Takes an event in: the virtual time, a kind, and what tells this event from others of its kind.
    pub fn record(&self, kind: &'static str, details: &str) {
        let at = self.now();
        let mut state = self.state.lock();
        state.events.take(&[at, stable_hash(kind.as_bytes()), stable_hash(details.as_bytes())]);
    }

    /// Takes in a packet and the virtual time. The words begin with sender, receiver and size.
    pub(crate) fn packet(&self, words: [u64; 5]) {
        let at = self.now();
        let mut state = self.state.lock();
        state.packets.take(&[at, words[0], words[1], words[2], words[3], words[4]]);
        let (packets, bytes) = state.sent.entry(words[0]).or_default();
        (*packets, *bytes) = (*packets + 1, *bytes + words[2]);
    }

    /// How many packets and bytes a node has given to the network, keep-alives included.
    #[doc(hidden)]
    #[must_use]
    pub fn sent_by(&self, name: &PeerName) -> (u64, u64) {
        self.state.lock().sent.get(&node_id(name).0).copied().unwrap_or_default()
    }

    /// All events up to this one.
    #[must_use]
    pub fn events(&self) -> Roll {
        self.state.lock().events
    }

    /// All that the network was given to carry: batches in memory, datagrams with QUIC.
    #[must_use]
    pub fn packets(&self) -> Roll {
        self.state.lock().packets
    }

    fn now(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}
