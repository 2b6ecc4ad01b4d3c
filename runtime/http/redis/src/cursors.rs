//! The cursors of scans. Clients expect a number, so the node that issues one remembers its position.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};

use parking_lot::Mutex;
use synod::internal::wire::address::node_id;
use synod::transport::PeerName;

/// Maximum number of cursors. The oldest is forgotten first.
const CURSORS_MAX: usize = 10_000;
/// The low bits of a cursor count, and 16 more tell its node. All fit the 53 bits that a number of JavaScript has.
const COUNTER_BITS: u32 = 37;

/// The cursors that this node has issued.
#[derive(Debug)]
pub(crate) struct Cursors(Mutex<Positions>);

#[derive(Debug)]
struct Positions {
    /// The cursor of the first place.
    first: u64,
    places: VecDeque<String>,
}

impl Cursors {
    /// Counts from a random start, so that a cursor from before a restart is unknown.
    pub(crate) fn new(node: &PeerName) -> Self {
        let start = 1 + (RandomState::new().hash_one(0) >> (64 - COUNTER_BITS + 1));
        Self(Mutex::new(Positions { first: issuer(node) << COUNTER_BITS | start, places: VecDeque::new() }))
    }

    pub(crate) fn issue(&self, place: String) -> u64 {
        let mut known = self.0.lock();
        if known.places.len() == CURSORS_MAX {
            known.places.pop_front();
            known.first += 1;
        }
        known.places.push_back(place);
        known.first + known.places.len() as u64 - 1
    }

    /// The place of a cursor. It stays, for a client that asks again.
    pub(crate) fn place(&self, cursor: u64) -> Option<String> {
        let known = self.0.lock();
        known.places.get(usize::try_from(cursor.checked_sub(known.first)?).ok()?).cloned()
    }
}

/// Whether a cursor may come from this node.
pub(crate) fn is_of(cursor: u64, node: &PeerName) -> bool {
    cursor >> COUNTER_BITS == issuer(node)
}

fn issuer(node: &PeerName) -> u64 {
    node_id(node).0 & 0xFFFF
}
