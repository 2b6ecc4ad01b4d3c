//! Runs the attempts of a workflow's call, each with its permits and its timeout.

use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures_util::FutureExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_telemetry::TraceSpan;
use tokio::time::sleep;

use crate::model::entity::stored;
use crate::model::workflow_steps::attempt::CallAttempt;
use crate::model::workflow_steps::awaited::AwaitedStep;
use crate::model::workflow_steps::call_permit::KeyedLimit;
use crate::model::workflow_steps::error::{CallError, StepError};
use crate::model::workflow_steps::pending::{SharedScope, StepAction, StepPolicy};
use crate::model::workflow_steps::progress::AttemptState;

pub(crate) struct OutsideCall<'a> {
    pub(crate) scope: &'a SharedScope,
    pub(crate) policy: StepPolicy,
    pub(crate) limit: Option<&'a KeyedLimit>,
}

enum AttemptEnd<T> {
    Returned(T),
    Panicked,
    TimedOut,
    /// A cancel has ended it.
    Interrupted,
}

impl OutsideCall<'_> {
    pub(crate) async fn with_key<T: Serialize + DeserializeOwned>(
        self,
        name: String,
        mut attempt: impl AsyncFnMut(String) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        self.run(name, async |key: String, _: Arc<AttemptState>| attempt(key).await).await
    }

    pub(crate) async fn with_attempt<T: Serialize + DeserializeOwned>(
        self,
        name: String,
        mut attempt: impl AsyncFnMut(CallAttempt) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        let with_node = async |key: String, state: Arc<AttemptState>| -> Result<T, CallError> {
            attempt(CallAttempt::new(key, state, self.scope)?).await
        };
        self.run(name, with_node).await
    }

    async fn run<T: Serialize + DeserializeOwned>(
        &self,
        name: String,
        mut attempt: impl AsyncFnMut(String, Arc<AttemptState>) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        let (scope, timeout) = (self.scope, self.policy.retry.timeout);
        let step = AwaitedStep::enter(scope, name, StepAction::Call, self.policy);
        self.limit.into_iter().for_each(|limit| step.request_early(limit));
        while let Some(waker) = poll_fn(|context| step.poll_permit(context, self.limit)).await {
            let _token = scope.wake_flag.call_token();
            let (key, current) =
                (scope.name.key(scope.generation, scope.run, &step.name), step.begin_attempt());
            let running =
                pin!(AssertUnwindSafe(async { attempt(key, current.clone()).await }).catch_unwind());
            let span = scope.span_of(&step.name);
            let running = pin!(TraceSpan::around(span.as_ref(), running));
            let result = match follow(&step, &current, running, timeout, &waker).await {
                AttemptEnd::Returned(Err(error)) if error.may_be_open => Err(error),
                AttemptEnd::Returned(result) => {
                    step.finish_attempt();
                    result
                }
                AttemptEnd::Panicked => Err(CallError::retry("it panicked")),
                AttemptEnd::TimedOut => Err(CallError::retry(format!("no result within {timeout:?}"))),
                AttemptEnd::Interrupted => continue,
            };
            step.attempted(result.and_then(|value| {
                let unstorable =
                    |cause| CallError::permanent(format!("its result cannot be stored: {cause}"));
                stored(&value).map(|(bytes, _)| bytes).map_err(unstorable)
            }));
        }
        step.value().await
    }
}

/// Polls an attempt with its own waker. A result beats the timeout, and progress starts the timeout again.
async fn follow<T>(
    step: &AwaitedStep<'_>,
    current: &AttemptState,
    mut running: Pin<&mut impl Future<Output = std::thread::Result<T>>>,
    timeout: Duration,
    waker: &Waker,
) -> AttemptEnd<T> {
    let mut timer = pin!(sleep(timeout));
    let poll = |context: &mut Context<'_>| {
        if !ready!(step.poll_attempt(context, waker)) {
            return Poll::Ready(AttemptEnd::Interrupted);
        }
        let context = &mut Context::from_waker(waker);
        if let Poll::Ready(ended) = running.as_mut().poll(context) {
            return Poll::Ready(ended.map_or(AttemptEnd::Panicked, AttemptEnd::Returned));
        }
        if current.take_progress() {
            timer.set(sleep(timeout));
        }
        timer.as_mut().poll(context).map(|()| AttemptEnd::TimedOut)
    };
    poll_fn(poll).await
}
