//! The send buffer of a lane: the frames that its writer has not taken, in one open buffer after any sealed ones.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use crate::contract::LinkError;
use crate::framing::length;
use crate::framing::writer::{FrameWriter, Run};
use crate::send::replay_buffer::ReplayBuffer;

/// By how much a frame may be larger than the one before without memory being taken for it alone, in bytes.
const FRAME_SPARE: usize = 64;

/// Frames in their order.
#[derive(Debug, Default)]
pub(crate) struct SendBuffer {
    /// What comes before `open`: frames in pieces, and those that came before them; with how many frames each is.
    sealed: VecDeque<(Run, usize)>,
    sealed_bytes: usize,
    open: FrameWriter,
    /// How many bytes of `open` are whole frames: an `encode` that panicked leaves a part beyond.
    whole: usize,
    /// How many frames those are.
    count: usize,
    /// How many bytes the last frame's length took: the next one's will take as many, or be moved.
    room: usize,
    /// How much of the last frame was copied here, as much of the next one is expected to be.
    usual: usize,
    /// How large the last batch was, which the next one is expected to become.
    taken: usize,
}

impl SendBuffer {
    /// How many bytes there are.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.sealed_bytes + self.whole
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends one frame of at most `frame_max` bytes.
    #[inline]
    pub(crate) fn push(
        &mut self,
        frame_max: usize,
        encode: &mut dyn FnMut(&mut FrameWriter),
    ) -> Result<(), LinkError> {
        self.make_room();
        self.open.begin(self.whole, self.room.max(1));
        encode(&mut self.open);
        let size = self.open.written();
        if size > frame_max {
            self.open.abandon();
            return Err(LinkError::TooLarge { size, limit: frame_max });
        }
        // The limit of frames is below 4 GiB, as `Config::check` demands.
        self.room = length::width(size);
        self.usual = self.open.copied();
        if let Some((before, frame)) = self.open.end(size) {
            self.seal(before, frame);
        } else {
            self.whole = self.open.len();
            self.count += 1;
        }
        Ok(())
    }

    /// Puts a frame in pieces behind those that came before it.
    fn seal(&mut self, before: Bytes, frame: Run) {
        if !before.is_empty() {
            self.sealed_bytes += before.len();
            self.sealed.push_back((before.into(), self.count));
        }
        self.sealed_bytes += frame.len();
        self.sealed.push_back((frame, 1));
        (self.whole, self.count) = (0, 0);
    }

    /// Takes what comes next and how many frames that is, as much of it as `replay` can keep; `None` when that is nothing.
    pub(crate) fn next(&mut self, replay: Option<&ReplayBuffer>) -> Option<(Run, usize)> {
        let Some((run, count)) = self.sealed.front_mut() else {
            let (size, count) = match replay {
                Some(replay) => replay.fitting(self.open.bytes(self.whole), self.count),
                None => (self.whole, self.count),
            };
            if count == 0 {
                return None;
            }
            self.whole -= size;
            self.count -= count;
            self.taken = size;
            return Some((self.open.take(size).into(), count));
        };
        let all = (run.len(), *count);
        let (size, fitting) = match (replay, run.as_one()) {
            (Some(replay), Some(frames)) => replay.fitting(frames, *count),
            (Some(replay), None) if !replay.fits(all.0) => (0, 0),
            (Some(_), None) | (None, _) => all,
        };
        self.sealed_bytes -= size;
        if fitting == *count {
            return self.sealed.pop_front();
        }
        *count -= fitting;
        let frames = run.as_one().filter(|_| fitting > 0)?;
        Some((frames.split_to(size).into(), fitting))
    }

    /// Takes everything, in one piece.
    pub(crate) fn take(&mut self) -> Bytes {
        let size = self.len();
        let open = self.open.take(self.whole);
        (self.sealed_bytes, self.whole, self.count) = (0, 0, 0);
        if self.sealed.is_empty() {
            return open;
        }
        let mut all = BytesMut::with_capacity(size);
        let runs = self.sealed.drain(..).flat_map(|(run, _)| run.pieces());
        runs.chain([open]).for_each(|piece| all.extend_from_slice(&piece));
        all.freeze()
    }

    /// Takes memory for another frame, if there is none, and at once for as many as came last time: memory that grows is copied.
    fn make_room(&mut self) {
        let needed = self.whole + self.usual + FRAME_SPARE;
        if self.open.capacity() >= needed {
            return;
        }
        self.open.grow(needed.max(2 * self.whole).max(self.taken + self.usual));
    }
}
