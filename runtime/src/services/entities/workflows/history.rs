//! The stored history of one workflow: its arguments, and what became of each step.
//!
//! It is stored as a state and the entries since. Both are positional, so add variants and fields only at the end.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

use crate::services::entities::idempotency::equivalence::kept_request;
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::workflows::error::StepError;
use crate::wire::decode;

/// About how many bytes the two entries of a dropped signal take beside it.
const DROP_BYTES: usize = 1_024;

/// The encoded value of a step, or its error. A sleep and a signal that did not come have no bytes.
pub(crate) type StepResult = Result<Bytes, StepError>;

/// The state of one workflow. A *position* is the number of an entry, from 1 on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkflowHistory {
    /// The id of the message that started it.
    pub(crate) workflow: String,
    /// That message. After the end it stays only if it is short, to recognise a repeated start.
    pub(crate) input: Bytes,
    pub(crate) fingerprint: u64,
    /// Tells its timers and replies from those of an earlier workflow with the same id.
    pub(crate) nonce: u64,
    /// Milliseconds since 1970.
    pub(crate) started_ms: u64,
    /// The position of the last entry.
    pub(crate) length: u64,
    /// Empty after the end.
    pub(crate) steps: BTreeMap<String, StepRecord>,
    /// The position of the cancel.
    pub(crate) cancelled: Option<u64>,
    /// Whether a step has received the cancel.
    pub(crate) is_cancel_taken: bool,
    /// Why it waits for an operator.
    pub(crate) paused: Option<String>,
    /// The size of the input, the names of steps and their results.
    pub(crate) bytes: usize,
    /// How many signals no step has taken.
    pub(crate) signals: u32,
    /// About how many bytes the entries of dropped signals take.
    pub(crate) dropped_bytes: usize,
    /// How it ended, and when.
    pub(crate) ended: Option<(WorkflowEnd, u64)>,
    /// A replay may skip the errors up to this position, because the workflow has paused for them.
    #[serde(default)]
    pub(crate) skippable: u64,
    /// The `traceparent` of the sampled span that started it. Most histories lack it, so a further field has to store it always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<Box<str>>,
}

/// What is stored of one step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepRecord {
    pub(crate) state: StepState,
    /// How many attempts failed since the workflow was last resumed.
    pub(crate) failures: u32,
    /// Why the last attempt failed.
    pub(crate) failure: Option<String>,
    /// A signal of this name that the step has not taken, and its position.
    pub(crate) signal: Option<(u64, Bytes)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StepState {
    /// Nothing is under way in the log. A call may be running.
    #[default]
    Open,
    /// A timer is set, for about this date in milliseconds since 1970.
    Waiting(u64),
    /// The timer has fired, at this position.
    Due(u64),
    /// A message to another entity is in the outbox.
    Asked,
    /// That entity could not handle the message, for this reason.
    Refused(String),
    /// The result, and its position.
    Done(u64, StepResult),
}

/// How a workflow ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) enum WorkflowEnd {
    Done(Bytes),
    Failed(StepError),
    Killed,
}

/// A change of a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HistoryEntry {
    Step(String, StepChange),
    Cancelled,
    Paused(String),
    Resumed,
    /// A replay did not reach a step that has an error. A pause follows.
    ErrorSkipped,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StepChange {
    Waiting(u64),
    Due,
    Asked,
    Refused(String),
    Failed(String),
    Signalled(Bytes),
    /// The step cannot read its signal, and waits for another.
    SignalDropped(String),
    Done(StepResult),
}

impl WorkflowHistory {
    /// Reads a record that is in memory. `None` if a later version wrote it.
    pub(crate) fn read(record: &EntityRecord) -> Option<Self> {
        let (state, entries) = record.read();
        let mut history: Self = decode(state?, usize::MAX).ok()?;
        for entry in entries {
            history.apply(decode(entry, usize::MAX).ok()?);
        }
        Some(history)
    }

    /// The position of a cancel that no step has received.
    pub(crate) fn pending_cancel(&self) -> Option<u64> {
        self.cancelled.filter(|_| !self.is_cancel_taken)
    }

    pub(crate) fn state_of(&self, step: &str) -> &StepState {
        self.steps.get(step).map_or(&StepState::Open, |record| &record.state)
    }

    pub(crate) fn apply(&mut self, entry: HistoryEntry) {
        self.length += 1;
        match entry {
            HistoryEntry::Step(name, change) => self.change(name, change),
            HistoryEntry::Cancelled => self.cancelled = Some(self.length),
            HistoryEntry::Paused(reason) => self.paused = Some(reason),
            HistoryEntry::ErrorSkipped => self.skippable = self.length,
            HistoryEntry::Resumed => {
                self.paused = None;
                self.steps.values_mut().for_each(|step| step.failures = 0);
            }
        }
    }

    /// Keeps only what a caller needs.
    pub(crate) fn end(&mut self, end: WorkflowEnd, now_ms: u64) {
        self.input = kept_request(&self.input);
        (self.steps, self.paused, self.bytes, self.signals) = Default::default();
        self.ended = Some((end, now_ms));
    }

    fn change(&mut self, name: String, change: StepChange) {
        let step = self.steps.entry(name).or_insert_with_key(|name| {
            self.bytes += name.len();
            StepRecord::default()
        });
        if matches!(change, StepChange::Done(_) | StepChange::SignalDropped(_))
            && let Some((_, signal)) = step.signal.take()
        {
            (self.signals, self.bytes) = (self.signals - 1, self.bytes - signal.len());
            if matches!(change, StepChange::SignalDropped(_)) {
                self.dropped_bytes += signal.len() + DROP_BYTES;
            }
        }
        match change {
            StepChange::Waiting(due_ms) => step.state = StepState::Waiting(due_ms),
            StepChange::Due => step.state = StepState::Due(self.length),
            StepChange::Asked => step.state = StepState::Asked,
            StepChange::Refused(reason) => step.state = StepState::Refused(reason),
            StepChange::Failed(reason) => {
                (step.state, step.failure) = (StepState::Open, Some(reason));
                step.failures = step.failures.saturating_add(1);
            }
            StepChange::Signalled(value) => {
                (self.signals, self.bytes) = (self.signals + 1, self.bytes + value.len());
                step.signal = Some((self.length, value));
            }
            StepChange::SignalDropped(reason) => step.failure = Some(reason),
            StepChange::Done(result) => {
                self.bytes += result.as_ref().map_or_else(|error| error.reason().len(), Bytes::len);
                self.is_cancel_taken |= result.as_ref().is_err_and(StepError::is_cancelled);
                (step.state, step.failure) = (StepState::Done(self.length, result), None);
            }
        }
    }
}
