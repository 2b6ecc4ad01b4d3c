//! Diameter, connectivity, articulation points, bridges and partitions of an undirected graph.

use std::cmp::Reverse;

use fixedbitset::FixedBitSet;
use petgraph::algo::articulation_points::articulation_points;
use petgraph::algo::{bridges, kosaraju_scc};
use petgraph::graph::{NodeIndex, UnGraph};
use petgraph::visit::EdgeRef;
use serde::{Deserialize, Serialize};
use synod::protocols::small_code::SortCold;

use super::connectivity::minimum_cut;

/// Maximum number of nodes in a graph. It bounds the time and memory of an analysis, whatever the links are.
pub const NODES_MAX: usize = 1024;

/// The figures of a network. A figure is `None` if links of unknown state could change it. Names are in the order of the graph's nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Figures {
    /// The most links on a shortest path between two nodes. Also `None` for a split network.
    pub diameter: Option<usize>,
    /// The fewest nodes whose loss splits the network or leaves one node. 0 for a split network.
    pub connectivity: Option<usize>,
    /// One such set of nodes. Empty if the network is split, or if every pair is linked.
    pub minimum_cut: Option<Vec<String>>,
    /// The nodes whose loss alone splits their partition.
    pub articulation_points: Option<Vec<String>>,
    /// The links whose loss alone splits their partition.
    pub bridges: Option<Vec<[String; 2]>>,
    /// The connected parts, the largest first.
    pub partitions: Option<Vec<Vec<String>>>,
}

impl Figures {
    /// Analyses a graph whose links are pairs of positions in `names`. Loops and repeated links change nothing.
    ///
    /// # Panics
    /// If a link has a position outside `names`, or there are more than [`NODES_MAX`] names.
    #[must_use]
    pub fn of(names: &[String], links: &[(usize, usize)]) -> Self {
        assert!(names.len() <= NODES_MAX, "the caller refuses larger graphs");
        let (graph, rows) = simple_graph(names.len(), links);
        let named = |nodes: &[usize]| nodes.iter().map(|&node| names[node].clone()).collect::<Vec<_>>();
        let mut parts: Vec<_> = kosaraju_scc(&graph).into_iter().map(sorted).collect();
        parts.sort_cold_by_key(|part| (Reverse(part.len()), part[0]));
        let points = sorted(articulation_points(&graph));
        let mut weak: Vec<_> = bridges(&graph).map(|link| [link.source(), link.target()]).collect();
        weak.sort_unstable();
        let is_whole = parts.len() == 1;
        let cut = match points.first() {
            _ if !is_whole => Some(Vec::new()),
            Some(&point) => Some(vec![point]),
            None => minimum_cut(&rows),
        };
        Self {
            diameter: (0..rows.len()).filter(|_| is_whole).map(|node| eccentricity(&rows, node)).max(),
            connectivity: Some(cut.as_ref().map_or_else(|| names.len() - 1, Vec::len)),
            minimum_cut: Some(named(&cut.unwrap_or_default())),
            articulation_points: Some(named(&points)),
            bridges: Some(weak.iter().map(|link| link.map(|node| names[node.index()].clone())).collect()),
            partitions: Some(parts.iter().map(|part| named(part)).collect()),
        }
    }

    /// The figures that hold for every graph between this one and `denser`, which has the same nodes and further links.
    pub(super) fn shared_with(self, denser: Self) -> Self {
        fn same<T: PartialEq>(one: Option<T>, other: Option<T>) -> Option<T> {
            if one == other { one } else { None }
        }
        // A link that joins two partitions can add articulation points and bridges. Any other link only removes some.
        let partitions = same(self.partitions, denser.partitions);
        let connectivity = same(self.connectivity, denser.connectivity);
        Self {
            diameter: same(self.diameter, denser.diameter),
            connectivity,
            minimum_cut: denser.minimum_cut.filter(|_| connectivity.is_some()),
            articulation_points: same(self.articulation_points, denser.articulation_points)
                .filter(|_| partitions.is_some()),
            bridges: same(self.bridges, denser.bridges).filter(|_| partitions.is_some()),
            partitions,
        }
    }
}

/// The graph with each link once, from its lower node. Also a row for each node, with the node and its neighbours.
fn simple_graph(nodes: usize, links: &[(usize, usize)]) -> (UnGraph<(), ()>, Vec<FixedBitSet>) {
    let mut graph = UnGraph::with_capacity(nodes, links.len());
    let mut rows = vec![FixedBitSet::with_capacity(nodes); nodes];
    for (node, row) in rows.iter_mut().enumerate() {
        row.insert(node);
        graph.add_node(());
    }
    for &(one, other) in links {
        if !rows[one].put(other) {
            rows[other].insert(one);
            graph.add_edge(NodeIndex::new(one.min(other)), NodeIndex::new(one.max(other)), ());
        }
    }
    (graph, rows)
}

fn sorted(nodes: impl IntoIterator<Item = NodeIndex>) -> Vec<usize> {
    let mut positions: Vec<_> = nodes.into_iter().map(NodeIndex::index).collect();
    positions.sort_unstable();
    positions
}

/// The distance from `start` to the farthest node of a connected graph. petgraph's searches would visit every link, for each start.
fn eccentricity(rows: &[FixedBitSet], start: usize) -> usize {
    let mut seen = FixedBitSet::with_capacity(rows.len());
    seen.insert(start);
    let (mut level, mut distance) = (seen.clone(), 0);
    while seen.count_ones(..) < rows.len() {
        let before = seen.clone();
        level.ones().for_each(|node| seen.union_with(&rows[node]));
        level.clone_from(&seen);
        level.difference_with(&before);
        distance += 1;
    }
    distance
}
