//! Operations encoded as numbers, and their properties that do not depend on the state.

use crate::sim::check::mask::Mask;
use crate::sim::check::symbols::{Symbol, Text};

/// An operation in numbers: the call, and the answer if it is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EncodedOp {
    Read(Option<Symbol>),
    Write(Symbol),
    CompareAndSet { expected: Symbol, new: Symbol, swapped: Option<bool> },
    ReadText(Option<Text>),
    WriteText(Text),
    Append(String),
    ReadTotal(Option<i128>),
    Add(i64),
    ReadElements(Option<Mask>),
    Insert(Symbol),
    Enqueue(Symbol),
    Dequeue(Option<Symbol>),
    Acquire,
    Release,
    Transact(Vec<TransactionStep>),
}

/// A step of a transaction, on a register by its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionStep {
    Read(usize, Option<Symbol>),
    Write(usize, Symbol),
}

impl TransactionStep {
    fn unanswered(self) -> Self {
        match self {
            Self::Read(place, _) => Self::Read(place, None),
            Self::Write(..) => self,
        }
    }
}

impl EncodedOp {
    /// Whether it leaves every state in which it can be done as it is.
    pub(crate) fn only_looks(&self) -> bool {
        match self {
            Self::Read(_) | Self::ReadText(_) | Self::ReadTotal(_) | Self::ReadElements(_) => true,
            Self::CompareAndSet { expected, new, swapped } => *swapped == Some(false) || expected == new,
            Self::Dequeue(seen) => *seen == Some(Symbol::NIL),
            Self::Transact(steps) => steps.iter().all(|step| matches!(step, TransactionStep::Read(..))),
            Self::Write(_)
            | Self::WriteText(_)
            | Self::Append(_)
            | Self::Add(_)
            | Self::Insert(_)
            | Self::Enqueue(_)
            | Self::Acquire
            | Self::Release => false,
        }
    }

    /// The same call, of whose answer nothing is known.
    pub(crate) fn unanswered(&self) -> Self {
        match self {
            Self::Read(_) => Self::Read(None),
            Self::CompareAndSet { expected, new, .. } => {
                Self::CompareAndSet { expected: *expected, new: *new, swapped: None }
            }
            Self::ReadText(_) => Self::ReadText(None),
            Self::ReadTotal(_) => Self::ReadTotal(None),
            Self::ReadElements(_) => Self::ReadElements(None),
            Self::Dequeue(_) => Self::Dequeue(None),
            Self::Transact(steps) => {
                Self::Transact(steps.iter().copied().map(TransactionStep::unanswered).collect())
            }
            Self::Write(_)
            | Self::WriteText(_)
            | Self::Append(_)
            | Self::Add(_)
            | Self::Insert(_)
            | Self::Enqueue(_)
            | Self::Acquire
            | Self::Release => self.clone(),
        }
    }

    /// Whether it can be done at any time and tells nothing, so that it never needs another one before it.
    pub(crate) fn is_blind(&self) -> bool {
        matches!(self, Self::Write(_) | Self::WriteText(_) | Self::Add(_) | Self::Insert(_))
    }

    /// Whether the state is the same whichever of the two comes first.
    pub(crate) fn commutes(&self, other: &Self) -> bool {
        matches!((self, other), (Self::Add(_), Self::Add(_)) | (Self::Insert(_), Self::Insert(_)))
    }

    /// Whether it may matter that `before` comes just before it. When it cannot, this one goes first or `before` goes without notice:
    /// one overwrites the other, they change places, or this one cannot be done at all.
    pub(crate) fn may_need(&self, before: &Self) -> bool {
        match (before, self) {
            (Self::Write(left) | Self::CompareAndSet { new: left, .. }, Self::Read(Some(seen))) => {
                left == seen
            }
            (
                Self::Write(left) | Self::CompareAndSet { new: left, .. },
                Self::CompareAndSet { expected, swapped, .. },
            ) => (left == expected) == swapped.unwrap_or(true),
            (Self::WriteText(left), Self::ReadText(Some(seen))) => left == seen,
            (Self::Insert(element), Self::ReadElements(Some(seen))) => seen.has(element.0),
            (Self::Write(_) | Self::CompareAndSet { .. }, Self::Write(_))
            | (Self::WriteText(_) | Self::Append(_), Self::WriteText(_))
            | (Self::Insert(_), Self::Insert(_))
            | (Self::Add(_), Self::Add(_)) => false,
            _ => true,
        }
    }
}
