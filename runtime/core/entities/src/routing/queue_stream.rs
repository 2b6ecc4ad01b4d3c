//! The frames of a queue: puts its bundles into its window, hands out their answers, and takes refused calls back.
//!
//! All frames of a stream are packed and answered on one thread. [`stream_order`](super::stream_order) has the rules.

use std::ops::Range;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use synod_actors::actor::ActorSystem;
use synod_wire::address::stable_hash;
use synod_wire::error::{Cause, Outcome};

use crate::persistence::call_result::CallResult;
use crate::routing::call_bundle::CallBundle;
use crate::routing::packing::put_bundle;
use crate::routing::shard_queue::{Sending, ShardQueue};
use crate::routing::shard_task::PROBE_INTERVAL;
use crate::routing::stream_order::StreamedCall;

impl ShardQueue {
    pub(super) fn has_frames(&self) -> bool {
        !self.state.lock().window.is_empty()
    }

    pub(super) fn needs_rewind(&self) -> bool {
        self.state.lock().window.is_stopped()
    }

    /// Packs a bundle as the next frame, and gives the sequences of its calls.
    pub(super) fn put_frame(
        &self,
        out: &mut BytesMut,
        shard: u32,
        sender: u64,
        mut bundle: CallBundle,
    ) -> Range<u64> {
        let window = &mut self.state.lock().window;
        out.put_u64(window.predecessor());
        put_bundle(out, (shard, sender, window.first(bundle.first)), |calls| bundle.pack(calls));
        window.send(bundle.envelopes.into_iter().map(|queued| StreamedCall {
            number: queued.number,
            entity: stable_hash(queued.envelope.entity.as_bytes()),
            bytes: queued.size() as u64,
            content: queued,
        }))
    }

    /// Returns whether the call was unanswered. [`ShardQueue::finish_calls`] has to follow then.
    pub(super) fn answer_call(&self, sequence: u64, answer: &CallResult) -> bool {
        self.state.lock().window.answer(sequence..sequence + 1, answer)
    }

    /// The same for all calls of a frame whose request has ended after `waited`.
    pub(super) fn fail_frame(
        &self,
        sequences: Range<u64>,
        outcome: Outcome,
        cause: Option<Cause>,
        waited: Duration,
    ) -> bool {
        let answer = if outcome == Outcome::Unknown { CallResult::Unknown } else { CallResult::Elsewhere };
        let mut state = self.state.lock();
        if !state.window.answer(sequences, &answer) {
            return false;
        }
        state.failure = cause.or(state.failure);
        if waited >= PROBE_INTERVAL / 2 {
            // The search for the next owner does not wait until each later frame has timed out too.
            state.window.answer(0..u64::MAX, &CallResult::Unknown);
        }
        true
    }

    /// If a frame has unanswered calls, drops all calls under way. Their callers get *unknown*.
    pub(super) fn cancel_frame(&self, sequences: Range<u64>) {
        let mut state = self.state.lock();
        if state.window.answer(sequences, &CallResult::Unknown) {
            let calls = state.window.rewind();
            drop(state);
            drop(calls);
        }
    }

    /// Hands out the answers that are due. Returns whether the caller has to continue the sending.
    pub(super) fn finish_calls(&self, system: &ActorSystem) -> bool {
        let mut cursor = 0;
        loop {
            let mut state = self.state.lock();
            let Some((queued, answer)) = state.window.take_finished(&mut cursor) else {
                let continues = state.sending == Sending::Streaming;
                if continues {
                    state.sending = Sending::Shared;
                }
                return continues;
            };
            drop(state);
            let back = self.settle(system, queued, answer);
            debug_assert!(back.is_none(), "a finished call has a final answer");
        }
    }

    /// Returns whether a task may take the queue over now. Otherwise the stream stops, and its last answer starts the task.
    pub(super) fn end_stream(&self) -> bool {
        let mut state = self.state.lock();
        let is_drained = state.window.is_drained();
        if !is_drained {
            state.window.stop();
            state.sending = Sending::Streaming;
        }
        is_drained
    }

    /// Takes back the calls of a stream that has ended. Gives the cause if one of its requests has failed.
    pub(super) fn rewind(&self, system: &ActorSystem) -> Option<Cause> {
        let mut state = self.state.lock();
        let (calls, failure) = (state.window.rewind(), state.failure.take());
        drop(state);
        self.put_back(calls.into_iter().filter_map(|(queued, it)| self.settle(system, queued, it)).collect());
        failure
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_actors::actor::EntityEnvelope;
    use tokio::sync::oneshot;
    use tokio::time::Instant;

    use super::*;
    use crate::routing::call_bundle::Queued;

    fn ask() -> EntityEnvelope {
        EntityEnvelope {
            entity: "ledger/1".into(),
            message: 0,
            id: "",
            body: Bytes::new(),
            until: Instant::now(),
            is_foreign: false,
            answer: Some(oneshot::channel().0),
            tell: None,
            trace: None,
            effect: None,
        }
    }

    fn queue_with_two_frames() -> ShardQueue {
        let queue = ShardQueue::durable();
        for first in [1, 2] {
            let bundle = CallBundle {
                envelopes: vec![Queued::new(ask(), first, Instant::now())],
                first,
                retrying: None,
            };
            queue.put_frame(&mut BytesMut::new(), 0, 7, bundle);
        }
        queue
    }

    #[test]
    fn a_closed_queue_asks_for_no_further_request() {
        let queue = queue_with_two_frames();
        queue.push_numbered(ask(), 3);
        assert_eq!(queue.rest(), Sending::Shared);
        queue.close();
        assert_eq!(queue.rest(), Sending::Streaming);
    }

    #[test]
    fn only_a_long_silence_ends_the_wait_for_later_frames() {
        for (waited_ms, is_awaited) in [(10, true), (400, false)] {
            let queue = queue_with_two_frames();
            assert!(queue.fail_frame(0..1, Outcome::Unknown, None, Duration::from_millis(waited_ms)));
            assert_eq!(queue.answer_call(1, &CallResult::Elsewhere), is_awaited);
        }
    }
}
