//! The function's side of a step: enters it, takes its result, and reports its drop.

use std::any::type_name;
use std::future::{pending, poll_fn};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_cluster::limits::LimitError;
use synod_cluster::node::Node;
use synod_telemetry::TraceContext;
use synod_wire::scope::{DecodeGuard, DecodeRefusals};
use synod_wire::{Rewriter, StructFinder, check_decoded, decode, decode_any_json};

use crate::model::stored_schema::declared::upgraded;
use crate::model::workflow_steps::call_permit::{KeyedLimit, PermitRequest};
use crate::model::workflow_steps::error::{CallError, StepError};
use crate::model::workflow_steps::pending::{
    Observation, PendingStep, PollState, SharedScope, StepAction, StepPhase, StepPolicy, StepTrace, TaskScope,
};
use crate::model::workflow_steps::progress::{AttemptState, RunningAttempt};
use crate::model::workflow_steps::step_record::StepResult;
use crate::model::workflow_steps::wakers::CallWaker;
use crate::persistence::side_records::{LABEL_RULE, is_label};

/// A step for as long as the function awaits it.
pub(crate) struct AwaitedStep<'a> {
    scope: &'a SharedScope,
    pub(crate) name: String,
}

enum PermitPoll {
    Begin(Waker),
    HasResult,
    /// The execution has to decide about the step again.
    Changed,
    Refused(LimitError),
}

impl<'a> AwaitedStep<'a> {
    pub(crate) fn enter(
        scope: &'a SharedScope,
        name: String,
        action: StepAction,
        policy: StepPolicy,
    ) -> Self {
        let mut steps = scope.steps.borrow_mut();
        if !is_label(&name) {
            steps.fault.get_or_insert(format!("a step's name has {LABEL_RULE}, unlike {name:?}"));
        } else if steps.taken.contains(&name) || steps.by_name.contains_key(&name) {
            steps.fault.get_or_insert(format!("two steps are called {name:?}: in a loop, add the index"));
        } else {
            steps.entered += 1;
            let step = PendingStep {
                number: steps.entered,
                reached_at: steps.position,
                cause: steps.causes.len(),
                is_cancellable: steps.is_cancellable(&action, policy.cancel),
                follows_call: steps.follows_call(&action),
                action,
                policy,
                follows_cancel: steps.has_taken_cancel,
                is_first_attempt: steps.unattempted.remove(&name),
                phase: StepPhase::Idle,
                polling: PollState::Polled,
                permit: steps.inherited.remove(&name).unwrap_or_default(),
                is_queued: false,
                attempt: None,
                call_token: None,
                waker: None,
                is_in_stream: false,
                trace: TraceContext::current().map(|parent| Box::new(StepTrace::Entered(parent))),
            };
            steps.by_name.insert(name.clone(), step);
            steps.changed.push(name.clone());
        }
        Self { scope, name }
    }

    pub(crate) fn result(&self) -> impl Future<Output = StepResult> {
        poll_fn(|context| self.poll_result(context))
    }

    /// The result, with each state in its present version.
    pub(crate) async fn upgraded_result(&self, finder: StructFinder) -> StepResult {
        let bytes = self.result().await?;
        let reason = match upgraded(&self.scope.settings, &bytes, finder) {
            Ok(value) => return Ok(value.into_owned()),
            Err(reason) => reason,
        };
        pause(self.scope, &self.name, reason).await
    }

    pub(crate) async fn value<T: Serialize + DeserializeOwned>(self) -> Result<T, StepError> {
        let bytes = self.upgraded_result(StructFinder::of::<T>()).await?;
        let value = self.decoded(&bytes, DecodeRefusals::NONE).await;
        match check_decoded(&bytes, self.scope.removed, Rewriter::of::<T>()) {
            Ok(()) => Ok(value),
            Err(reason) => Ok(pause(self.scope, &self.name, &reason).await),
        }
    }

    /// The value of a signal, which a client may have sent as JSON.
    pub(crate) fn signalled<T: DeserializeOwned>(&self, bytes: &[u8]) -> Option<T> {
        let mut node = Some(self.scope.node.clone());
        let _bound = DecodeGuard::enter(&mut node, None);
        DecodeRefusals::CALLERS.during(|| decode_any_json(bytes)).ok().flatten()
    }

    pub(crate) async fn decoded<T: DeserializeOwned>(&self, bytes: &[u8], refusals: DecodeRefusals) -> T {
        let mut node = Some(self.scope.node.clone());
        let bound = DecodeGuard::enter(&mut node, None);
        let value = refusals.during(|| decode(bytes, usize::MAX));
        drop(bound);
        match value {
            Ok(value) => value,
            Err(error) => {
                let reason = format!("its stored result is no {}: {error}", type_name::<T>());
                pause(self.scope, &self.name, &reason).await
            }
        }
    }

    /// Asks for the limit's permit of a new call, so that the gate answers while the earlier results are committed.
    pub(crate) fn request_early(&self, limit: &KeyedLimit) {
        let steps = &mut *self.scope.steps.borrow_mut();
        if let Some(step) = steps.by_name.get_mut(&self.name).filter(|_| !steps.is_replaying) {
            let request = self.request(step, Some(limit));
            step.permit.request_early(&request);
        }
    }

    /// Ready once an attempt may begin, with the waker for it. `None` once the step has a result.
    pub(crate) fn poll_permit(
        &self,
        context: &Context<'_>,
        limit: Option<&KeyedLimit>,
    ) -> Poll<Option<Waker>> {
        match ready!(self.poll(context, |step| self.poll_allowed(step, limit))) {
            PermitPoll::Begin(waker) => return Poll::Ready(Some(waker)),
            PermitPoll::HasResult => return Poll::Ready(None),
            PermitPoll::Changed => self.scope.steps.borrow_mut().changed.push(self.name.clone()),
            PermitPoll::Refused(LimitError::Stopped) => {}
            PermitPoll::Refused(error) => {
                self.scope.steps.borrow_mut().fault.get_or_insert(format!("step {:?}: {error}", self.name));
            }
        }
        Poll::Pending
    }

    /// An attempt begins. Its progress counts until the step leaves this phase.
    pub(super) fn begin_attempt(&self) -> Arc<AttemptState> {
        let attempt = RunningAttempt::begin();
        let state = attempt.state();
        if let Some(step) = self.scope.steps.borrow_mut().by_name.get_mut(&self.name) {
            step.attempt = Some(attempt);
        }
        state
    }

    /// Call it before each poll of an attempt, with the attempt's waker. Gives `false` once a cancel has interrupted it.
    ///
    /// One that had stalled goes on even above `calls_max`, because it may have its result.
    pub(crate) fn poll_attempt(&self, context: &Context<'_>, waker: &Waker) -> Poll<bool> {
        self.poll(context, |step| {
            let is_running = step.phase == StepPhase::Running;
            if is_running {
                let TaskScope { name, workflow, resources, .. } = &**self.scope;
                ready!(
                    step.permit.poll_resume(waker, || resources.calls.force(workflow, name.placement_key()))
                );
            }
            Poll::Ready(is_running)
        })
    }

    /// The attempt has ended by itself, so its limit has room at once.
    pub(crate) fn finish_attempt(&self) {
        if let Some(step) = self.scope.steps.borrow_mut().by_name.get_mut(&self.name) {
            step.permit.finish();
        }
    }

    pub(crate) fn attempted(&self, result: Result<Bytes, CallError>) {
        let mut steps = self.scope.steps.borrow_mut();
        if let Some(step) = steps.by_name.get_mut(&self.name) {
            step.withdraw();
            step.phase = StepPhase::Attempted(result);
            step.call_token = Some(self.scope.wake_flag.call_token());
        }
        steps.changed.push(self.name.clone());
    }

    /// Ends an attempt without a result. The step then begins again with this action.
    pub(crate) fn replace_action(&self, action: StepAction) {
        let mut steps = self.scope.steps.borrow_mut();
        if let Some(step) = steps.by_name.get_mut(&self.name) {
            step.action = action;
            step.withdraw();
        }
        steps.changed.push(self.name.clone());
    }

    fn poll_allowed(&self, step: &mut PendingStep, limit: Option<&KeyedLimit>) -> Poll<PermitPoll> {
        if matches!(step.phase, StepPhase::Offered(_)) {
            return Poll::Ready(PermitPoll::HasResult);
        }
        if step.phase != StepPhase::Allowed {
            return Poll::Pending;
        }
        let scope = &**self.scope;
        let waker = Arc::new(CallWaker { step: self.name.clone(), task: scope.wake_flag.clone() }).into();
        let request = self.request(step, limit);
        let has_waited_long = step.permit.waits_long();
        let polled = if step.is_queued {
            step.permit.poll(&request, &waker)
        } else {
            step.permit.poll_begin(&request, &waker)
        };
        Poll::Ready(match polled {
            Poll::Pending if step.permit.waits_long() && !has_waited_long => PermitPoll::Changed,
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Err(error)) => PermitPoll::Refused(error),
            Poll::Ready(Ok(())) if step.is_queued => {
                step.phase = StepPhase::Idle;
                PermitPoll::Changed
            }
            Poll::Ready(Ok(())) => {
                step.phase = StepPhase::Running;
                PermitPoll::Begin(waker)
            }
        })
    }

    fn request<'r>(&'r self, step: &PendingStep, limit: Option<&'r KeyedLimit>) -> PermitRequest<'r> {
        let scope = &**self.scope;
        PermitRequest {
            permits: &scope.resources.calls,
            workflow: scope.workflow,
            placement_key: scope.name.placement_key(),
            limit: limit.map(|limit| (limit, scope.system().as_ref().and_then(Node::around))),
            notice: step.policy.retry.notice,
        }
    }

    fn poll_result(&self, context: &Context<'_>) -> Poll<StepResult> {
        let result = ready!(self.poll(context, |step| {
            let StepPhase::Offered(result) = &step.phase else { return Poll::Pending };
            let result = result.clone();
            step.phase = StepPhase::Taken;
            Poll::Ready(result)
        }));
        self.scope.steps.borrow_mut().take(&self.name, &result);
        Poll::Ready(result)
    }

    /// Notes that the function polls the step. After a fault it is never ready.
    fn poll<T>(&self, context: &Context<'_>, find: impl FnOnce(&mut PendingStep) -> Poll<T>) -> Poll<T> {
        let steps = &mut *self.scope.steps.borrow_mut();
        let step = steps.by_name.get_mut(&self.name).filter(|_| steps.fault.is_none());
        let Some(step) = step else { return Poll::Pending };
        step.waker = Some(context.waker().clone());
        step.is_in_stream = !std::ptr::addr_eq(context.waker().data(), Arc::as_ptr(&self.scope.wake_flag));
        if std::mem::replace(&mut step.polling, PollState::Polled) == PollState::Stalled {
            steps.changed.push(self.name.clone());
        }
        find(step)
    }
}

impl Drop for AwaitedStep<'_> {
    fn drop(&mut self) {
        // The step's closure is dropped after the borrows, because it may hold anything.
        let step = self.scope.steps.borrow_mut().by_name.remove(&self.name);
        let Some(mut step) = step.filter(|step| step.phase != StepPhase::Taken) else { return };
        let mut steps = self.scope.steps.borrow_mut();
        if matches!(step.phase, StepPhase::Running | StepPhase::Attempted(_)) {
            // The function may enter the call again.
            steps.doubtful_before = u64::MAX;
        } else if step.is_first_attempt && matches!(step.action, StepAction::Call) {
            steps.unattempted.insert(self.name.clone());
        }
        if steps.is_replaying && step.phase == StepPhase::Idle && step.permit.waits_long() {
            // A parked call that had lost a race is entered again.
            steps.inherited.insert(self.name.clone(), std::mem::take(&mut step.permit));
        }
        if step.number <= steps.awaited {
            let is_sibling = !steps.is_replaying || steps.descends_from(step.cause);
            let name = std::mem::take(&mut self.name);
            steps.observed.push(Observation::Dropped { name, cause: step.cause, is_sibling });
        }
    }
}

/// Pauses the workflow, which drops its function.
pub(crate) async fn pause<T>(scope: &SharedScope, step: &str, reason: &str) -> T {
    scope.steps.borrow_mut().fault.get_or_insert(format!("step {step:?}: {reason}"));
    pending().await
}
