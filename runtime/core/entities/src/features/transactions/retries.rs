//! Decides whether a transaction repeats the one that a key keeps. Only the order of the messages to one entity counts.

use bytes::Bytes;
use synod_actors::entity_name::kind_of;
use synod_wire::address::stable_hash;
use synod_wire::{Rewriter, decode, encode_body};

use crate::features::transactions::legacy::fingerprint_search::compare_fingerprint;
use crate::features::transactions::retry_match::{RetryMatch, may_follow};
use crate::messages::idempotency::KeptAnswer;
use crate::messages::transactions::{KeptCall, TransactionChain, TransactionReply};
use crate::model::kinds::registry::Kinds;
use crate::model::repetition::equivalence::{is_repetition, kept_request};
use crate::model::repetition::fingerprint::fingerprint;
use crate::model::transaction_call::TransactionCall;

/// Maximum size of the bodies that one key keeps. They fit into a receipt beside the answers.
const KEPT_BODIES_BYTES_MAX: usize = 1_536;

/// The caller's calls in all links, by position. Empty if the chain does not carry them.
pub(super) fn all_calls(chain: &TransactionChain) -> Vec<&TransactionCall> {
    let Some(search) = &chain.search else { return Vec::new() };
    let at = |position| search.passed.iter().chain(&chain.calls).find(|call| call.position == position);
    let given = (0..=u8::MAX).take_while(|position| !chain.included.contains(*position));
    given.filter_map(at).take(search.passed.len() + chain.calls.len()).collect()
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
pub(super) fn reordered(mut reply: TransactionReply, order: &[usize]) -> Option<TransactionReply> {
    if let TransactionReply::Refused(position, _) | TransactionReply::IncludedRefused(position, ..) =
        &mut reply
    {
        *position = *order.get(usize::from(*position))? as u8;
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
