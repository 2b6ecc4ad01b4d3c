//! Finds answers with a value whose write had not begun. No order explains such an answer, so no search is needed.
//!
//! Knows registers and texts that are written whole; elsewhere a value may come about that nobody wrote.

use std::collections::BTreeMap;

use crate::sim::check::call::{Access, Call, Returned};
use crate::sim::check::model::{Model, Start};
use crate::sim::check::symbols::Value;
use crate::sim::history::{Ending, Operation};
use crate::types::Timestamp;

/// A value, and in which of several registers it was written or seen.
type RegisterValue<'a> = (Option<&'a Value>, &'a Value);

/// The first such answer.
pub(crate) fn unfounded(
    model: Model,
    start: &Start,
    operations: &[Operation<Call, Returned>],
) -> Option<usize> {
    let first = match (model, start) {
        (Model::Register | Model::CasRegister | Model::MultiRegister, Start::Usual) => Value::Nil,
        (Model::Kv, Start::Usual) => Value::Text(String::new()),
        (Model::Register | Model::CasRegister | Model::MultiRegister | Model::Kv, Start::Value(value)) => {
            value.clone()
        }
        _ => return None,
    };
    let mut begun: BTreeMap<RegisterValue<'_>, Timestamp> = BTreeMap::new();
    for Operation { action, invoked, ending, .. } in operations {
        if matches!(action, Call::Append(_)) {
            return None;
        }
        for written in written(action).into_iter().filter(|_| *ending != Ending::Fail) {
            let earliest = begun.entry(written).or_insert(*invoked);
            *earliest = (*earliest).min(*invoked);
        }
    }
    let is_unfounded = |operation: &Operation<Call, Returned>| {
        let is_new =
            |sight: RegisterValue<'_>| begun.get(&sight).is_none_or(|invoked| *invoked > operation.ended);
        seen(operation).into_iter().any(|sight| *sight.1 != first && is_new(sight))
    };
    (0..operations.len())
        .filter(|&operation| is_unfounded(&operations[operation]))
        .min_by_key(|&operation| operations[operation].ended)
}

fn written(action: &Call) -> Vec<RegisterValue<'_>> {
    match action {
        Call::Write(value) | Call::CompareAndSet { new: value, .. } => vec![(None, value)],
        Call::Transact(accesses) => {
            let writes = accesses.iter().filter_map(|access| match access {
                Access::Write(key, value) => Some((Some(key), value)),
                Access::Read(_) => None,
            });
            writes.collect()
        }
        _ => Vec::new(),
    }
}

fn seen(operation: &Operation<Call, Returned>) -> Vec<RegisterValue<'_>> {
    match (&operation.action, &operation.ending) {
        (Call::Read, Ending::Ok(Returned::Value(value))) => vec![(None, value)],
        (Call::CompareAndSet { expected, .. }, Ending::Ok(Returned::Swapped(true))) => vec![(None, expected)],
        (Call::Transact(accesses), Ending::Ok(Returned::Seen(values))) => {
            let reads = accesses.iter().filter_map(|access| match access {
                Access::Read(key) => Some(key),
                Access::Write(..) => None,
            });
            reads.map(Some).zip(values).collect()
        }
        _ => Vec::new(),
    }
}
