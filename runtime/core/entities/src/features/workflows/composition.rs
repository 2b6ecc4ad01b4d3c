//! The methods of [`Workflow`] that combine steps and workflows: fan-out, children, continuation and markers.

use std::any::Any;
use std::fmt::Display;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::{Interface, RemoteMessage};
use synod_actors::entity_name::{checked_name, id_of, kind_of};
use synod_protocols::Outcome;

use crate::features::workflows::typed::{WorkflowCall, WorkflowSignal};
use crate::model::entity::{Entity, stored};
use crate::model::workflow_steps::awaited::pause;
use crate::model::workflow_steps::context::Workflow;
use crate::model::workflow_steps::error::StepError;
use crate::model::workflow_steps::pending::{
    CancelMode, MARKER_PREFIX, Observation, StepAction, WorkflowStart,
};
use crate::persistence::side_records::{LABEL_RULE, is_label};

/// The name of the step of [`Workflow::continue_as`].
const CONTINUATION: &str = "continue as new";

impl<E: Entity> Workflow<E> {
    /// Runs `branch` for each item, at most `limit` at a time, and gives all results in the order of the items.
    ///
    /// A branch that fails stops no other. After a cancel no further one starts, and those items get its error. A limit of 0 counts as 1.
    pub async fn fan_out<I, T, F: From<StepError>>(
        &self,
        items: impl IntoIterator<Item = I>,
        limit: usize,
        branch: impl AsyncFn(I) -> Result<T, F>,
    ) -> Vec<Result<T, F>> {
        let is_cancellable = match self.policy.cancel {
            // A fan-out that begins after the cancel may compensate, so its steps decide.
            CancelMode::Lenient | CancelMode::Pausing => !self.scope.steps.borrow().has_taken_cancel,
            CancelMode::Strict | CancelMode::Interrupting => true,
            CancelMode::Never => false,
        };
        let run = async |(index, item)| {
            if is_cancellable && self.scope.steps.borrow().has_taken_cancel {
                return (index, Err(StepError::cancelled("", Outcome::NotExecuted).into()));
            }
            (index, branch(item).await)
        };
        let branches = stream::iter(items.into_iter().enumerate()).map(&run);
        let mut results: Vec<(usize, _)> = branches.buffer_unordered(limit.max(1)).collect().await;
        results.sort_unstable_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }

    /// Runs a workflow of any entity exactly once, and gives its result. A cancel reaches the child, and so does dropping this step.
    ///
    /// # Errors
    /// The child failed or was killed, this workflow was cancelled, or the retry policy gave up on starting the child.
    pub async fn child<I: Interface, M: RemoteMessage>(
        &self,
        name: impl Into<String>,
        child: WorkflowCall<I, M>,
    ) -> Result<M::Result, StepError> {
        self.start(name.into(), child, StepAction::Child).await
    }

    /// Runs this workflow again with new arguments and an empty history, once no other step runs. It keeps its id, its callers and its early signals.
    ///
    /// Calls get new keys. Signals need new names, so that the repeat of one never counts in a later run.
    ///
    /// # Errors
    /// It returns only if the workflow was cancelled.
    pub async fn continue_as<I: Interface, M: RemoteMessage>(
        &self,
        next: WorkflowCall<I, M>,
    ) -> Result<M::Result, StepError> {
        self.start(CONTINUATION.to_owned(), next, StepAction::Continue).await
    }

    /// As [`Workflow::signal`], for a signal whose senders have to give its type.
    ///
    /// # Errors
    /// The workflow was cancelled.
    pub async fn wait_for<T: DeserializeOwned>(
        &self,
        signal: WorkflowSignal<T>,
        deadline: Duration,
    ) -> Result<Option<T>, StepError> {
        self.signal(signal.name(), deadline).await
    }

    /// Whether this run takes the new code of the change `name`. It is false for a run that passed this place before the change.
    ///
    /// A run gets the same answer for a name at each place and in each replay.
    #[must_use]
    pub fn patched(&self, name: &str) -> bool {
        let (marker, steps) = ([MARKER_PREFIX, name].concat(), &mut *self.scope.steps.borrow_mut());
        if !is_label(name) {
            steps.fault.get_or_insert(format!("a patch's name has {LABEL_RULE}, unlike {name:?}"));
        }
        if steps.taken.insert(marker.clone()) && (steps.markers.contains(&marker) || !steps.is_replaying) {
            steps.markers.insert(marker.clone());
            steps.observed.push(Observation::Patched(marker.clone()));
        }
        steps.markers.contains(&marker)
    }

    /// For `#[entity]`: runs a function that has its own type of error.
    #[doc(hidden)]
    pub async fn with_own_error<T, F>(
        self,
        function: impl Future<Output = Result<T, F>>,
    ) -> Result<T, StepError>
    where
        F: Display + Serialize + DeserializeOwned + 'static,
    {
        let error = match function.await {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        if let Some(error) = (&error as &dyn Any).downcast_ref::<StepError>() {
            return Err(error.clone());
        }
        let is_cancelled = self.scope.steps.borrow().has_taken_cancel;
        let plain = if is_cancelled {
            StepError::cancelled("", Outcome::Unknown)
        } else {
            StepError::failed("", "", Outcome::Unknown)
        };
        match stored(&error) {
            Ok((bytes, _)) => Err(plain.with_custom(&error, bytes)),
            Err(cause) => pause(&self.scope, "end", &format!("its error cannot be stored: {cause}")).await,
        }
    }

    async fn start<I: Interface, M: RemoteMessage>(
        &self,
        name: String,
        call: WorkflowCall<I, M>,
        action: fn(WorkflowStart) -> StepAction,
    ) -> Result<M::Result, StepError> {
        let to = call.to.entity_name().map_or("", |to| &**to);
        let input = stored(&call.message).map_err(|cause| format!("its arguments fail: {cause}"));
        let entity = checked_name(kind_of(to), id_of(to));
        match entity.and_then(|entity| Ok(WorkflowStart { entity, workflow: M::ID, input: input?.0 })) {
            Ok(start) => self.enter(name, action(start)).value().await,
            Err(reason) => pause(&self.scope, &name, &reason).await,
        }
    }
}
