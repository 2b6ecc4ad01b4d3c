//! Messages of one node to the entities of one shard: in order and in bundles, to whichever node owns the shard.
//!
//! A message is sent again until it is answered or its time is over. Whoever owns the shard by then knows whether it took effect.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use synod_actors::actor::{ActorSystem, EntityEnvelope};
use synod_actors::overload::RequestMark;
use synod_wire::error::Cause;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

use crate::messages::admin::FailedSend;
use crate::messages::delivery::Retrying;
use crate::routing::call_bundle::{CallBundle, Queued};
use crate::routing::deferred_calls::DeferredCalls;
use crate::routing::packing::TRACED_MAX;
use crate::routing::queue_load::QueueLoad;
use crate::routing::sender_backlog::SenderBacklog;
use crate::routing::stream_order::CallWindow;

/// Maximum number of messages that wait, and of their bytes.
pub(crate) const WAITING_MAX: (usize, usize) = (4_096, 32 << 20);
/// Maximum number of messages in a bundle, and of their bytes. One message always fits.
const BUNDLE_MAX: (usize, usize) = (1_024, 1 << 20);
const _: () = assert!(BUNDLE_MAX.0 <= TRACED_MAX);
/// How long messages gather that nobody waits for, and how many are enough to go at once.
pub(crate) const LINGER: Duration = Duration::from_millis(4);
const LINGER_CALLS_MAX: usize = 256;
/// From so many messages or bytes on, a bundle gains nothing from sharing a request.
const SHARED_MAX: (usize, usize) = (256, 64 << 10);

/// Maximum number of failed messages that a bundle names.
const RETRYING_MAX: usize = 16_384;

/// The messages for one shard.
#[derive(Default)]
pub(crate) struct ShardQueue {
    pub(super) state: Mutex<State>,
    more: Notify,
    /// Told when a message comes whose answer is awaited.
    flush: Notify,
    /// Whether its messages have to arrive, also if they cannot be handled now.
    is_durable: bool,
    /// Since when its task has found no owner.
    pub(super) ownerless_since: Mutex<Option<Instant>>,
    /// `None` if it is durable.
    pub(super) load: Option<Arc<QueueLoad>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) waiting: VecDeque<Queued>,
    /// How many of them have a sender who waits for the answer.
    pub(super) asks: usize,
    ask_bytes: usize,
    pub(super) retrying: Vec<RetryEntry>,
    pub(super) deferred: DeferredCalls,
    /// Whether a message may stand behind later ones.
    is_reordered: bool,
    bytes: usize,
    /// The number of the last message.
    pub(super) last: u64,
    pub(super) sending: Sending,
    pub(super) is_closed: bool,
    /// It is empty while the queue has a task.
    pub(super) window: CallWindow<Queued>,
    /// Why a request with a frame of the window has failed.
    pub(super) failure: Option<Cause>,
    pub(super) backlog: SenderBacklog,
}

/// Who sends the next bundle of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Sending {
    /// Nobody, because nothing waits.
    #[default]
    Idle,
    /// The queue's own task.
    Task,
    /// A request for several shards, which is under way or about to leave.
    Shared,
    /// Such a request after [`LINGER`], unless an ask comes first.
    Lingering,
    /// Frames are under way. An answer continues the sending, and so does an ask if the window has room.
    Streaming,
}

/// A message that has to arrive and could not be handled.
pub(super) struct RetryEntry {
    pub(super) until: Instant,
    pub(super) cause: Cause,
    pub(super) queued: Queued,
}

impl ShardQueue {
    /// A queue for the callers of this node.
    pub(crate) fn new(load: Arc<QueueLoad>) -> Self {
        Self { load: Some(load), ..Self::default() }
    }

    /// A queue whose messages have numbers that last, and are sent until they are handled.
    pub(crate) fn durable() -> Self {
        Self { is_durable: true, ..Self::default() }
    }

    pub(crate) const fn is_durable(&self) -> bool {
        self.is_durable
    }

    /// Takes a message; says whether the caller has to start the sending.
    ///
    /// A tell that finds no room comes back with a later deadline while the shard makes progress, so its sender keeps waiting.
    #[expect(clippy::result_large_err, reason = "a refused envelope goes back to its sender")]
    pub(crate) fn push(
        &self,
        system: &ActorSystem,
        envelope: EntityEnvelope,
        limit_factor: usize,
        now: Instant,
    ) -> Result<bool, EntityEnvelope> {
        let mut state = self.state.lock();
        let mut queued = Queued::new(envelope, state.last + 1, now);
        if !state.has_room_for(&queued, limit_factor) {
            // It may still run, so no other call of its request may be refused.
            RequestMark::count_call();
            state.extend_tell(&mut queued);
            return Err(queued.envelope);
        }
        queued.envelope.note_accepted();
        if queued.is_ask() {
            queued.request = RequestMark::count_call();
            queued.token = self.load.as_ref().map(|load| load.open_ask());
        }
        let has_excess = queued.request.is_some() && state.backlog.count_request();
        let starts = self.queue(state, queued);
        if has_excess {
            self.shed_excess(system, now);
        }
        Ok(starts)
    }

    /// The same for a message with a number of its own, which may have been sent before.
    pub(crate) fn push_numbered(&self, envelope: EntityEnvelope, number: u64) -> bool {
        let queued = Queued { is_again: true, ..Queued::new(envelope, number, Instant::now()) };
        self.queue(self.state.lock(), queued)
    }

    fn queue(&self, mut state: MutexGuard<'_, State>, queued: Queued) -> bool {
        state.last = queued.number;
        let (is_ask, was_empty) = (queued.envelope.answer.is_some(), state.waiting.is_empty());
        state.enter(queued, VecDeque::push_back);
        let before = state.sending;
        let starts = match before {
            Sending::Idle => true,
            Sending::Lingering => is_ask,
            Sending::Streaming => is_ask && state.window.has_room(),
            Sending::Task | Sending::Shared => false,
        };
        if starts {
            state.sending = Sending::Shared;
        }
        drop(state);
        if before == Sending::Task && was_empty {
            self.more.notify_one();
        }
        if before == Sending::Task && is_ask {
            self.flush.notify_waiters();
        }
        starts
    }

    /// Sends nothing more.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        let envelopes = (state.take_waiting(), std::mem::take(&mut state.retrying));
        let deferred = std::mem::take(&mut state.deferred);
        drop(state);
        drop((envelopes, deferred));
        self.more.notify_one();
    }

    /// The first messages that wait for a retry and have a wanted number, as sends of a shard.
    pub(crate) fn failed(&self, shard: u32, most: usize, is_wanted: impl Fn(u64) -> bool) -> Vec<FailedSend> {
        let describe = |RetryEntry { cause, queued, .. }: &RetryEntry| FailedSend {
            shard,
            number: queued.number,
            entity: queued.envelope.entity.to_string(),
            cause: cause.to_string(),
            attempts: queued.failures,
        };
        let state = self.state.lock();
        state.retrying.iter().filter(|it| is_wanted(it.queued.number)).take(most).map(describe).collect()
    }

    pub(crate) fn retrying_count(&self) -> usize {
        self.state.lock().retrying.len()
    }

    /// Ends a message's wait for its retry, if it has one.
    pub(crate) fn retry_now(&self, number: u64) {
        if let Some(entry) = self.state.lock().retrying.iter_mut().find(|it| it.queued.number == number) {
            entry.until = Instant::now();
            self.more.notify_one();
        }
    }

    /// Takes a message out if it waits for a retry.
    pub(crate) fn take_retrying(&self, number: u64) -> Option<EntityEnvelope> {
        let retrying = &mut self.state.lock().retrying;
        let at = retrying.iter().position(|it| it.queued.number == number)?;
        Some(retrying.remove(at).queued.envelope)
    }

    /// A task of this queue's own takes the messages over, and is woken by new ones.
    pub(crate) fn begin_task(&self) {
        self.state.lock().sending = Sending::Task;
    }

    /// Waits for a message. Returns `false` if the task has to end, because none came for `idle` or the queue is closed.
    pub(crate) async fn wait_for_more(&self, idle: Duration) -> bool {
        let due = self.state.lock().deferred.due();
        let more = timeout_at(due.unwrap_or_else(|| Instant::now() + idle), self.more.notified()).await;
        let mut state = self.state.lock();
        let is_idle = more.is_err() && state.waiting.is_empty() && !state.has_postponed();
        if is_idle || state.is_closed {
            state.sending = Sending::Idle;
        }
        state.sending == Sending::Task
    }

    /// Lets a few tells gather. A message whose answer is awaited ends the pause.
    pub(crate) async fn linger(&self) {
        if self.state.lock().may_linger() {
            let _ = timeout(LINGER, self.flush.notified()).await;
        }
    }

    /// Whether the next bundle is small enough to share a request with those of other queues. Only a task repeats failed messages.
    pub(crate) fn may_share(&self) -> bool {
        let state = self.state.lock();
        state.waiting.len() < SHARED_MAX.0
            && state.bytes < SHARED_MAX.1
            && state.backlog.chosen.is_none()
            && !state.has_postponed()
            && state.window.has_room()
    }

    /// The last bundle is answered or in the window, and the queue has no task. The caller sends the next one if this returns [`Sending::Shared`].
    pub(crate) fn rest(&self) -> Sending {
        let mut state = self.state.lock();
        state.sending = match state.waiting.len() {
            _ if state.awaits_answers() => Sending::Streaming,
            _ if !state.window.is_empty() => Sending::Shared,
            0 if !state.has_postponed() => Sending::Idle,
            _ if state.may_linger() => Sending::Lingering,
            _ => Sending::Shared,
        };
        state.sending
    }

    /// Ends [`Sending::Lingering`]. Returns whether the caller sends the next bundle.
    pub(crate) fn end_lingering(&self) -> bool {
        let mut state = self.state.lock();
        let is_lingering = state.sending == Sending::Lingering;
        if is_lingering {
            state.sending = Sending::Shared;
        }
        is_lingering
    }

    /// The next bundle, which may be empty. Fails the messages that are too late for it.
    pub(crate) fn next(&self, system: &ActorSystem, now: Instant) -> CallBundle {
        let (bundle, late) = self.take_bundle(now);
        late.into_iter().for_each(|queued| queued.time_out(system));
        bundle
    }

    /// What is sent next, and what is too late for that.
    fn take_bundle(&self, now: Instant) -> (CallBundle, Vec<Queued>) {
        let (mut state, mut late, mut bytes) = (self.state.lock(), Vec::new(), 0);
        let mut envelopes = Vec::<Queued>::with_capacity(state.waiting.len().min(BUNDLE_MAX.0));
        while let Some(at) = state.retrying.iter().rposition(|it| it.until <= now) {
            let due = state.retrying.remove(at).queued;
            state.enter(due, VecDeque::push_front);
        }
        if state.deferred.due().is_some_and(|due| due <= now) {
            let waiting = state.take_waiting();
            let State { deferred, last, backlog, .. } = &mut *state;
            let last = (!self.is_durable).then_some(last);
            let all = match backlog.chosen {
                None => std::mem::take(deferred).release(waiting, last),
                Some(_) => std::mem::take(deferred).release_to_front(waiting, last),
            };
            all.into_iter().for_each(|queued| state.enter(queued, VecDeque::push_back));
        }
        let calls_max = state.backlog.chosen.unwrap_or(usize::MAX).min(BUNDLE_MAX.0);
        while let Some(next) = state.waiting.front() {
            let size = next.size();
            if !envelopes.is_empty() && (envelopes.len() == calls_max || bytes + size > BUNDLE_MAX.1) {
                break;
            }
            let mut next = state.waiting.pop_front().expect("there is one");
            state.bytes -= size;
            if next.is_ask() {
                state.asks -= 1;
                state.ask_bytes -= size;
            }
            state.extend_tell(&mut next);
            if next.envelope.until <= now {
                late.push(next);
            } else if state.deferred.has(&next.envelope.entity) {
                state.deferred.add(next);
            } else {
                bytes += size;
                next.sent.get_or_insert(now);
                next.was_cut = false;
                envelopes.push(next);
            }
        }
        let mut retrying = None;
        let first = if self.is_durable || state.is_reordered || state.has_postponed() {
            state.is_reordered &= !envelopes.is_empty();
            // Retried messages may stand behind later ones.
            let others = state.waiting.iter().chain(state.retrying.iter().map(|it| &it.queued));
            let unanswered = envelopes.iter().chain(others).chain(&state.deferred.calls);
            retrying = self.is_durable.then(|| retrying_among(unanswered.clone())).flatten();
            unanswered.map(|queued| queued.number).min()
        } else {
            envelopes.first().map(|queued| queued.number)
        };
        let first = first.unwrap_or_default();
        (CallBundle { envelopes, first, retrying }, late)
    }

    /// The owner has answered a bundle, so the tells that wait get their whole time again.
    pub(super) fn note_progress(&self, system: &ActorSystem) {
        let until = Instant::now() + system.core.settings.limits.ask_timeout;
        let backlog = &mut self.state.lock().backlog;
        backlog.tells_until = backlog.tells_until.max(Some(until));
    }

    /// Puts messages back in their place, before all others.
    pub(crate) fn put_back(&self, envelopes: Vec<Queued>) {
        let mut state = self.state.lock();
        if state.is_closed {
            return;
        }
        for queued in envelopes.into_iter().rev() {
            state.enter(queued, VecDeque::push_front);
        }
    }
}

/// The messages that have failed, if others stand behind them.
fn retrying_among<'a>(unanswered: impl Iterator<Item = &'a Queued> + Clone) -> Option<Retrying> {
    let next =
        unanswered.clone().filter(|it| it.failures == 0 && !it.is_deferred).map(|it| it.number).min()?;
    let numbers: Vec<u64> = unanswered.map(|it| it.number).filter(|number| *number < next).collect();
    (1..=RETRYING_MAX).contains(&numbers.len()).then_some(Retrying { numbers, next })
}

impl State {
    fn has_room_for(&self, queued: &Queued, limit_factor: usize) -> bool {
        let entity = &queued.envelope.entity;
        // In a backlog, asks and tells take no room from each other.
        let (count, bytes) = match self.backlog.chosen {
            None => (self.waiting.len(), self.bytes),
            Some(_) if queued.is_ask() => (self.asks, self.ask_bytes),
            Some(_) => (self.waiting.len() - self.asks, self.bytes - self.ask_bytes),
        };
        let count = count + self.deferred.calls.len();
        let bytes = bytes + self.deferred.bytes;
        // A locked or hot entity leaves half of the room to others.
        let is_hot = queued.is_ask() && self.backlog.hot_entities.contains(entity);
        let weight = 1 + usize::from(is_hot || self.deferred.has(entity));
        weight * count < limit_factor * WAITING_MAX.0 && weight * bytes < limit_factor * WAITING_MAX.1
    }

    pub(super) fn extend_tell(&self, queued: &mut Queued) {
        if let Some(until) = self.backlog.tells_until {
            queued.extend_tell(until);
        }
    }

    /// Ends the pause of the deferred messages. The queue must not be durable.
    pub(super) fn release_deferred_to_front(&mut self) {
        let waiting = self.take_waiting();
        let all = std::mem::take(&mut self.deferred).release_to_front(waiting, Some(&mut self.last));
        all.into_iter().for_each(|queued| self.enter(queued, VecDeque::push_back));
    }

    /// Takes all messages out, so that they can enter in another order.
    pub(super) fn take_waiting(&mut self) -> VecDeque<Queued> {
        self.bytes = 0;
        self.asks = 0;
        self.ask_bytes = 0;
        self.is_reordered = true;
        std::mem::take(&mut self.waiting)
    }

    /// Whether frames are under way, and no further one is due. Tells gather meanwhile.
    fn awaits_answers(&self) -> bool {
        let is_due = self.asks > 0 && self.window.has_room();
        !is_due && !self.window.is_drained()
    }

    fn has_postponed(&self) -> bool {
        !self.retrying.is_empty() || !self.deferred.calls.is_empty()
    }

    /// Whether all messages are such that nobody waits for an answer, and they are few.
    fn may_linger(&self) -> bool {
        self.asks == 0 && self.backlog.chosen.is_none() && (1..LINGER_CALLS_MAX).contains(&self.waiting.len())
    }

    pub(super) fn enter(&mut self, queued: Queued, put: fn(&mut VecDeque<Queued>, Queued)) {
        self.bytes += queued.size();
        if queued.is_ask() {
            self.asks += 1;
            self.ask_bytes += queued.size();
        }
        put(&mut self.waiting, queued);
    }
}
