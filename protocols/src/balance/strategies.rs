//! The strategies: each chooses one of at least two candidates.
//!
//! Two random choices: Mitzenmacher 2001. Smooth weighted round robin: nginx. Rendezvous hashing: Thaler and
//! Ravishankar 1998. Bounded load: Mirrokni, Thorup and Zadimoghaddam 2018.

use std::time::Duration;

use super::backend::{Backend, CALLS_TO_STALL, PENALTY_TIME, TrackedBackend};
use super::candidates::CandidateList;
use super::config::{BalancerConfig, Strategy};
use super::pick::Reason;
use crate::prng::Prng;
use crate::types::Timestamp;

/// Latencies count as equal within this factor plus [`EQUAL_SECONDS`]. Otherwise noise would decide at low load.
const EQUAL_FACTOR: f64 = 1.5;
const EQUAL_SECONDS: f64 = 0.005;

/// A backend that loses every comparison is rechecked after this time, and [`RECHECK_ROUNDS`] calls per candidate.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
const RECHECK_ROUNDS: u64 = 10;

/// Minimum number of calls per candidate between a backend's last call and any recheck or trial.
pub(super) const PROBE_ROUNDS: u64 = 3;

/// Risks of failure count as equal within this difference.
const EQUAL_RISK: f64 = 0.02;

/// Maximum number of draws that slow start or `avoid` can reject.
const REDRAWS: usize = 8;

/// What one choice reads and changes.
pub(super) struct ChoiceContext<'a> {
    pub(super) now: Timestamp,
    pub(super) config: &'a BalancerConfig,
    pub(super) backends: &'a mut [TrackedBackend],
    pub(super) candidates: &'a CandidateList,
    /// The number of eligible candidates, at least 2.
    pub(super) count: usize,
    pub(super) avoid: Option<u64>,
    /// The number of earlier choices.
    pub(super) choices: u64,
    pub(super) mean_latency: f64,
    pub(super) slow_call: Duration,
    pub(super) cursor: &'a mut usize,
    pub(super) rng: &'a mut Prng,
}

impl ChoiceContext<'_> {
    /// The position of the chosen backend.
    pub(super) fn choose(mut self, hash_key: Option<u64>) -> (usize, Reason) {
        let (index, reason) = match (self.config.strategy, hash_key) {
            (Strategy::RoundRobin, _) => (self.round_robin(), Reason::NextInTurn),
            (Strategy::WeightedRoundRobin, _) => (self.weighted_round_robin(), Reason::NextInTurn),
            (Strategy::LeastConnections, _) => self.least_connections(),
            (Strategy::ConsistentHash, Some(key)) if self.config.has_sticky_keys => self.sticky_hash(key),
            (Strategy::ConsistentHash, Some(key)) => self.consistent_hash(key),
            (Strategy::PeakEwma, _) | (Strategy::ConsistentHash, None) => self.better_of_two(),
        };
        (self.candidates.positions[index], reason)
    }

    /// Ends within eleven rounds, because each visit adds at least a tenth to the credit.
    fn round_robin(&mut self) -> usize {
        loop {
            let index = *self.cursor % self.count;
            *self.cursor = index + 1;
            if self.is_avoided(index) {
                continue;
            }
            let tracked = &mut self.backends[self.candidates.positions[index]];
            tracked.credit += tracked.share(self.now, self.config.slow_start);
            if tracked.credit >= 1.0 {
                tracked.credit -= 1.0;
                return index;
            }
        }
    }

    fn weighted_round_robin(&mut self) -> usize {
        let (mut best, mut most, mut total) = (0, f64::NEG_INFINITY, 0.0);
        for index in 0..self.count {
            if self.is_avoided(index) {
                continue;
            }
            let weight = self.weight(index);
            let credit = &mut self.backends[self.candidates.positions[index]].credit;
            *credit += weight;
            total += weight;
            if *credit > most {
                (best, most) = (index, *credit);
            }
        }
        self.backends[self.candidates.positions[best]].credit -= total;
        best
    }

    /// Starts after the last choice, so that equals take turns.
    fn least_connections(&mut self) -> (usize, Reason) {
        let start = *self.cursor % self.count;
        let (mut best, mut least, mut recheck) = (start, f64::INFINITY, None);
        for index in (start..self.count).chain(0..start).filter(|&index| !self.is_avoided(index)) {
            let load = self.load(index);
            if load < least {
                (best, least) = (index, load);
            }
            if load > 0.0 && recheck.is_none() && self.needs_recheck(index) {
                recheck = Some(index);
            }
        }
        if let Some(index) = recheck.filter(|&index| index != best) {
            return (index, Reason::Recheck);
        }
        // A backend that fails has few open calls, and must not get more than its turn for that.
        let in_turn = (self.choices % self.count as u64) as usize;
        let may_fail_fast = least == 0.0 || self.at(best).failures_in_a_row > 0;
        if may_fail_fast && self.is_riskier(best, in_turn) && !self.is_avoided(in_turn) {
            return (in_turn, Reason::NextInTurn);
        }
        *self.cursor = best + 1;
        (best, Reason::FewestOpenCalls)
    }

    fn sticky_hash(&self, key: u64) -> (usize, Reason) {
        let owner = self.highest_rank(key, |_| true).unwrap_or(0);
        if !self.is_avoided(owner) {
            return (owner, Reason::HashOwner);
        }
        (self.highest_rank(key, |index| index != owner).unwrap_or(owner), Reason::HashOverflow)
    }

    fn consistent_hash(&self, key: u64) -> (usize, Reason) {
        let owner = self.highest_rank(key, |_| true).unwrap_or(0);
        let (mut open_calls, mut weights) = (1.0, 0.0);
        for index in 0..self.count {
            open_calls += f64::from(self.at(index).open_calls);
            weights += self.weight(index);
        }
        let bound = f64::from(self.config.load_bound_percent.max(100)) / 100.0 * open_calls / weights;
        let has_room = |index| {
            let open_calls = self.at(index).open_calls;
            // A few calls always fit. A backend that never gets them would not be seen to stall.
            open_calls < CALLS_TO_STALL || f64::from(open_calls) < bound * self.weight(index)
        };
        if has_room(owner) && !self.is_avoided(owner) {
            return (owner, Reason::HashOwner);
        }
        let next = self
            .highest_rank(key, |index| has_room(index) && !self.is_avoided(index))
            .or_else(|| self.highest_rank(key, |index| !self.is_avoided(index)))
            .unwrap_or(owner);
        (next, if next == owner { Reason::HashOwner } else { Reason::HashOverflow })
    }

    /// Each candidate draws an exponential time from `key` at the rate of its weight. The shortest ranks highest.
    fn highest_rank(&self, key: u64, is_allowed: impl Fn(usize) -> bool) -> Option<usize> {
        let (mut best, mut shortest) = (None, f64::INFINITY);
        for index in 0..self.count {
            let Backend { key: backend, weight, .. } = self.at(index).backend;
            let weight = if self.config.has_sticky_keys { f64::from(weight) } else { self.weight(index) };
            let draw = hash_draw(key, backend);
            // The logarithm is at least `draw`, so most candidates do not need it.
            if draw < shortest * weight && is_allowed(index) {
                let time = -(1.0 - draw).ln() / weight;
                if time < shortest {
                    (best, shortest) = (Some(index), time);
                }
            }
        }
        best
    }

    fn better_of_two(&mut self) -> (usize, Reason) {
        let first = self.draw(None);
        let second = self.draw(Some(first));
        if self.is_avoided(first) || self.is_avoided(second) {
            return (if self.is_avoided(first) { second } else { first }, Reason::OnlyChoice);
        }
        let (winner, loser) = if self.is_better(second, first) { (second, first) } else { (first, second) };
        // Failures can make a backend look fast and idle. The riskier one wins only as the first draw, which is its share.
        if self.is_riskier(winner, loser) && (winner != first || self.exceeds_share(winner, loser)) {
            return (loser, Reason::BetterOfTwo);
        }
        if self.needs_recheck(loser) { (loser, Reason::Recheck) } else { (winner, Reason::BetterOfTwo) }
    }

    fn draw(&mut self, except: Option<usize>) -> usize {
        for _ in 0..REDRAWS {
            let index = self.candidates.draw(self.rng, self.count, except);
            let share = self.at(index).share(self.now, self.config.slow_start);
            if !self.is_avoided(index) && (share >= 1.0 || self.rng.chance(share)) {
                return index;
            }
        }
        self.candidates.draw(self.rng, self.count, except)
    }

    /// False for equals. So the first draw wins, and idle backends get calls in proportion to their weights.
    fn is_better(&self, one: usize, other: usize) -> bool {
        let latencies = (self.latency(one), self.latency(other));
        if latencies.0.max(latencies.1) <= latencies.0.min(latencies.1) * EQUAL_FACTOR + EQUAL_SECONDS {
            return self.load(one) < self.load(other);
        }
        // The weight divides only the open calls: it does not make an idle backend faster.
        let lighter = self.weight(one).min(self.weight(other));
        latencies.0 * (self.load(one) * lighter + 1.0) < latencies.1 * (self.load(other) * lighter + 1.0)
    }

    fn is_riskier(&self, one: usize, other: usize) -> bool {
        let risk = self.at(one).risk(self.now);
        risk > EQUAL_RISK && risk > self.at(other).risk(self.now) + EQUAL_RISK
    }

    /// A backend in its slow start is rarely the first draw.
    fn exceeds_share(&self, one: usize, other: usize) -> bool {
        self.load(one) > self.load(other)
            || (self.at(one).mostly_fails() && self.at(other).share(self.now, self.config.slow_start) < 1.0)
    }

    /// Without rechecks, a backend that loses would keep its bad estimate, and never fail often enough to be ejected.
    /// A repeated call is not used for one.
    fn needs_recheck(&self, index: usize) -> bool {
        let tracked = self.at(index);
        if self.choices - tracked.last_choice < PROBE_ROUNDS * self.count as u64 {
            return false;
        }
        let idle = self.now.since(tracked.last_chosen);
        let is_due = match tracked.penalised {
            Some(failed) => {
                tracked.open_calls == 0
                    && tracked.failures_in_a_row < self.config.failures_to_eject
                    && self.now.since(failed).min(idle) >= PENALTY_TIME
            }
            None => {
                tracked.unanswered > 0
                    && (tracked.unanswered < CALLS_TO_STALL || tracked.open_calls == 0)
                    && idle >= self.slow_call / 4
            }
        };
        let is_stale = idle >= RECHECK_INTERVAL
            && self.choices - tracked.last_choice >= RECHECK_ROUNDS * self.count as u64;
        self.avoid.is_none() && (is_due || is_stale)
    }

    /// In seconds. A backend without a measurement counts as average.
    fn latency(&self, index: usize) -> f64 {
        let tracked = self.at(index);
        let latency = tracked.latency.unwrap_or(self.mean_latency);
        if tracked.penalised.is_some() { latency.max(self.slow_call.as_secs_f64()) } else { latency }
    }

    fn load(&self, index: usize) -> f64 {
        f64::from(self.at(index).open_calls.max(self.at(index).held)) / self.weight(index)
    }

    fn weight(&self, index: usize) -> f64 {
        let tracked = self.at(index);
        f64::from(tracked.backend.weight) * tracked.share(self.now, self.config.slow_start)
    }

    fn is_avoided(&self, index: usize) -> bool {
        self.avoid == Some(self.at(index).backend.key)
    }

    fn at(&self, index: usize) -> &TrackedBackend {
        &self.backends[self.candidates.positions[index]]
    }
}

/// Whether a sticky key prefers `one` to `other`.
pub(super) fn is_preferred(key: u64, one: Backend, other: Backend) -> bool {
    let time = |backend: Backend| -(1.0 - hash_draw(key, backend.key)).ln() / f64::from(backend.weight);
    (!one.is_local_zone, time(one)) < (!other.is_local_zone, time(other))
}

fn hash_draw(key: u64, backend: u64) -> f64 {
    Prng::fork(Prng::new(key).next_u64(), backend).unit()
}
