//! Finds a minimum vertex cut: the fewest nodes whose loss splits a graph.
//!
//! petgraph has none, and its maximum flows need minutes for a dense graph of some hundred nodes.
//! The pairs are those of Esfahanian and Hakimi (Networks 14, 1984). As in Even (SIAM J. Comput. 4, 1975), paths may end at any node that was
//! checked before, which keeps them short. They are found in the phases of Hopcroft and Karp, on sets of bits.

use fixedbitset::FixedBitSet;

/// A minimum cut of a connected graph without an articulation point, in ascending order. `None` for a complete graph, which has no cut.
///
/// `rows[node]` holds the node and its neighbours.
pub(super) fn minimum_cut(rows: &[FixedBitSet]) -> Option<Vec<usize>> {
    let weakest = (0..rows.len()).min_by_key(|&node| rows[node].count_ones(..))?;
    let neighbours: Vec<usize> = rows[weakest].ones().filter(|&node| node != weakest).collect();
    if neighbours.len() + 1 == rows.len() {
        return None;
    }
    let removed = FixedBitSet::with_capacity(rows.len());
    let mut search = CutSearch { rows, removed, best: neighbours.clone() };
    search.separate(weakest, 0..rows.len());
    // A smaller cut contains the weakest node, and so separates two of its neighbours. One of them is the first that is not in the cut.
    search.removed.insert(weakest);
    for &neighbour in &neighbours {
        search.separate(neighbour, neighbours.iter().copied());
        search.removed.insert(neighbour);
    }
    search.best.sort_unstable();
    Some(search.best)
}

struct CutSearch<'a> {
    rows: &'a [FixedBitSet],
    /// The nodes that every cut smaller than `best` contains.
    removed: FixedBitSet,
    best: Vec<usize>,
}

impl CutSearch<'_> {
    /// Improves `best` by the cuts between `source` and each of `targets`.
    fn separate(&mut self, source: usize, targets: impl Iterator<Item = usize>) {
        // No smaller cut separates these from the source.
        let mut attached = self.rows[source].clone();
        attached.difference_with(&self.removed);
        for target in targets {
            let wanted = self.best.len().saturating_sub(self.removed.count_ones(..));
            if wanted == 0 || self.best.len() <= 2 {
                return;
            }
            if attached.contains(target) || self.removed.contains(target) {
                continue;
            }
            if self.rows[target].intersection_count(&attached) < wanted
                && let Some(cut) = Fan::new(self.rows, target, &attached).cut_below(wanted, &self.removed)
            {
                self.best = cut.union(&self.removed).collect();
            }
            attached.insert(target);
        }
    }
}

/// Paths from one node to different nodes of a set, which share only their start.
struct Fan<'a> {
    rows: &'a [FixedBitSet],
    start: usize,
    /// The nodes of the set at which no path ends yet.
    free: FixedBitSet,
    /// The predecessor of each node on its path. A node on no path has itself.
    before: Vec<usize>,
    paths: usize,
}

impl<'a> Fan<'a> {
    /// Begins with the paths of one link.
    fn new(rows: &'a [FixedBitSet], start: usize, ends: &FixedBitSet) -> Self {
        let mut fan = Self { rows, start, free: ends.clone(), before: (0..rows.len()).collect(), paths: 0 };
        for end in rows[start].intersection(ends) {
            fan.before[end] = start;
            fan.paths += 1;
        }
        fan.free.difference_with(&rows[start]);
        fan
    }

    /// The nodes that block further paths, if fewer than `wanted` paths avoid `removed`.
    fn cut_below(mut self, wanted: usize, removed: &FixedBitSet) -> Option<FixedBitSet> {
        while self.paths < wanted {
            let mut levels = match self.levels(removed) {
                Ok(levels) => levels,
                Err(cut) => return Some(cut),
            };
            while self.paths < wanted && self.augment(self.start, &mut levels) {
                self.paths += 1;
            }
        }
        None
    }

    /// The levels of a breadth-first search for a free end. If there is none, the error is the nodes that it entered and could not leave.
    ///
    /// A search that enters a node on a path takes that path over, so it goes on from the node's predecessor.
    fn levels(&self, removed: &FixedBitSet) -> Result<Vec<FixedBitSet>, FixedBitSet> {
        let empty = FixedBitSet::with_capacity(self.rows.len());
        let (mut entered, mut left, mut levels) = (empty.clone(), empty.clone(), Vec::new());
        let mut level = self.rows[self.start].clone();
        left.insert(self.start);
        loop {
            level.difference_with(removed);
            level.difference_with(&entered);
            level.remove(self.start);
            if level.is_clear() {
                entered.difference_with(&left);
                return Err(entered);
            }
            if !level.is_disjoint(&self.free) {
                level.intersect_with(&self.free);
                levels.push(level);
                return Ok(levels);
            }
            entered.union_with(&level);
            let mut next = empty.clone();
            for node in level.ones().map(|node| self.before[node]) {
                if !left.put(node) {
                    next.union_with(&self.rows[node]);
                }
            }
            levels.push(std::mem::replace(&mut level, next));
        }
    }

    /// Finds a way from `from` through the levels, and rewires the paths along it.
    fn augment(&mut self, from: usize, levels: &mut [FixedBitSet]) -> bool {
        let Some((level, later)) = levels.split_first_mut() else { return true };
        while let Some(node) = first_in_both(&self.rows[from], level) {
            level.remove(node);
            let before = self.before[node];
            if before != self.start && self.augment(before, later) {
                self.before[node] = from;
                self.free.remove(node);
                return true;
            }
        }
        false
    }
}

/// Compares whole words, which `FixedBitSet::intersection` does not.
fn first_in_both(one: &FixedBitSet, other: &FixedBitSet) -> Option<usize> {
    let words = one.as_slice().iter().zip(other.as_slice()).map(|(one, other)| one & other);
    let (place, word) = words.enumerate().find(|&(_, word)| word != 0)?;
    Some(place * usize::BITS as usize + word.trailing_zeros() as usize)
}
