//! [`LimitedCalls`]: the calls of a workflow under a limit of the whole cluster.

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_cluster::limits::Limit;

use crate::model::entity::Entity;
use crate::model::workflow_steps::attempt::CallAttempt;
use crate::model::workflow_steps::call_permit::KeyedLimit;
use crate::model::workflow_steps::context::Workflow;
use crate::model::workflow_steps::error::{CallError, StepError};

/// The result of [`Workflow::limited`].
pub struct LimitedCalls<E> {
    flow: Workflow<E>,
    limit: KeyedLimit,
}

impl<E> Workflow<E> {
    /// Makes calls of which each attempt first waits for a permit of `key`. Choose the retry policy and the rule for cancels before it.
    ///
    /// Waiting uses up no attempt and none of its timeout, and a cancel ends it. You can add or remove a limit under running workflows.
    #[must_use]
    pub fn limited(&self, limit: Limit, key: impl Into<String>) -> LimitedCalls<E> {
        LimitedCalls { flow: self.clone(), limit: KeyedLimit { limit, key: key.into() } }
    }
}

impl<E: Entity> LimitedCalls<E> {
    /// As [`Workflow::call`].
    ///
    /// # Errors
    /// The workflow was cancelled, an attempt failed permanently, or the retry policy gave up.
    pub async fn call<T: Serialize + DeserializeOwned>(
        &self,
        name: impl Into<String>,
        attempt: impl AsyncFnMut(String) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        self.flow.outside_call(Some(&self.limit)).with_key(name.into(), attempt).await
    }

    /// As [`Workflow::call_with`].
    ///
    /// # Errors
    /// The workflow was cancelled, an attempt failed permanently, or the retry policy gave up.
    pub async fn call_with<T: Serialize + DeserializeOwned>(
        &self,
        name: impl Into<String>,
        attempt: impl AsyncFnMut(CallAttempt) -> Result<T, CallError>,
    ) -> Result<T, StepError> {
        self.flow.outside_call(Some(&self.limit)).with_attempt(name.into(), attempt).await
    }
}
