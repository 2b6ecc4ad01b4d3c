//! The stored record of one step. It is positional, so add variants and fields only at the end.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::Outcome;

use crate::model::workflow_steps::error::StepError;

/// The encoded value of a step, or its error. A sleep and a signal that did not come have no bytes.
pub(crate) type StepResult = Result<Bytes, StepError>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepRecord {
    pub(crate) state: StepState,
    /// How many attempts failed since the workflow was last resumed.
    pub(crate) failures: u32,
    /// Why the last attempt failed.
    pub(crate) failure: Option<String>,
    /// A signal of this name that is no result yet, and its position.
    pub(crate) signal: Option<(u64, Bytes)>,
    #[serde(skip)]
    pub(crate) trail: StepTrail,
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
    /// A workflow of this entity was started.
    Child { entity: String, is_cancelled: bool },
    /// The call waits for a permit, and no attempt has begun. From format level 5 on.
    Queued,
}

/// What the function did with a step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepTrail {
    /// The position at which it last began, or 0.
    pub(crate) begun: u64,
    pub(crate) has_effect: bool,
    /// Whether it began in a replay that had not reached all of the history.
    pub(crate) is_inserted: bool,
    /// The position at which its result, signal or timer came.
    pub(crate) arrived: u64,
    pub(crate) is_signal: bool,
    pub(crate) taken: Option<ReplayRank>,
    /// Whether it was dropped, and not entered since.
    pub(crate) is_dropped: bool,
    /// How many races it has lost, and the result that won the last.
    pub(crate) losses: u32,
    pub(crate) lost_to: ReplayRank,
    /// Whether a changed program went on without it.
    pub(crate) is_passed: bool,
    pub(crate) began_ms: Option<u64>,
    pub(crate) ended_ms: Option<u64>,
    /// Only from format level 5 on, and only if other steps stayed under way when the function took the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) successor: Option<Successor>,
}

/// What the function entered first when it took a step's result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Successor {
    Nothing,
    Step(String),
}

/// The order in which results are replayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ReplayRank {
    /// Its position. For an inserted step, the place of the result before it.
    pub(crate) place: u64,
    pub(crate) position: u64,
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
    Child {
        entity: String,
        is_cancelled: bool,
    },
    Begun {
        has_effect: bool,
        is_inserted: bool,
    },
    /// With its place, if that is not its position.
    Taken(Option<u64>),
    /// With the result that caused it.
    Dropped(Option<ReplayRank>),
    Passed,
    /// The timer of an inserted child has fired, so older results no longer wait for it.
    Overdue,
    /// From format level 5 on.
    Followed(Successor),
    /// From format level 5 on.
    Queued,
    /// The queued call has its permit. It begins once this is committed.
    Dequeued,
}

impl StepRecord {
    pub(crate) const EMPTY: &'static Self = &Self {
        state: StepState::Open,
        failures: 0,
        failure: None,
        signal: None,
        trail: StepTrail {
            begun: 0,
            has_effect: false,
            is_inserted: false,
            arrived: 0,
            is_signal: false,
            taken: None,
            is_dropped: false,
            losses: 0,
            lost_to: ReplayRank::at(0),
            is_passed: false,
            began_ms: None,
            ended_ms: None,
            successor: None,
        },
    };

    pub(crate) const fn has_failed(&self) -> bool {
        matches!(self.state, StepState::Done(_, Err(_)))
    }

    pub(crate) fn may_have_had_effect(&self) -> bool {
        self.trail.has_effect
            && !matches!(&self.state, StepState::Done(_, Err(error)) if error.outcome() == Outcome::NotExecuted)
    }

    /// The position at which its result, signal or timer came.
    pub(crate) const fn arrival(&self) -> Option<u64> {
        match (&self.state, &self.signal) {
            (StepState::Done(..), _) => Some(self.trail.arrived),
            (_, Some((position, _))) | (StepState::Due(position), None) => Some(*position),
            (_, None) => None,
        }
    }

    pub(crate) fn apply(&mut self, change: StepChange, position: u64, now_ms: u64) {
        let (arrival, trail) = (self.arrival(), &mut self.trail);
        match change {
            StepChange::Waiting(due_ms) => self.state = StepState::Waiting(due_ms),
            StepChange::Due => self.state = StepState::Due(position),
            StepChange::Asked => self.state = StepState::Asked,
            StepChange::Queued => self.state = StepState::Queued,
            StepChange::Dequeued => self.state = StepState::Open,
            StepChange::Child { entity, is_cancelled } => {
                self.state = StepState::Child { entity, is_cancelled }
            }
            StepChange::Refused(reason) => self.state = StepState::Refused(reason),
            StepChange::Failed(reason) => {
                (self.state, self.failure) = (StepState::Open, Some(reason));
                self.failures = self.failures.saturating_add(1);
            }
            StepChange::Signalled(value) => self.signal = Some((position, value)),
            StepChange::SignalDropped(reason) => (self.signal, self.failure) = (None, Some(reason)),
            StepChange::Done(result) => {
                trail.arrived = arrival.filter(|_| !trail.has_effect).unwrap_or(position);
                trail.ended_ms = trail.began_ms.and(Some(now_ms));
                (self.state, self.failure, self.signal) = (StepState::Done(position, result), None, None);
            }
            StepChange::Begun { has_effect, is_inserted } => {
                (trail.begun, trail.is_inserted, trail.is_dropped) = (position, is_inserted, false);
                trail.has_effect |= has_effect;
                trail.began_ms.get_or_insert(now_ms);
            }
            StepChange::Taken(place) => {
                trail.taken = Some(ReplayRank { place: place.unwrap_or(position), position })
            }
            StepChange::Dropped(winner) => {
                trail.is_dropped = true;
                trail.losses += u32::from(winner.is_some());
                trail.lost_to = winner.unwrap_or(trail.lost_to);
            }
            StepChange::Overdue => trail.arrived = position,
            StepChange::Passed => trail.is_passed = true,
            StepChange::Followed(successor) => trail.successor = Some(successor),
        }
    }
}

impl StepTrail {
    /// Whether it has begun, and was neither taken nor dropped.
    pub(crate) const fn is_awaited(&self) -> bool {
        self.begun > 0 && self.taken.is_none() && !self.is_dropped
    }

    /// Whether a function began it that knew all of the history.
    pub(crate) const fn is_established(&self) -> bool {
        self.begun > 0 && !self.is_inserted
    }
}

impl ReplayRank {
    pub(crate) const fn at(position: u64) -> Self {
        Self { place: position, position }
    }
}
