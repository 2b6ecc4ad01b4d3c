//! The result of comparing a transaction with the one that its key keeps, and the rules for the order of their messages.

use synod_wire::address::stable_hash;
use synod_wire::encode_body;

use crate::messages::transactions::KeptCall;
use crate::model::transaction_call::TransactionCall;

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

/// The fingerprint of a transaction is the sum of these. It is stored, so it never changes.
pub(super) fn hash_at(position: u8, call: &TransactionCall, fingerprint: u64) -> u64 {
    stable_hash(&encode_body(&(position, &call.entity, call.message, fingerprint)))
}

/// Whether `order` lacks the call `next`, and has all earlier ones to its entity.
pub(super) fn may_follow(calls: &[&TransactionCall], order: &[usize], next: usize) -> bool {
    !order.contains(&next)
        && (0..next).all(|at| calls[at].entity != calls[next].entity || order.contains(&at))
}
