//! A consistent-hash ring on [0, 2^32): a key belongs to the node of the first point at or after its hash.
//!
//! Each node has many points, so that shares are alike (Karger et al., "Consistent Hashing and Random Trees", 1997). A node that comes or goes
//! takes or gives only its own share. Positions are XXH32 with seed 0 of the key, and of `name#number` for the points of a node: the same in every
//! version and on every machine.

use std::collections::BTreeSet;
use std::fmt::Write;

use xxhash_rust::xxh32::xxh32;

use crate::small_code::SortCold;

/// The size of the circle.
const CIRCLE: f64 = 4_294_967_296.0;

/// A node on a ring.
#[derive(Clone, Debug, PartialEq)]
pub struct RingNode {
    /// Its name, which decides where its points are.
    pub name: String,
    /// How much it gets, compared with the others; usually 1.
    pub weight: f64,
    /// Where it stands. Replicas of a key go to different zones while there are any. Empty if it does not matter.
    pub zone: String,
}

/// Why there is no such ring.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum RingError {
    /// Two nodes have one name.
    #[error("there are two nodes called {0:?}")]
    SameName(String),
    /// A weight is no number above zero.
    #[error("the weight of {name:?} is {weight}; it has to be above 0")]
    Weight {
        /// Whose.
        name: String,
        /// The weight.
        weight: f64,
    },
    /// There would be too many points.
    #[error("{points} points are more than the limit of {}", Ring::POINTS_MAX)]
    TooLarge {
        /// How many.
        points: f64,
    },
}

/// A ring of nodes. The order in which they were given does not matter.
#[derive(Clone, Debug, PartialEq)]
pub struct Ring {
    /// By name.
    nodes: Vec<RingNode>,
    /// Ascending: where a point is, and the place of its node.
    points: Vec<(u32, u32)>,
}

impl RingNode {
    /// A node like the others.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), weight: 1.0, zone: String::new() }
    }
}

impl Ring {
    /// Points of a node with weight 1 unless said otherwise. The largest share of ten nodes is 1.10 times the mean then.
    pub const POINTS: u32 = 256;
    /// Maximum number of points of all nodes together.
    pub const POINTS_MAX: u32 = 10_000_000;

    /// A ring of these nodes, with so many points for each one with weight 1.
    ///
    /// # Errors
    /// [`RingError`].
    pub fn new(nodes: impl IntoIterator<Item = RingNode>, points: u32) -> Result<Self, RingError> {
        let mut nodes: Vec<RingNode> = nodes.into_iter().collect();
        nodes.sort_cold_by(|one, other| one.name.cmp(&other.name));
        if let Some(pair) = nodes.windows(2).find(|pair| pair[0].name == pair[1].name) {
            return Err(RingError::SameName(pair[0].name.clone()));
        }
        if let Some(RingNode { name, weight, .. }) =
            nodes.iter().find(|node| !(node.weight > 0.0 && node.weight.is_finite()))
        {
            return Err(RingError::Weight { name: name.clone(), weight: *weight });
        }
        let count = |node: &RingNode| (f64::from(points) * node.weight).round().max(1.0);
        let all: f64 = nodes.iter().map(count).sum();
        if all > f64::from(Self::POINTS_MAX) {
            return Err(RingError::TooLarge { points: all });
        }
        let mut points = Vec::with_capacity(all as usize);
        let mut label = String::new();
        for (place, node) in (0..).zip(&nodes) {
            let at = |number: u32| {
                label.clear();
                write!(label, "{}#{number}", node.name).expect("a string takes any text");
                (xxh32(label.as_bytes(), 0), place)
            };
            points.extend((0..count(node) as u32).map(at));
        }
        points.sort_unstable();
        // Of two nodes at one place, the first one by name has it.
        points.dedup_by_key(|(at, _)| *at);
        Ok(Self { nodes, points })
    }

    /// The nodes, by name.
    #[must_use]
    pub fn nodes(&self) -> &[RingNode] {
        &self.nodes
    }

    /// The node that owns a key; `None` on an empty ring.
    #[must_use]
    pub fn owner(&self, key: &[u8]) -> Option<&RingNode> {
        self.from(key).next()
    }

    /// The nodes that keep a key, its owner first: as many as there are, up to `count`. No zone has a second one while another has none.
    #[must_use]
    pub fn owners(&self, key: &[u8], count: usize) -> Vec<&RingNode> {
        let count = count.min(self.nodes.len());
        let (mut owners, mut seen, mut zones, mut others) =
            (Vec::with_capacity(count), BTreeSet::new(), BTreeSet::new(), Vec::new());
        for node in self.from(key) {
            if owners.len() == count || seen.len() == self.nodes.len() {
                break;
            }
            if !seen.insert(&node.name) {
                continue;
            }
            // Those without a zone stand alone.
            if node.zone.is_empty() || zones.insert(&node.zone) {
                owners.push(node);
            } else {
                others.push(node);
            }
        }
        let missing = count - owners.len();
        owners.extend(others.into_iter().take(missing));
        owners
    }

    /// The nodes of the points from a key on, once around.
    fn from(&self, key: &[u8]) -> impl Iterator<Item = &RingNode> {
        let hash = xxh32(key, 0);
        let first = self.points.partition_point(|(at, _)| *at < hash);
        let (before, after) = self.points.split_at(first);
        after.iter().chain(before).map(|(_, place)| &self.nodes[*place as usize])
    }

    /// The share of all keys that each node owns, in the order of [`Ring::nodes`].
    #[must_use]
    pub fn shares(&self) -> Vec<f64> {
        let mut shares = vec![0.0; self.nodes.len()];
        for (from, to, place) in self.arcs() {
            shares[place as usize] += f64::from(to.wrapping_sub(from)) / CIRCLE;
        }
        if let [(_, place)] = self.points[..] {
            shares[place as usize] = 1.0;
        }
        shares
    }

    /// The largest share compared with what the node's weight entitles it to. 1 is even.
    #[must_use]
    pub fn balance(&self) -> f64 {
        let weights: f64 = self.nodes.iter().map(|node| node.weight).sum();
        let ratios = self.shares().into_iter().zip(&self.nodes);
        ratios.map(|(share, node)| share * weights / node.weight).fold(0.0, f64::max)
    }

    /// The share of all keys that another ring gives to another node.
    #[must_use]
    pub fn moved(&self, other: &Self) -> f64 {
        let mut bounds: Vec<u32> = self.points.iter().chain(&other.points).map(|(at, _)| *at).collect();
        bounds.sort_unstable();
        bounds.dedup();
        let before = bounds.last().copied().unwrap_or_default();
        let mut moved = 0.0;
        for (from, to) in std::iter::once(before).chain(bounds.iter().copied()).zip(&bounds) {
            if self.owner_at(*to) != other.owner_at(*to) {
                let length = to.wrapping_sub(from);
                moved += if length == 0 { 1.0 } else { f64::from(length) / CIRCLE };
            }
        }
        moved
    }

    fn owner_at(&self, hash: u32) -> Option<&str> {
        let first = self.points.partition_point(|(at, _)| *at < hash);
        let point = self.points.get(first).or_else(|| self.points.first());
        point.map(|(_, place)| &*self.nodes[*place as usize].name)
    }

    /// From where to where the keys of each point are, the first one left out.
    fn arcs(&self) -> impl Iterator<Item = (u32, u32, u32)> {
        let before = self.points.last().copied().unwrap_or_default();
        let befores = std::iter::once(before).chain(self.points.iter().copied());
        befores.zip(&self.points).map(|((from, _), (to, place))| (from, *to, *place))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn ring(names: impl IntoIterator<Item = String>, points: u32) -> Ring {
        Ring::new(names.into_iter().map(RingNode::new), points).expect("the names differ")
    }

    fn names(count: u32) -> Vec<String> {
        (0..count).map(|number| format!("node-{number}")).collect()
    }

    #[test]
    fn a_key_has_the_same_owner_in_every_version() {
        let ring = ring(names(5), Ring::POINTS);
        let owners = ["", "user-42", "cart/7", "ä"].map(|key| &*ring.owner(key.as_bytes()).unwrap().name);
        assert_eq!(owners, ["node-2", "node-4", "node-4", "node-4"]);
        // From the specification of xxHash.
        assert_eq!((xxh32(b"", 0), xxh32(b"abc", 0)), (0x02CC_5D05, 0x32D1_53FF));
    }

    /// The means of 40 rings, from an independent simulation.
    #[test]
    #[ignore = "slow"]
    fn shares_are_as_even_as_those_of_random_points() {
        for (nodes, points, expected) in [
            (10, 1, 3.06),
            (10, 10, 1.52),
            (10, 100, 1.17),
            (10, 256, 1.10),
            (100, 100, 1.25),
            (100, 256, 1.16),
        ] {
            let balance = |run: u32| ring((0..nodes).map(|node| format!("{run}/{node}")), points).balance();
            let mean = (0..40).map(balance).sum::<f64>() / 40.0;
            let spread = 0.12 * (expected - 1.0) + 0.01;
            assert!(
                (mean - expected).abs() < spread,
                "{nodes} nodes, {points} points: {mean}, not {expected}"
            );
        }
    }

    #[test]
    fn a_heavier_node_gets_more_and_replicas_stand_in_different_zones() {
        let node = |name: &str, weight, zone: &str| RingNode { name: name.into(), weight, zone: zone.into() };
        let nodes = [node("a", 1.0, "x"), node("b", 3.0, "x"), node("c", 1.0, "y"), node("d", 1.0, "y")];
        let ring = Ring::new(nodes, 1_000).unwrap();
        assert!((ring.shares()[1] - 0.5).abs() < 0.05, "{:?}", ring.shares());
        for key in 0..200_u32 {
            let owners = ring.owners(&key.to_le_bytes(), 3);
            assert_ne!(owners[0].zone, owners[1].zone);
            assert_eq!(owners.iter().map(|node| &node.name).collect::<BTreeSet<_>>().len(), 3);
            assert_eq!(owners[0], ring.owner(&key.to_le_bytes()).unwrap());
        }
        assert_eq!(ring.owners(b"key", 9).len(), 4);
    }

    #[test]
    fn what_is_no_ring_is_refused() {
        let twice = Ring::new(["a", "b", "a"].map(RingNode::new), 1);
        assert_eq!(twice, Err(RingError::SameName("a".into())));
        let weight = Ring::new([RingNode { weight: -1.0, ..RingNode::new("a") }], 1);
        assert!(matches!(weight, Err(RingError::Weight { .. })));
        assert!(matches!(Ring::new([RingNode::new("a")], u32::MAX), Err(RingError::TooLarge { .. })));
        let empty = ring([], 8);
        assert_eq!((empty.owner(b"key"), empty.balance(), empty.moved(&empty)), (None, 0.0, 0.0));
        let one = ring(names(1), 1);
        assert_eq!((one.shares(), one.moved(&empty)), (vec![1.0], 1.0));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(0), ..ProptestConfig::default() })]

        #[test]
        fn a_key_moves_only_to_or_from_the_node_that_changed(count in 1..20_u32, points in 1..40_u32, keys: Vec<u64>) {
            let (before, after) = (ring(names(count), points), ring(names(count + 1), points));
            let changed = format!("node-{count}");
            for key in &keys {
                let owner = |ring: &Ring| ring.owner(&key.to_le_bytes()).unwrap().name.clone();
                prop_assert!(owner(&after) == owner(&before) || owner(&after) == changed);
            }
            let newcomer = after.nodes().iter().position(|node| node.name == changed).unwrap();
            prop_assert!((before.moved(&after) - after.shares()[newcomer]).abs() < 1e-9);
        }
    }
}
