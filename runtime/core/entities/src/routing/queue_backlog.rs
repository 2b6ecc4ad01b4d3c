//! Carries out the plans of a queue's [backlog](super::sender_backlog): reads the clock, holds the lock, and fails the asks.

use std::collections::VecDeque;

use bytes::Bytes;
use synod_actors::actor::ActorSystem;
use synod_actors::overload::OverloadDetector;
use synod_wire::error::{AskError, Cause};
use tokio::time::Instant;

use crate::messages::transactions::TRANSACT;
use crate::persistence::call_result::{CallResult, take_answer};
use crate::routing::call_bundle::Queued;
use crate::routing::fair_order::renumber;
use crate::routing::sender_backlog::{AnsweredBundle, BacklogPlan};
use crate::routing::shard_queue::{ShardQueue, State};

/// An outbox whose numbers span more than this keeps its order. It cannot renumber, so each call that passes leaves a receipt.
const ORDERED_MAX: u64 = 100_000;

impl ShardQueue {
    /// Call it when the returned calls are back in the queue.
    pub(super) fn manage_backlog(&self, system: &ActorSystem, bundle: &AnsweredBundle) {
        let now = Instant::now();
        let is_overloaded = self.load.as_ref().is_some_and(|load| load.is_overloaded(now));
        let mut state = self.state.lock();
        if self.is_durable() && state.waiting.iter().any(|it| it.number + ORDERED_MAX < state.last) {
            return state.backlog.keep_order(bundle, now);
        }
        let waiting = state.take_waiting();
        let (BacklogPlan { mut kept, failed }, mut sample) =
            state.backlog.plan(waiting, bundle, is_overloaded, now);
        if !self.is_durable() {
            let State { deferred, last, .. } = &mut *state;
            // Deferred calls find their places again by their numbers.
            renumber(&mut kept, last, &|it| it.is_doubtful || deferred.has(&it.envelope.entity));
        }
        kept.into_iter().for_each(|queued| state.enter(queued, VecDeque::push_back));
        drop(state);

        sample.refused = fail(system, failed, now);
        self.load.iter().for_each(|load| load.note_backlog(bundle.shard, &sample, now));
    }

    /// Refuses the excess while a bundle is under way. Otherwise those requests would fill the port until its answer, and delay all others.
    #[cold]
    pub(super) fn shed_excess(&self, system: &ActorSystem, now: Instant) {
        let is_overloaded = self.load.as_ref().is_some_and(|load| load.is_overloaded(now));
        let mut state = self.state.lock();
        let waiting = state.take_waiting();
        let BacklogPlan { kept, failed } = state.backlog.shed(waiting, is_overloaded, now);
        kept.into_iter().for_each(|queued| state.enter(queued, VecDeque::push_back));
        drop(state);
        let refused = fail(system, failed, now);
        self.load.iter().for_each(|load| load.note_refusals(refused));
    }

    /// How many transactions of a bundle were decided, if others came back because their locks keep changing hands.
    ///
    /// That is a backlog too. A lock that is stuck is none: no transaction that has waited for it is decided.
    pub(super) fn decided_under_contention(&self, sent: &[Queued], mut answers: Bytes) -> Option<usize> {
        let load = self.load.as_ref()?;
        let is_transaction = |queued: &Queued| queued.envelope.message == TRANSACT;
        if !sent.iter().any(is_transaction) {
            return None;
        }
        let mut decided = 0;
        let mut has_returned = false;
        // During an overload, those that have waited are refused.
        let mut is_moving = load.is_overloaded(Instant::now());
        for (queued, answer) in sent.iter().zip(std::iter::from_fn(|| take_answer(&mut answers))) {
            has_returned |= answer == CallResult::Locked;
            if answer.is_final() && is_transaction(queued) {
                decided += 1;
                is_moving |= queued.is_deferred;
            }
        }
        (has_returned && is_moving && decided > 0).then_some(decided)
    }

    /// Whether more waits during an overload than the next bundle can take, although the last one was handled whole.
    pub(super) fn is_still_overloaded(&self) -> bool {
        let state = self.state.lock();
        let is_behind = state.backlog.exceeds_next_bundle(state.waiting.len());
        drop(state);
        is_behind && self.load.as_ref().is_some_and(|load| load.is_overloaded(Instant::now()))
    }

    /// The host has had time for a whole bundle.
    pub(super) fn end_backlog(&self) {
        self.state.lock().backlog.end();
    }
}

/// Returns how many of the failures are a sign of overload. The end of a short deadline is none.
fn fail(system: &ActorSystem, failed: Vec<(Queued, Cause)>, now: Instant) -> u64 {
    let mut refused = 0;
    for (queued, cause) in failed {
        let has_waited = now - queued.since >= OverloadDetector::WAIT_OVERLOADED;
        refused += u64::from(cause == Cause::MailboxFull || has_waited);
        queued.request.iter().for_each(|request| request.note_refusal());
        system.finish_envelope(queued.envelope, Err(AskError::not_executed(cause)));
    }
    refused
}
