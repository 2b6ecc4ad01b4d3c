//! The contents of a register, and the effect of changes on them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::paxos::ballot::{Ballot, ProposerId};

/// How many proposers a register remembers. One whose last change was followed by those of more others may not learn whether it took effect.
const WRITERS: usize = 8;

/// A register as its users see it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    /// Grows with every change, and goes on growing when the key was deleted. Zero without a value.
    pub version: u64,
    /// The value, if there is one.
    pub value: Option<Bytes>,
}

/// What has to be the case for a change to take effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// Nothing.
    Always,
    /// There is no value.
    Absent,
    /// There is a value.
    Present,
    /// There is a value, and this is its version.
    Version(u64),
    /// This is the value.
    Value(Bytes),
}

/// A change of a register.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// What has to be the case.
    pub condition: Condition,
    /// The new value; `None` deletes.
    pub value: Option<Bytes>,
}

/// What acceptors keep of a register.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    version: u64,
    value: Option<Bytes>,
    /// The ballot of the last change by each proposer, the latest one last. A proposer finds out by it whether a change took effect of which
    /// it heard no more.
    writers: Vec<Ballot>,
}

/// Whether a change is part of what a register holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeStatus {
    /// It is.
    Effected,
    /// It is not, and never will be once something else is chosen.
    Void,
    /// Too many others have changed the register since.
    Forgotten,
}

impl Cell {
    /// A value with this version, written by no proposer.
    pub(crate) const fn holding(version: u64, value: Bytes) -> Self {
        Self { version, value: Some(value), writers: Vec::new() }
    }

    /// The same with at least this version if there is no value: the key may have had one whose tombstone is gone, with a version up to it.
    pub(crate) fn at_least(self, floor: u64) -> Self {
        let version = if self.is_mark() { self.version.max(floor) } else { self.version };
        Self { version, ..self }
    }

    /// What users see.
    pub(crate) fn register(&self) -> Register {
        let version = if self.is_mark() { 0 } else { self.version };
        Register { version, value: self.value.clone() }
    }

    /// Whether the value was deleted.
    pub(crate) const fn is_mark(&self) -> bool {
        self.value.is_none()
    }

    /// See the field.
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// How many bytes it takes, roughly.
    pub(crate) fn size(&self) -> usize {
        64 + self.value.as_ref().map_or(0, Bytes::len) + self.writers.len() * size_of::<Ballot>()
    }

    /// Lets a change take effect if its condition holds. A deletion of nothing changes nothing.
    pub(crate) fn change(&mut self, change: &Change) -> bool {
        let holds = match (&change.condition, &self.value) {
            (Condition::Always, _) | (Condition::Absent, None) | (Condition::Present, Some(_)) => true,
            (Condition::Version(version), Some(_)) => *version == self.version,
            (Condition::Value(expected), Some(value)) => expected == value,
            (Condition::Absent, Some(_)) => false,
            (Condition::Present | Condition::Version(_) | Condition::Value(_), None) => false,
        };
        let changes = holds && (change.value.is_some() || self.value.is_some());
        if changes {
            self.version += 1;
            // The caller's value may be a slice, which would keep its whole receive buffer in memory.
            self.value = change.value.as_deref().map(Bytes::copy_from_slice);
        }
        changes
    }

    /// Notes under which ballot it is changed.
    pub(crate) fn sign(&mut self, ballot: Ballot) {
        self.writers.retain(|writer| writer.proposer != ballot.proposer);
        self.writers.push(ballot);
        let surplus = self.writers.len().saturating_sub(WRITERS);
        self.writers.drain(..surplus);
    }

    /// What became of the last change of a proposer, which was proposed under `ballot`.
    pub(crate) fn fate(&self, ballot: Ballot) -> ChangeStatus {
        let last = |proposer: ProposerId| self.writers.iter().find(|writer| writer.proposer == proposer);
        match last(ballot.proposer) {
            Some(writer) if *writer == ballot => ChangeStatus::Effected,
            Some(_) => ChangeStatus::Void,
            // Those that were forgotten came before the first that is there.
            None if self.writers.len() < WRITERS => ChangeStatus::Void,
            None if self.writers.first().is_some_and(|first| *first < ballot) => ChangeStatus::Void,
            None => ChangeStatus::Forgotten,
        }
    }
}
