//! The messages to one shard that are sent together, as their sender keeps them until they are answered.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use synod_actors::actor::{ActorSystem, EntityEnvelope};
use synod_actors::overload::RequestMark;
use synod_protocols::shard::RECEIPTS_KEPT;
use synod_wire::error::{AskError, Cause, Outcome};
use tokio::time::Instant;

use crate::messages::delivery::Retrying;
use crate::routing::packing::{CallFlags, call_bytes, put_call, put_traces};
use crate::routing::queue_load::OpenCallToken;

/// An ask that has waited so long in its queue is urgent.
const URGENT_AFTER: Duration = Duration::from_millis(1_500);

/// A message on its way.
pub(crate) struct Queued {
    pub(crate) envelope: EntityEnvelope,
    pub(crate) number: u64,
    pub(crate) is_again: bool,
    /// Whether it may have taken effect.
    pub(crate) is_doubtful: bool,
    /// Whether it has waited for a lock, so that later ones have passed it.
    pub(crate) is_deferred: bool,
    /// How often it could not be handled.
    pub(crate) failures: u32,
    /// Whether the host had no time for its last copy.
    pub(crate) was_cut: bool,
    /// When it entered the queue.
    pub(crate) since: Instant,
    /// When it first left. Copies that were cut do not count.
    pub(crate) sent: Option<Instant>,
    /// The HTTP request whose first call it is.
    pub(crate) request: Option<Arc<RequestMark>>,
    /// Tells and the messages of an outbox have none.
    pub(crate) token: Option<OpenCallToken>,
}

/// Messages that are sent together.
pub(crate) struct CallBundle {
    pub(crate) envelopes: Vec<Queued>,
    /// The first message of the queue that was not answered.
    pub(crate) first: u64,
    pub(crate) retrying: Option<Retrying>,
}

impl Queued {
    pub(crate) const fn new(envelope: EntityEnvelope, number: u64, since: Instant) -> Self {
        Self {
            envelope,
            number,
            is_again: false,
            is_doubtful: false,
            is_deferred: false,
            failures: 0,
            was_cut: false,
            since,
            sent: None,
            request: None,
            token: None,
        }
    }

    pub(crate) const fn is_ask(&self) -> bool {
        self.envelope.answer.is_some()
    }

    /// Whether a caller waits for it, and can still be told that it had no effect.
    pub(crate) const fn may_fail_early(&self) -> bool {
        self.is_ask() && self.token.is_some() && !self.is_doubtful
    }

    fn is_urgent(&self) -> bool {
        self.may_fail_early() && self.sent.is_some_and(|sent| sent - self.since >= URGENT_AFTER)
    }

    /// The same message after the host had no time for it.
    pub(crate) fn after_cut(self) -> Self {
        Self { was_cut: true, sent: self.sent.filter(|_| self.is_doubtful), ..self }
    }

    /// Moves the deadline of a tell. A copy that may have taken effect is repeated only while the shard keeps its receipt.
    pub(crate) fn extend_tell(&mut self, until: Instant) {
        if !self.is_ask() {
            let until = self.sent.map_or(until, |sent| until.min(sent + RECEIPTS_KEPT / 2));
            self.envelope.until = self.envelope.until.max(until);
        }
    }

    pub(crate) fn time_out(self, system: &ActorSystem) {
        let outcome = if self.is_doubtful { Outcome::Unknown } else { Outcome::NotExecuted };
        system.finish_envelope(self.envelope, Err(AskError { cause: Cause::Timeout, outcome }));
    }

    pub(crate) fn size(&self) -> usize {
        call_bytes(&self.envelope.entity, &self.envelope.body)
    }
}

impl CallBundle {
    /// Packs the calls, and marks them as sent.
    pub(crate) fn pack(&mut self, calls: &mut BytesMut) {
        calls.reserve(self.envelopes.iter().map(Queued::size).sum());
        let is_urgent = self.envelopes.iter().any(Queued::is_urgent);
        for Queued { envelope, number, is_again, .. } in &mut self.envelopes {
            let is_silent = envelope.answer.is_none();
            let is_again = std::mem::replace(is_again, true);
            let (is_foreign, is_traced) = (envelope.is_foreign, envelope.trace.is_some());
            let flags = CallFlags {
                is_again,
                is_silent,
                is_foreign,
                is_traced,
                knows_locks: true,
                knows_cuts: true,
                is_urgent,
                asks_for_effect: envelope.asks_for_effect(),
            };
            put_call(calls, (*number, flags), &envelope.entity, envelope.message, &envelope.body);
        }
        put_traces(calls, self.envelopes.iter().filter_map(|it| it.envelope.trace.as_deref().copied()));
    }

    /// The latest deadline. `None` if the bundle is empty.
    pub(crate) fn until(&self) -> Option<Instant> {
        self.envelopes.iter().map(|queued| queued.envelope.until).max()
    }

    /// The messages, all of which may have taken effect.
    pub(crate) fn doubtful(mut self) -> Vec<Queued> {
        self.envelopes.iter_mut().for_each(|queued| queued.is_doubtful = true);
        self.envelopes
    }
}
