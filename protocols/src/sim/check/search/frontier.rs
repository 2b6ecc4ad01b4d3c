//! The configurations that a search has visited, and those from which it may go on.
//!
//! Two configurations that differ only in what they spent of the operations of unknown outcome are no equals: whatever comes after the
//! one that spent more can come after the one that spent less. So of each only those are kept than which no other one spent less.

use std::collections::BTreeMap;
use std::rc::Rc;

use crate::sim::check::mask::Mask;
use crate::sim::check::search::unknown_counts::UnknownCounts;
use crate::sim::check::state::State;

/// A kind of unknown outcome of which an operation was taken in last, and what the object held before.
pub(crate) type Doubt = Option<(u32, State)>;

/// What an order has come to.
#[derive(Clone, Debug)]
pub(crate) struct Configuration {
    /// The next return that is not passed.
    pub(crate) position: usize,
    /// Which of the operations open there it has taken in.
    pub(crate) taken: Mask,
    pub(crate) spent: UnknownCounts,
    pub(crate) state: State,
    pub(crate) doubt: Doubt,
    /// The end of the order.
    pub(crate) trail: Trail,
}

/// An order by its last operation, in the [`Frontier`] that it came from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Trail {
    last: u32,
    pub(crate) length: u32,
}

/// Which configuration is gone on with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchOrder {
    /// The one that came farthest, last: it may be one step from the end.
    Farthest,
    /// The one that came least far, with the least spent: what is known of a place is complete before anybody goes on from there.
    Nearest,
}

/// Position, what is spent, and a number of its own.
type Rank = (usize, u32, u64);

/// What is remembered beside the state and what is taken in.
#[derive(Debug)]
struct Visited {
    spent: UnknownCounts,
    doubt: Doubt,
    rank: Rank,
}

#[derive(Debug)]
struct Unexplored {
    configuration: Rc<Configuration>,
    choices: std::vec::IntoIter<usize>,
}

/// Configurations by position.
#[derive(Debug)]
pub(crate) struct Frontier {
    seen: Vec<BTreeMap<(Mask, State), Vec<Visited>>>,
    waiting: BTreeMap<Rank, Unexplored>,
    /// Positions before this one are behind everybody.
    behind: usize,
    /// Operations, each with the place of the one before it plus one.
    trails: Vec<(u32, u32)>,
    made: u64,
    bytes: usize,
}

impl Frontier {
    /// Nothing, for so many positions.
    pub(crate) fn new(positions: usize) -> Self {
        let seen = (0..positions).map(|_| BTreeMap::new()).collect();
        Self { seen, waiting: BTreeMap::new(), behind: 0, trails: Vec::new(), made: 0, bytes: 0 }
    }

    /// An order with one more operation.
    pub(crate) fn follow(&mut self, trail: Trail, operation: usize) -> Trail {
        self.trails.push((operation as u32, trail.last));
        let last = u32::try_from(self.trails.len()).expect("memory ends before 2^32 steps");
        Trail { last, length: trail.length + 1 }
    }

    /// The operations of an order.
    pub(crate) fn order(&self, trail: Trail) -> Vec<usize> {
        let mut order = Vec::with_capacity(trail.length as usize);
        let mut at = trail.last;
        while at > 0 {
            let (operation, before) = self.trails[at as usize - 1];
            order.push(operation as usize);
            at = before;
        }
        order.reverse();
        order
    }

    /// Remembers a configuration, unless one is known that is as good; forgets those than which it is better.
    pub(crate) fn learn(&mut self, configuration: &Configuration) -> Option<Rank> {
        let Configuration { position, taken, spent, state, doubt, .. } = configuration;
        let known = self.seen[*position].entry((taken.clone(), state.clone())).or_default();
        if known.iter().any(|known| covers((&known.spent, &known.doubt), (spent, doubt))) {
            return None;
        }
        let waiting = &mut self.waiting;
        known.retain(|known| {
            let better = covers((spent, doubt), (&known.spent, &known.doubt));
            if better {
                waiting.remove(&known.rank);
            }
            !better
        });
        self.made += 1;
        let rank = (*position, spent.total(), self.made);
        known.push(Visited { spent: spent.clone(), doubt: doubt.clone(), rank });
        self.bytes += weight(taken, state, spent);
        Some(rank)
    }

    /// Notes what may come after a configuration that was learnt.
    pub(crate) fn wait(&mut self, rank: Rank, configuration: Configuration, choices: Vec<usize>) {
        let waiting = Unexplored { configuration: Rc::new(configuration), choices: choices.into_iter() };
        self.waiting.insert(rank, waiting);
    }

    /// A configuration, and an operation to go on with.
    pub(crate) fn next(&mut self, pace: SearchOrder) -> Option<(Rc<Configuration>, usize)> {
        loop {
            let mut entry = match pace {
                SearchOrder::Farthest => self.waiting.last_entry()?,
                SearchOrder::Nearest => self.waiting.first_entry()?,
            };
            let waiting = entry.get_mut();
            if let Some(operation) = waiting.choices.next() {
                let configuration = Rc::clone(&waiting.configuration);
                if pace == SearchOrder::Nearest {
                    self.forget(configuration.position);
                }
                return Some((configuration, operation));
            }
            entry.remove();
        }
    }

    /// Forgets what lies before the nearest position from which anybody goes on: nobody comes there again.
    fn forget(&mut self, nearest: usize) {
        for position in self.behind..nearest {
            for ((taken, state), known) in std::mem::take(&mut self.seen[position]) {
                self.bytes -= known.iter().map(|known| weight(&taken, &state, &known.spent)).sum::<usize>();
            }
        }
        self.behind = self.behind.max(nearest);
    }

    /// What the object may hold at a position.
    pub(crate) fn states(&self, position: usize) -> Vec<State> {
        let mut states: Vec<State> = self.seen[position].keys().map(|(_, state)| state.clone()).collect();
        states.sort_unstable();
        states.dedup();
        states
    }

    /// About how many bytes it takes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes + self.trails.len() * size_of::<(u32, u32)>()
    }
}

/// Whether all that can come after the second can come after the first, when all else is equal.
fn covers((spent, doubt): (&UnknownCounts, &Doubt), (other, others): (&UnknownCounts, &Doubt)) -> bool {
    (doubt.is_none() || doubt == others) && spent.is_within(other)
}

fn weight(taken: &Mask, state: &State, spent: &UnknownCounts) -> usize {
    // Once as known, once as waiting, and the nodes that hold them.
    2 * (taken.bytes() + state.bytes() + spent.bytes()) + size_of::<Configuration>() + size_of::<Visited>()
}
