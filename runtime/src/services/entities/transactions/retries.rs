//! Decides whether a transaction repeats the one that a key keeps. Only the order of the messages to one entity counts.

use bytes::Bytes;

use crate::address::stable_hash;
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::messages::idempotency::KeptAnswer;
use crate::services::entities::messages::transactions::{
    KeptCall, TransactionCall, TransactionChain, TransactionReply,
};
use crate::services::entities::name::kind_of;
use crate::services::entities::repetition::equivalence::{equal_fingerprints, is_repetition, kept_request};
use crate::services::entities::repetition::fingerprint::fingerprint;
use crate::wire::{Rewriter, decode, encode_body};

/// Maximum size of the bodies that one key keeps. They fit into a receipt beside the answers.
const KEPT_BODIES_BYTES_MAX: usize = 1_536;
/// Maximum number of messages whose orders are searched for a fingerprint.
const SEARCHED_MAX: usize = 8;
/// Maximum number of steps in one search. They suffice for all orders of one encoding.
const STEPS_MAX: u32 = 1 << 17;

pub(super) enum RetryMatch {
    /// It has other entities or other methods.
    Unrelated,
    /// It has other arguments, or another order within one entity.
    Different,
    /// The key has too little of its transaction to tell.
    Unknown,
    Same {
        /// For each position of the first attempt, that of the retry.
        order: Vec<usize>,
        /// The calls with another encoding whose kinds this host lacks.
        unverified: Vec<(u8, KeptCall)>,
    },
}

/// The calls of all links, by position. Empty if the chain does not carry them.
pub(super) fn all_calls(chain: &TransactionChain) -> Vec<&TransactionCall> {
    let Some(search) = &chain.search else { return Vec::new() };
    let at = |position| search.passed.iter().chain(&chain.calls).find(|call| call.position == position);
    (0..=u8::MAX).filter_map(at).take(search.passed.len() + chain.calls.len()).collect()
}

/// What a key keeps of these calls.
pub(super) fn kept_calls(calls: &[&TransactionCall]) -> Bytes {
    let (mut kept, mut room) = (Vec::new(), KEPT_BODIES_BYTES_MAX);
    for TransactionCall { entity, message, body, .. } in calls {
        let request = if body.len() <= room { kept_request(body) } else { Bytes::new() };
        room -= request.len();
        let entity = stable_hash(entity.as_bytes());
        kept.push(KeptCall { entity, message: *message, fingerprint: fingerprint(body), request });
    }
    encode_body(&kept)
}

/// The fingerprint of a transaction is the sum of these. It is stored, so it never changes.
pub(super) fn hash_at(position: u8, call: &TransactionCall, fingerprint: u64) -> u64 {
    stable_hash(&encode_body(&(position, &call.entity, call.message, fingerprint)))
}

pub(super) fn compare(calls: &[&TransactionCall], kept: &KeptAnswer, kinds: &Kinds) -> RetryMatch {
    let rewriter_of = |call: &TransactionCall| kinds.find(kind_of(&call.entity))?.rewriter(call.message);
    let Ok(first) = decode::<Vec<KeptCall>>(&kept.request, usize::MAX) else {
        return compare_fingerprint(calls, kept, &rewriter_of);
    };
    let entities: Vec<u64> = calls.iter().map(|call| stable_hash(call.entity.as_bytes())).collect();
    let (mut order, mut unverified) = (Vec::new(), Vec::new());
    for earlier in &first {
        let fits = |at: &usize| entities[*at] == earlier.entity && calls[*at].message == earlier.message;
        order.extend((0..calls.len()).find(|at| fits(at) && !order.contains(at)));
    }
    if order.len() != calls.len() || order.len() != first.len() {
        return RetryMatch::Unrelated;
    }
    for (done, earlier) in first.into_iter().enumerate() {
        if !may_follow(calls, &order[..done], order[done]) {
            return RetryMatch::Different;
        }
        let call = calls[order[done]];
        let rewriter = rewriter_of(call);
        match rewriter {
            _ if earlier.is_repeated_by(&call.body, rewriter) => {}
            Some(_) => return RetryMatch::Different,
            None => unverified.push((call.position, earlier)),
        }
    }
    RetryMatch::Same { order, unverified }
}

/// The first reply with the positions of the retry. `None` if it has other positions than its calls.
pub(super) fn reordered(reply: TransactionReply, order: &[usize]) -> Option<TransactionReply> {
    if let TransactionReply::Refused(position, answer) = reply {
        return Some(TransactionReply::Refused(*order.get(usize::from(position))? as u8, answer));
    }
    let TransactionReply::Done(answers) = reply else { return Some(reply) };
    Some(TransactionReply::done(order.iter().map(|at| *at as u8).zip(answers).collect()))
}

/// The caller's part: compares the calls that the key's host could not. `sent` has the body and the type of each position.
pub(super) fn verified(reply: TransactionReply, sent: &[(Bytes, Rewriter)]) -> TransactionReply {
    let TransactionReply::IfRepeated(first, unverified) = reply else { return reply };
    let is_same = unverified.iter().all(|(position, earlier)| {
        let call = sent.get(usize::from(*position));
        call.is_some_and(|(body, rewriter)| earlier.is_repeated_by(body, Some(*rewriter)))
    });
    decode(&first, usize::MAX).ok().filter(|_| is_same).unwrap_or(TransactionReply::Conflict)
}

impl KeptCall {
    fn is_repeated_by(&self, body: &[u8], rewriter: Option<Rewriter>) -> bool {
        is_repetition(body, (self.fingerprint, &self.request), rewriter)
    }
}

/// Whether `order` lacks the call `next`, and has all earlier ones to its entity.
fn may_follow(calls: &[&TransactionCall], order: &[usize], next: usize) -> bool {
    !order.contains(&next)
        && (0..next).all(|at| calls[at].entity != calls[next].entity || order.contains(&at))
}

/// Release 0.2.1 kept only the fingerprint, so this searches for an order that gives it, and then also for encodings.
fn compare_fingerprint(
    calls: &[&TransactionCall],
    kept: &KeptAnswer,
    rewriter_of: &dyn Fn(&TransactionCall) -> Option<Rewriter>,
) -> RetryMatch {
    for is_encoded_anew in [false, true] {
        if !(1..=SEARCHED_MAX).contains(&calls.len()) {
            break;
        }
        let (mut hashes, mut order) = (Vec::new(), Vec::new());
        for call in calls {
            let bodies = equal_fingerprints(&call.body, rewriter_of(call).filter(|_| is_encoded_anew));
            for position in 0..calls.len() as u8 {
                hashes.push(Vec::from_iter(bodies.iter().map(|body| hash_at(position, call, *body))));
            }
        }
        let mut steps = STEPS_MAX;
        if complete_order(calls, &hashes, kept.fingerprint, &mut order, &mut steps) {
            return RetryMatch::Same { order, unverified: Vec::new() };
        }
    }
    // No search finds a parameter that the retry lacks, and the types of answers may have changed. Only the length rules a retry out.
    let has_other_length = match decode(kept.answer.as_deref().unwrap_or_default(), usize::MAX) {
        Ok(TransactionReply::Done(answers)) => answers.len() != calls.len(),
        Ok(TransactionReply::Refused(position, _)) => usize::from(position) >= calls.len(),
        Ok(_) | Err(_) => false,
    };
    if has_other_length { RetryMatch::Unrelated } else { RetryMatch::Unknown }
}

/// Adds the other calls to `order`, so that their hashes have the sum `rest`. `hashes` has those of each call at each position.
fn complete_order(
    calls: &[&TransactionCall],
    hashes: &[Vec<u64>],
    rest: u64,
    order: &mut Vec<usize>,
    steps: &mut u32,
) -> bool {
    for next in 0..calls.len() {
        if !may_follow(calls, order, next) {
            continue;
        }
        for hash in &hashes[next * calls.len() + order.len()] {
            let Some(left) = steps.checked_sub(1) else { return false };
            *steps = left;
            order.push(next);
            if complete_order(calls, hashes, rest.wrapping_sub(*hash), order, steps) {
                return true;
            }
            order.pop();
        }
    }
    order.len() == calls.len() && rest == 0
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use serde_json::{Value, json};

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct DepositWithMemo {
        cents: i64,
        #[serde(default)]
        memo: Option<String>,
    }

    fn call(position: u8, id: &str, body: &Value) -> TransactionCall {
        let (entity, body) = (format!("account/{id}"), encode_body(body));
        TransactionCall { position, entity, message: 1, body, is_fallible: false, ranks_last: false }
    }

    #[test]
    fn a_fingerprint_alone_finds_a_retry_in_another_order_and_encoding() {
        let first = [call(0, "ann", &json!({ "cents": -5 })), call(1, "bob", &json!({ "cents": 5 }))];
        let [one, other] = first.map(|it| hash_at(it.position, &it, fingerprint(&it.body)));
        let answer = Some(encode_body(&TransactionReply::Done(vec![Bytes::new(); 2])));
        let kept =
            KeptAnswer { message: 0, fingerprint: one.wrapping_add(other), answer, request: Bytes::new() };
        let retry = |id: &str, rewriter: Option<Rewriter>| {
            let to = call(0, id, &json!({ "cents": 5, "memo": null }));
            let from = call(1, "ann", &json!({ "cents": -5, "memo": null }));
            compare_fingerprint(&[&to, &from], &kept, &|_| rewriter)
        };
        let rewriter = Some(Rewriter::of::<DepositWithMemo>());
        assert!(matches!(retry("bob", rewriter), RetryMatch::Same { order, .. } if order == [1, 0]));
        assert!(matches!(retry("eve", rewriter), RetryMatch::Unknown));
        assert!(matches!(retry("bob", None), RetryMatch::Unknown), "the host lacks the types");
    }

    #[test]
    fn only_its_length_rules_out_a_retry_that_no_search_finds() {
        let first = json!({ "cents": 5, "tags": [1, 2] });
        let hash = |it: TransactionCall| hash_at(it.position, &it, fingerprint(&it.body));
        let sum = hash(call(0, "ann", &first)).wrapping_add(hash(call(1, "bob", &first)));
        for (reply, may_run) in [
            (TransactionReply::Done(vec![Bytes::new(); 2]), false),
            (TransactionReply::Done(vec![Bytes::new(); 3]), true),
            (TransactionReply::Refused(1, Bytes::new()), false),
            (TransactionReply::Refused(2, Bytes::new()), true),
            (TransactionReply::Resolved, false),
        ] {
            let answer = Some(encode_body(&reply));
            let kept = KeptAnswer { message: 0, fingerprint: sum, answer, request: Bytes::new() };
            for body in [json!({ "cents": 5 }), json!({ "cents": 5, "tags": [2, 1] })] {
                let retry = [&call(0, "bob", &body), &call(1, "ann", &body)];
                let found = compare_fingerprint(&retry, &kept, &|_| Some(Rewriter::of::<DepositWithMemo>()));
                assert_eq!(matches!(found, RetryMatch::Unrelated), may_run, "{reply:?} {body}");
            }
        }
    }
}
