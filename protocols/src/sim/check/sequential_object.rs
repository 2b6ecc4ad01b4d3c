//! One object, operation by operation: which answers are right, and what it holds afterwards.
//!
//! Knows nothing of time or of concurrency. An operation whose answer nobody learnt may have had any.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::sim::check::call::{Access, Call, Returned};
use crate::sim::check::encoded_op::{EncodedOp, TransactionStep};
use crate::sim::check::mask::Mask;
use crate::sim::check::model::{Model, ModelMismatch, Start};
use crate::sim::check::state::State;
use crate::sim::check::symbols::{Symbol, Symbols, Texts, Value};

/// The object of a model, and the numbers of what its history speaks of.
#[derive(Debug)]
pub(crate) struct SequentialObject {
    model: Model,
    symbols: Symbols,
    texts: Texts,
    places: BTreeMap<Value, usize>,
    /// No call takes away from a counter.
    only_grows: bool,
}

impl SequentialObject {
    /// The object of a history with these calls and answers, what it holds at first, and the calls in numbers.
    pub(crate) fn prepare<'a>(
        model: Model,
        start: &Start,
        operations: impl Iterator<Item = (&'a Call, Option<&'a Returned>)> + Clone,
    ) -> Result<(Self, State, Vec<EncodedOp>), ModelMismatch> {
        let (symbols, texts) = (Symbols::new(), Texts::new());
        let mut machine = Self { model, symbols, texts, places: BTreeMap::new(), only_grows: true };
        for (call, returned) in operations.clone() {
            machine.learn(call, returned);
        }
        let state = machine.begin(start).ok_or(ModelMismatch::Start { model })?;
        let mut ops = Vec::new();
        for (operation, (call, returned)) in operations.enumerate() {
            ops.push(machine.op(call, returned).ok_or(ModelMismatch::Operation { operation, model })?);
        }
        Ok((machine, state, ops))
    }

    /// What the object holds after an operation; `None` when it would have answered otherwise.
    pub(crate) fn step(&mut self, state: &State, op: &EncodedOp) -> Option<State> {
        match (state, op) {
            (State::Register(held), EncodedOp::Read(seen)) => agrees(*held, *seen).then(|| state.clone()),
            (State::Register(_), EncodedOp::Write(new)) => Some(State::Register(*new)),
            (State::Register(held), EncodedOp::CompareAndSet { expected, new, swapped }) => {
                let swaps = held == expected;
                agrees(swaps, *swapped).then_some(State::Register(if swaps { *new } else { *held }))
            }
            (State::Text(held), EncodedOp::ReadText(seen)) => agrees(*held, *seen).then(|| state.clone()),
            (State::Text(_), EncodedOp::WriteText(new)) => Some(State::Text(*new)),
            (State::Text(held), EncodedOp::Append(more)) => Some(State::Text(self.texts.append(*held, more))),
            (State::Total(total), EncodedOp::ReadTotal(seen)) => agrees(*total, *seen).then(|| state.clone()),
            (State::Total(total), EncodedOp::Add(amount)) => Some(State::Total(total + i128::from(*amount))),
            (State::Elements(held), EncodedOp::ReadElements(seen)) => {
                seen.as_ref().is_none_or(|seen| **held == *seen).then(|| state.clone())
            }
            (State::Elements(held), EncodedOp::Insert(element)) => {
                let mut elements = Mask::clone(held);
                elements.insert(element.0);
                Some(State::Elements(Rc::new(elements)))
            }
            (State::Items(items), EncodedOp::Enqueue(item)) => {
                Some(State::Items(items.iter().chain([item]).copied().collect()))
            }
            (State::Items(items), EncodedOp::Dequeue(seen)) => {
                let Some((head, rest)) = items.split_first() else {
                    return agrees(Symbol::NIL, *seen).then(|| state.clone());
                };
                agrees(*head, *seen).then(|| State::Items(rest.into()))
            }
            (State::Taken(taken), EncodedOp::Acquire) => (!taken).then_some(State::Taken(true)),
            (State::Taken(taken), EncodedOp::Release) => taken.then_some(State::Taken(false)),
            (State::Registers(values), EncodedOp::Transact(steps)) => transact(values, steps),
            _ => None,
        }
    }

    /// Whether an operation can never be done once the object holds this.
    pub(crate) fn is_lost(&self, state: &State, op: &EncodedOp) -> bool {
        match (state, op) {
            (State::Elements(held), EncodedOp::ReadElements(Some(seen))) => !held.is_within(seen),
            (State::Total(total), EncodedOp::ReadTotal(Some(seen))) => self.only_grows && total > seen,
            _ => false,
        }
    }

    /// A state in words.
    pub(crate) fn describe(&self, state: &State) -> String {
        let list = |symbols: &mut dyn Iterator<Item = Symbol>| {
            let values: Vec<String> = symbols.map(|symbol| self.symbols.value(symbol).to_string()).collect();
            values.join(", ")
        };
        match state {
            State::Register(held) => self.symbols.value(*held).to_string(),
            State::Text(text) => format!("{:?}", self.texts.spell(*text)),
            State::Total(total) => total.to_string(),
            State::Elements(elements) => format!("{{{}}}", list(&mut elements.iter().map(Symbol))),
            State::Items(items) => format!("[{}]", list(&mut items.iter().copied())),
            State::Taken(taken) => if *taken { "taken" } else { "free" }.to_owned(),
            State::Registers(values) => {
                let pairs = self
                    .places
                    .iter()
                    .map(|(key, &place)| format!("{key}: {}", self.symbols.value(values[place])));
                format!("{{{}}}", pairs.collect::<Vec<_>>().join(", "))
            }
        }
    }

    /// The texts by their numbers.
    pub(crate) fn texts(&self) -> &Texts {
        &self.texts
    }

    /// About how many bytes the numbers take.
    pub(crate) fn bytes(&self) -> usize {
        self.texts.bytes()
    }

    /// Numbers the elements of sets and the keys of registers, so that states are as wide as all of them.
    fn learn(&mut self, call: &Call, returned: Option<&Returned>) {
        match call {
            Call::Insert(element) => {
                self.symbols.number(element);
            }
            Call::Transact(accesses) => {
                for access in accesses {
                    let (Access::Read(key) | Access::Write(key, _)) = access;
                    let place = self.places.len();
                    self.places.entry(key.clone()).or_insert(place);
                }
            }
            Call::Add(amount) => self.only_grows &= *amount >= 0,
            Call::Read
            | Call::Write(_)
            | Call::CompareAndSet { .. }
            | Call::Append(_)
            | Call::Enqueue(_)
            | Call::Dequeue
            | Call::Acquire
            | Call::Release => {}
        }
        if let Some(Returned::Elements(elements)) = returned {
            let new: Vec<&Value> = self.symbols.known(elements.iter()).filter_map(Result::err).collect();
            new.into_iter().for_each(|element| _ = self.symbols.number(element));
        }
    }

    fn begin(&mut self, start: &Start) -> Option<State> {
        match (self.model, start) {
            (Model::Register | Model::CasRegister, Start::Usual) => Some(State::Register(Symbol::NIL)),
            (Model::Register | Model::CasRegister, Start::Value(value)) => {
                Some(State::Register(self.symbols.number(value)))
            }
            (Model::Kv, Start::Usual) => Some(State::Text(Texts::EMPTY)),
            (Model::Kv, Start::Value(Value::Text(text))) => Some(State::Text(self.texts.whole(text))),
            (Model::Counter, Start::Usual) => Some(State::Total(0)),
            (Model::Counter, Start::Value(Value::Integer(total))) => Some(State::Total(i128::from(*total))),
            (Model::Set, Start::Usual) => Some(State::Elements(Rc::new(Mask::empty(self.symbols.len())))),
            (Model::Set, Start::Elements(elements)) => {
                elements.iter().for_each(|element| _ = self.symbols.number(element));
                Some(State::Elements(Rc::new(self.mask(elements))))
            }
            (Model::Queue, Start::Usual) => Some(State::Items(Rc::from([]))),
            (Model::Queue, Start::Items(items)) if !items.contains(&Value::Nil) => {
                Some(State::Items(items.iter().map(|item| self.symbols.number(item)).collect()))
            }
            (Model::Mutex, Start::Usual) => Some(State::Taken(false)),
            (Model::MultiRegister, Start::Usual) => Some(self.registers(Symbol::NIL)),
            (Model::MultiRegister, Start::Value(value)) => {
                let symbol = self.symbols.number(value);
                Some(self.registers(symbol))
            }
            _ => None,
        }
    }

    fn registers(&self, symbol: Symbol) -> State {
        State::Registers(vec![symbol; self.places.len()].into())
    }

    fn mask(&self, elements: &BTreeSet<Value>) -> Mask {
        let mut mask = Mask::empty(self.symbols.len());
        for symbol in self.symbols.known(elements.iter()) {
            mask.insert(symbol.expect("elements are numbered before").0);
        }
        mask
    }

    fn op(&mut self, call: &Call, returned: Option<&Returned>) -> Option<EncodedOp> {
        let done = matches!(returned, None | Some(Returned::Done));
        match (self.model, call) {
            (Model::Register | Model::CasRegister, Call::Read) => {
                Some(EncodedOp::Read(seen(returned)?.map(|value| self.symbols.number(value))))
            }
            (Model::Register | Model::CasRegister, Call::Write(value)) if done => {
                Some(EncodedOp::Write(self.symbols.number(value)))
            }
            (Model::CasRegister, Call::CompareAndSet { expected, new }) => {
                let swapped = match returned {
                    None => None,
                    Some(Returned::Swapped(swapped)) => Some(*swapped),
                    Some(_) => return None,
                };
                let (expected, new) = (self.symbols.number(expected), self.symbols.number(new));
                Some(EncodedOp::CompareAndSet { expected, new, swapped })
            }
            (Model::Kv, Call::Read) => match seen(returned)? {
                None => Some(EncodedOp::ReadText(None)),
                Some(Value::Text(text)) => Some(EncodedOp::ReadText(Some(self.texts.whole(text)))),
                Some(_) => None,
            },
            (Model::Kv, Call::Write(Value::Text(text))) if done => {
                Some(EncodedOp::WriteText(self.texts.whole(text)))
            }
            (Model::Kv, Call::Append(text)) if done => Some(EncodedOp::Append(text.clone())),
            (Model::Counter, Call::Read) => match seen(returned)? {
                None => Some(EncodedOp::ReadTotal(None)),
                Some(Value::Integer(total)) => Some(EncodedOp::ReadTotal(Some(i128::from(*total)))),
                Some(_) => None,
            },
            (Model::Counter, Call::Add(amount)) if done => Some(EncodedOp::Add(*amount)),
            (Model::Set, Call::Read) => match returned {
                None => Some(EncodedOp::ReadElements(None)),
                Some(Returned::Elements(elements)) => {
                    Some(EncodedOp::ReadElements(Some(self.mask(elements))))
                }
                Some(_) => None,
            },
            (Model::Set, Call::Insert(element)) if done => {
                Some(EncodedOp::Insert(self.symbols.number(element)))
            }
            (Model::Queue, Call::Enqueue(item)) if done && *item != Value::Nil => {
                Some(EncodedOp::Enqueue(self.symbols.number(item)))
            }
            (Model::Queue, Call::Dequeue) => {
                Some(EncodedOp::Dequeue(seen(returned)?.map(|value| self.symbols.number(value))))
            }
            (Model::Mutex, Call::Acquire) if done => Some(EncodedOp::Acquire),
            (Model::Mutex, Call::Release) if done => Some(EncodedOp::Release),
            (Model::MultiRegister, Call::Transact(accesses)) => self.transaction(accesses, returned),
            _ => None,
        }
    }

    fn transaction(&mut self, accesses: &[Access], returned: Option<&Returned>) -> Option<EncodedOp> {
        let seen = match returned {
            None => None,
            Some(Returned::Seen(seen)) => Some(seen),
            Some(_) => return None,
        };
        let reads = accesses.iter().filter(|access| matches!(access, Access::Read(_))).count();
        if seen.is_some_and(|seen| seen.len() != reads) {
            return None;
        }
        let mut seen = seen.map(|seen| seen.iter());
        let mut steps = Vec::new();
        for access in accesses {
            steps.push(match access {
                Access::Read(key) => {
                    let value = seen.as_mut().and_then(Iterator::next);
                    TransactionStep::Read(self.places[key], value.map(|value| self.symbols.number(value)))
                }
                Access::Write(key, value) => {
                    TransactionStep::Write(self.places[key], self.symbols.number(value))
                }
            });
        }
        Some(EncodedOp::Transact(steps))
    }
}

fn agrees<T: PartialEq>(held: T, seen: Option<T>) -> bool {
    seen.is_none_or(|seen| seen == held)
}

/// The value of an answer that is one: `Some(None)` when there is no answer.
fn seen(returned: Option<&Returned>) -> Option<Option<&Value>> {
    match returned {
        None => Some(None),
        Some(Returned::Value(value)) => Some(Some(value)),
        Some(_) => None,
    }
}

fn transact(values: &Rc<[Symbol]>, steps: &[TransactionStep]) -> Option<State> {
    let mut after = Rc::clone(values);
    for step in steps {
        match step {
            TransactionStep::Read(place, seen) => {
                if !agrees(after[*place], *seen) {
                    return None;
                }
            }
            TransactionStep::Write(place, new) => Rc::make_mut(&mut after)[*place] = *new,
        }
    }
    Some(State::Registers(after))
}
