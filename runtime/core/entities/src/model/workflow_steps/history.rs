//! The stored history of one workflow: its arguments, and what became of each step.
//!
//! It is stored as a state and the entries since. Both are positional, so add variants and fields only at the end.
//! A history that began with the formats of release 0.2.0 has no observations: it lacks [`RunRecord`] and [`StepTrail`].

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::actor::CallerShare;
use synod_macros::Wire;
use synod_wire::scope::DecodeRefusals;
use synod_wire::{decode, encode_body};

use crate::model::repetition::equivalence::kept_request;
use crate::model::workflow_steps::error::StepError;
use crate::model::workflow_steps::name::IdGeneration;
use crate::model::workflow_steps::step_record::{ReplayRank, StepChange, StepRecord, StepState, StepTrail};
use crate::persistence::record::EntityRecord;

/// About how many bytes the two entries of a dropped signal take beside it.
const DROP_BYTES: usize = 1_024;
/// The first byte of a state with observations, which is an array of three.
const OBSERVED_STATE: u8 = 0x93;
/// The upper half of the nonce of a workflow that began under the strict rules. Earlier releases keep that, and would refuse a further field.
const STRICT_NONCE: u64 = 0x7374_7263;
/// The upper half of the nonce of a workflow that began under [`RunRules::Pausing`].
const PAUSING_NONCE: u64 = 0x7061_7573;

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
    /// A replay may skip the steps up to this position, because the workflow has paused for them.
    #[serde(default)]
    pub(crate) skippable: u64,
    /// The `traceparent` of the sampled span that started it. Most histories lack it, so a further field has to store it always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) trace: Option<Box<str>>,
    #[serde(skip)]
    pub(crate) run: RunRecord,
}

/// What a history with observations has beside its steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    pub(crate) is_observed: bool,
    /// How often the workflow has continued as new.
    pub(crate) number: u32,
    pub(crate) parent: Option<Box<ParentStep>>,
    /// Since when all steps that began were inserted ones.
    pub(crate) inserted_ms: Option<u64>,
    /// The hashes of name and value of the signals that finished runs took.
    pub(crate) counted_signals: Vec<(u64, u64)>,
    /// The signals that were accepted, and can no longer count.
    pub(crate) untaken_signals: Vec<String>,
    /// The reason for the last pause if a forced resume ended it, until a step begins.
    pub(crate) resumed_from: Option<String>,
    /// Whether the workflow took a caller when it got its input, so that no client has written that.
    #[serde(default)]
    pub(crate) has_verified_caller: bool,
    /// `None` if it started before format level 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) generation: Option<IdGeneration>,
    /// The caller for which it counts. Only with a generation. A further field has to store both always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<CallerShare>,
    /// The date of the entries that are applied next.
    #[serde(skip)]
    pub(crate) now_ms: u64,
}

/// The step that waits for a child.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub(crate) struct ParentStep {
    pub(crate) entity: String,
    pub(crate) id: String,
    pub(crate) nonce: u64,
    pub(crate) step: String,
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
    /// A replay did not reach a step that it has to, and an operator accepts that.
    ErrorSkipped,
    /// Entries with their date. It has no position itself.
    Batch(u64, Vec<HistoryEntry>),
}

/// The rules that a run keeps from its start, from the oldest to the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RunRules {
    /// Release 0.4.0 or an earlier one began it in a kind without `strict`.
    Lax,
    /// It began before format level 5. Every step after a cancel fails.
    Strict,
    /// As `Strict`, but a cancel spares the steps that record a call, and later effects pause the run.
    Pausing,
}

/// Among the settings of a pool in tests.
pub(crate) struct LaxStarts;

/// Among the settings of a pool in tests, whose workflows then begin without observations.
pub(crate) struct UnobservedStarts;

impl WorkflowHistory {
    /// Reads a record that is in memory. `None` if a later version wrote it.
    pub(crate) fn read(record: &EntityRecord) -> Option<Self> {
        let (state, entries) = record.read();
        let mut history = Self::of_state(state?)?;
        for entry in entries {
            history.apply(decode(entry, usize::MAX).ok()?);
        }
        Some(history)
    }

    pub(crate) fn of_state(state: &[u8]) -> Option<Self> {
        if state.first() != Some(&OBSERVED_STATE) {
            return decode(state, usize::MAX).ok();
        }
        let (mut history, run, trails): (Self, _, Vec<_>) = decode(state, usize::MAX).ok()?;
        history.steps.values_mut().zip(trails).for_each(|(step, trail)| step.trail = trail);
        Some(Self { run, ..history })
    }

    pub(crate) fn state(&self) -> Bytes {
        if !self.run.is_observed {
            return encode_body(self);
        }
        encode_body(&(self, &self.run, Vec::from_iter(self.steps.values().map(|step| &step.trail))))
    }

    /// For a run that begins. Its continuations count on in the lower half of the nonce.
    pub(crate) fn adopt_rules(&mut self, rules: RunRules) {
        let lower = if self.is_strict() { self.nonce & u64::from(u32::MAX) } else { self.nonce >> 33 };
        self.nonce = match rules.max(self.rules()) {
            RunRules::Lax => self.nonce,
            RunRules::Strict => STRICT_NONCE << 32 | lower,
            RunRules::Pausing => PAUSING_NONCE << 32 | lower,
        };
    }

    pub(crate) const fn rules(&self) -> RunRules {
        match self.nonce >> 32 {
            STRICT_NONCE => RunRules::Strict,
            PAUSING_NONCE => RunRules::Pausing,
            _ => RunRules::Lax,
        }
    }

    pub(crate) const fn is_strict(&self) -> bool {
        !matches!(self.rules(), RunRules::Lax)
    }

    pub(crate) const fn input_refusals(&self) -> DecodeRefusals {
        DecodeRefusals { callers: !self.run.has_verified_caller, ..self.signal_refusals() }
    }

    pub(crate) const fn signal_refusals(&self) -> DecodeRefusals {
        DecodeRefusals { callers: true, json_forms: !self.run.is_observed }
    }

    /// The position of a cancel that no step has received.
    pub(crate) fn pending_cancel(&self) -> Option<u64> {
        self.cancelled.filter(|_| !self.is_cancel_taken)
    }

    /// A step whose child has neither ended nor been cancelled.
    pub(crate) fn running_child(&self) -> Option<String> {
        let runs = |step: &StepRecord| matches!(step.state, StepState::Child { is_cancelled: false, .. });
        self.steps.iter().find(|(_, step)| runs(step)).map(|(name, _)| name.clone())
    }

    /// An empty record if nothing is stored of the step.
    pub(crate) fn record_of(&self, step: &str) -> &StepRecord {
        self.steps.get(step).unwrap_or(StepRecord::EMPTY)
    }

    pub(crate) fn state_of(&self, step: &str) -> &StepState {
        &self.record_of(step).state
    }

    pub(crate) fn trail_of(&self, step: &str) -> &StepTrail {
        &self.record_of(step).trail
    }

    /// Where the function took the step's result. Without observations, each stored result counts as taken.
    pub(crate) const fn rank_taken(&self, step: &StepRecord) -> Option<ReplayRank> {
        match step.state {
            StepState::Done(position, _) if !self.run.is_observed => Some(ReplayRank::at(position)),
            _ => step.trail.taken,
        }
    }

    pub(crate) fn apply(&mut self, entry: HistoryEntry) {
        self.length += u64::from(!matches!(entry, HistoryEntry::Batch(..)));
        match entry {
            HistoryEntry::Batch(now_ms, entries) => {
                self.run.now_ms = now_ms;
                entries.into_iter().for_each(|entry| self.apply(entry));
            }
            HistoryEntry::Step(name, change) => self.change(name, change),
            HistoryEntry::Cancelled => self.cancelled = Some(self.length),
            HistoryEntry::Paused(reason) => self.paused = Some(reason),
            HistoryEntry::ErrorSkipped => (self.skippable, self.run.resumed_from) = (self.length, None),
            HistoryEntry::Resumed => {
                self.run.resumed_from = self.paused.take();
                self.steps.values_mut().for_each(|step| step.failures = 0);
            }
        }
    }

    /// For a replay that asks whether a program fits. After a forced resume, it would go on anyway.
    pub(crate) fn forget_pause(&mut self) {
        self.run.resumed_from = None;
        if self.paused.take().is_some() && !self.run.is_observed {
            self.skippable = 0;
        }
    }

    /// Keeps only what a caller needs.
    pub(crate) fn end(&mut self, end: WorkflowEnd, now_ms: u64) {
        self.input = kept_request(&self.input);
        (self.steps, self.paused, self.bytes, self.signals) = Default::default();
        self.ended = Some((end, now_ms));
    }

    /// Forgets the steps. Positions go on, and the timers and replies of the last run no longer match.
    pub(crate) fn begin_run(&mut self, input: Bytes) {
        (self.steps, self.signals, self.dropped_bytes, self.is_cancel_taken, self.trace) = Default::default();
        (self.bytes, self.input) = (input.len(), input);
        (self.nonce, self.length) = (self.nonce.wrapping_add(1), self.length + 1);
        (self.run.is_observed, self.run.number) = (true, self.run.number.wrapping_add(1));
    }

    fn change(&mut self, name: String, change: StepChange) {
        if !self.steps.contains_key(&name) {
            self.bytes += name.len();
            self.steps.insert(name.clone(), StepRecord::default());
        }
        let (step, run) = (self.steps.get_mut(&name).expect("it was added"), &mut self.run);
        if let (StepChange::Done(_) | StepChange::SignalDropped(_), Some((_, signal))) =
            (&change, &step.signal)
        {
            (self.signals, self.bytes) = (self.signals - 1, self.bytes - signal.len());
            if matches!(change, StepChange::SignalDropped(_)) {
                self.dropped_bytes += signal.len() + DROP_BYTES;
            }
            let counts =
                !step.trail.has_effect && matches!(&change, StepChange::Done(Ok(value)) if value == signal);
            step.trail.is_signal = counts && run.is_observed;
            run.untaken_signals.extend((!counts).then_some(name));
        }
        match &change {
            StepChange::Signalled(value) => {
                (self.signals, self.bytes) = (self.signals + 1, self.bytes + value.len())
            }
            StepChange::Done(result) => {
                self.bytes += result.as_ref().map_or_else(StepError::size, Bytes::len);
                self.is_cancel_taken |= result.as_ref().is_err_and(StepError::is_cancelled);
            }
            StepChange::Begun { is_inserted, .. } => {
                run.resumed_from = None;
                run.inserted_ms = is_inserted.then(|| run.inserted_ms.unwrap_or(run.now_ms))
            }
            _ => {}
        }
        step.apply(change, self.length, run.now_ms);
    }
}
