//! A transaction as a step. It is an ask to the first entity of its chain, so it is replayed and cancelled as one.

use std::future::poll_fn;
use std::task::{Context, ready};

use futures_util::FutureExt;
use synod_actors::entity_name::kind_of;
use synod_protocols::Outcome;

use crate::features::transactions::error::TransactionError;
use crate::features::transactions::typed::{PriorWait, Transactable, TransactionAnswers, TransactionCalls};
use crate::messages::transactions::{TRANSACT_STEP, TransactionReply};
use crate::model::entity::{Entity, millis};
use crate::model::transaction_call::TransactionCall;
use crate::model::workflow_steps::awaited::{AwaitedStep, pause};
use crate::model::workflow_steps::context::Workflow;
use crate::model::workflow_steps::error::StepError;
use crate::model::workflow_steps::pending::{SharedScope, StepAction, StepPolicy, TaskScope};
use crate::persistence::outbox::OutboxMessage;
use crate::routing::pools::Pools;

/// Lets `?` end a workflow at an aborted transaction. If a handler refused with a text, that text is the reason.
impl From<TransactionError> for StepError {
    fn from(error: TransactionError) -> Self {
        let reason = error.refusal::<String>().unwrap_or_else(|| error.to_string());
        Self::failed("", reason, error.outcome())
    }
}

impl<E: Entity> Workflow<E> {
    /// Lets messages take effect together, exactly once. After the inner error none has: a handler refused, or transactions are unavailable.
    ///
    /// # Errors
    /// The workflow was cancelled, or the retry policy gave up on a message that fails. The outcome is unknown only after an operator's commit.
    pub async fn transact<T: Transactable>(
        &self,
        name: impl Into<String>,
        messages: T,
    ) -> Result<Result<T::Answers, TransactionError>, StepError> {
        let name = name.into();
        let reply = match TransactionCalls::of(&messages)
            .and_then(|list| request(&self.scope, self.policy, list))
        {
            Ok(Some(request)) => enter(&self.scope, name.clone(), self.policy, request).await.value().await?,
            Ok(None) => TransactionReply::Done(Vec::new()),
            // An error would hide a stored commit from a changed program.
            Err(error) => pause(&self.scope, &name, &error.to_string()).await,
        };
        match reply
            .into_answers()
            .map(|it| TransactionAnswers::decode(&messages, it, self.scope.node.clone(), Some(&*self.scope)))
        {
            Ok(Some(answers)) => Ok(Ok(answers)),
            Ok(None) => pause(&self.scope, &name, "its stored answers do not fit its messages").await,
            Err(error) if error.outcome() == Outcome::Unknown => {
                Err(StepError::failed(&name, error, Outcome::Unknown))
            }
            Err(error) => Ok(Err(error)),
        }
    }
}

/// `None` without calls.
fn request(
    scope: &TaskScope,
    policy: StepPolicy,
    mut list: TransactionCalls,
) -> Result<Option<(OutboxMessage, Vec<PriorWait>)>, TransactionError> {
    if list.calls.is_empty() {
        return Ok(None);
    }
    scope.system().map_or(Ok(()), |system| list.check_claims(&system))?;
    // A pool that this node does not know yet may give another order. The deadline ends a deadlock that follows from it.
    let pools = scope.system().and_then(|system| Pools::of(&system));
    let pool_of = |call: &TransactionCall| {
        Some(pools.as_ref()?.known_of_kind(kind_of(&call.entity))?.name().to_owned())
    };
    let waits = std::mem::take(&mut list.waits);
    let (to, body) = list.into_request(&pool_of, None, millis(policy.retry.timeout))?;
    Ok(Some((OutboxMessage { to, message: TRANSACT_STEP, body }, waits)))
}

/// Enters the step, and runs the waits unless the history has its ask. They add no entry, so any release replays it.
async fn enter(
    scope: &SharedScope,
    name: String,
    policy: StepPolicy,
    (request, waits): (OutboxMessage, Vec<PriorWait>),
) -> AwaitedStep<'_> {
    let Some(system) = scope.system().filter(|_| !waits.is_empty()) else {
        return AwaitedStep::enter(scope, name, StepAction::Ask(request), policy);
    };
    let step = AwaitedStep::enter(scope, name, StepAction::DelayedAsk, policy);
    let Some(waker) = poll_fn(|context| step.poll_permit(context, None)).await else { return step };
    for wait in waits {
        let mut waiting = wait(system.clone());
        let polled = poll_fn(|context| {
            ready!(step.poll_attempt(context, &waker));
            waiting.poll_unpin(&mut Context::from_waker(&waker))
        });
        polled.await;
    }
    step.replace_action(StepAction::Ask(request));
    step
}
