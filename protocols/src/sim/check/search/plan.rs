//! A history laid out for the search: invocations and returns in order, and a slot for each operation that is open.
//!
//! An operation that returns has a slot from its invocation to its return; slots are used again. So a set of slots says which open
//! operations an order has taken in, and what returned before is in it anyway: Lowe's bitset (2017, §4.1) without the part that all
//! orders share. Operations of unknown outcome never return. They have kinds instead, of which an order has taken in so many. A write
//! to a register goes over to the kind of all whose values nobody speaks of any more, taken in or not.

use std::collections::{BTreeMap, BTreeSet};

use crate::sim::check::encoded_op::EncodedOp;
use crate::sim::check::mask::Mask;
use crate::sim::check::search::last_uses::LastUses;
use crate::sim::check::search::unknown_counts::UnknownCounts;
use crate::sim::check::span::Span;
use crate::sim::check::symbols::Symbol;
use crate::types::Timestamp;

/// An operation of a plan.
#[derive(Debug)]
pub(crate) struct Planned {
    pub(crate) op: EncodedOp,
    /// Its position among the operations given.
    pub(crate) origin: usize,
    /// The number of its invocation among all events.
    pub(crate) invoked: usize,
    pub(crate) place: Tracking,
    pub(crate) only_looks: bool,
}

/// How an order remembers that it has taken an operation in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tracking {
    /// By its slot. It returns, as the so many-th.
    Slot { slot: u32, deadline: usize },
    /// By the count of its kind. Its outcome is unknown.
    Kind(u32),
}

/// What happens to an operation of the plan, or to a kind.
#[derive(Clone, Copy, Debug)]
enum PlanEvent {
    Invoke(usize),
    Return(usize),
    /// Operations of this kind can explain nothing from here on.
    Expire(u32),
}

/// A history laid out.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) operations: Vec<Planned>,
    /// How many slots there are.
    pub(crate) slots: usize,
    /// By kind, the operations of unknown outcome in the order of their invocations.
    kinds: Vec<Vec<usize>>,
    /// The kind of writes whose values nobody speaks of any more.
    unspoken: Option<u32>,
    events: Vec<PlanEvent>,
    /// The operations that return, in that order, with the positions of the events.
    returns: Vec<(usize, usize)>,
}

/// At one instant, invocations come first: operations that touch count as concurrent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EventOrder {
    Invoke,
    Return,
    Expire,
    /// A write goes over to another kind when its own expires.
    Change,
}

/// For how long an operation counts as what it is, or as a write whose value nobody speaks of any more.
#[derive(Clone, Copy, Debug)]
struct OpInterval {
    origin: usize,
    spoken: bool,
    from: (Timestamp, EventOrder),
    to: (Timestamp, EventOrder),
}

impl OpInterval {
    /// The stays of an operation: one if it returns, none, one or two if its outcome is unknown.
    fn of(origin: usize, op: &EncodedOp, span: &Span, last_uses: &LastUses) -> impl Iterator<Item = Self> {
        let asked = (span.invoked, EventOrder::Invoke);
        let stay = |spoken, from, to| Self { origin, spoken, from, to };
        let (first, second) = if span.returned == Timestamp::NEVER {
            let until = last_uses.until(op).filter(|until| *until >= span.invoked && !op.only_looks());
            let change = until.map_or(asked, |until| (until, EventOrder::Change));
            let end = last_uses
                .any()
                .filter(|_| matches!(op, EncodedOp::Write(_)))
                .map(|any| (any, EventOrder::Expire));
            (
                until.map(|until| stay(true, asked, (until, EventOrder::Expire))),
                end.filter(|end| change < *end).map(|end| stay(false, change, end)),
            )
        } else {
            (Some(stay(true, asked, (span.returned, EventOrder::Return))), None)
        };
        first.into_iter().chain(second)
    }
}

impl Plan {
    /// Lays out operations and when they were open. Of those whose outcome is unknown, the ones that can explain nothing are left out.
    pub(crate) fn new(ops: Vec<EncodedOp>, spans: &[Span]) -> Self {
        let last_uses = LastUses::of(&ops, spans);
        let each = ops.iter().zip(spans).enumerate();
        let stays: Vec<OpInterval> =
            each.flat_map(|(origin, (op, span))| OpInterval::of(origin, op, span, &last_uses)).collect();
        let ends =
            stays.iter().enumerate().flat_map(|(number, stay)| [(stay.from, number), (stay.to, number)]);
        let mut order: Vec<((Timestamp, EventOrder), usize)> = ends.collect();
        order.sort_unstable();
        let events = Vec::with_capacity(order.len());
        let mut plan = Self {
            operations: Vec::new(),
            slots: 0,
            kinds: Vec::new(),
            unspoken: None,
            events,
            returns: Vec::new(),
        };
        let mut ops: Vec<Option<EncodedOp>> = ops.into_iter().map(Some).collect();
        let mut operations: BTreeMap<usize, usize> = BTreeMap::new();
        // By their words: an operation has no order of its own, and equal ones are written equally.
        let mut kinds: BTreeMap<String, u32> = BTreeMap::new();
        let mut free = BTreeSet::new();
        for ((_, moment), number) in order {
            let OpInterval { origin, spoken, .. } = stays[number];
            match moment {
                EventOrder::Invoke | EventOrder::Change => {
                    let op =
                        if spoken { ops[origin].take() } else { Some(EncodedOp::Write(Symbol::UNSPOKEN)) };
                    let op = op.expect("an operation is invoked once");
                    operations.insert(number, plan.operations.len());
                    let place = if spans[origin].returned == Timestamp::NEVER {
                        let next = kinds.len() as u32;
                        Tracking::Kind(*kinds.entry(format!("{op:?}")).or_insert(next))
                    } else {
                        Tracking::Slot { slot: plan.slot(&mut free), deadline: usize::MAX }
                    };
                    plan.invoke(origin, op, place);
                }
                EventOrder::Return => free.extend(plan.end(operations[&number])),
                EventOrder::Expire => plan.expire(operations[&number]),
            }
        }
        plan.unspoken = kinds.get(&format!("{:?}", EncodedOp::Write(Symbol::UNSPOKEN))).copied();
        plan
    }

    /// How many operations return.
    pub(crate) fn returns(&self) -> usize {
        self.returns.len()
    }

    /// The number of a return among all events.
    pub(crate) fn place(&self, position: usize) -> usize {
        self.returns[position].0
    }

    /// The operation of a return.
    pub(crate) fn returning(&self, position: usize) -> usize {
        self.returns[position].1
    }

    /// Whether there are operations of unknown outcome that can explain something.
    pub(crate) fn has_unknown(&self) -> bool {
        !self.kinds.is_empty()
    }

    /// What operations of a kind do.
    pub(crate) fn op(&self, kind: u32) -> &EncodedOp {
        &self.operations[self.kinds[kind as usize][0]].op
    }

    /// The operations given that an order of planned ones consists of. Which of the writes took effect whose values nobody speaks of
    /// makes no difference: it is the first one that went over to them and is not in the order yet.
    pub(crate) fn origins(&self, order: &[usize]) -> Vec<usize> {
        let unspoken = self.unspoken.map_or(&[][..], |kind| &self.kinds[kind as usize]);
        let (mut left, mut used) = (unspoken.iter(), BTreeSet::new());
        let origin = |&operation: &usize| {
            let Planned { origin, place, .. } = &self.operations[operation];
            let origin = if self.unspoken.is_some_and(|kind| *place == Tracking::Kind(kind)) {
                let origins = left.by_ref().map(|&operation| self.operations[operation].origin);
                origins
                    .into_iter()
                    .find(|origin| !used.contains(origin))
                    .expect("no more are taken in than there are")
            } else {
                *origin
            };
            used.insert(origin);
            origin
        };
        order.iter().map(origin).collect()
    }

    fn slot(&mut self, free: &mut BTreeSet<u32>) -> u32 {
        free.pop_first().unwrap_or_else(|| {
            self.slots += 1;
            u32::try_from(self.slots - 1).expect("fewer than 2^32 operations are open at once")
        })
    }

    fn invoke(&mut self, origin: usize, op: EncodedOp, place: Tracking) {
        let (operation, invoked, only_looks) = (self.operations.len(), self.events.len(), op.only_looks());
        if let Tracking::Kind(kind) = place {
            self.kinds.resize(self.kinds.len().max(kind as usize + 1), Vec::new());
            self.kinds[kind as usize].push(operation);
        }
        self.events.push(PlanEvent::Invoke(operation));
        self.operations.push(Planned { op, origin, invoked, place, only_looks });
    }

    /// An operation returns; its slot is free then.
    fn end(&mut self, operation: usize) -> Option<u32> {
        self.returns.push((self.events.len(), operation));
        self.events.push(PlanEvent::Return(operation));
        let Tracking::Slot { slot, deadline } = &mut self.operations[operation].place else { return None };
        *deadline = self.returns.len() - 1;
        Some(*slot)
    }

    /// Equal operations expire at once; the first one tells.
    fn expire(&mut self, operation: usize) {
        if let Tracking::Kind(kind) = self.operations[operation].place
            && self.kinds[kind as usize][0] == operation
        {
            self.events.push(PlanEvent::Expire(kind));
        }
    }
}

/// A place in a plan, just before a return, with what is open there.
#[derive(Debug)]
pub(crate) struct Cursor {
    /// How many events lie behind it.
    events: usize,
    open: Vec<Option<usize>>,
    /// By kind, how many were invoked.
    invoked: Vec<u32>,
    /// The kinds that were invoked and can explain something.
    useful: BTreeSet<u32>,
}

impl Cursor {
    /// Before the first event.
    pub(crate) fn new(plan: &Plan) -> Self {
        let (open, invoked) = (vec![None; plan.slots], vec![0; plan.kinds.len()]);
        Self { events: 0, open, invoked, useful: BTreeSet::new() }
    }

    /// Goes to the place just before a return, forwards or backwards; behind the last return is after all events.
    pub(crate) fn seek(&mut self, plan: &Plan, position: usize) {
        let target = plan.returns.get(position).map_or(plan.events.len(), |(event, _)| *event);
        while self.events < target {
            match plan.events[self.events] {
                PlanEvent::Invoke(operation) => self.begin(plan, operation),
                PlanEvent::Return(operation) => self.end(plan, operation),
                PlanEvent::Expire(kind) => _ = self.useful.remove(&kind),
            }
            self.events += 1;
        }
        while self.events > target {
            self.events -= 1;
            match plan.events[self.events] {
                PlanEvent::Invoke(operation) => self.end(plan, operation),
                PlanEvent::Return(operation) => self.begin(plan, operation),
                PlanEvent::Expire(kind) => _ = self.useful.insert(kind),
            }
        }
    }

    fn begin(&mut self, plan: &Plan, operation: usize) {
        match plan.operations[operation].place {
            Tracking::Slot { slot, .. } => self.open[slot as usize] = Some(operation),
            Tracking::Kind(kind) => {
                self.invoked[kind as usize] += 1;
                self.useful.insert(kind);
            }
        }
    }

    fn end(&mut self, plan: &Plan, operation: usize) {
        match plan.operations[operation].place {
            Tracking::Slot { slot, .. } => self.open[slot as usize] = None,
            Tracking::Kind(kind) => {
                self.invoked[kind as usize] -= 1;
                if self.invoked[kind as usize] == 0 {
                    self.useful.remove(&kind);
                }
            }
        }
    }

    /// How many events lie behind it.
    pub(crate) fn events(&self) -> usize {
        self.events
    }

    /// As what operations of a kind count from here on; `None` when they can explain nothing.
    pub(crate) fn kind(&self, plan: &Plan, kind: u32) -> Option<u32> {
        let is_useful = |kind: &u32| self.useful.contains(kind);
        let changed = || plan.unspoken.filter(|_| matches!(plan.op(kind), EncodedOp::Write(_)));
        Some(kind).filter(is_useful).or_else(|| changed().filter(is_useful))
    }

    /// The operations that are open here, will return and are not taken in, with their slots.
    pub(crate) fn open(&self, taken: &Mask) -> impl Iterator<Item = (u32, usize)> {
        let slots = (0..).zip(&self.open);
        slots.filter_map(|(slot, open)| open.filter(|_| !taken.has(slot)).map(|open| (slot, open)))
    }

    /// The next operation of each kind that an order may take in.
    pub(crate) fn perhaps(&self, plan: &Plan, spent: &UnknownCounts) -> impl Iterator<Item = usize> {
        self.useful.iter().filter_map(|&kind| {
            let next = spent.of(kind);
            (next < self.invoked[kind as usize]).then(|| plan.kinds[kind as usize][next as usize])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_whose_values_nobody_speaks_of_any_more_are_one_kind() {
        let span = |invoked, returned| Span { invoked: Timestamp(invoked), returned };
        let mut ops: Vec<EncodedOp> = (10..20).map(|value| EncodedOp::Write(Symbol(value))).collect();
        let mut spans = vec![span(1, Timestamp::NEVER); 10];
        // The first value is read, and the others may only be what a compare-and-set found.
        ops.push(EncodedOp::Read(Some(Symbol(10))));
        spans.push(span(2, Timestamp(3)));
        ops.push(EncodedOp::CompareAndSet { expected: Symbol(20), new: Symbol(21), swapped: Some(false) });
        spans.push(span(4, Timestamp(5)));
        let plan = Plan::new(ops, &spans);
        let kinds: Vec<usize> = plan.kinds.iter().map(Vec::len).collect();
        assert_eq!(kinds, [1, 10]);
        let (first, last) = (plan.kinds[0][0], plan.kinds[1][9]);
        assert_eq!(plan.operations[last].origin, 0, "it went over when it had been read");
        assert_eq!(plan.origins(&[first, last, last]), [0, 1, 2], "what took effect is not taken in again");
    }
}
