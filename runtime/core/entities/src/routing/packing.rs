//! Messages to entities and their answers, packed into one piece of memory each way.
//!
//! A call: number `u64`, marks `u8`, length of the name `u16`, name, message `u32`, length of the body `u32`, body. An answer: its sign `u8`; for a
//! good one length `u32` and value, for a bad one cause `u8` and outcome `u8`.
//!
//! If calls are marked as traced, [`END_OF_CALLS`] follows the last call. Then come trace `u128` and span `u64` of each, the first one last.
//!
//! In a request for several shards, each bundle has shard `u32`, sender `u64`, first unanswered number `u64`, length `u32` and its calls. The
//! answers to one have its position `u16`, their length `u32` and themselves.
//!
//! A frame is its predecessor `u64` and such a bundle. Each answer then has the frame's position `u16`, the call's place in it `u16`, and itself.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use synod_telemetry::TraceContext;

use crate::persistence::call_result::{CallResult, put_answer, take_answer};

/// The start of a call whose name is longer than all that follows. Every release stops reading there.
const END_OF_CALLS: [u8; 11] = [0xFF; 11];
const TRACE_BYTES: usize = 24;
/// Maximum number of traced calls in a bundle, so that their contexts are shorter than that name.
pub(crate) const TRACED_MAX: usize = (u16::MAX as usize - 1) / TRACE_BYTES;

/// Maximum number of bundles in a request.
pub(crate) const BUNDLES_MAX: u16 = 4_096;

/// The calls of one sender to one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShardBundle {
    pub(crate) shard: u32,
    pub(crate) sender: u64,
    /// The sender's first message that is not answered.
    pub(crate) first: u64,
    pub(crate) calls: Bytes,
}

/// A message to an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntityCall {
    /// Its number among the messages of its sender.
    pub(crate) number: u64,
    pub(crate) flags: CallFlags,
    /// The entity.
    pub(crate) entity: Bytes,
    pub(crate) message: u32,
    pub(crate) body: Bytes,
    /// The sampled span from which it was sent.
    pub(crate) trace: Option<TraceContext>,
}

/// What is said of a message besides what it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CallFlags {
    /// It was sent before.
    pub(crate) is_again: bool,
    /// Nobody waits for its answer.
    pub(crate) is_silent: bool,
    /// It comes from outside the cluster.
    pub(crate) is_foreign: bool,
    /// [`put_traces`] adds its context. Release dea9174 ignores this mark.
    pub(crate) is_traced: bool,
    /// Its sender reads [`CallResult::Locked`]. A client of release 0.2.0 does not.
    pub(crate) knows_locks: bool,
    /// Its sender reads [`CallResult::Cut`]. Release 0.3.0 neither sets nor reads this mark.
    pub(crate) knows_cuts: bool,
    /// A caller has waited long for a call of its bundle, so the bundle gets more time.
    pub(crate) is_urgent: bool,
    /// Its sender wants [`CallResult::Unchanged`] where that applies. Release 0.4.0 neither sets nor reads this mark.
    pub(crate) asks_for_effect: bool,
}

/// How many bytes a call takes.
pub(crate) const fn call_bytes(entity: &str, body: &[u8]) -> usize {
    19 + entity.len() + body.len()
}

pub(crate) fn put_call(
    out: &mut BytesMut,
    (number, flags): (u64, CallFlags),
    entity: &str,
    message: u32,
    body: &[u8],
) {
    out.reserve(call_bytes(entity, body));
    out.put_u64(number);
    let flags = [
        flags.is_again,
        flags.is_silent,
        flags.is_foreign,
        flags.is_traced,
        flags.knows_locks,
        flags.knows_cuts,
        flags.is_urgent,
        flags.asks_for_effect,
    ];
    out.put_u8((0..).zip(flags).map(|(bit, is_set)| u8::from(is_set) << bit).sum());
    out.put_u16(u16::try_from(entity.len()).expect("the length of a name is limited"));
    out.put_slice(entity.as_bytes());
    out.put_u32(message);
    out.put_u32(u32::try_from(body.len()).expect("the length of a message is limited"));
    out.put_slice(body);
}

/// Ends a bundle with the contexts of its traced calls, which are given in the order of the calls. Without one it adds nothing.
pub(crate) fn put_traces(out: &mut BytesMut, traces: impl DoubleEndedIterator<Item = TraceContext>) {
    for (position, (trace, span)) in traces.rev().map(TraceContext::ids).enumerate() {
        if position == 0 {
            out.put_slice(&END_OF_CALLS);
        }
        out.put_u128(trace);
        out.put_u64(span);
    }
}

/// The next call; `None` when `calls` is empty or holds none.
pub(crate) fn take_call(calls: &mut Bytes) -> Option<EntityCall> {
    let (number, flags) = (calls.try_get_u64().ok()?, calls.try_get_u8().ok()?);
    let [is_again, is_silent, is_foreign, is_traced, knows_locks, knows_cuts, is_urgent, asks_for_effect] =
        [1, 2, 4, 8, 16, 32, 64, 128].map(|bit: u8| flags & bit != 0);
    let flags = CallFlags {
        is_again,
        is_silent,
        is_foreign,
        is_traced,
        knows_locks,
        knows_cuts,
        is_urgent,
        asks_for_effect,
    };
    let length = usize::from(calls.try_get_u16().ok()?);
    let entity = split(calls, length)?;
    let message = calls.try_get_u32().ok()?;
    let length = calls.try_get_u32().ok()? as usize;
    let body = split(calls, length)?;
    let trace = if is_traced { take_trace(calls) } else { None };
    Some(EntityCall { number, flags, entity, message, body, trace })
}

/// Takes a context from the end of a bundle.
fn take_trace(calls: &mut Bytes) -> Option<TraceContext> {
    let mut ids = calls.split_off(calls.len().checked_sub(TRACE_BYTES)?);
    TraceContext::from_ids(ids.get_u128(), ids.get_u64())
}

/// Adds a bundle with the calls that `put_calls` writes.
pub(crate) fn put_bundle(
    out: &mut BytesMut,
    (shard, sender, first): (u32, u64, u64),
    put_calls: impl FnOnce(&mut BytesMut),
) {
    out.put_u32(shard);
    out.put_u64(sender);
    out.put_u64(first);
    put_with_length(out, put_calls);
}

pub(crate) fn take_bundle(bundles: &mut Bytes) -> Option<ShardBundle> {
    let shard = bundles.try_get_u32().ok()?;
    let (sender, first) = (bundles.try_get_u64().ok()?, bundles.try_get_u64().ok()?);
    Some(ShardBundle { shard, sender, first, calls: take_with_length(bundles)? })
}

pub(crate) fn put_bundle_answers(out: &mut BytesMut, position: u16, answers: &[CallResult]) {
    out.put_u16(position);
    put_with_length(out, |out| answers.iter().for_each(|answer| put_answer(out, answer)));
}

/// The position of a bundle in its request, and its packed answers.
pub(crate) fn take_bundle_answers(answers: &mut Bytes) -> Option<(u16, Bytes)> {
    Some((answers.try_get_u16().ok()?, take_with_length(answers)?))
}

pub(crate) fn put_call_answer(out: &mut BytesMut, position: u16, place: u16, answer: &CallResult) {
    out.put_u16(position);
    out.put_u16(place);
    put_answer(out, answer);
}

/// The position of a frame in its request, the place of a call in the frame, and its answer.
pub(crate) fn take_call_answer(answers: &mut Bytes) -> Option<(u16, u16, CallResult)> {
    Some((answers.try_get_u16().ok()?, answers.try_get_u16().ok()?, take_answer(answers)?))
}

fn put_with_length(out: &mut BytesMut, put: impl FnOnce(&mut BytesMut)) {
    out.put_u32(0);
    let start = out.len();
    put(out);
    let length = u32::try_from(out.len() - start).expect("the length of a bundle is limited");
    out[start - 4..start].copy_from_slice(&length.to_be_bytes());
}

fn take_with_length(from: &mut Bytes) -> Option<Bytes> {
    let length = from.try_get_u32().ok()? as usize;
    split(from, length)
}

fn split(from: &mut Bytes, length: usize) -> Option<Bytes> {
    (from.len() >= length).then(|| from.split_to(length))
}

#[cfg(test)]
mod tests {
    use synod_wire::error::{AskError, Cause};

    use super::*;

    #[test]
    fn what_is_packed_comes_out_again_and_less_is_nothing() {
        let mut out = BytesMut::new();
        let flags = CallFlags { is_again: true, is_foreign: true, knows_locks: true, ..CallFlags::default() };
        put_call(&mut out, (9, flags), "cart/ä", 7, b"body");
        let whole = out.freeze();
        let call = take_call(&mut whole.clone()).unwrap();
        assert_eq!(
            (call.number, call.flags, &call.entity[..], call.message),
            (9, flags, "cart/ä".as_bytes(), 7)
        );
        assert_eq!(&call.body[..], b"body");
        assert!((0..whole.len()).all(|end| take_call(&mut whole.slice(..end)).is_none()));

        let answers = [
            CallResult::Success(Bytes::from_static(b"five")),
            CallResult::Failure(AskError::unknown(Cause::Timeout)),
            CallResult::Elsewhere,
            CallResult::Unknown,
            CallResult::Cut,
            CallResult::Unchanged(Bytes::from_static(b"six")),
        ];
        let mut out = BytesMut::new();
        answers.iter().for_each(|answer| put_answer(&mut out, answer));
        let mut packed = out.freeze();
        assert_eq!([(); 6].map(|()| take_answer(&mut packed).unwrap()), answers);
        assert_eq!(take_answer(&mut packed), None);
    }

    #[test]
    fn bundles_and_their_answers_come_out_again_and_less_is_nothing() {
        let mut out = BytesMut::new();
        put_bundle(&mut out, (3, 7, 9), |out| out.put_slice(b"calls"));
        let whole = out.split().freeze();
        let expected = ShardBundle { shard: 3, sender: 7, first: 9, calls: Bytes::from_static(b"calls") };
        assert_eq!(take_bundle(&mut whole.clone()), Some(expected));
        assert!((0..whole.len()).all(|end| take_bundle(&mut whole.slice(..end)).is_none()));

        put_bundle_answers(&mut out, 5, &[CallResult::Elsewhere, CallResult::Unknown]);
        let whole = out.freeze();
        let expected = Bytes::from_static(&[2, 3]);
        assert_eq!(take_bundle_answers(&mut whole.clone()), Some((5, expected)));
        assert!((0..whole.len()).all(|end| take_bundle_answers(&mut whole.slice(..end)).is_none()));
    }
}
