//! The open batch of one lane: senders append frames, a writer takes all of them at once.
//!
//! Not a queue of messages: what is appended between two writes leaves in one piece, and there is no timer. It outlives the
//! connection that carries it; what was written and not acknowledged is kept beside it.

use std::mem;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::contract::LinkError;
use crate::framing::writer::{FrameWriter, Run};
use crate::send::buffer::SendBuffer;
use crate::send::replay_buffer::{InvalidAckCount, ReplayBuffer};

/// How much may be held back, in bytes: the writer is better at more, while others go on.
const HELD_MAX: usize = 32 << 10;

/// Frames on their way to the writer of one lane.
pub(crate) struct Batch {
    state: Mutex<State>,
    /// Told when there is something to write, and when the lane closes or changes its connection: for the one writer.
    pub(crate) wake: Notify,
    room: Notify,
    limit: usize,
}

struct State {
    unsent: SendBuffer,
    /// Bytes that the writer took and has not written yet.
    leaving: usize,
    phase: BatchPhase,
    /// Whether nobody has woken the writer for `open` yet: whoever holds it back will.
    held: bool,
    /// Whether somebody sees to it that nothing is held back for long.
    watched: bool,
    /// Whether some of `open` was left behind until what was written before is acknowledged.
    waits: bool,
    /// What was written and not acknowledged; `None` for a lane that is never written again.
    replay: Option<ReplayBuffer>,
    /// The connection that carries the lane, if there is one.
    carrier: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchPhase {
    Open,
    /// Takes nothing more, writes what it has.
    Draining,
    Closed,
}

/// What became of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pushed {
    /// It leaves with those before it.
    Joined,
    /// The batch was empty, and its writer was woken.
    Woke,
    /// The batch was empty, and waits for [`Batch::release`]; and whether it is new that something is held back in this lane.
    Held(bool),
}

/// What the writer finds.
pub(crate) enum Taken {
    /// Whole frames to write, and how many they are; say [`Batch::written`] afterwards.
    Frames(Run, usize),
    /// Nothing to write yet.
    Nothing,
    /// Nothing to write, and nothing will come.
    End,
}

impl Batch {
    /// An empty lane that is full at `limit` bytes, and keeps at most `replayed` bytes, or one frame, to write them again, if at all.
    pub(crate) fn new(limit: usize, replayed: Option<usize>) -> Self {
        let state = State {
            unsent: SendBuffer::default(),
            leaving: 0,
            phase: BatchPhase::Open,
            held: false,
            watched: false,
            waits: false,
            replay: replayed.map(ReplayBuffer::new),
            carrier: None,
        };
        Self { state: Mutex::new(state), wake: Notify::new(), room: Notify::new(), limit }
    }

    /// Appends one frame of at most `frame_max` bytes, and wakes the writer unless the frame may be held back.
    pub(crate) fn push(
        &self,
        frame_max: usize,
        hold: bool,
        encode: &mut dyn FnMut(&mut FrameWriter),
    ) -> Result<Pushed, LinkError> {
        let mut state = self.lock();
        state.check()?;
        if state.unsent.len() + state.leaving >= self.limit {
            return Err(LinkError::Full);
        }
        let first = state.unsent.is_empty();
        state.unsent.push(frame_max, encode)?;
        let was_held = state.held;
        state.held = hold && (first || was_held) && state.unsent.len() <= HELD_MAX;
        let pushed = match (first, state.held) {
            (true, true) => Pushed::Held(!mem::replace(&mut state.watched, true)),
            (true, false) => Pushed::Woke,
            (false, _) => Pushed::Joined,
        };
        let owed = (first || was_held) && !state.held;
        drop(state);
        if owed {
            self.wake.notify_one();
        }
        Ok(pushed)
    }

    /// Holds nothing back any longer; gives how many bytes that were, for whose writer nobody has been woken yet.
    pub(crate) fn release(&self) -> Option<usize> {
        let mut state = self.lock();
        mem::take(&mut state.held).then_some(state.unsent.len())
    }

    /// The same, from who watches that nothing is held back for long; wakes the writer.
    pub(crate) fn let_go(&self) {
        let mut state = self.lock();
        state.watched = false;
        let held = mem::take(&mut state.held);
        drop(state);
        if held {
            self.wake.notify_one();
        }
    }

    /// Takes, for the connection with this number, what has to be written again, else all whole frames.
    pub(crate) fn take(&self, carrier: u64) -> Taken {
        let mut state = self.lock();
        if state.carrier != Some(carrier) || state.phase == BatchPhase::Closed {
            drop(state);
            // The wake was meant for the writer of the connection that is there.
            self.wake.notify_one();
            return Taken::End;
        }
        let state = &mut *state;
        if let Some((run, count)) = state.replay.as_mut().and_then(ReplayBuffer::again) {
            state.leaving += run.len();
            return Taken::Frames(run, count);
        }
        if state.unsent.is_empty() {
            return if state.phase == BatchPhase::Open { Taken::Nothing } else { Taken::End };
        }
        state.held = false;
        let next = state.unsent.next(state.replay.as_ref());
        state.waits = next.is_none();
        let Some((run, count)) = next else { return Taken::Nothing };
        state.leaving += run.len();
        if let Some(replay) = &mut state.replay {
            replay.keep(run.clone(), count);
        }
        Taken::Frames(run, count)
    }

    /// Says that bytes taken before for this connection have left.
    pub(crate) fn written(&self, carrier: u64, bytes: usize) {
        let mut state = self.lock();
        if state.carrier != Some(carrier) {
            return;
        }
        let before = state.unsent.len() + state.leaving;
        state.leaving -= bytes.min(state.leaving);
        let after = state.unsent.len() + state.leaving;
        drop(state);
        // Not before there is room for many. Also when it runs empty: `drained` waits for that.
        let half = self.limit.div_ceil(2);
        if (before >= half && after < half) || after == 0 {
            self.room.notify_waiters();
        }
    }

    /// The peer has received this many frames of the lane.
    pub(crate) fn acknowledge(&self, received: u64) -> Result<(), InvalidAckCount> {
        let mut state = self.lock();
        let Some(replay) = &mut state.replay else { return Ok(()) };
        replay.acknowledge(received)?;
        let empty = replay.is_empty();
        let writable = mem::take(&mut state.waits);
        drop(state);
        if writable {
            self.wake.notify_one();
        }
        if empty {
            self.room.notify_waiters();
        }
        Ok(())
    }

    /// A connection carries the lane from here on; the peer has received so many frames. Gives how many are written again.
    pub(crate) fn attach(&self, carrier: u64, received: u64) -> Result<u64, InvalidAckCount> {
        let mut state = self.lock();
        let again = state.replay.as_mut().map_or(Ok(0), |replay| replay.resume(received))?;
        state.carrier = Some(carrier);
        state.leaving = 0;
        drop(state);
        self.wake.notify_one();
        self.room.notify_waiters();
        Ok(again)
    }

    /// A connection carries the lane no longer, if it did.
    pub(crate) fn detach(&self, carrier: u64) {
        let mut state = self.lock();
        if state.carrier != Some(carrier) {
            return;
        }
        state.carrier = None;
        state.leaving = 0;
        if state.replay.is_none() {
            state.clear();
        }
        drop(state);
        self.wake.notify_one();
        self.room.notify_waiters();
    }

    /// Everything that the peer is not known to have received: batches that were written, and frames that never were.
    pub(crate) fn give_back(&self) -> (Vec<Bytes>, Bytes) {
        let mut state = self.lock();
        let written = state.replay.as_mut().map(ReplayBuffer::give_back).unwrap_or_default();
        let unsent = state.unsent.take();
        state.clear();
        (written, unsent)
    }

    /// Completes when there is room, or the lane is closed.
    pub(crate) async fn ready(&self) -> Result<(), LinkError> {
        self.until(|state, limit| match state.check() {
            Ok(()) if state.unsent.len() + state.leaving < limit => Some(Ok(())),
            Ok(()) => None,
            Err(error) => Some(Err(error)),
        })
        .await
    }

    /// Completes when the peer has all there was, or the lane is closed.
    pub(crate) async fn drained(&self) {
        self.until(|state, _| {
            let acknowledged = state.replay.as_ref().is_none_or(ReplayBuffer::is_empty);
            let empty = state.unsent.len() + state.leaving == 0 && acknowledged;
            (state.phase == BatchPhase::Closed || empty).then_some(())
        })
        .await;
    }

    /// Bytes that have not left.
    pub(crate) fn queued(&self) -> usize {
        let state = self.lock();
        if state.phase == BatchPhase::Closed { 0 } else { state.unsent.len() + state.leaving }
    }

    /// Bytes that the writer took and that have not left.
    pub(crate) fn leaving(&self) -> usize {
        self.lock().leaving
    }

    /// Takes no more frames; those it has still leave.
    pub(crate) fn drain(&self) {
        self.enter(BatchPhase::Draining);
    }

    /// Takes no more frames and writes no more; those it has are there to be given back.
    pub(crate) fn close(&self) {
        self.enter(BatchPhase::Closed);
    }

    fn enter(&self, phase: BatchPhase) {
        let mut state = self.lock();
        if state.phase == BatchPhase::Closed {
            return;
        }
        state.phase = phase;
        drop(state);
        self.wake.notify_one();
        self.room.notify_waiters();
    }

    async fn until<T>(&self, done: impl Fn(&State, usize) -> Option<T>) -> T {
        loop {
            let told = self.room.notified();
            tokio::pin!(told);
            // Registered before the look, so that a change between look and wait is not missed.
            told.as_mut().enable();
            if let Some(value) = done(&self.lock(), self.limit) {
                return value;
            }
            told.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // A panic in `encode` leaves bytes beyond `whole`, which the next `push` cuts off.
        self.state.lock()
    }
}

impl State {
    /// Whether the lane takes frames at all.
    fn check(&self) -> Result<(), LinkError> {
        let carried = self.replay.is_some() || self.carrier.is_some();
        if self.phase == BatchPhase::Open && carried { Ok(()) } else { Err(LinkError::Closed) }
    }

    fn clear(&mut self) {
        (self.unsent, self.held) = (SendBuffer::default(), false);
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use futures_util::FutureExt;

    use super::*;
    use crate::framing::decoder::Frames;

    fn push(batch: &Batch, body: &[u8]) -> Result<Pushed, LinkError> {
        batch.push(16, false, &mut |out| out.extend_from_slice(body))
    }

    /// A lane that the first connection carries.
    fn carried(limit: usize, replayed: Option<usize>) -> Batch {
        let batch = Batch::new(limit, replayed);
        assert_eq!(batch.attach(1, 0), Ok(0));
        batch
    }

    fn take(batch: &Batch) -> Vec<Bytes> {
        take_for(batch, 1)
    }

    fn take_for(batch: &Batch, carrier: u64) -> Vec<Bytes> {
        match batch.take(carrier) {
            Taken::Frames(run, count) => {
                let frames: Vec<_> = Frames::new(run.join()).collect();
                assert_eq!(frames.len(), count);
                frames
            }
            Taken::Nothing | Taken::End => Vec::new(),
        }
    }

    #[test]
    fn takes_all_frames_at_once_and_wakes_once() {
        let batch = carried(64, Some(1 << 10));
        assert_eq!(push(&batch, b"one"), Ok(Pushed::Woke));
        assert_eq!(push(&batch, b""), Ok(Pushed::Joined));
        assert_eq!(push(&batch, b"three"), Ok(Pushed::Joined));
        assert_eq!(take(&batch), ["one", "", "three"]);
        assert_eq!(push(&batch, b"four"), Ok(Pushed::Woke));
    }

    #[tokio::test]
    async fn what_is_held_back_wakes_the_writer_when_it_is_let_go() {
        let batch = carried(1 << 20, None);
        batch.wake.notified().await;
        let hold = |size| batch.push(1 << 20, true, &mut |out| out.buffer().put_bytes(7, size));
        let woken = || batch.wake.notified().now_or_never().is_some();
        assert_eq!(hold(3), Ok(Pushed::Held(true)));
        assert_eq!(hold(3), Ok(Pushed::Joined));
        assert!(!woken());
        assert_eq!(
            (batch.release(), batch.release()),
            (Some(8), None),
            "whoever releases it wakes the writer"
        );
        assert_eq!(push(&batch, b""), Ok(Pushed::Joined));
        assert!(!woken(), "that is for whoever released it");
        assert_eq!(take(&batch).len(), 3);
        assert_eq!(hold(3), Ok(Pushed::Held(false)), "it is watched since before");
        batch.let_go();
        assert!(woken());
        take(&batch);
        assert_eq!((hold(3), push(&batch, b"now")), (Ok(Pushed::Held(true)), Ok(Pushed::Joined)));
        assert!(woken(), "what is not held back takes the others along");
        take(&batch);
        assert_eq!((hold(3), hold(HELD_MAX)), (Ok(Pushed::Held(false)), Ok(Pushed::Joined)));
        assert!(woken(), "so much is not held back");
    }

    /// A frame with two large pieces.
    fn push_pieces(batch: &Batch, head: &'static [u8]) -> Result<Pushed, LinkError> {
        batch.push(1 << 10, false, &mut |out| {
            out.extend_from_slice(head);
            out.append(Bytes::from_static(&[1; 200]));
            out.append(Bytes::from_static(&[2; 2]));
            out.extend_from_slice(b"end");
        })
    }

    fn in_pieces(head: &[u8]) -> Bytes {
        [head, &[1; 200], &[2; 2], b"end"].concat().into()
    }

    #[test]
    fn frames_in_pieces_keep_their_place_and_are_not_copied() {
        let batch = carried(1 << 12, Some(1 << 12));
        assert_eq!(push(&batch, b"before"), Ok(Pushed::Woke));
        assert_eq!(push_pieces(&batch, b"head"), Ok(Pushed::Joined));
        assert_eq!(push_pieces(&batch, b""), Ok(Pushed::Joined));
        assert_eq!(push(&batch, b"after"), Ok(Pushed::Joined));
        assert_eq!(batch.queued(), 7 + (2 + 4 + 205) + (2 + 205) + 6 + 1, "with room for a longer length");
        assert_eq!(take(&batch), ["before"]);
        let Taken::Frames(run, 1) = batch.take(1) else { panic!("a frame") };
        assert_eq!(run.clone().pieces().map(|piece| piece.len()).collect::<Vec<_>>(), [6, 200, 2, 3]);
        assert_eq!(Frames::new(run.join()).collect::<Vec<_>>(), [in_pieces(b"head")]);
        assert_eq!([take(&batch), take(&batch)], [vec![in_pieces(b"")], vec![Bytes::from("after")]]);
        batch.detach(1);
        assert_eq!(batch.attach(2, 1), Ok(3), "they are written again as they were");
        assert_eq!([take_for(&batch, 2), take_for(&batch, 2)], [[in_pieces(b"head")], [in_pieces(b"")]]);
        assert_eq!(take_for(&batch, 2), ["after"]);
    }

    #[test]
    fn frames_in_pieces_come_back_whole_and_in_order() {
        let batch = carried(1 << 12, Some(300));
        push_pieces(&batch, b"kept").expect("room");
        push(&batch, b"small").expect("room");
        push_pieces(&batch, b"waits").expect("room");
        push(&batch, b"last").expect("room");
        assert_eq!([take(&batch), take(&batch)], [vec![in_pieces(b"kept")], vec![Bytes::from("small")]]);
        assert!(matches!(batch.take(1), Taken::Nothing), "no more can be kept");
        batch.close();
        let (written, unsent) = batch.give_back();
        let written: Vec<Bytes> = written.into_iter().flat_map(Frames::new).collect();
        assert_eq!(written, [in_pieces(b"kept"), Bytes::from("small")]);
        assert_eq!(Frames::new(unsent).collect::<Vec<_>>(), [in_pieces(b"waits"), Bytes::from("last")]);
        assert_eq!(batch.queued(), 0);
    }

    #[test]
    fn of_a_frame_in_pieces_that_is_refused_or_panics_nothing_stays() {
        let batch = carried(64, Some(1 << 10));
        let piece = Bytes::from_static(&[1; 16]);
        let refused = batch.push(16, false, &mut |out| {
            out.extend_from_slice(b"7");
            out.append(piece.clone());
        });
        assert_eq!(refused, Err(LinkError::TooLarge { size: 17, limit: 16 }));
        let panicked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            batch.push(16, false, &mut |out| {
                out.append(piece.clone());
                panic!("as an encoder might");
            })
        }));
        assert!(panicked.is_err());
        assert_eq!(push(&batch, b"after"), Ok(Pushed::Woke));
        assert_eq!(take(&batch), ["after"]);
    }

    #[test]
    fn counts_what_is_leaving_against_the_limit() {
        let batch = carried(7, Some(1 << 10));
        assert_eq!(push(&batch, b"123456"), Ok(Pushed::Woke));
        assert_eq!(push(&batch, b""), Err(LinkError::Full));
        assert_eq!(take(&batch).len(), 1);
        assert_eq!(push(&batch, b""), Err(LinkError::Full));
        batch.written(1, 7);
        assert_eq!(push(&batch, b""), Ok(Pushed::Woke));
    }

    #[test]
    fn leaves_no_trace_of_a_frame_that_is_too_large() {
        let batch = carried(64, Some(1 << 10));
        assert_eq!(push(&batch, &[1; 17]), Err(LinkError::TooLarge { size: 17, limit: 16 }));
        assert_eq!(batch.queued(), 0);
        assert_eq!(push(&batch, &[1; 16]), Ok(Pushed::Woke));
        assert_eq!(take(&batch), [[1u8; 16].as_slice()]);
    }

    #[test]
    fn cuts_off_what_a_panic_left() {
        let batch = carried(64, Some(1 << 10));
        assert_eq!(push(&batch, b"whole"), Ok(Pushed::Woke));
        let panicked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            batch.push(16, false, &mut |out| {
                out.extend_from_slice(b"half");
                panic!("as an encoder might");
            })
        }));
        assert!(panicked.is_err());
        assert_eq!(push(&batch, b"after"), Ok(Pushed::Joined));
        assert_eq!(take(&batch), ["whole", "after"]);
    }

    #[test]
    fn draining_writes_the_rest_and_ends() {
        let batch = carried(64, Some(1 << 10));
        assert_eq!(push(&batch, b"rest"), Ok(Pushed::Woke));
        batch.drain();
        assert_eq!(push(&batch, b"late"), Err(LinkError::Closed));
        assert_eq!(take(&batch), ["rest"]);
        assert!(matches!(batch.take(1), Taken::End));
    }

    #[test]
    fn a_break_writes_again_what_was_not_received_and_then_the_rest() {
        let batch = carried(64, Some(1 << 10));
        for body in [b"a", b"b"] {
            assert_eq!(push(&batch, body), Ok(Pushed::Woke));
            assert_eq!(take(&batch), [&body[..]]);
        }
        batch.detach(1);
        assert_eq!(push(&batch, b"c"), Ok(Pushed::Woke), "it waits for a connection");
        assert!(matches!(batch.take(1), Taken::End), "the writer of the connection that broke takes nothing");
        assert_eq!(batch.attach(2, 1), Ok(1));
        assert!(matches!(batch.take(1), Taken::End));
        assert_eq!([take_for(&batch, 2), take_for(&batch, 2)], [["b"], ["c"]]);
        assert_eq!(batch.acknowledge(3), Ok(()));
        assert_eq!(batch.give_back(), (Vec::new(), Bytes::new()));
    }

    #[test]
    fn nothing_is_written_beyond_what_can_be_kept() {
        let batch = carried(64, Some(5));
        assert_eq!(push(&batch, b"1234"), Ok(Pushed::Woke));
        assert_eq!(take(&batch), ["1234"]);
        assert_eq!(push(&batch, b"5"), Ok(Pushed::Woke));
        assert!(matches!(batch.take(1), Taken::Nothing));
        assert_eq!(batch.acknowledge(2).map_err(|wrong| wrong.claimed), Err(2));
        assert_eq!(batch.acknowledge(1), Ok(()));
        assert_eq!(take(&batch), ["5"]);
    }

    #[tokio::test]
    async fn of_many_frames_only_those_are_written_that_can_be_kept() {
        let batch = carried(1 << 10, Some(5));
        for body in [b"1", b"2", b"3", b"4", b"5"] {
            push(&batch, body).expect("room");
        }
        assert_eq!(take(&batch), ["1", "2"]);
        assert_eq!(batch.queued(), 10, "four bytes on their way, and six that wait");
        batch.wake.notified().await;
        assert!(matches!(batch.take(1), Taken::Nothing));
        assert_eq!(batch.acknowledge(2), Ok(()));
        assert!(batch.wake.notified().now_or_never().is_some(), "there is room for more");
        assert_eq!(take(&batch), ["3", "4"]);
        batch.close();
        let (written, unsent) = batch.give_back();
        assert_eq!(written.into_iter().flat_map(Frames::new).collect::<Vec<_>>(), ["3", "4"]);
        assert_eq!(Frames::new(unsent).collect::<Vec<_>>(), ["5"]);
        let batch = carried(1 << 10, Some(5));
        push(&batch, b"larger than all").expect("room");
        assert_eq!(take(&batch), ["larger than all"], "or it would never leave");
    }

    #[test]
    fn what_was_never_written_comes_back_apart() {
        let batch = carried(64, Some(1 << 10));
        assert_eq!(push(&batch, b"sent"), Ok(Pushed::Woke));
        assert_eq!(take(&batch), ["sent"]);
        assert_eq!(push(&batch, b"kept"), Ok(Pushed::Woke));
        batch.close();
        assert_eq!(push(&batch, b"late"), Err(LinkError::Closed));
        let (written, unsent) = batch.give_back();
        let written: Vec<Bytes> = written.into_iter().flat_map(Frames::new).collect();
        assert_eq!(
            (written, Frames::new(unsent).collect()),
            (vec!["sent".into()], vec![Bytes::from("kept")])
        );
    }

    #[test]
    fn a_fleeting_lane_lives_as_long_as_its_connection() {
        let batch = Batch::new(64, None);
        assert_eq!(push(&batch, b"early"), Err(LinkError::Closed));
        assert_eq!(batch.attach(1, 0), Ok(0));
        assert_eq!(push(&batch, b"stale"), Ok(Pushed::Woke));
        batch.detach(1);
        assert_eq!(batch.attach(2, 0), Ok(0));
        assert_eq!(push(&batch, b"fresh"), Ok(Pushed::Woke));
        assert_eq!(take_for(&batch, 2), ["fresh"]);
        assert!(matches!(batch.take(2), Taken::Nothing));
    }
}
