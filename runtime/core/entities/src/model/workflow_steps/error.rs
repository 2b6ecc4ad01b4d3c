//! The errors of a step, of one attempt to call the outside world, and of a workflow's caller.

use std::fmt::{self, Display};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_protocols::Outcome;
use synod_wire::decode;
use synod_wire::error::AskError;

use crate::persistence::side_records::LABEL_RULE;

/// Maximum size of a stored reason.
const REASON_BYTES_MAX: usize = 512;

/// A step failed for good, or received the workflow's cancel. It is stored, so a replay gets the same error.
///
/// ```
/// use std::time::Duration;
/// use synod::prelude::*;
///
/// async fn wait_for_code<E: Entity>(flow: &Workflow<E>) -> Result<String, StepError> {
///     let code = flow.signal("code", Duration::from_secs(600)).await?;
///     code.ok_or_else(|| StepError::new("the user entered no code"))
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct StepError {
    step: String,
    reason: String,
    is_cancelled: bool,
    outcome: Outcome,
    /// The encoded error of a workflow with a type of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    custom: Option<Box<Bytes>>,
}

impl StepError {
    /// An error of the workflow's own code. Return it to end the workflow as failed.
    pub fn new(reason: impl Display) -> Self {
        Self::failed("", reason, Outcome::NotExecuted)
    }

    /// The name of the step. It is empty for an error of the workflow's own code.
    #[must_use]
    pub fn step(&self) -> &str {
        &self.step
    }

    /// Why it failed, in at most 512 bytes.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// Whether the workflow was cancelled. Steps of `without_cancel()` still work, and can compensate.
    #[must_use]
    pub const fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// Whether the step may have had its effect. That is unknown once a call has been attempted.
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        self.outcome
    }

    /// The error that a workflow with its own type of error returned. `None` if there is none that reads as `E`.
    #[must_use]
    pub fn downcast<E: DeserializeOwned>(&self) -> Option<E> {
        decode(self.custom.as_ref()?, usize::MAX).ok()
    }

    pub(crate) fn with_custom(self, reason: &dyn Display, encoded: Bytes) -> Self {
        Self { reason: shortened(reason), custom: Some(Box::new(encoded)), ..self }
    }

    pub(crate) fn without_custom(self) -> Self {
        Self { custom: None, ..self }
    }

    /// This error of a step, with the reason and the value of its child's error.
    pub(crate) fn caused_by(self, child: Self) -> Self {
        Self { reason: shortened(&child), custom: child.custom, ..self }
    }

    pub(crate) fn size(&self) -> usize {
        self.reason.len() + self.custom.as_ref().map_or(0, |bytes| bytes.len())
    }

    pub(crate) fn failed(step: &str, reason: impl Display, outcome: Outcome) -> Self {
        Self { step: step.to_owned(), reason: shortened(reason), is_cancelled: false, outcome, custom: None }
    }

    pub(crate) fn cancelled(step: &str, outcome: Outcome) -> Self {
        Self { is_cancelled: true, ..Self::failed(step, "the workflow was cancelled", outcome) }
    }
}

impl Display for StepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.step.as_str() {
            "" => f.write_str(&self.reason),
            step => write!(f, "step {step:?}: {}", self.reason),
        }
    }
}

impl std::error::Error for StepError {}

/// One attempt of a call failed. `?` turns any error into one that is retried.
///
/// After such an error the service may still be working, so a limit counts the attempt as its longest call.
/// [`CallError::retry`] and [`CallError::permanent`] say that the request has ended.
///
/// ```
/// use synod::prelude::*;
///
/// fn check(http_status: u16) -> Result<(), CallError> {
///     match http_status {
///         200..300 => Ok(()),
///         402 => Err(CallError::permanent("the card was declined")),
///         other => Err(CallError::retry(format!("the provider answered {other}"))),
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallError {
    pub(crate) reason: String,
    pub(crate) is_permanent: bool,
    /// Whether the service may still be working on the request, as after a broken connection.
    pub(crate) may_be_open: bool,
}

impl CallError {
    /// The call is attempted again, as its retry policy says.
    pub fn retry(reason: impl Display) -> Self {
        Self { reason: shortened(reason), is_permanent: false, may_be_open: false }
    }

    /// The step fails for good.
    pub fn permanent(reason: impl Display) -> Self {
        Self { is_permanent: true, ..Self::retry(reason) }
    }

    /// For an error that ends an attempt while its request may be open.
    pub(crate) fn while_open(self) -> Self {
        Self { may_be_open: true, ..self }
    }
}

impl<E: std::error::Error> From<E> for CallError {
    fn from(error: E) -> Self {
        let causes = std::iter::successors(error.source(), |cause| cause.source());
        let reason = causes.take(8).fold(error.to_string(), |text, cause| format!("{text}: {cause}"));
        Self::retry(reason).while_open()
    }
}

impl Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// Why a request about a workflow failed, or why the workflow has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WorkflowError {
    /// The request was not delivered or not answered. Every request about a workflow is safe to repeat.
    #[error("{0}")]
    Ask(#[from] AskError),
    /// The id or the signal's name breaks its rule. Nothing was sent.
    #[error("a workflow's id and a signal's name have {LABEL_RULE}")]
    Name,
    /// The entity has no workflow with this id.
    #[error("the entity has no workflow with this id: it was never started, or its result has expired")]
    NotFound,
    /// The id belongs to another workflow, or to one with other arguments. Nothing was started.
    #[error(
        "the id belongs to another workflow, or to one with other arguments: if this is a retry, the first attempt may have taken effect"
    )]
    Conflict,
    /// A signal of this name with another value waits for its step. Nothing changed.
    #[error(
        "a signal of this name with another value waits for its step: send this one again if the step drops that one"
    )]
    SignalPending,
    /// The workflow has ended, or no longer waits for the signal. Nothing changed.
    #[error("too late: the workflow has ended, or no longer waits for this signal")]
    TooLate,
    /// The workflow has its maximum of signals that it has not asked for, or could not read. Nothing changed.
    #[error("the workflow has too many signals that it has not asked for, or could not read")]
    TooManySignals,
    /// The workflow returned this error.
    #[error("the workflow failed: {0}")]
    Failed(StepError),
    /// An operator ended the workflow.
    #[error("an operator killed the workflow")]
    Killed,
    /// The program still contradicts the workflow's history, or does not say what a step does after its cancel. It stays paused.
    #[error(
        "the cause of the workflow's pause remains: deploy a program that does what its reason says, or resume with --force"
    )]
    NeedsForce,
    /// The caller of an HTTP request is above its share of running workflows or kept answers. Nothing was started.
    #[error("this caller has started too many workflows: try again later")]
    OverShare,
}

/// The text, cut to the size of a stored reason.
pub(crate) fn shortened(reason: impl Display) -> String {
    let mut text = reason.to_string();
    text.truncate(text.floor_char_boundary(REASON_BYTES_MAX));
    text
}
