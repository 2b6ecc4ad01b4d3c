//! A workflow's function in memory: polls it, and chooses the step about which its execution decides next.
//!
//! Results are offered one at a time, the oldest first, and the function runs until it waits again in between. An offer that it does not take is
//! withdrawn. So the order in which a `select!` polls never matters, and a replay sees what the first run saw.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Wake, Waker};

use futures_util::FutureExt;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::unconstrained;

use crate::features::workflows::replay::Replay;
use crate::model::kinds::workflow_definition::WorkflowFuture;
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::model::workflow_steps::pending::{PendingStep, PollState, SharedScope, StepPhase};
use crate::model::workflow_steps::step_record::{ReplayRank, StepResult, StepState};

/// How often a function that wakes itself is polled before others get their turn.
const POLLS_MAX: usize = 16;
/// How long older results wait for the timers of inserted steps.
const INSERTED_WAIT_MS: u64 = 60_000;
/// A function with fewer steps is replayed after each wait.
const CACHED_STEPS_MIN: usize = 8;
/// For how many ticks each step keeps a waiting function in memory.
const TICKS_PER_STEP: usize = 60;

pub(crate) struct WorkflowTask {
    pub(crate) scope: SharedScope,
    future: WorkflowFuture,
    /// What the function returned.
    pub(super) returned: Option<StepResult>,
    pub(super) replay: Replay,
    /// The length of the history when the function began.
    spawned_at: u64,
    /// The steps to decide about.
    agenda: BTreeSet<(StepUrgency, String)>,
    /// Results that wait for inserted steps.
    early: BTreeSet<(StepUrgency, String)>,
    /// The errors of a cancel, and a continuation. They wait until no step runs.
    pub(super) last: BTreeSet<(u64, String)>,
    /// Calls that wait for a commit.
    pub(super) uncommitted: BTreeSet<(u64, String)>,
    /// A change that needed rows from the disk. Only a replay makes its closure again, and that would interrupt running calls.
    pub(super) unread_change: Option<String>,
    /// That change, and later changes and calls, while they wait for those calls.
    pub(super) held: Vec<String>,
    cached: Option<OwnedSemaphorePermit>,
}

pub(super) enum TaskPoll {
    /// It waits for something new, or has returned.
    Quiet,
    /// It has woken itself.
    Busy,
    /// The workflow has to pause.
    Fault(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StepUrgency {
    /// An earlier function took its result.
    Recorded(ReplayRank),
    /// Its result, signal or timer has come at this position.
    Arrived(u64),
    /// With its number.
    Other(u64),
}

impl Drop for WorkflowTask {
    /// A `Drop` of the function that panics would end the region, and again after each replay.
    fn drop(&mut self) {
        let future = std::mem::replace(&mut self.future, std::future::pending().boxed_local());
        let _panic = catch_unwind(AssertUnwindSafe(|| drop(future)));
    }
}

impl WorkflowTask {
    pub(super) fn new(scope: SharedScope, future: WorkflowFuture, history: &WorkflowHistory) -> Self {
        let (returned, agenda, early, last, uncommitted, unread_change, held, cached) = Default::default();
        let (replay, spawned_at) = (Replay::of(history), history.length);
        Self {
            scope,
            future,
            returned,
            replay,
            spawned_at,
            agenda,
            early,
            last,
            uncommitted,
            unread_change,
            held,
            cached,
        }
    }

    /// Runs the function, with all recorded results that it takes. This has no effect on the history.
    pub(super) fn run(&mut self, history: &WorkflowHistory) -> TaskPoll {
        loop {
            match self.poll() {
                TaskPoll::Quiet => self.review(history),
                other @ (TaskPoll::Busy | TaskPoll::Fault(_)) => return other,
            }
            if !matches!(self.agenda.first(), Some((StepUrgency::Recorded(_), _))) {
                return TaskPoll::Quiet;
            }
            let (_, step) = self.agenda.pop_first().expect("there is one");
            self.offer_in_order(step, history);
        }
    }

    /// Offers a stored result, unless it has to wait for inserted steps, or for an older result that does.
    pub(super) fn offer_in_order(&mut self, step: String, history: &WorkflowHistory) {
        let urgency = urgency_of(&step, 0, history);
        let overtakes = matches!(urgency, StepUrgency::Recorded(_))
            && self.early.first().is_some_and(|(held, _)| *held < urgency);
        if overtakes || self.replay.is_early(&step, history, &self.scope.steps.borrow()) {
            self.early.insert((urgency, step));
        } else {
            self.offer(step, history);
        }
    }

    /// Offers the oldest result that waits for inserted steps, unless one of them ends soon. Says whether there was one.
    pub(super) fn offer_early(&mut self, history: &WorkflowHistory) -> bool {
        if self.early.is_empty() {
            return false;
        }
        // Inserted steps may have been suspended until the last result of another step.
        let trails = history.steps.values().map(|step| &step.trail);
        let results = trails.filter(|trail| trail.is_established() && trail.taken.is_some());
        let resumed_ms = results.filter_map(|trail| trail.ended_ms).max();
        let until_ms = history.run.inserted_ms.max(resumed_ms).unwrap_or(0) + INSERTED_WAIT_MS;
        let ends_soon = |(name, step): (&String, &PendingStep)| {
            let (trail, state) = (history.trail_of(name), history.state_of(name));
            trail.is_inserted
                && match state {
                    StepState::Waiting(due_ms) if *due_ms <= until_ms => true,
                    StepState::Child { is_cancelled, .. } => !is_cancelled && trail.arrived == 0,
                    _ => step.is_running(state),
                }
        };
        if self.scope.steps.borrow().by_name.iter().any(ends_soon) {
            return false;
        }
        let (_, step) = self.early.pop_first().expect("there is one");
        self.replay.is_offer_early = true;
        self.offer(step, history);
        true
    }

    /// The step to decide about next. The history is committed up to `committed`.
    pub(super) fn next_step(&mut self, committed: Option<u64>) -> Option<String> {
        self.agenda.pop_first().map(|(_, name)| name).or_else(|| {
            self.uncommitted.first().filter(|(position, _)| Some(*position) <= committed)?;
            self.uncommitted.pop_first().map(|(_, name)| name)
        })
    }

    /// One of the steps that wait until no other runs.
    pub(super) fn last_step(&mut self, history: &WorkflowHistory) -> Option<String> {
        self.last.first()?;
        let steps = self.scope.steps.borrow();
        let is_busy = steps.by_name.iter().any(|(name, step)| step.is_running(history.state_of(name)));
        if is_busy { None } else { self.last.pop_first().map(|(_, name)| name) }
    }

    /// Says whether this step has to wait for running calls.
    pub(super) fn hold(&mut self, step: &str) -> bool {
        let waits = !self.held.is_empty() || self.delays_replay();
        self.held.extend(waits.then(|| step.to_owned()));
        waits
    }

    /// Says whether the held steps may go on now.
    pub(super) fn release_held(&mut self) -> bool {
        if !self.delays_replay() {
            self.scope.steps.borrow_mut().changed.append(&mut self.held);
        }
        self.held.is_empty()
    }

    /// The loser of a race, if the function polls only such steps.
    pub(super) fn awaited_loser(&self) -> Option<String> {
        let steps = self.scope.steps.borrow();
        let polled = || steps.by_name.iter().filter(|(_, step)| step.polling != PollState::Stalled);
        polled()
            .next()
            .filter(|_| polled().all(|(name, _)| self.replay.is_loser(name)))
            .map(|(name, _)| name.clone())
    }

    pub(crate) fn is_woken(&self) -> bool {
        self.scope.wake_flag.is_woken.load(Ordering::SeqCst)
    }

    /// The execution stops advancing it. From here on, a wake-up puts it into the queue.
    pub(super) fn rest(&self) {
        self.scope.wake_flag.is_queued.store(false, Ordering::SeqCst);
        if self.is_woken() {
            self.scope.wake_flag.wake_by_ref();
        }
    }

    /// The execution has to decide about a step again.
    pub(super) fn reconsider(&self, step: String) {
        self.scope.steps.borrow_mut().changed.push(step);
    }

    /// After a cancel. No call begins before the execution has decided about it again.
    pub(super) fn reconsider_all(&self) {
        let steps = &mut *self.scope.steps.borrow_mut();
        steps.changed.extend(steps.by_name.keys().cloned());
        steps
            .by_name
            .values_mut()
            .filter(|step| step.phase == StepPhase::Allowed)
            .for_each(PendingStep::withdraw);
    }

    /// The calls that have an attempt under way.
    pub(crate) fn running_calls(&self) -> Vec<String> {
        let steps = self.scope.steps.borrow();
        let is_running = |phase: &StepPhase| matches!(phase, StepPhase::Running | StepPhase::Attempted(_));
        steps
            .by_name
            .iter()
            .filter(|(_, step)| is_running(&step.phase))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Whether the function waits for entries of the history and for no call, so that it can be dropped.
    pub(super) fn only_waits(&self) -> bool {
        self.waits_only_in(|step| step.phase == StepPhase::Idle)
    }

    /// Whether a call waits long for a permit and no other runs, so that the workflow can be parked.
    pub(super) fn waits_for_permits(&self) -> bool {
        self.waits_only_in(|step| step.phase == StepPhase::Allowed && step.permit.waits_long())
    }

    /// Call it once a second. Has the execution decide about the calls whose wait has become long.
    pub(super) fn tick_permits(&self) {
        let steps = &mut *self.scope.steps.borrow_mut();
        let long =
            steps.by_name.iter_mut().filter_map(|(name, step)| step.permit.tick().then(|| name.clone()));
        let count = steps.changed.len();
        steps.changed.extend(long);
        if steps.changed.len() > count {
            self.scope.wake_flag.wake_by_ref();
        }
    }

    /// Whether a function that has waited for so many ticks stays in memory. Otherwise a loop would replay all its rounds in each.
    pub(super) fn stays(&mut self, history: &WorkflowHistory, ticks: usize) -> bool {
        let steps = history.steps.len();
        if steps < CACHED_STEPS_MIN || ticks > steps * TICKS_PER_STEP {
            return false;
        }
        let bytes = u32::try_from(4_096 + 512 * steps + 2 * history.bytes).unwrap_or(u32::MAX);
        self.cached.take_if(|permit| permit.num_permits() != bytes as usize);
        if self.cached.is_none() {
            self.cached = self.scope.resources.cache.clone().try_acquire_many_owned(bytes).ok();
        }
        self.cached.is_some()
    }

    /// Whether the function has a step that waits in this way, and its other steps wait for the history.
    fn waits_only_in(&self, waits: fn(&PendingStep) -> bool) -> bool {
        let steps = self.scope.steps.borrow();
        let is_undecided =
            !steps.changed.is_empty() || !self.agenda.is_empty() || !self.replay.unrecorded.is_empty();
        let is_passive = |step: &PendingStep| matches!(step.phase, StepPhase::Idle | StepPhase::Offered(_));
        !self.scope.wake_flag.is_queued.load(Ordering::SeqCst)
            && !is_undecided
            && self.held.is_empty()
            && steps.by_name.values().all(|step| is_passive(step) || waits(step))
            && steps.by_name.values().any(waits)
    }

    fn delays_replay(&self) -> bool {
        let steps = &self.scope.steps.borrow().by_name;
        self.unread_change.as_ref().is_some_and(|change| steps.contains_key(change))
            && steps.values().any(|step| {
                matches!(step.phase, StepPhase::Running | StepPhase::Attempted(_))
                    && step.polling != PollState::Stalled
            })
    }

    fn poll(&mut self) -> TaskPoll {
        let flag = &self.scope.wake_flag;
        flag.is_queued.store(true, Ordering::SeqCst);
        for _ in 0..POLLS_MAX {
            if self.returned.is_some() || !flag.is_woken.swap(false, Ordering::SeqCst) {
                return TaskPoll::Quiet;
            }
            let calls = std::mem::take(&mut *flag.calls.lock());
            calls.into_iter().for_each(|call| self.scope.steps.borrow_mut().wake(call));
            let waker = Waker::from(flag.clone());
            // With a spent budget of tokio, `select!` would wait although it has a result.
            let poll = || unconstrained(&mut self.future).poll_unpin(&mut Context::from_waker(&waker));
            let polled = catch_unwind(AssertUnwindSafe(poll));
            if let Some(fault) = self.scope.steps.borrow_mut().fault.take() {
                return TaskPoll::Fault(fault);
            }
            match polled {
                Ok(Poll::Pending) => {}
                Ok(Poll::Ready(Ok(result))) => self.returned = Some(result),
                Ok(Poll::Ready(Err(reason))) => return TaskPoll::Fault(reason),
                Err(panic) => {
                    let text = panic.downcast_ref::<String>().map(String::as_str);
                    let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
                    return TaskPoll::Fault(format!("its code panicked: {text}"));
                }
            }
        }
        flag.is_woken.store(true, Ordering::SeqCst);
        TaskPoll::Busy
    }

    /// Looks at what the function has done since it last waited.
    fn review(&mut self, history: &WorkflowHistory) {
        let steps = &mut *self.scope.steps.borrow_mut();
        steps.awaited = steps.entered;
        for name in steps.woken.drain(..) {
            let step = steps.by_name.get_mut(&name).filter(|step| step.polling == PollState::Woken);
            let Some(step) = step else { continue };
            step.polling = PollState::Stalled;
            step.permit.stall();
            if history.run.is_observed && matches!(step.phase, StepPhase::Offered(_)) {
                step.withdraw();
            }
        }
        if !steps.observed.is_empty() {
            self.replay.held_place =
                self.early.first().and_then(|(_, name)| Some(history.trail_of(name).taken?.place));
            self.agenda.append(&mut self.early);
        }
        let observed = std::mem::take(&mut steps.observed);
        self.replay.observe(observed, history, steps);
        for name in steps.changed.drain(..) {
            let Some(step) = steps.by_name.get(&name) else { continue };
            self.replay.enter(history, &name);
            if !self.replay.is_loser(&name) {
                // The same step pauses the workflow in each replay, and before the cancel of a timeout drops it.
                let number = if step.is_undecided() { 0 } else { step.number };
                self.agenda.insert((urgency_of(&name, number, history), name));
            }
        }
    }

    fn offer(&mut self, name: String, history: &WorkflowHistory) {
        let (steps, record) = (&mut *self.scope.steps.borrow_mut(), history.record_of(&name));
        let (Some(step), StepState::Done(position, result)) = (steps.by_name.get_mut(&name), &record.state)
        else {
            return;
        };
        debug_assert!(!self.replay.is_loser(&name), "the loser of a race gets no result");
        step.phase = StepPhase::Offered(result.clone());
        steps.position = steps.position.max(*position);
        let is_recorded = history.rank_taken(record).is_some_and(|rank| rank.position <= self.spawned_at);
        steps.is_replaying = is_recorded || self.replay.is_behind(history);
        if !history.run.is_observed {
            self.replay.reach(history, record);
        }
        steps.wake(name);
    }
}

fn urgency_of(name: &str, number: u64, history: &WorkflowHistory) -> StepUrgency {
    let record = history.record_of(name);
    let arrived = || record.arrival().map_or(StepUrgency::Other(number), StepUrgency::Arrived);
    history.rank_taken(record).map_or_else(arrived, StepUrgency::Recorded)
}
