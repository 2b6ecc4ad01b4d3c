//! Drawing from a seed: moments, spans, rates and nodes for a schedule of faults.
//!
//! No kind of fault stands here: `schedule/network_faults.rs` draws those of the network, `schedule/process_faults.rs` those of processes and disks.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::prng::Prng;
use crate::sim::fault::Fault;
use crate::types::{NodeId, Timestamp};

/// A schedule that is being drawn.
pub(crate) struct Sampler {
    pub(crate) rng: Prng,
    pub(crate) nodes: u64,
    /// No fault is planned at or after this instant.
    pub(crate) until: Timestamp,
    pub(crate) faults: Vec<(Timestamp, Fault)>,
    /// The probability that a kind of fault is left out of the run (Groce et al., ISSTA 2012).
    pub(crate) omit: f64,
    /// How many times as often faults strike as they usually do.
    pub(crate) haste: u64,
}

impl Sampler {
    /// When one kind of fault strikes, and for how long: never where the kind is left out, else about every `mean` ms, up to four
    /// times as often or up to eight times as rarely.
    pub(crate) fn times(&mut self, mean: u64) -> Vec<(Timestamp, Duration)> {
        if self.omits() {
            return Vec::new();
        }
        let mean = ((mean >> 2) << self.rng.below(6)) / self.haste;
        let longest = 100 << self.rng.below(8);
        let mut times = Vec::new();
        let mut at = Timestamp::ZERO;
        loop {
            at = at.after(self.span(1, 2 * mean));
            if at >= self.until {
                return times;
            }
            times.push((at, self.span(1, longest)));
        }
    }

    /// Plans a fault that a later one ends.
    pub(crate) fn pass(&mut self, at: Timestamp, span: Duration, fault: Fault, end: Fault) {
        self.plan(at, fault);
        self.plan(at.after(span), end);
    }

    pub(crate) fn plan(&mut self, at: Timestamp, fault: Fault) {
        if at < self.until {
            self.faults.push((at, fault));
        }
    }

    /// A probability up to `most`, small ones more often than large ones; zero where the kind is left out.
    pub(crate) fn rate(&mut self, most: f64) -> f64 {
        if self.omits() { 0.0 } else { most * self.rng.unit() * self.rng.unit() }
    }

    /// A span between two numbers of milliseconds.
    pub(crate) fn span(&mut self, low: u64, high: u64) -> Duration {
        self.rng.duration(Duration::from_millis(low), Duration::from_millis(high))
    }

    pub(crate) fn coin(&mut self) -> bool {
        self.rng.chance(0.5)
    }

    pub(crate) fn omits(&mut self) -> bool {
        self.rng.chance(self.omit)
    }

    pub(crate) fn node(&mut self) -> NodeId {
        NodeId(self.rng.between(1, self.nodes))
    }

    /// Two nodes, the same one twice where there is only one.
    pub(crate) fn two_nodes(&mut self) -> (NodeId, NodeId) {
        let one = self.node();
        let step = self.rng.between(1, self.nodes.saturating_sub(1).max(1));
        (one, NodeId((one.0 - 1 + step) % self.nodes + 1))
    }

    /// At least one node, and not all of them if there are several.
    pub(crate) fn some_nodes(&mut self) -> BTreeSet<NodeId> {
        let count = self.rng.between(1, self.nodes.saturating_sub(1).max(1)) as usize;
        self.shuffled().into_iter().take(count).collect()
    }

    pub(crate) fn shuffled(&mut self) -> Vec<NodeId> {
        let mut order: Vec<_> = (1..=self.nodes).map(NodeId).collect();
        for last in (1..order.len()).rev() {
            order.swap(last, self.rng.below(last as u64 + 1) as usize);
        }
        order
    }
}
