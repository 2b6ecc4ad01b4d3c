//! Orders a backlog so that neither a hot entity nor a bulk of tells starves other calls. Each entity's calls keep their order.
//!
//! The entities fall into three classes, and the classes take turns at the front of a bundle. Within a class the oldest call is first,
//! because any other order would let some calls of a bulk load wait beyond their deadlines.

use std::collections::VecDeque;

use foldhash::{HashMap, HashSet};

use crate::routing::call_bundle::Queued;

/// An entity is hot if it has one in so many of the waiting asks, and at least [`HOT_CALLS_MIN`].
const HOT_SHARE_DIVISOR: usize = 16;
const HOT_CALLS_MIN: usize = 3;

/// The class of an entity, and so of all its calls. They take turns in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CallClass {
    #[default]
    Ordinary,
    Hot,
    /// No caller waits for an answer.
    Unawaited,
}

/// A call, and what the order needs to know of its entity.
pub(super) struct ClassifiedCall {
    pub(super) queued: Queued,
    pub(super) class: CallClass,
    /// The entities of a backlog are numbered from zero.
    pub(super) entity: usize,
}

/// A backlog in its new order.
pub(super) struct OrderedCalls {
    pub(super) calls: Vec<Queued>,
    /// So many of them form the next bundle.
    pub(super) chosen: usize,
    pub(super) first_class: CallClass,
}

#[derive(Clone, Copy, Default)]
struct EntityDemand {
    calls: usize,
    is_awaited: bool,
}

pub(super) fn classify(waiting: VecDeque<Queued>) -> Vec<ClassifiedCall> {
    let mut numbers = HashMap::<&str, usize>::default();
    let mut demands = Vec::<EntityDemand>::new();
    let mut entities = Vec::with_capacity(waiting.len());
    for queued in &waiting {
        let entity = *numbers.entry(&queued.envelope.entity).or_insert(demands.len());
        if entity == demands.len() {
            demands.push(EntityDemand::default());
        }
        demands[entity].calls += 1;
        demands[entity].is_awaited |= queued.is_ask();
        entities.push(entity);
    }
    let awaited: usize = demands.iter().filter(|it| it.is_awaited).map(|it| it.calls).sum();
    let hot_calls = HOT_CALLS_MIN.max(awaited / HOT_SHARE_DIVISOR);
    let class_of = |demand: EntityDemand| match demand {
        EntityDemand { is_awaited: false, .. } => CallClass::Unawaited,
        EntityDemand { calls, .. } if calls >= hot_calls => CallClass::Hot,
        EntityDemand { .. } => CallClass::Ordinary,
    };
    let pairs = waiting.into_iter().zip(entities);
    pairs
        .map(|(queued, entity)| ClassifiedCall { queued, class: class_of(demands[entity]), entity })
        .collect()
}

/// Chooses the next bundle, which begins with the class after `previous`.
///
/// It has up to `quota` calls of an entity, and twice as many of a class. Hot entities are few, so that class needs no limit.
pub(super) fn order(calls: Vec<ClassifiedCall>, previous: CallClass, quota: usize) -> OrderedCalls {
    let classes = || calls.iter().map(|it| it.class);
    let first_class = classes().filter(|it| *it > previous).min().or_else(|| classes().min());
    let first_class = first_class.unwrap_or_default();
    let mut taken = vec![0; calls.iter().map(|it| it.entity + 1).max().unwrap_or_default()];
    let mut by_class: [Vec<Queued>; 3] = Default::default();
    let mut rest = Vec::with_capacity(calls.len());
    for ClassifiedCall { queued, class, entity } in calls {
        let chosen = &mut by_class[class as usize];
        if taken[entity] < quota && (class == CallClass::Hot || chosen.len() < 2 * quota) {
            taken[entity] += 1;
            chosen.push(queued);
        } else {
            rest.push(queued);
        }
    }
    by_class.rotate_left(first_class as usize);
    let mut calls: Vec<Queued> = by_class.into_iter().flatten().collect();
    let chosen = calls.len();
    calls.append(&mut rest);
    OrderedCalls { calls, chosen, first_class }
}

/// Gives calls new numbers after `last`, in their order, because a shard keeps all receipts from a sender's oldest unanswered number on.
///
/// A call keeps its number if it `is_pinned`, as when a copy of it may be under way. So do the earlier calls to its entity.
pub(super) fn renumber(calls: &mut [Queued], last: &mut u64, is_pinned: &dyn Fn(&Queued) -> bool) {
    let mut pinned = HashSet::default();
    *last += calls.len() as u64;
    for (queued, number) in calls.iter_mut().rev().zip((0..=*last).rev()) {
        if is_pinned(queued) {
            pinned.insert(queued.envelope.entity.clone());
        }
        if pinned.contains(&queued.envelope.entity) {
            // A host takes a first copy with a low number for a late one.
            queued.is_again = true;
        } else {
            queued.number = number;
        }
    }
}
