//! The last time at which each possibly written value can explain an answer.
//!
//! Once all operations that speak of a value have their place, an order with one more write of it is as good without that write: what
//! it would hide, nobody has to see hidden. So a write of unknown outcome is not worth trying after that. Only a compare-and-set that
//! found another value than it expected may need it still, and any such write is as good as another for that.

use std::collections::BTreeMap;

use crate::sim::check::encoded_op::{EncodedOp, TransactionStep};
use crate::sim::check::span::Span;
use crate::sim::check::symbols::Symbol;
use crate::types::Timestamp;

/// Values by the register they are in (the first, if there is one alone), and when the last operation that speaks of them returns.
#[derive(Debug, Default)]
pub(crate) struct LastUses {
    until: BTreeMap<(usize, Symbol), Timestamp>,
    /// The same for the elements of a set, by their numbers: each read speaks of all.
    elements: Vec<Option<Timestamp>>,
    /// When the last one returns that is glad of any value but its own.
    any: Option<Timestamp>,
    /// When the last operation returns that writes a value, of a register alone.
    written: BTreeMap<Symbol, Timestamp>,
    /// The operations that write and return, of a register alone: when they were invoked, ascending, and the first return from there on.
    overwritten: Vec<(Timestamp, Timestamp)>,
}

impl LastUses {
    /// What the operations of a history speak of.
    pub(crate) fn of(ops: &[EncodedOp], spans: &[Span]) -> Self {
        let mut last_uses = Self::default();
        for (op, span) in ops.iter().zip(spans) {
            last_uses.learn(op, span.returned);
            last_uses.learn_writes(op, span);
        }
        last_uses.overwritten.sort_unstable();
        let mut first = Timestamp::NEVER;
        for (_, returned) in last_uses.overwritten.iter_mut().rev() {
            first = first.min(*returned);
            *returned = first;
        }
        last_uses
    }

    /// Until when an operation can explain something by the value that it writes, were it done; `None` when it never can.
    pub(crate) fn until(&self, op: &EncodedOp) -> Option<Timestamp> {
        match op {
            EncodedOp::Write(new) => self.value(0, *new),
            EncodedOp::CompareAndSet { expected, new, .. } => {
                let until = self.value(0, *new).max(self.any)?;
                Some(until.min(self.gone(*expected)))
            }
            EncodedOp::Insert(element) => self.elements.get(element.0 as usize).copied().flatten(),
            EncodedOp::Enqueue(item) => self.value(0, *item),
            EncodedOp::Transact(steps) => steps
                .iter()
                .filter_map(|step| match step {
                    TransactionStep::Write(place, new) => self.value(*place, *new),
                    TransactionStep::Read(..) => None,
                })
                .max(),
            EncodedOp::WriteText(_)
            | EncodedOp::Append(_)
            | EncodedOp::Add(_)
            | EncodedOp::Dequeue(_)
            | EncodedOp::Acquire
            | EncodedOp::Release => Some(Timestamp::NEVER),
            EncodedOp::Read(_)
            | EncodedOp::ReadText(_)
            | EncodedOp::ReadTotal(_)
            | EncodedOp::ReadElements(_) => None,
        }
    }

    /// Until when a write can explain something by hiding what the register held before.
    pub(crate) fn any(&self) -> Option<Timestamp> {
        self.any
    }

    fn value(&self, place: usize, symbol: Symbol) -> Option<Timestamp> {
        self.until.get(&(place, symbol)).copied()
    }

    /// From when on a register cannot hold a value: another one was written after all that wrote this one had returned.
    fn gone(&self, symbol: Symbol) -> Timestamp {
        let behind = match self.written.get(&symbol) {
            Some(last) => self.overwritten.partition_point(|(invoked, _)| invoked <= last),
            None => 0,
        };
        self.overwritten.get(behind).map_or(Timestamp::NEVER, |(_, returned)| *returned)
    }

    fn learn_writes(&mut self, op: &EncodedOp, span: &Span) {
        let (EncodedOp::Write(new) | EncodedOp::CompareAndSet { new, swapped: None | Some(true), .. }) = op
        else {
            return;
        };
        let last = self.written.entry(*new).or_insert(span.returned);
        *last = span.returned.max(*last);
        if span.returned != Timestamp::NEVER {
            self.overwritten.push((span.invoked, span.returned));
        }
    }

    fn learn(&mut self, op: &EncodedOp, returned: Timestamp) {
        match op {
            EncodedOp::Read(Some(seen)) | EncodedOp::Dequeue(Some(seen)) => self.seek(0, *seen, returned),
            EncodedOp::CompareAndSet { expected, swapped, .. } => {
                self.seek(0, *expected, returned);
                if *swapped == Some(false) {
                    self.any = self.any.max(Some(returned));
                }
            }
            EncodedOp::ReadElements(Some(seen)) => {
                for element in seen.iter().map(|element| element as usize) {
                    self.elements.resize(self.elements.len().max(element + 1), None);
                    self.elements[element] = self.elements[element].max(Some(returned));
                }
            }
            EncodedOp::Transact(steps) => {
                for step in steps {
                    if let TransactionStep::Read(place, Some(seen)) = step {
                        self.seek(*place, *seen, returned);
                    }
                }
            }
            EncodedOp::Read(None)
            | EncodedOp::Dequeue(None)
            | EncodedOp::ReadElements(None)
            | EncodedOp::Write(_)
            | EncodedOp::ReadText(_)
            | EncodedOp::WriteText(_)
            | EncodedOp::Append(_)
            | EncodedOp::ReadTotal(_)
            | EncodedOp::Add(_)
            | EncodedOp::Insert(_)
            | EncodedOp::Enqueue(_)
            | EncodedOp::Acquire
            | EncodedOp::Release => {}
        }
    }

    fn seek(&mut self, place: usize, symbol: Symbol, returned: Timestamp) {
        let until = self.until.entry((place, symbol)).or_insert(returned);
        *until = returned.max(*until);
    }
}
