//! Sends calls through a balancer in virtual time, to backends whose behaviour a test gives.

use std::collections::BTreeMap;

use synod_protocols::Timestamp;
use synod_protocols::balance::{
    Backend, Balancer, BalancerConfig, EjectionEvent, Pick, PickOutcome, Strategy,
};

pub(crate) const STRATEGIES: [Strategy; 5] = [
    Strategy::PeakEwma,
    Strategy::RoundRobin,
    Strategy::WeightedRoundRobin,
    Strategy::LeastConnections,
    Strategy::ConsistentHash,
];

/// The outcome of a call and its milliseconds. `None` is never reported.
pub(crate) type Answer = Option<(PickOutcome, u64)>;

pub(crate) const WELL: Answer = Some((PickOutcome::Success, 2));
pub(crate) const DEAD: Answer = Some((PickOutcome::Failure, 0));

pub(crate) fn at(millis: u64) -> Timestamp {
    Timestamp(millis * 1_000_000)
}

/// Backends of the own zone, whose keys are their positions.
pub(crate) fn weighted(weights: &[u32]) -> Vec<Backend> {
    (0..).zip(weights).map(|(key, &weight)| Backend::new(key, weight, true)).collect()
}

/// The number of picks of each of the first `N` keys.
pub(crate) fn counts<const N: usize>(picks: &[(u64, Pick)]) -> [usize; N] {
    std::array::from_fn(|key| picks.iter().filter(|(_, pick)| pick.key == key as u64).count())
}

pub(crate) struct Traffic {
    pub(crate) balancer: Balancer,
    /// In milliseconds, like all times here.
    pub(crate) now: u64,
    /// The time between two calls.
    pub(crate) gap: u64,
    pub(crate) events: Vec<(u64, EjectionEvent)>,
    calls: u64,
    /// By the time of the report and the number of the call.
    open: BTreeMap<(u64, u64), (Pick, PickOutcome)>,
}

impl Traffic {
    pub(crate) fn new(config: BalancerConfig, seed: u64, backends: Vec<Backend>) -> Self {
        let mut balancer = Balancer::new(config, seed);
        balancer.set_backends(at(0), backends);
        Self { balancer, now: 0, gap: 10, events: Vec::new(), calls: 0, open: BTreeMap::new() }
    }

    pub(crate) fn of(strategy: Strategy, weights: &[u32]) -> Self {
        Self::new(BalancerConfig::new(strategy), 0, weighted(weights))
    }

    /// Makes calls for `millis`, each with another hash key. `answer` gets the time and the backend's key.
    pub(crate) fn run(
        &mut self,
        millis: u64,
        mut answer: impl FnMut(u64, u64) -> Answer,
    ) -> Vec<(u64, Pick)> {
        let (end, mut picks) = (self.now + millis, Vec::new());
        while self.now < end {
            self.calls += 1;
            let pick = self.balancer.choose(at(self.now), Some(self.calls), None).expect("a backend");
            self.take_events(self.now);
            picks.push((self.now, pick));
            if let Some((outcome, latency)) = answer(self.now, pick.key) {
                self.open.insert((self.now + latency, self.calls), (pick, outcome));
            }
            self.now += self.gap;
            while let Some(first) = self.open.first_entry().filter(|first| first.key().0 <= self.now) {
                let ((time, _), (pick, outcome)) = first.remove_entry();
                self.balancer.report(at(time), pick, outcome);
                self.take_events(time);
            }
        }
        picks
    }

    /// Makes calls for `millis`, while the backends in `keys` give `answer` and the others are well.
    pub(crate) fn run_with(&mut self, millis: u64, keys: &[u64], answer: Answer) -> Vec<(u64, Pick)> {
        self.run(millis, |_, key| if keys.contains(&key) { answer } else { WELL })
    }

    pub(crate) fn run_well(&mut self, millis: u64) -> Vec<(u64, Pick)> {
        self.run(millis, |_, _| WELL)
    }

    fn take_events(&mut self, time: u64) {
        self.events.extend(std::iter::from_fn(|| self.balancer.take_event()).map(|event| (time, event)));
    }
}
