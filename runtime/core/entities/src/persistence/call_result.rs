//! The answer to a message, as receipts store it and bundles carry it.

use std::borrow::Cow;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use synod_wire::error::{AskError, Cause, outcome_code, outcome_of};

const TAG_SUCCESS: u8 = 0;
const TAG_FAILURE: u8 = 1;
const TAG_ELSEWHERE: u8 = 2;
const TAG_UNKNOWN: u8 = 3;
const TAG_LOCKED: u8 = 4;
const TAG_UNDECIDED: u8 = 5;
const TAG_CUT: u8 = 6;
const TAG_UNCHANGED: u8 = 7;
/// In place of a receipt: this message is older than those that were dropped, and has not taken effect. An owner of release dea9174 gives it
/// as the answer, so the sender keeps the message.
pub(crate) const STILL_OPEN: CallResult = CallResult::Failure(AskError::not_executed(Cause::Unsupported));

/// What became of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CallResult {
    /// It took effect.
    Success(Bytes),
    /// It failed for good.
    Failure(AskError),
    /// It had no effect, because the entity is elsewhere.
    Elsewhere,
    /// Its owner does not know whether it took effect. The next one will.
    Unknown,
    /// It had no effect, because a transaction holds its entity. Its sender repeats it soon.
    Locked,
    /// It has begun a transaction, which is not decided. Its sender asks again soon.
    Undecided,
    /// It had no effect, because the host has used up the time for its bundle. No receipt has this answer.
    Cut,
    /// It was handled, and has changed nothing. A receipt has `Success` in its place.
    Unchanged(Bytes),
}

impl CallResult {
    /// Whether later messages to its entity may follow. After any other answer, the sender repeats this one first.
    pub(crate) const fn is_final(&self) -> bool {
        matches!(self, Self::Success(_) | Self::Unchanged(_) | Self::Failure(_))
    }

    /// The answer as a receipt stores it, which every release reads.
    pub(crate) fn stored(&self) -> Cow<'_, Self> {
        if let Self::Unchanged(answer) = self {
            Cow::Owned(Self::Success(answer.clone()))
        } else {
            Cow::Borrowed(self)
        }
    }
}

pub(crate) fn put_answer(out: &mut BytesMut, answered: &CallResult) {
    match answered {
        CallResult::Success(answer) => put_value(out, TAG_SUCCESS, answer),
        CallResult::Unchanged(answer) => put_value(out, TAG_UNCHANGED, answer),
        CallResult::Failure(AskError { cause, outcome }) => {
            out.put_slice(&[TAG_FAILURE, cause.code(), outcome_code(*outcome)]);
        }
        CallResult::Elsewhere => out.put_u8(TAG_ELSEWHERE),
        CallResult::Unknown => out.put_u8(TAG_UNKNOWN),
        CallResult::Locked => out.put_u8(TAG_LOCKED),
        CallResult::Undecided => out.put_u8(TAG_UNDECIDED),
        CallResult::Cut => out.put_u8(TAG_CUT),
    }
}

/// The next answer; `None` when there is none.
pub(crate) fn take_answer(answers: &mut Bytes) -> Option<CallResult> {
    match answers.try_get_u8().ok()? {
        TAG_SUCCESS => take_value(answers).map(CallResult::Success),
        TAG_UNCHANGED => take_value(answers).map(CallResult::Unchanged),
        TAG_ELSEWHERE => Some(CallResult::Elsewhere),
        TAG_UNKNOWN => Some(CallResult::Unknown),
        TAG_LOCKED => Some(CallResult::Locked),
        TAG_UNDECIDED => Some(CallResult::Undecided),
        TAG_CUT => Some(CallResult::Cut),
        _ => {
            let cause = Cause::from_code(answers.try_get_u8().ok()?);
            Some(CallResult::Failure(AskError { cause, outcome: outcome_of(answers.try_get_u8().ok()?) }))
        }
    }
}

fn put_value(out: &mut BytesMut, tag: u8, value: &[u8]) {
    out.reserve(5 + value.len());
    out.put_u8(tag);
    out.put_u32(u32::try_from(value.len()).expect("the length of an answer is limited"));
    out.put_slice(value);
}

fn take_value(answers: &mut Bytes) -> Option<Bytes> {
    let length = answers.try_get_u32().ok()? as usize;
    (length <= answers.len()).then(|| answers.split_to(length))
}
