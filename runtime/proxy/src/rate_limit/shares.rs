//! Chooses the node that counts a client, by rendezvous hashing among the nodes in reach, and finds the shares that it holds.

use std::time::Duration;

use synod::protocols::Timestamp;
use synod::protocols::prng::Prng;
use synod::protocols::vec_map::VecMap;

use crate::rate_limit::buckets::{ClientKey, Share};

/// How long another node's report counts. It covers the pause between two reports and their timeout.
const REPORT_LIFETIME: Duration = Duration::from_secs(2);

/// Nodes are the hashes of their names.
#[derive(Debug)]
pub(super) struct Shares {
    own: u64,
    /// The number of the gateway's nodes, in reach or not.
    total: u64,
    /// The nodes that this one may ask, with itself, in ascending order.
    reached: Vec<u64>,
    /// The same of each other node, and when that expires.
    reports: VecMap<u64, (Vec<u64>, Timestamp)>,
}

impl Shares {
    pub(super) fn new(own: u64) -> Self {
        Self { own, total: 1, reached: vec![own], reports: VecMap::new() }
    }

    pub(super) fn reached(&self) -> &[u64] {
        &self.reached
    }

    pub(super) const fn total(&self) -> u64 {
        self.total
    }

    /// The result of a round of reports.
    pub(super) fn update(&mut self, now: Timestamp, total: u64, mut answered: Vec<u64>) {
        answered.push(self.own);
        answered.sort_unstable();
        (self.total, self.reached) = (total, answered);
        self.reports.retain(|_, (_, until)| now < *until);
    }

    pub(super) fn receive(&mut self, now: Timestamp, from: u64, reached: Vec<u64>) {
        self.reports.insert(from, (reached, now.after(REPORT_LIFETIME)));
    }

    /// Asks this node no more until it answers a report.
    pub(super) fn lose(&mut self, node: u64) {
        self.reached.retain(|it| *it != node);
    }

    /// The other node that counts this client. `None` for this one.
    pub(super) fn counter_of(&self, key: ClientKey) -> Option<u64> {
        first_for(key, &self.reached).filter(|node| *node != self.own)
    }

    /// One share for each node that asks this one about the client.
    pub(super) fn share_of(&self, now: Timestamp, key: ClientKey) -> Share {
        let is_own = self.counter_of(key).is_none();
        let asks_here = |reached: &Vec<u64>| {
            if *reached == self.reached { is_own } else { first_for(key, reached) == Some(self.own) }
        };
        let lenders = self.reports.values().filter(|(reached, until)| now < *until && asks_here(reached));
        let held = (lenders.count() as u64 + u64::from(is_own)).max(1);
        Share { held, total: self.total.max(held) }
    }
}

fn first_for(key: ClientKey, nodes: &[u64]) -> Option<u64> {
    nodes.iter().copied().max_by_key(|node| Prng::fork(key.0, *node).next_u64())
}
