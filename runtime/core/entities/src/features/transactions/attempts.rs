//! Makes the chain of each attempt from the request of a transaction.
//!
//! An attempt is aborted if a handler includes calls that its chain lacks. The next attempt has them. Only the memory of the first link has
//! the request, so after a change of that shard's owner such a transaction fails as not executed.

use bytes::Bytes;
use synod_actors::entity_name::kind_of;
use synod_protocols::Timestamp;
use synod_wire::error::Cause;

use crate::features::transactions::checks::{check_known, is_chain, read_request};
use crate::features::transactions::include::check_limits;
use crate::features::transactions::intent::TransactionCaller;
use crate::features::transactions::link::{has_room_for_intent, now_ms};
use crate::features::transactions::link_turn::LinkTurn;
use crate::features::transactions::typed::sort_into_chain;
use crate::messages::included_calls::IncludedCalls;
use crate::messages::transactions::{
    KeySearch, LIMIT_MAX_MS, TransactionChain, TransactionKey, TransactionReply, TransactionRequest,
};
use crate::model::entity::millis;
use crate::model::transaction_call::{Inclusion, TransactionCall};
use crate::model::turn_failure::Unhandled;
use crate::persistence::side_records::is_label;
use crate::routing::pools::Pools;

/// Maximum number of attempts, beside one for each call.
const SPARE_ATTEMPTS: usize = 8;

/// A request, as the first link keeps it until the decision.
pub(super) struct OpenRequest {
    pub(super) caller: TransactionCaller,
    /// A [`TransactionRequest`].
    pub(super) encoded: Bytes,
    /// Those of the attempt that has left the first link.
    pub(super) included: IncludedCalls,
    is_foreign: bool,
    began: Timestamp,
    attempts: usize,
}

impl OpenRequest {
    pub(super) fn new(caller: TransactionCaller, encoded: Bytes, is_foreign: bool, began: Timestamp) -> Self {
        Self { caller, encoded, included: IncludedCalls::default(), is_foreign, began, attempts: 1 }
    }

    /// A chain with the caller's calls only.
    pub(super) fn first_chain(&self, turn: &mut dyn LinkTurn) -> Result<TransactionChain, Cause> {
        let TransactionRequest { calls, key, limit_ms, share } = read_request(&self.encoded)?;
        let elapsed_ms = millis(turn.shard().system.core.now().since(self.began));
        let left_ms =
            limit_ms.min(LIMIT_MAX_MS).saturating_sub(if self.attempts > 1 { elapsed_ms } else { 0 });
        let mut chain = TransactionChain {
            // A restored cluster may repeat its random numbers, but not a tenure.
            id: turn.draw() ^ turn.tenure().map_or(0, |tenure| tenure.0),
            calls,
            deadline_ms: now_ms(turn).saturating_add(left_ms),
            is_foreign: self.is_foreign,
            left_ms: Some(left_ms),
            ..TransactionChain::default()
        };
        if let Some(key) = key {
            chain.key = Some(
                TransactionKey::new(&key, &chain, share).filter(|_| is_label(&key)).ok_or(Cause::Decode)?,
            );
            chain.search = Some(KeySearch { key, passed: Vec::new() });
        }
        Ok(chain)
    }

    /// The chain after an attempt that lacked this inclusion. `intents_bytes` is the size of the shard's intents.
    ///
    /// If the calls cannot run, the chain only carries the failure. It still finds the reply that a key has from an earlier request.
    pub(super) fn next_chain(
        &mut self,
        turn: &mut dyn LinkTurn,
        inclusion: Inclusion,
        intents_bytes: usize,
    ) -> TransactionChain {
        self.attempts += 1;
        let mut chain = self.first_chain(turn).expect("the request has been decoded before");
        let position = self.included.origin_of(inclusion.by);
        self.included.replace(chain.calls.len(), inclusion);
        match self.all_calls(turn, &chain.calls, intents_bytes) {
            Ok(calls) => {
                chain.calls = calls;
                chain.included = std::mem::take(&mut self.included);
            }
            Err(cause) => chain.refusal = Some(TransactionReply::Failed(position, cause.code())),
        }
        chain
    }

    /// The caller's calls and the included ones, in the order of a chain that cannot get stuck.
    fn all_calls(
        &self,
        turn: &mut dyn LinkTurn,
        given: &[TransactionCall],
        intents_bytes: usize,
    ) -> Result<Vec<TransactionCall>, Cause> {
        let mut calls = Vec::from_iter(given.iter().chain(self.included.calls()).cloned());
        if let Err(reason) = check_limits(given, &self.included, turn.shard().round_bytes_max) {
            turn.warn(&given[0].entity, "a transaction fails", &reason);
            return Err(Cause::TooLarge);
        }
        if self.attempts > calls.len() + SPARE_ATTEMPTS {
            let reason = "a method includes other messages each time it runs: keep the time and random numbers out of them";
            turn.warn(&given[0].entity, "a transaction fails", reason);
            return Err(Cause::Timeout);
        }
        if !has_room_for_intent(turn, intents_bytes) {
            return Err(Cause::MailboxFull);
        }
        for call in &calls {
            match check_known(turn, &call.entity) {
                Ok(()) if !turn.is_unreachable(call) => {}
                Ok(()) | Err(Unhandled::Paged) => return Err(Cause::Unreachable),
                Err(Unhandled::Refused(refusal)) => return Err(refusal.cause()),
            }
        }
        let pools = Pools::of(turn.shard().system);
        sort_into_chain(&mut calls, &|call| {
            Some(pools.as_ref()?.known_of_kind(kind_of(&call.entity))?.name().to_owned())
        });
        // During a deploy, the caller and a handler may give one entity two ranks.
        if is_chain(&calls, &calls[0].entity) { Ok(calls) } else { Err(Cause::Unsupported) }
    }
}
