//! The backends that may get calls, with the own zone first.
//!
//! The list is rebuilt when a backend is added, ejected or returns. A choice only reads it.

use super::backend::TrackedBackend;
use crate::prng::Prng;

/// The backends with a weight that are not ejected.
#[derive(Clone, Debug, Default)]
pub(super) struct CandidateList {
    /// Positions in the list of backends.
    pub(super) positions: Vec<usize>,
    /// The sum of the weights up to and including each candidate.
    weight_sums: Vec<u64>,
    has_equal_weights: bool,
    /// The number of candidates in the own zone.
    local: usize,
    /// The number of backends with a weight in the own zone, ejected or not.
    pub(super) listed_local: usize,
}

impl CandidateList {
    /// Allocates only if `backends` is longer than ever before.
    pub(super) fn rebuild(&mut self, backends: &[TrackedBackend]) {
        self.positions.clear();
        self.positions.reserve(backends.len());
        self.weight_sums.clear();
        self.weight_sums.reserve(backends.len());
        self.has_equal_weights = true;
        self.listed_local = self.add(backends, |tracked| tracked.backend.is_local_zone);
        self.local = self.positions.len();
        self.add(backends, |tracked| !tracked.backend.is_local_zone);
    }

    /// Adds the candidates of a zone. Returns its number of backends with a weight.
    fn add(&mut self, backends: &[TrackedBackend], is_in_zone: impl Fn(&TrackedBackend) -> bool) -> usize {
        let mut listed = 0;
        for (position, tracked) in backends.iter().enumerate() {
            let weight = u64::from(tracked.backend.weight);
            if weight == 0 || !is_in_zone(tracked) {
                continue;
            }
            listed += 1;
            if tracked.ejected_until.is_none() {
                self.has_equal_weights &= self.weight_sums.first().is_none_or(|&first| first == weight);
                self.weight_sums.push(self.weight_sums.last().unwrap_or(&0) + weight);
                self.positions.push(position);
            }
        }
        listed
    }

    /// How many of the first candidates a call may go to: those of the own zone, or all.
    pub(super) fn eligible(&self, min_local_percent: u32, is_avoided: impl Fn(usize) -> bool) -> usize {
        let has_enough = self.local as u64 * 100 >= self.listed_local as u64 * u64::from(min_local_percent);
        let has_target = self.local > 1 || (self.local == 1 && !is_avoided(self.positions[0]));
        if has_enough && has_target { self.local } else { self.positions.len() }
    }

    /// The index of one of the first `count` candidates, drawn by weight. At least one must be left to draw.
    pub(super) fn draw(&self, rng: &mut Prng, count: usize, except: Option<usize>) -> usize {
        if self.has_equal_weights {
            let index = rng.below((count - usize::from(except.is_some())) as u64) as usize;
            return index + usize::from(except.is_some_and(|except| index >= except));
        }
        let sums = &self.weight_sums[..count];
        let (gap_start, gap_end) = match except {
            None => (0, 0),
            Some(0) => (0, sums[0]),
            Some(index) => (sums[index - 1], sums[index]),
        };
        let gap = gap_end - gap_start;
        let point = rng.below(sums[count - 1] - gap);
        let point = if point >= gap_start { point + gap } else { point };
        sums.partition_point(|&sum| sum <= point)
    }
}
