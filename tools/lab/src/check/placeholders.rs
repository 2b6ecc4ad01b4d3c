//! Placeholders for answers that the checker cannot represent, such as a null text or a total beyond 64 bits.
//! No correct object gives such an answer, or its placeholder.

use std::collections::BTreeMap;
use std::mem;

use synod::protocols::sim::check::{Call, Model, Returned, Start, Value};
use synod::protocols::sim::{Ending, Operation};

/// What was answered in truth, and where.
pub(super) struct ReplacedAnswer {
    key: Value,
    place: usize,
    ending: Ending<Returned>,
}

/// Puts placeholders where they are needed; gives what they stand for.
///
/// # Errors
/// The line of an answer that may be right but cannot be judged, and the reason.
pub(super) fn put(
    model: Model,
    start: &Start,
    keys: &mut BTreeMap<Value, Vec<Operation<Call, Returned>>>,
) -> Result<Vec<ReplacedAnswer>, (u64, String)> {
    let mut truths = Vec::new();
    for (key, operations) in keys {
        let is_odd = |place: &usize| has_no_words(model, &operations[*place].ending);
        let odd: Vec<usize> = (0..operations.len()).filter(is_odd).collect();
        let Some(&first) = odd.first() else { continue };
        let stand_in = if model == Model::Kv {
            Value::Text(unwritten(start, operations))
        } else {
            let reason =
                "the total may be right, but what was added may lead beyond 64 bits, where none is judged";
            let blame = || (operations[first].ended.0, reason.to_owned());
            Value::Integer(unreached(start, operations).ok_or_else(blame)?)
        };
        for place in odd {
            let ending = Ending::Ok(Returned::Value(stand_in.clone()));
            let ending = mem::replace(&mut operations[place].ending, ending);
            truths.push(ReplacedAnswer { key: key.clone(), place, ending });
        }
    }
    Ok(truths)
}

/// Puts the truth back.
pub(super) fn take_back(
    truths: Vec<ReplacedAnswer>,
    keys: &mut BTreeMap<Value, Vec<Operation<Call, Returned>>>,
) {
    for ReplacedAnswer { key, place, ending } in truths {
        let operations = keys.get_mut(&key).expect("a stand-in stands where it was put");
        operations[place].ending = ending;
    }
}

fn has_no_words(model: Model, ending: &Ending<Returned>) -> bool {
    match ending {
        Ending::Ok(Returned::Value(Value::Nil)) => model == Model::Kv,
        Ending::Ok(Returned::Value(Value::Other(_))) => model == Model::Counter,
        Ending::Ok(_) | Ending::Fail | Ending::Info => false,
    }
}

/// A text that no order of writes makes: it has more zero characters than all that was written.
fn unwritten(start: &Start, operations: &[Operation<Call, Returned>]) -> String {
    let zeros = |text: &str| text.matches('\0').count();
    let begun = if let Start::Value(Value::Text(text)) = start { zeros(text) } else { 0 };
    let written = operations.iter().map(|operation| match &operation.action {
        Call::Write(Value::Text(text)) | Call::Append(text) => zeros(text),
        _ => 0,
    });
    "\0".repeat(begun + written.sum::<usize>() + 1)
}

/// A total that no order of additions makes, if all that they make have 64 bits.
fn unreached(start: &Start, operations: &[Operation<Call, Returned>]) -> Option<i64> {
    let begun = if let Start::Value(Value::Integer(total)) = start { i128::from(*total) } else { 0 };
    let (mut least, mut most) = (begun, begun);
    for operation in operations.iter().filter(|operation| operation.ending != Ending::Fail) {
        if let Call::Add(amount) = operation.action {
            least += i128::from(amount.min(0));
            most += i128::from(amount.max(0));
        }
    }
    let (least, most) = (i64::try_from(least).ok()?, i64::try_from(most).ok()?);
    [i64::MAX, i64::MIN].into_iter().find(|total| !(least..=most).contains(total))
}
