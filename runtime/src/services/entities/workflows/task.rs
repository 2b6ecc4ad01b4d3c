//! A workflow's function in memory: polls it, and chooses the step about which its execution decides next.
//!
//! Stored results are given out one at a time, the oldest awaited one first, and the function runs until it waits again in between. So a replay
//! sees them in their original order, and each race has the same winner.

use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::FutureExt;
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::task::unconstrained;

use crate::services::entities::workflows::definition::WorkflowFuture;
use crate::services::entities::workflows::history::{StepResult, StepState, WorkflowHistory};
use crate::services::entities::workflows::name::WorkflowName;
use crate::services::entities::workflows::pending::{SharedScope, StepPhase};

/// How often a function that wakes itself is polled before others get their turn.
const POLLS_MAX: usize = 16;

/// The workflows of a shard that can go on.
#[derive(Default)]
pub(crate) struct ReadyWorkflows {
    pub(crate) names: Mutex<VecDeque<WorkflowName>>,
    /// Wakes the shard's scheduler.
    pub(crate) waker: AtomicWaker,
}

pub(crate) struct WorkflowTask {
    pub(crate) scope: SharedScope,
    future: WorkflowFuture,
    wake_flag: Arc<WakeFlag>,
    /// The steps to decide about, each with its position or number.
    agenda: BTreeSet<(StepUrgency, u64, String)>,
    /// Calls that wait for a commit.
    pub(crate) uncommitted: BTreeSet<(u64, String)>,
    /// Whether the function has only been given stored results so far.
    is_replaying: bool,
}

pub(crate) enum TaskPoll {
    /// It waits.
    Quiet,
    /// It has woken itself, and is in the queue.
    Busy,
    Ended(StepResult),
    /// The workflow has to pause.
    Fault(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StepUrgency {
    /// Its result is stored.
    Stored,
    /// Its signal or timer has come.
    Arrived,
    Other,
}

impl Drop for WorkflowTask {
    /// A `Drop` of the function that panics would end the region, and again after each replay.
    fn drop(&mut self) {
        let future = std::mem::replace(&mut self.future, std::future::pending().boxed_local());
        let _panic = catch_unwind(AssertUnwindSafe(|| drop(future)));
    }
}

struct WakeFlag {
    name: WorkflowName,
    is_woken: AtomicBool,
    is_queued: AtomicBool,
    ready: Arc<ReadyWorkflows>,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        if !self.is_queued.swap(true, Ordering::SeqCst) {
            self.ready.names.lock().push_back(self.name.clone());
            self.ready.waker.wake();
        }
    }
}

impl WorkflowTask {
    pub(crate) fn new(scope: SharedScope, future: WorkflowFuture, ready: Arc<ReadyWorkflows>) -> Self {
        let (name, is_woken, is_queued) = (scope.name.clone(), true.into(), true.into());
        let wake_flag = Arc::new(WakeFlag { name, is_woken, is_queued, ready });
        Self {
            scope,
            future,
            wake_flag,
            agenda: BTreeSet::new(),
            uncommitted: BTreeSet::new(),
            is_replaying: true,
        }
    }

    /// Runs the function until it waits.
    pub(crate) fn poll(&mut self) -> TaskPoll {
        let waker = Waker::from(self.wake_flag.clone());
        for _ in 0..POLLS_MAX {
            if !self.wake_flag.is_woken.swap(false, Ordering::SeqCst) {
                return TaskPoll::Quiet;
            }
            // With a spent budget of tokio, `select!` would wait although it has a result.
            let poll = || unconstrained(&mut self.future).poll_unpin(&mut Context::from_waker(&waker));
            let polled = catch_unwind(AssertUnwindSafe(poll));
            if let Some(fault) = self.scope.steps.borrow_mut().fault.take() {
                return TaskPoll::Fault(fault);
            }
            match polled {
                Ok(Poll::Pending) => {}
                Ok(Poll::Ready(result)) => return result.map_or_else(TaskPoll::Fault, TaskPoll::Ended),
                Err(panic) => {
                    let text = panic.downcast_ref::<String>().map(String::as_str);
                    let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
                    return TaskPoll::Fault(format!("its code panicked: {text}"));
                }
            }
        }
        self.wake_flag.is_woken.store(true, Ordering::SeqCst);
        TaskPoll::Busy
    }

    pub(crate) fn is_woken(&self) -> bool {
        self.wake_flag.is_woken.load(Ordering::SeqCst)
    }

    /// The execution stops advancing it. From here on, a wake-up puts it into the queue.
    pub(crate) fn rest(&self) {
        self.wake_flag.is_queued.store(false, Ordering::SeqCst);
        if self.is_woken() {
            self.wake_flag.clone().wake();
        }
    }

    /// The execution has to decide about a step again.
    pub(crate) fn reconsider(&self, step: String) {
        self.scope.steps.borrow_mut().changed.push(step);
    }

    pub(crate) fn reconsider_all(&self) {
        let steps = &mut *self.scope.steps.borrow_mut();
        steps.changed.extend(steps.by_name.keys().cloned());
    }

    /// The step to decide about next. The history is committed up to `committed`.
    pub(crate) fn next_step(&mut self, history: &WorkflowHistory, committed: Option<u64>) -> Option<String> {
        let steps = &mut *self.scope.steps.borrow_mut();
        while self.uncommitted.first().is_some_and(|(position, _)| Some(*position) <= committed) {
            steps.changed.extend(self.uncommitted.pop_first().map(|(_, name)| name));
        }
        for name in steps.changed.drain(..) {
            let Some(step) = steps.by_name.get(&name) else { continue };
            let signal = history.steps.get(&name).and_then(|record| record.signal.as_ref());
            let (urgency, order) = match (history.state_of(&name), signal) {
                (StepState::Done(position, _), _) => (StepUrgency::Stored, *position),
                (_, Some((position, _))) | (StepState::Due(position), None) => {
                    (StepUrgency::Arrived, *position)
                }
                (
                    StepState::Open | StepState::Waiting(_) | StepState::Asked | StepState::Refused(_),
                    None,
                ) => (StepUrgency::Other, step.number),
            };
            self.agenda.insert((urgency, order, name));
        }
        self.agenda.pop_first().map(|(.., name)| name)
    }

    /// The function does something new. The first time, this gives a step with a stored error that the replay has not reached.
    pub(crate) fn end_replay(&mut self, history: &WorkflowHistory) -> Option<String> {
        std::mem::take(&mut self.is_replaying).then_some(())?;
        let released = &self.scope.steps.borrow().released;
        let skipped = history.steps.iter().find(|(name, step)| {
            matches!(step.state, StepState::Done(position, Err(_)) if position > history.skippable)
                && !released.contains(*name)
        });
        skipped.map(|(name, _)| name.clone())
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
    pub(crate) fn only_waits(&self) -> bool {
        let steps = self.scope.steps.borrow();
        let has_work = self.is_woken() || !steps.changed.is_empty() || !self.agenda.is_empty();
        let phases = || steps.by_name.values().map(|step| &step.phase);
        !has_work
            && phases().any(|phase| *phase == StepPhase::Idle)
            && phases().all(|phase| matches!(phase, StepPhase::Idle | StepPhase::Released(_)))
    }
}
