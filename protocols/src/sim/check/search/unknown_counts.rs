//! Counts, by kind, the operations of unknown outcome that an order includes.
//!
//! Of one kind are those that do the same: which of them took effect makes no difference.

/// Kinds with their counts, ascending; those of which none was taken in are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnknownCounts {
    counts: Vec<(u32, u32)>,
}

impl UnknownCounts {
    /// So many more of a kind.
    pub(crate) fn add(&mut self, kind: u32, count: u32) {
        match self.counts.binary_search_by_key(&kind, |(kind, _)| *kind) {
            Ok(at) => self.counts[at].1 += count,
            Err(at) => self.counts.insert(at, (kind, count)),
        }
    }

    /// Counts each kind as the one that `into` gives, and forgets those for which it gives none.
    pub(crate) fn change(&mut self, into: impl Fn(u32) -> Option<u32>) {
        if self.counts.iter().all(|&(kind, _)| into(kind) == Some(kind)) {
            return;
        }
        for (kind, count) in std::mem::take(&mut self.counts) {
            if let Some(kind) = into(kind) {
                self.add(kind, count);
            }
        }
    }

    /// How many of a kind.
    pub(crate) fn of(&self, kind: u32) -> u32 {
        self.counts.binary_search_by_key(&kind, |(kind, _)| *kind).map_or(0, |at| self.counts[at].1)
    }

    /// How many of all kinds.
    pub(crate) fn total(&self) -> u32 {
        self.counts.iter().map(|(_, count)| count).sum()
    }

    /// Whether it is no more of any kind.
    pub(crate) fn is_within(&self, other: &Self) -> bool {
        self.counts.len() <= other.counts.len()
            && self.counts.iter().all(|&(kind, count)| count <= other.of(kind))
    }

    /// About how many bytes it takes.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.counts.len() * size_of::<(u32, u32)>()
    }
}
