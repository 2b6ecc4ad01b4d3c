//! The size of a simulated run of registers. The seed decides everything else.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::prng::Prng;
use crate::sim::Profile;
use crate::types::NodeId;

/// What a run is asked to be.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// How many nodes; `None` lets each seed draw one to seven.
    pub nodes: Option<u64>,
    /// The simulated time in which faults strike.
    pub duration: Duration,
    /// Which faults may strike.
    pub profile: Profile,
    /// How many of the last events a failure shows.
    pub tail: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self { nodes: None, duration: Duration::from_secs(20), profile: Profile::Swarm, tail: 80 }
    }
}

impl Options {
    /// Whether a seed's store stays in its first epoch, in which nodes find out about each other's disks by themselves.
    #[must_use]
    pub fn is_settled(&self, seed: u64) -> bool {
        Prng::fork(seed, 0x5E77).chance(0.3)
    }

    /// The nodes with which a seed's store begins: all, or some.
    #[must_use]
    pub fn founders_of(&self, seed: u64) -> BTreeSet<NodeId> {
        let nodes: Vec<NodeId> = (1..=self.nodes_of(seed)).map(NodeId).collect();
        let mut rng = Prng::fork(seed, 0xF0_0DE5);
        if rng.chance(0.6) { nodes.into_iter().collect() } else { some_of(&mut rng, nodes) }
    }

    /// How many nodes a seed's store has.
    #[must_use]
    pub fn nodes_of(&self, seed: u64) -> u64 {
        const SIZES: [u64; 10] = [1, 2, 3, 3, 3, 3, 4, 5, 5, 7];
        let drawn = Prng::fork(seed, 0x0DE5).pick(&SIZES).copied();
        self.nodes.or(drawn).unwrap_or(3)
    }
}

/// One to five of these nodes.
pub(super) fn some_of(rng: &mut Prng, mut nodes: Vec<NodeId>) -> BTreeSet<NodeId> {
    let count = rng.between(1, nodes.len().min(5) as u64);
    (0..count).map(|_| nodes.swap_remove(rng.below(nodes.len() as u64) as usize)).collect()
}
