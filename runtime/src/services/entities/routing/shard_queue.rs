//! Messages of one node to the entities of one shard: in order and in bundles, to whichever node owns the shard.
//!
//! A message is sent again until it is answered or its time is over. Whoever owns the shard by then knows whether it took effect.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

use crate::actor::{ActorSystem, EntityEnvelope};
use crate::error::Cause;
use crate::services::entities::messages::admin::FailedSend;
use crate::services::entities::messages::delivery::Retrying;
use crate::services::entities::routing::call_bundle::{CallBundle, Queued};
use crate::services::entities::routing::deferred_calls::DeferredCalls;
use crate::services::entities::routing::packing::TRACED_MAX;
use crate::services::entities::routing::stream_order::CallWindow;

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
}

#[derive(Default)]
pub(super) struct State {
    waiting: VecDeque<Queued>,
    /// How many of them have a sender who waits for the answer.
    asks: usize,
    pub(super) retrying: Vec<RetryEntry>,
    pub(super) deferred: DeferredCalls,
    /// Whether a deferred message may stand behind later ones.
    is_reordered: bool,
    bytes: usize,
    /// The number of the last message.
    last: u64,
    pub(super) sending: Sending,
    pub(super) is_closed: bool,
    /// It is empty while the queue has a task.
    pub(super) window: CallWindow<Queued>,
    /// Why a request with a frame of the window has failed.
    pub(super) failure: Option<Cause>,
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
    /// A queue whose messages have numbers that last, and are sent until they are handled.
    pub(crate) fn durable() -> Self {
        Self { is_durable: true, ..Self::default() }
    }

    pub(crate) const fn is_durable(&self) -> bool {
        self.is_durable
    }

    /// Takes a message; says whether the caller has to start the sending.
    pub(crate) fn push(&self, envelope: EntityEnvelope, limit_factor: usize) -> Result<bool, EntityEnvelope> {
        let state = self.state.lock();
        // A locked entity leaves half of the room to others.
        let (deferred, weight) = (&state.deferred, 1 + usize::from(state.deferred.has(&envelope.entity)));
        let (count, bytes) = (state.waiting.len() + deferred.calls.len(), state.bytes + deferred.bytes);
        if weight * count >= limit_factor * WAITING_MAX.0 || weight * bytes >= limit_factor * WAITING_MAX.1 {
            return Err(envelope);
        }
        let number = state.last + 1;
        let queued = Queued::new(envelope, number);
        Ok(self.queue(state, queued))
    }

    /// The same for a message with a number of its own, which may have been sent before.
    pub(crate) fn push_numbered(&self, envelope: EntityEnvelope, number: u64) -> bool {
        let queued = Queued { is_again: true, ..Queued::new(envelope, number) };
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
        (state.is_closed, state.asks, state.bytes) = (true, 0, 0);
        let envelopes = (std::mem::take(&mut state.waiting), std::mem::take(&mut state.retrying));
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
            let State { deferred, waiting, last, .. } = &mut *state;
            let all =
                std::mem::take(deferred).release(std::mem::take(waiting), (!self.is_durable).then_some(last));
            (state.bytes, state.asks, state.is_reordered) = (0, 0, true);
            all.into_iter().for_each(|queued| state.enter(queued, VecDeque::push_back));
        }
        while let Some(next) = state.waiting.front() {
            let size = next.size();
            if !envelopes.is_empty() && (envelopes.len() == BUNDLE_MAX.0 || bytes + size > BUNDLE_MAX.1) {
                break;
            }
            let next = state.waiting.pop_front().expect("there is one");
            state.bytes -= size;
            state.asks -= usize::from(next.envelope.answer.is_some());
            if next.envelope.until <= now {
                late.push(next);
            } else if state.deferred.has(&next.envelope.entity) {
                state.deferred.add(next);
            } else {
                bytes += size;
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
        self.asks == 0 && (1..LINGER_CALLS_MAX).contains(&self.waiting.len())
    }

    fn enter(&mut self, queued: Queued, put: fn(&mut VecDeque<Queued>, Queued)) {
        self.bytes += queued.size();
        self.asks += usize::from(queued.envelope.answer.is_some());
        put(&mut self.waiting, queued);
    }
}
