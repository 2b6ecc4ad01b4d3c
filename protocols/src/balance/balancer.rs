//! The balancer: keeps the list of backends, chooses among them, and ejects and returns them.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use super::backend::{Backend, BackendStatus, TrackedBackend};
use super::candidates::CandidateList;
use super::config::{BalancerConfig, Strategy};
use super::ejection::{Baseline, EjectionCause, EjectionEvent, ejection_time, has_worse_peer, max_ejected};
use super::pick::{Pick, PickOutcome, Reason};
use super::strategies::{ChoiceContext, PROBE_ROUNDS, is_preferred};
use crate::prng::Prng;
use crate::types::Timestamp;

/// Maximum number of events that wait to be taken. A further one replaces the oldest.
const MAX_EVENTS: usize = 64;

/// The time until a trial that does not wait for the end of the ejection.
const EARLY_TRIAL: Duration = Duration::from_millis(100);
/// The time until the next trial, if the caller has dropped one.
const REPEATED_TRIAL: Duration = Duration::from_secs(1);

/// Spreads the calls of one caller over the backends of one service.
///
/// Only [`new`](Self::new) and [`set_backends`](Self::set_backends) allocate. An ejection or a trial reads every backend.
#[derive(Clone, Debug)]
pub struct Balancer {
    config: BalancerConfig,
    rng: Prng,
    backends: Vec<TrackedBackend>,
    /// Keys and positions, ascending.
    by_key: Vec<(u64, usize)>,
    candidates: CandidateList,
    /// The number of backends with a weight.
    listed: usize,
    baseline: Baseline,
    /// The time and position of the earliest trial.
    next_trial: Option<(Timestamp, usize)>,
    /// Set if a backend in use does badly. An ejected backend may be better by now, so its trial is early.
    early_trial: Option<Timestamp>,
    choices: u64,
    cursor: usize,
    generation: u64,
    events: VecDeque<EjectionEvent>,
}

impl Balancer {
    /// A balancer without backends. Give each caller its own seed.
    #[must_use]
    pub fn new(config: BalancerConfig, seed: u64) -> Self {
        Self {
            config,
            rng: Prng::new(seed),
            backends: Vec::new(),
            by_key: Vec::new(),
            candidates: CandidateList::default(),
            listed: 0,
            baseline: Baseline::default(),
            next_trial: None,
            early_trial: None,
            choices: 0,
            // Callers that start together do not all begin with the first backend.
            cursor: seed as u32 as usize,
            generation: 0,
            events: VecDeque::with_capacity(MAX_EVENTS),
        }
    }

    /// Replaces the list. A backend whose key stays keeps its statistics, open calls and ejection.
    ///
    /// New backends start slowly, unless there has been no call yet. A repeated key gets no calls.
    pub fn set_backends(&mut self, now: Timestamp, backends: impl IntoIterator<Item = Backend>) {
        let backends = backends.into_iter();
        let mut list = Vec::with_capacity(backends.size_hint().0);
        for backend in backends {
            self.generation += 1;
            list.push(match self.position_of(backend.key) {
                Some(position) => {
                    let mut tracked = self.backends[position].clone();
                    tracked.backend = backend;
                    tracked
                }
                None => {
                    let mut tracked = TrackedBackend::new(now, backend, self.generation);
                    (tracked.joined, tracked.last_choice) = ((self.choices > 0).then_some(now), self.choices);
                    tracked
                }
            });
        }
        self.by_key = list.iter().enumerate().map(|(position, new)| (new.backend.key, position)).collect();
        self.by_key.sort_unstable();
        self.by_key.dedup_by(|repeated, first| {
            let is_repeated = repeated.0 == first.0;
            if is_repeated {
                list[repeated.1].backend.weight = 0;
            }
            is_repeated
        });
        self.listed = list.iter().filter(|tracked| tracked.backend.weight > 0).count();
        self.backends = list;

        // A shorter list allows fewer ejections.
        let mut ejected: Vec<_> = self.trials().collect();
        ejected.sort_unstable();
        ejected.truncate(ejected.len().saturating_sub(max_ejected(&self.config, self.listed)));
        for (_, position) in ejected {
            self.end_ejection(now, position);
        }
        self.rebuild();
    }

    /// The backend for a call, or `None` if no backend has a weight.
    ///
    /// `hash_key` is for the consistent hash. `avoid` is the key of the backend at which this call has just failed.
    /// That one is chosen only if no other is available.
    pub fn choose(&mut self, now: Timestamp, hash_key: Option<u64>, avoid: Option<u64>) -> Option<Pick> {
        let slow_call = self.baseline.slow_call(&self.config);
        let sticky_key = hash_key
            .filter(|_| self.config.has_sticky_keys && self.config.strategy == Strategy::ConsistentHash);
        self.baseline.has_sticky_keys |= sticky_key.is_some();
        // A stalled backend reports nothing and may not be chosen again, so each choice examines one in turn.
        let examined = self.choices.checked_rem(self.candidates.positions.len() as u64)?;
        self.eject_if_stalled(now, self.candidates.positions[examined as usize]);

        let trial = if avoid.is_none() { self.start_trial(now, sticky_key, slow_call) } else { None };
        let (position, reason) = match trial {
            Some(position) => (position, Reason::Trial),
            None => loop {
                let (position, reason) = self.select(now, hash_key, avoid, slow_call);
                if !self.eject_if_stalled(now, position) {
                    break (position, reason);
                }
            },
        };
        self.choices += 1;
        let tracked = &mut self.backends[position];
        if self.next_trial.is_some() && trial.is_none() && tracked.is_doubtful(now, &self.config) {
            self.early_trial.get_or_insert(now.after(EARLY_TRIAL));
        }
        tracked.start_call(now, self.choices);
        Some(Pick {
            position,
            key: tracked.backend.key,
            reason,
            is_spill_over: !tracked.backend.is_local_zone && self.candidates.listed_local > 0,
            started: now,
            generation: tracked.generation,
            number: tracked.calls,
        })
    }

    /// Ends a call. Has no effect on a backend that was removed or ejected since the choice.
    pub fn report(&mut self, now: Timestamp, pick: Pick, outcome: PickOutcome) {
        if outcome == PickOutcome::Success && now.since(pick.started) > self.config.slow_call {
            self.baseline.record_slow_success(now, &pick);
        }
        let is_of_pick = |position: &usize| {
            self.backends.get(*position).is_some_and(|tracked| {
                (tracked.backend.key, tracked.generation) == (pick.key, pick.generation)
            })
        };
        let unmoved = Some(pick.position).filter(is_of_pick);
        let Some(position) = unmoved.or_else(|| self.position_of(pick.key).filter(is_of_pick)) else {
            return;
        };
        let tracked = &mut self.backends[position];
        tracked.end_call(now);
        if tracked.ejected_until.is_some() {
            return self.end_trial(now, position, &pick, outcome);
        }
        match outcome {
            PickOutcome::Success => {
                tracked.record_success(now, &pick, self.config.decay);
                return self.baseline.record_success(now, pick.started);
            }
            PickOutcome::Failure | PickOutcome::ErrorAnswer => {
                if outcome == PickOutcome::ErrorAnswer {
                    tracked.record_answer(now, &pick);
                }
                tracked.record_wait(now, &pick);
                tracked.record_failure(now, &pick);
                self.baseline.record_failure(now);
            }
            PickOutcome::Cancelled => tracked.record_cancel(now, &pick),
        }
        if let Some(cause) = self.baseline.judge(now, &mut self.backends, position, outcome, &self.config) {
            self.eject(now, position, cause);
        }
    }

    /// Adds to a reported success that its answer was a refusal, or broke off.
    ///
    /// That never ejects a backend. One with more such answers than the others gets at most its share of the calls.
    pub fn report_useless(&mut self, pick: Pick) {
        if let Some(tracked) = self.backend_of(pick) {
            tracked.record_useless();
        }
    }

    /// Counts the call as load until [`release`](Self::release), also after its report. Use it for streams.
    pub fn hold(&mut self, pick: Pick) {
        if let Some(tracked) = self.backend_of(pick) {
            tracked.held = tracked.held.saturating_add(1);
        }
    }

    /// Ends one [`hold`](Self::hold).
    pub fn release(&mut self, pick: Pick) {
        if let Some(tracked) = self.backend_of(pick) {
            tracked.held = tracked.held.saturating_sub(1);
        }
    }

    /// The oldest ejection or return that was not taken yet. Any other method can add some. At most 64 are kept.
    pub fn take_event(&mut self) -> Option<EjectionEvent> {
        self.events.pop_front()
    }

    /// The statistics of each backend, in the order of the list.
    pub fn backends(&self) -> impl ExactSizeIterator<Item = BackendStatus> {
        self.backends.iter().map(TrackedBackend::status)
    }

    /// The statistics of the backend with this key.
    #[must_use]
    pub fn status(&self, key: u64) -> Option<BackendStatus> {
        self.position_of(key).map(|position| self.backends[position].status())
    }

    /// The position in the present list of the backend with this key.
    #[must_use]
    pub fn position_of(&self, key: u64) -> Option<usize> {
        self.by_key.binary_search_by_key(&key, |&(key, _)| key).ok().map(|index| self.by_key[index].1)
    }

    /// The number of backends that are ejected.
    #[must_use]
    pub fn ejected(&self) -> usize {
        self.listed - self.candidates.positions.len()
    }

    /// `None` if the backend has left the list since the choice.
    fn backend_of(&mut self, pick: Pick) -> Option<&mut TrackedBackend> {
        let position = self.position_of(pick.key)?;
        Some(&mut self.backends[position]).filter(|tracked| tracked.first_generation <= pick.generation)
    }

    fn select(
        &mut self,
        now: Timestamp,
        hash_key: Option<u64>,
        avoid: Option<u64>,
        slow_call: Duration,
    ) -> (usize, Reason) {
        let is_avoided = |position: usize| avoid == Some(self.backends[position].backend.key);
        let count = self.candidates.eligible(self.config.min_local_percent, is_avoided);
        if count == 1 {
            return (self.candidates.positions[0], Reason::OnlyChoice);
        }
        let context = ChoiceContext {
            now,
            config: &self.config,
            backends: &mut self.backends,
            candidates: &self.candidates,
            count,
            avoid,
            choices: self.choices,
            mean_latency: self.baseline.mean_latency,
            slow_call,
            cursor: &mut self.cursor,
            rng: &mut self.rng,
        };
        context.choose(hash_key)
    }

    fn eject_if_stalled(&mut self, now: Timestamp, position: usize) -> bool {
        self.baseline.has_stalled(now, &self.backends[position], &self.config)
            && !has_worse_peer(&self.backends, position)
            && self.eject(now, position, EjectionCause::Stall)
    }

    /// Returns false if too many backends are ejected already.
    fn eject(&mut self, now: Timestamp, position: usize, cause: EjectionCause) -> bool {
        if self.ejected() >= max_ejected(&self.config, self.listed) {
            self.early_trial.get_or_insert(now.after(EARLY_TRIAL));
            return false;
        }
        self.early_trial.take_if(|_| self.next_trial.is_none());
        let tracked = &mut self.backends[position];
        if tracked.joined.is_some_and(|joined| now.since(joined) >= self.config.max_ejection_time) {
            tracked.ejections = 0;
        }
        tracked.ejections = tracked.ejections.saturating_add(1);
        let duration = ejection_time(&self.config, tracked.ejections);
        tracked.ejected_until = Some(now.after(duration));
        // Its failures must not hide the next outlier.
        self.baseline.window.subtract(now, mem::take(&mut tracked.window));
        self.generation += 1;
        tracked.reset(now, self.generation);
        let key = tracked.backend.key;
        self.emit(EjectionEvent::Ejected { key, cause, duration });
        self.rebuild();
        true
    }

    /// Prolongs the ejection as if the trial had failed, so that a trial without a report blocks nothing.
    fn start_trial(&mut self, now: Timestamp, sticky_key: Option<u64>, slow_call: Duration) -> Option<usize> {
        let is_early = self.early_trial.take_if(|due| *due <= now).is_some();
        let is_due = |&(due, _): &(Timestamp, usize)| due <= now || is_early;
        let (mut due, mut position) = self.next_trial.filter(is_due)?;
        if is_early || sticky_key.is_some() {
            // Only a key that would return to the backend tries it.
            let owner = sticky_key.map(|key| (key, self.select(now, sticky_key, None, slow_call).0));
            let at = |position: usize| self.backends[position].backend;
            let may_try = |to| owner.is_none_or(|(key, owner)| is_preferred(key, at(to), at(owner)));
            let trials = self.trials().filter(|trial| is_due(trial) && may_try(trial.1));
            (due, position) = trials.min_by_key(|trial| self.backends[trial.1].last_choice)?;
        }
        let tracked = &mut self.backends[position];
        if self.choices - tracked.last_choice < PROBE_ROUNDS * self.listed as u64 {
            return None;
        }
        if due > now {
            if tracked.open_calls > 0 {
                // The open trial may be a long poll. Trials that overlap count as one.
                return Some(position);
            }
            // A failed early trial does not make the ejection longer.
            tracked.ejections = tracked.ejections.saturating_sub(1);
        } else if tracked.open_calls > 0 {
            // The last trial is still open, which counts as a failure.
            tracked.ejections = tracked.ejections.saturating_add(1);
        }
        let duration = ejection_time(&self.config, tracked.ejections.saturating_add(1));
        tracked.ejected_until = Some(now.after(duration.max(slow_call)));
        self.generation += 1;
        tracked.reset(now, self.generation);
        self.next_trial = self.trials().min();
        Some(position)
    }

    fn end_trial(&mut self, now: Timestamp, position: usize, pick: &Pick, outcome: PickOutcome) {
        let tracked = &mut self.backends[position];
        let was_slow = now.since(pick.started) >= self.baseline.slow_call(&self.config);
        match outcome {
            PickOutcome::Success => {
                tracked.record_success(now, pick, self.config.decay);
                self.baseline.record_success(now, pick.started);
                self.end_ejection(now, position);
            }
            _ if tracked.open_calls > 0 => return,
            PickOutcome::Cancelled if !was_slow => tracked.ejected_until = Some(now.after(REPEATED_TRIAL)),
            PickOutcome::Failure | PickOutcome::ErrorAnswer | PickOutcome::Cancelled => {
                tracked.failures += 1;
                tracked.ejections = tracked.ejections.saturating_add(1);
                let duration = ejection_time(&self.config, tracked.ejections);
                tracked.ejected_until = Some(now.after(duration));
                self.emit(EjectionEvent::Ejected {
                    key: pick.key,
                    cause: EjectionCause::FailedTrial,
                    duration,
                });
            }
        }
        self.rebuild();
    }

    fn end_ejection(&mut self, now: Timestamp, position: usize) {
        let tracked = &mut self.backends[position];
        (tracked.ejected_until, tracked.joined) = (None, Some(now));
        let key = tracked.backend.key;
        self.emit(EjectionEvent::Returned { key });
    }

    fn rebuild(&mut self) {
        self.candidates.rebuild(&self.backends);
        self.next_trial = self.trials().min();
    }

    /// The time and position of each ejected backend's next trial.
    fn trials(&self) -> impl Iterator<Item = (Timestamp, usize)> {
        let weighted = self.backends.iter().enumerate().filter(|(_, tracked)| tracked.backend.weight > 0);
        weighted.filter_map(|(position, tracked)| Some((tracked.ejected_until?, position)))
    }

    fn emit(&mut self, event: EjectionEvent) {
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(event);
    }
}
