//! Recognises the retry of a transaction whose key release 0.2.1 stored, which kept only a fingerprint of the messages.
//!
//! The archive `20efa77.tar.xz` has such keys.

use synod_wire::{Rewriter, decode};

use crate::features::transactions::retry_match::{RetryMatch, hash_at, may_follow};
use crate::messages::idempotency::KeptAnswer;
use crate::messages::transactions::TransactionReply;
use crate::model::repetition::equivalence::equal_fingerprints;
use crate::model::transaction_call::TransactionCall;

/// Maximum number of messages whose orders are searched for a fingerprint.
const SEARCHED_MAX: usize = 8;
/// Maximum number of steps in one search. They suffice for all orders of one encoding.
const STEPS_MAX: u32 = 1 << 17;

/// Searches for an order that gives the fingerprint, and then also for encodings.
pub(in crate::features::transactions) fn compare_fingerprint(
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
    use bytes::Bytes;
    use serde::{Deserialize, Serialize};
    use serde_json::{Value, json};
    use synod_wire::encode_body;

    use super::*;
    use crate::model::repetition::fingerprint::fingerprint;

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
