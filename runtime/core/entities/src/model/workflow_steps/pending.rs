//! The steps that a workflow's function awaits. The function enters them, and its execution decides about them.

use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use synod_actors::actor::ActorSystem;
use synod_telemetry::{TraceContext, TraceSpan};
use synod_wire::StructFinder;
use synod_wire::error::Cause;
use synod_wire::scope::AnyNode;

use crate::model::entity::EntityTurn;
use crate::model::settings::EntitySettings;
use crate::model::workflow_steps::call_permit::CallPermit;
use crate::model::workflow_steps::error::{CallError, StepError};
use crate::model::workflow_steps::history::{RunRules, WorkflowHistory};
use crate::model::workflow_steps::name::{IdGeneration, WorkflowName};
use crate::model::workflow_steps::options::RetryPolicy;
use crate::model::workflow_steps::progress::{ProgressUpdates, RunningAttempt};
use crate::model::workflow_steps::resources::KindResources;
use crate::model::workflow_steps::step_record::{StepResult, StepState};
use crate::model::workflow_steps::wakers::WakeFlag;
use crate::persistence::outbox::OutboxMessage;

/// How the names of the steps begin that store `Workflow::patched`.
pub(crate) const MARKER_PREFIX: &str = "patched: ";

/// Changes the state of an entity, and gives the encoded result.
pub(crate) type ChangeFn = Box<dyn FnOnce(&mut dyn Any, &mut EntityTurn) -> Result<Bytes, Cause>>;

/// What a function and its execution share.
pub(crate) struct TaskScope {
    pub(crate) name: WorkflowName,
    /// The id of the message that started it.
    pub(crate) workflow: &'static str,
    pub(crate) settings: EntitySettings,
    /// The node to which references in arguments and results are bound.
    pub(crate) node: AnyNode,
    pub(crate) retry: RetryPolicy,
    /// How often the workflow has continued as new.
    pub(crate) run: u32,
    pub(crate) generation: Option<IdGeneration>,
    /// Whether its run began under the strict rules.
    pub(crate) is_strict: bool,
    /// What a cancel does to a step for which the program has not said that.
    pub(crate) cancel: CancelMode,
    /// The fields that its arguments and results may lose. `None` if they may lose any.
    pub(crate) removed: Option<&'static [&'static str]>,
    pub(crate) resources: Arc<KindResources>,
    pub(crate) wake_flag: Arc<WakeFlag>,
    pub(crate) steps: RefCell<PendingSteps>,
}

pub(crate) type SharedScope = Rc<TaskScope>;

#[derive(Default)]
pub(crate) struct PendingSteps {
    pub(crate) by_name: BTreeMap<String, PendingStep>,
    /// The steps whose results the function took, and the markers that it asked for.
    pub(crate) taken: BTreeSet<String>,
    /// The calls that it dropped before their first attempt.
    pub(crate) unattempted: BTreeSet<String>,
    /// The permits and places that its calls had when the workflow was parked, until it enters them again.
    pub(crate) inherited: BTreeMap<String, CallPermit>,
    pub(crate) progress: ProgressUpdates,
    pub(crate) has_taken_cancel: bool,
    /// Whether an operator has let it go on without the step that got a cancel.
    is_cancel_skipped: bool,
    /// For each result that it took, the `cause` of its step.
    pub(crate) causes: Vec<usize>,
    /// The number of the last result of a call that finished, from 1 on.
    last_call: usize,
    /// Whether the last result is that of a finished call, or of a step at an entity that may record one.
    is_after_call: bool,
    /// What it did since it last waited.
    pub(crate) observed: Vec<Observation>,
    /// The steps that were woken since then.
    pub(crate) woken: Vec<String>,
    /// Whether an earlier function may have run the code that runs now.
    pub(crate) is_replaying: bool,
    /// The markers that are set.
    pub(crate) markers: BTreeSet<String>,
    /// The highest position among the results that it was offered.
    pub(crate) position: u64,
    /// How many steps the function has entered, and how many it had when it last waited.
    pub(crate) entered: u64,
    pub(crate) awaited: u64,
    /// Steps about which the execution has to decide again.
    pub(crate) changed: Vec<String>,
    /// Without observations: a call that the function reaches before this position may have been attempted without a trace.
    pub(crate) doubtful_before: u64,
    /// Why the workflow has to pause.
    pub(crate) fault: Option<String>,
}

pub(crate) enum Observation {
    Taken(String),
    Dropped {
        name: String,
        /// As [`PendingStep::cause`].
        cause: usize,
        /// Whether the winner's branch may have begun together with this step.
        is_sibling: bool,
    },
    Patched(String),
}

pub(crate) struct PendingStep {
    /// Its number in the order of entering.
    pub(crate) number: u64,
    /// The position of the last result that precedes it.
    pub(crate) reached_at: u64,
    /// How many results the function had taken when it entered the step.
    pub(crate) cause: usize,
    pub(crate) action: StepAction,
    pub(crate) policy: StepPolicy,
    pub(crate) is_cancellable: bool,
    /// Whether the function had taken the error of a cancel when it entered the step.
    pub(crate) follows_cancel: bool,
    /// Whether it is a step at an entity that directly follows a finished call, or other such steps.
    pub(crate) follows_call: bool,
    /// Whether the history proves that the step had not begun before it was entered this time.
    pub(crate) is_first_attempt: bool,
    pub(crate) phase: StepPhase,
    pub(crate) polling: PollState,
    pub(crate) permit: CallPermit,
    /// Whether the history says that no attempt has begun. Then none may begin before that is revoked.
    pub(crate) is_queued: bool,
    pub(super) attempt: Option<RunningAttempt>,
    /// After an attempt: keeps the shard with this host until the result is committed.
    pub(crate) call_token: Option<Arc<()>>,
    pub(crate) waker: Option<Waker>,
    /// Whether its branch has its own waker, as in `FuturesUnordered`. `select!` and `join!` pass on that of the function.
    pub(crate) is_in_stream: bool,
    pub(crate) trace: Option<Box<StepTrace>>,
}

/// A step that the function has entered in a sampled span.
pub(crate) enum StepTrace {
    /// A replay that finds its result gives it no span.
    Entered(TraceContext),
    Begun(TraceSpan),
}

#[derive(Clone, Copy)]
pub(crate) struct StepPolicy {
    pub(crate) retry: RetryPolicy,
    pub(crate) cancel: CancelMode,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CancelMode {
    /// A step gets a cancel unless the function entered it after it had learned of that.
    /// Only in a run that an earlier release began. Once a step has returned the cancel, later ones run.
    Lenient,
    Strict,
    /// As `Strict`, but a step that follows a call gets no cancel, and an effect that follows a cancel pauses the run.
    Pausing,
    /// As `Strict`, and a call gets the cancel even if it runs or may have begun.
    Interrupting,
    Never,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PollState {
    Polled,
    Woken,
    /// It was woken and not polled, because the function waits elsewhere.
    Stalled,
}

/// A call of a parked workflow.
pub(crate) struct ParkedCall {
    name: String,
    permit: CallPermit,
    is_first_attempt: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct WorkflowStart {
    pub(crate) entity: String,
    pub(crate) workflow: &'static str,
    pub(crate) input: Bytes,
}

pub(crate) enum StepAction {
    /// `None` after an attempt.
    Change(Option<ChangeFn>),
    Ask(OutboxMessage),
    /// It runs as a call without an effect, and then becomes an ask.
    DelayedAsk,
    Call,
    Child(WorkflowStart),
    Continue(WorkflowStart),
    Sleep(StepTimer),
    /// The deadline, and the check that a signal has the step's type.
    Signal(StepTimer, EntitySettings, fn(&EntitySettings, &Bytes) -> Result<(), String>, StructFinder),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepTimer {
    After(u64),
    /// Milliseconds since 1970.
    At(u64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StepPhase {
    /// It waits for the execution, or for an entry of the history.
    Idle,
    /// The call waits until the history is committed up to this position.
    Uncommitted(u64),
    /// The call may begin.
    Allowed,
    Running,
    Attempted(Result<Bytes, CallError>),
    /// The function may take the result.
    Offered(StepResult),
    Taken,
}

impl CancelMode {
    pub(crate) const fn default_under(rules: RunRules) -> Self {
        match rules {
            RunRules::Lax => Self::Lenient,
            RunRules::Strict => Self::Strict,
            RunRules::Pausing => Self::Pausing,
        }
    }
}

impl StepAction {
    /// Whether it is a change, an ask or a transaction.
    const fn is_at_entity(&self) -> bool {
        matches!(self, Self::Change(_) | Self::Ask(_) | Self::DelayedAsk)
    }

    pub(crate) const fn has_effect(&self) -> bool {
        self.is_at_entity() || matches!(self, Self::Call | Self::Child(_))
    }
}

impl TaskScope {
    /// `None` in the test kit.
    pub(crate) fn system(&self) -> Option<ActorSystem> {
        self.node.clone().downcast().ok().map(ActorSystem::around)
    }

    /// Opens the span of a sampled step at its first attempt.
    pub(crate) fn begin_span(&self, step: &str) {
        let mut steps = self.steps.borrow_mut();
        if let Some(trace) = steps.by_name.get_mut(step).and_then(|it| it.trace.as_deref_mut())
            && let StepTrace::Entered(parent) = *trace
            && let Some(span) = TraceSpan::internal(parent, step, self.name.entity())
        {
            *trace = StepTrace::Begun(span);
        }
    }

    pub(crate) fn span_of(&self, step: &str) -> Option<TraceSpan> {
        let steps = self.steps.borrow();
        match steps.by_name.get(step)?.trace.as_deref()? {
            StepTrace::Entered(_) => None,
            StepTrace::Begun(span) => Some(span.clone()),
        }
    }
}

impl PendingSteps {
    /// For a function that begins.
    pub(crate) fn of(history: &WorkflowHistory, doubtful_before: u64) -> Self {
        let steps = || history.steps.values();
        let is_cancel_skipped = steps().any(|step| {
            matches!(&step.state, StepState::Done(_, Err(error)) if error.is_cancelled())
                && step.trail.taken.is_some_and(|rank| rank.position <= history.skippable)
        });
        let has_begun = if history.run.is_observed {
            steps().any(|step| step.trail.begun > 0)
        } else {
            doubtful_before > 0
        };
        let markers = history
            .steps
            .iter()
            .filter(|(name, step)| name.starts_with(MARKER_PREFIX) && history.rank_taken(step).is_some());
        let markers = markers.map(|(name, _)| name.clone()).collect();
        Self { doubtful_before, is_cancel_skipped, is_replaying: has_begun, markers, ..Self::default() }
    }

    /// Takes the calls that wait for a permit, before the function is dropped.
    pub(crate) fn park(&mut self) -> Box<[ParkedCall]> {
        let waiting = self.by_name.iter_mut().filter(|(_, step)| step.phase == StepPhase::Allowed);
        let parked = waiting.map(|(name, step)| ParkedCall {
            name: name.clone(),
            permit: std::mem::take(&mut step.permit),
            is_first_attempt: step.is_first_attempt,
        });
        parked.collect()
    }

    /// Gives a function that begins the calls of the parked one.
    pub(crate) fn inherit(&mut self, calls: Vec<ParkedCall>) {
        for ParkedCall { name, permit, is_first_attempt } in calls {
            self.unattempted.extend(is_first_attempt.then(|| name.clone()));
            self.inherited.insert(name, permit);
        }
    }

    /// Whether a step that is entered now gets a cancel.
    pub(crate) const fn is_cancellable(&self, action: &StepAction, mode: CancelMode) -> bool {
        match mode {
            CancelMode::Pausing => !self.follows_call(action),
            CancelMode::Lenient => !self.has_taken_cancel && !self.is_cancel_skipped,
            CancelMode::Strict | CancelMode::Interrupting => true,
            CancelMode::Never => false,
        }
    }

    /// [`PendingStep::follows_call`] for a step that is entered now.
    pub(crate) const fn follows_call(&self, action: &StepAction) -> bool {
        self.is_after_call && action.is_at_entity()
    }

    /// The function takes the result that a step has on offer.
    pub(crate) fn take(&mut self, name: &str, result: &StepResult) {
        let Some(step) = self.by_name.get(name) else { return };
        let is_cancel = result.as_ref().is_err_and(StepError::is_cancelled);
        let is_call = matches!(step.action, StepAction::Call);
        // After a join of a call and an ask, either may be the last to finish.
        let outlasts_call = step.action.is_at_entity() && self.last_call > step.cause;
        self.is_after_call = !is_cancel && (is_call || step.follows_call || outlasts_call);
        self.has_taken_cancel |= is_cancel;
        self.causes.push(step.cause);
        if is_call && !is_cancel {
            self.last_call = self.causes.len();
        }
        self.taken.insert(name.to_owned());
        self.observed.push(Observation::Taken(name.to_owned()));
    }

    /// The numbers of the results that led to a step with this cause, from the last to the first.
    pub(crate) fn results_before(&self, cause: usize) -> impl Iterator<Item = usize> + '_ {
        let earlier = |later: &usize| self.causes.get(later.checked_sub(1)?).copied();
        std::iter::successors(Some(cause), earlier).take_while(|number| *number > 0)
    }

    /// Whether the last result is of a step with this cause, or of one that followed from such a step.
    pub(crate) fn descends_from(&self, cause: usize) -> bool {
        let mut chain =
            std::iter::successors(self.causes.last(), |later| self.causes.get(later.checked_sub(1)?));
        chain.find(|it| **it <= cause) == Some(&cause)
    }

    /// The step stalls unless the function polls it before it waits again.
    pub(crate) fn wake(&mut self, name: String) {
        let Some(step) = self.by_name.get_mut(&name) else { return };
        step.polling = PollState::Woken;
        step.waker.take().into_iter().for_each(Waker::wake);
        self.woken.push(name);
    }
}

impl PendingStep {
    /// Lets it wait for the execution again.
    pub(crate) fn withdraw(&mut self) {
        (self.phase, self.permit) = (StepPhase::Idle, CallPermit::default());
        self.attempt = None;
    }

    /// Whether it has an effect and follows a cancel, and the program has not said whether it runs.
    pub(crate) const fn is_undecided(&self) -> bool {
        let is_default = matches!(self.policy.cancel, CancelMode::Pausing);
        is_default && self.follows_cancel && self.is_cancellable && self.action.has_effect()
    }

    /// Whether a cancel ends it without waiting for its result.
    pub(crate) const fn is_interruptible(&self) -> bool {
        matches!(self.action, StepAction::Call) && matches!(self.policy.cancel, CancelMode::Interrupting)
    }

    /// Whether it has an effect under way, whose result comes without a timer or a signal.
    pub(crate) fn is_running(&self, state: &StepState) -> bool {
        match self.phase {
            StepPhase::Uncommitted(_) | StepPhase::Allowed | StepPhase::Running | StepPhase::Attempted(_) => {
                self.polling != PollState::Stalled
            }
            StepPhase::Idle => {
                *state == StepState::Asked
                    || (self.is_cancellable && matches!(state, StepState::Child { .. }))
            }
            StepPhase::Offered(_) | StepPhase::Taken => false,
        }
    }
}
