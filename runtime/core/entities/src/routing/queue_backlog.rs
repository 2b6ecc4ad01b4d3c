//! Manages a queue whose host cannot keep up: fails the asks that cannot be served in time, and chooses the next bundle.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::ActorSystem;
use synod_actors::overload::OverloadDetector;
use synod_protocols::vec_map::VecMap;
use synod_wire::error::{AskError, Cause};
use tokio::time::Instant;

use crate::messages::transactions::TRANSACT;
use crate::persistence::call_result::{CallResult, take_answer};
use crate::routing::call_bundle::Queued;
use crate::routing::fair_order::{CallClass, ClassifiedCall, classify, order, renumber};
use crate::routing::queue_load::BacklogSample;
use crate::routing::shard_queue::{BacklogState, ShardQueue, State};

/// How long a backlog of tells outlasts a shard that has stopped answering.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(30);
/// The next bundle offers twice the calls that the host has handled, and so many more.
const SPARE_CALLS: usize = 16;
/// During an overload, as many new requests stay in the queue as the host handles of a bundle, and so many more.
const SPARE_REQUESTS: usize = 8;
/// An outbox whose numbers span more than this keeps its order. It cannot renumber, so each call that passes leaves a receipt.
const ORDERED_MAX: u64 = 100_000;

/// A bundle after which calls are left in the queue.
pub(super) struct AnsweredBundle {
    pub(super) shard: u32,
    pub(super) sent: Instant,
    /// How many calls the host has handled, if it returned others for lack of time or because their locks were busy.
    pub(super) capacity: Option<usize>,
    /// Those of the whole pool, before the bundle's answers were handed out.
    pub(super) open_asks: usize,
}

/// Decides which waiting asks fail now.
struct SheddingRule {
    now: Instant,
    bundle_time: Duration,
    capacity: usize,
    is_overloaded: bool,
    is_ordinary_behind: bool,
}

impl ShardQueue {
    /// Call it when the returned calls are back in the queue.
    pub(super) fn manage_backlog(&self, system: &ActorSystem, bundle: &AnsweredBundle) {
        let now = Instant::now();
        let is_overloaded = self.load.as_ref().is_some_and(|load| load.is_overloaded(now));
        let mut state = self.state.lock();
        // A bundle of cheap calls says little about the next one, so the estimate grows slowly.
        let capacity = bundle.capacity.unwrap_or(state.backlog.capacity * 5 / 4 + 1);
        state.backlog.capacity = capacity;
        let quota = 2 * capacity + SPARE_CALLS;
        state.backlog.tells_until = Some(now + BACKLOG_TIMEOUT);
        if self.is_durable() && state.waiting.iter().any(|it| it.number + ORDERED_MAX < state.last) {
            state.backlog.chosen = Some(quota);
            return;
        }
        let mut calls = classify(state.take_waiting());
        let backlog = &mut state.backlog;
        // One quick bundle says little about the next one.
        backlog.bundle_time = (now - bundle.sent).max(backlog.bundle_time * 7 / 8);
        if backlog.first_class == CallClass::Ordinary && bundle.capacity.is_some() {
            let is_left_over = |it: &ClassifiedCall| {
                it.class == CallClass::Ordinary && (it.queued.was_cut || it.queued.is_deferred)
            };
            backlog.is_ordinary_behind = calls.iter().any(is_left_over);
        }
        let rule = SheddingRule::of(backlog, now, is_overloaded);
        let mut sample = sample_of(&calls, bundle, now);
        let failed = rule.take_failed(&mut calls);
        backlog.shed_after = rule.interval(calls.len());
        self.reorder(&mut state, calls, quota);
        drop(state);

        sample.refused = fail(system, failed, now);
        self.load.iter().for_each(|load| load.note_backlog(bundle.shard, &sample, now));
    }

    /// Refuses the excess while a bundle is under way. Otherwise those requests would fill the port until its answer, and delay all others.
    #[cold]
    pub(super) fn shed_excess(&self, system: &ActorSystem, now: Instant) {
        let is_overloaded = self.load.as_ref().is_some_and(|load| load.is_overloaded(now));
        let mut state = self.state.lock();
        let rule = SheddingRule::of(&state.backlog, now, is_overloaded);
        let mut calls = classify(state.take_waiting());
        let failed = rule.take_failed(&mut calls);
        state.backlog.shed_after = rule.interval(calls.len());
        calls.into_iter().for_each(|call| state.enter(call.queued, VecDeque::push_back));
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
        let is_behind = state.backlog.chosen.is_some() && state.waiting.len() > state.backlog.capacity;
        drop(state);
        is_behind && self.load.as_ref().is_some_and(|load| load.is_overloaded(Instant::now()))
    }

    /// The host has had time for a whole bundle.
    pub(super) fn end_backlog(&self) {
        let backlog = &mut self.state.lock().backlog;
        backlog.chosen = None;
        backlog.shed_after = None;
        backlog.hot_entities.clear();
        backlog.is_ordinary_behind = false;
    }

    fn reorder(&self, state: &mut State, calls: Vec<ClassifiedCall>, quota: usize) {
        let State { backlog, deferred, last, .. } = state;
        backlog.hot_entities.clear();
        for entity in
            calls.iter().filter(|it| it.class == CallClass::Hot).map(|it| &it.queued.envelope.entity)
        {
            if !backlog.hot_entities.contains(entity) {
                backlog.hot_entities.push(entity.clone());
            }
        }
        let mut ordered = order(calls, backlog.first_class, quota);
        backlog.first_class = ordered.first_class;
        backlog.chosen = Some(ordered.chosen.max(SPARE_CALLS));
        if !self.is_durable() {
            // Deferred calls find their places again by their numbers.
            renumber(&mut ordered.calls, last, &|it| it.is_doubtful || deferred.has(&it.envelope.entity));
        }
        state.waiting.reserve(ordered.calls.len());
        ordered.calls.into_iter().for_each(|queued| state.enter(queued, VecDeque::push_back));
    }
}

impl SheddingRule {
    const fn of(backlog: &BacklogState, now: Instant, is_overloaded: bool) -> Self {
        let BacklogState { bundle_time, capacity, is_ordinary_behind, .. } = *backlog;
        Self { now, bundle_time, capacity, is_overloaded, is_ordinary_behind }
    }

    /// After how many requests a queue of this length is examined again. A long queue is examined rarely, so each request pays little.
    fn interval(&self, length: usize) -> Option<usize> {
        self.is_overloaded.then_some((length / 2).max(self.capacity + SPARE_REQUESTS))
    }

    /// Keeps only the newest refusable calls. A first call may be cheap, and each that passes brings later ones that cannot be refused.
    fn take_failed(&self, calls: &mut Vec<ClassifiedCall>) -> Vec<(Queued, Cause)> {
        let mut failed = Vec::new();
        // Counts for each hot entity, and for all others together.
        let mut newer = VecMap::<Option<usize>, usize>::new();
        for call in std::mem::take(calls).into_iter().rev() {
            let mut is_excess = false;
            if self.may_refuse(&call) {
                let count = newer.entry((call.class == CallClass::Hot).then_some(call.entity), || 0);
                *count += 1;
                is_excess = *count > self.capacity + SPARE_REQUESTS
                    || self.now - call.queued.since >= OverloadDetector::WAIT_OVERLOADED;
            }
            if is_excess {
                failed.push((call.queued, Cause::MailboxFull));
            } else if self.expires(&call.queued) {
                failed.push((call.queued, Cause::Timeout));
            } else {
                calls.push(call);
            }
        }
        calls.reverse();
        failed
    }

    /// Calls that only wait behind hot entities or tells are not part of the excess.
    fn may_refuse(&self, ClassifiedCall { queued, class, .. }: &ClassifiedCall) -> bool {
        self.is_overloaded
            && queued.may_fail_early()
            && queued.request.as_ref().is_some_and(|request| request.is_refusable())
            && (*class == CallClass::Hot || self.is_ordinary_behind)
    }

    /// Whether the answer would probably come too late. The caller's own timer would then report *unknown*.
    fn expires(&self, queued: &Queued) -> bool {
        let until = queued.envelope.until;
        queued.may_fail_early() && until - self.now <= (2 * self.bundle_time).min((until - queued.since) / 2)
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

fn sample_of(calls: &[ClassifiedCall], bundle: &AnsweredBundle, now: Instant) -> BacklogSample {
    let all = || calls.iter().map(|it| &it.queued);
    let wait_since = |oldest: Option<Instant>| oldest.map_or(Duration::ZERO, |since| now - since);
    let longest_ask_wait = wait_since(all().filter(|it| it.is_ask()).map(|it| it.since).min());
    BacklogSample {
        open_asks: bundle.open_asks,
        waiting: calls.len(),
        longest_wait: wait_since(all().map(|it| it.since).min()),
        longest_ask_wait,
        handled: bundle.capacity.unwrap_or_default() as u64,
        refused: 0,
        has_overloaded_port: longest_ask_wait >= OverloadDetector::WAIT_TOLERATED
            && all().filter_map(|it| it.request.as_ref()).any(|request| request.has_met_overload()),
    }
}
