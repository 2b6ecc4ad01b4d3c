//! The replay buffer of one lane: encoded frames that the peer has not acknowledged, written again after a break.
//!
//! Not a queue of messages: it keeps the batches that were written, and counts frames. Trusts no count of the peer.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use crate::framing::length;
use crate::framing::writer::Run;

/// What is kept of one lane.
#[derive(Debug)]
pub(crate) struct ReplayBuffer {
    kept: VecDeque<RetainedBatch>,
    /// Frames of the session that came before those in `kept`.
    start: u64,
    /// Frames that the peer has said it received.
    received: u64,
    /// Frames that were written to some connection.
    written: u64,
    /// How many of `kept` were written to the connection that is there.
    position: usize,
    bytes: usize,
    limit: usize,
}

/// One batch.
#[derive(Debug)]
struct RetainedBatch {
    /// Frames of the session up to and with this batch.
    end: u64,
    run: Run,
}

/// A count that no honest peer gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{claimed} frames are claimed to be received, between {least} and {most} can be")]
pub(crate) struct InvalidAckCount {
    /// What it says it has received.
    pub(crate) claimed: u64,
    /// What it had received before.
    pub(crate) least: u64,
    /// What it can have received.
    pub(crate) most: u64,
}

impl ReplayBuffer {
    /// Keeps nothing yet; it is full at `limit` bytes.
    pub(crate) fn new(limit: usize) -> Self {
        Self { kept: VecDeque::new(), start: 0, received: 0, written: 0, position: 0, bytes: 0, limit }
    }

    /// How much of these `count` whole frames may be written, in bytes and frames: what fits, and one that is larger than all there is room
    /// for when nothing else is kept.
    pub(crate) fn fitting(&self, frames: &[u8], count: usize) -> (usize, usize) {
        let room = self.limit.saturating_sub(self.bytes);
        if frames.len() <= room {
            return (frames.len(), count);
        }
        let (mut size, mut fitting) = (0, 0);
        while let Ok(Some((header, length))) = length::read(&frames[size..]) {
            let end = size + header + length;
            let is_alone = self.kept.is_empty() && fitting == 0;
            if end > frames.len() || (end > room && !is_alone) {
                break;
            }
            (size, fitting) = (end, fitting + 1);
        }
        (size, fitting)
    }

    /// Whether one frame of so many bytes may be written: when there is room for it, and in any case when nothing else is kept.
    pub(crate) fn fits(&self, size: usize) -> bool {
        self.kept.is_empty() || self.bytes + size <= self.limit
    }

    /// Whether everything was acknowledged.
    pub(crate) fn is_empty(&self) -> bool {
        self.received == self.written
    }

    /// Keeps a batch of `count` whole frames that is about to be written to the connection that is there.
    pub(crate) fn keep(&mut self, run: Run, count: usize) {
        debug_assert_eq!(self.position, self.kept.len(), "what was written before is written again first");
        self.written += count as u64;
        self.bytes += run.len();
        self.kept.push_back(RetainedBatch { end: self.written, run });
        self.position += 1;
    }

    /// The next batch that the connection that is there has not carried yet, and how many frames it holds.
    pub(crate) fn again(&mut self) -> Option<(Run, usize)> {
        let kept = self.kept.get(self.position)?;
        let count = kept.end - self.carried();
        let run = kept.run.clone();
        self.position += 1;
        Some((run, usize::try_from(count).unwrap_or(usize::MAX)))
    }

    /// The peer has received this many frames over the connection that is there and those before.
    pub(crate) fn acknowledge(&mut self, received: u64) -> Result<(), InvalidAckCount> {
        // What the connection has not carried was not received over it, and what came over others was told at its beginning.
        let most = self.carried().max(self.received);
        if received > most {
            return Err(InvalidAckCount { claimed: received, least: self.received, most });
        }
        self.forget(received);
        Ok(())
    }

    /// Another connection is there, over which the peer says what it has received: the rest is to be written again. Gives how many
    /// frames that is.
    pub(crate) fn resume(&mut self, received: u64) -> Result<u64, InvalidAckCount> {
        if received < self.received || received > self.written {
            return Err(InvalidAckCount { claimed: received, least: self.received, most: self.written });
        }
        self.forget(received);
        self.cut();
        self.position = 0;
        Ok(self.written - self.received)
    }

    /// All frames that were written and not acknowledged, as the batches that they were; nothing is kept any longer.
    pub(crate) fn give_back(&mut self) -> Vec<Bytes> {
        self.cut();
        (self.start, self.received, self.bytes, self.position) = (self.written, self.written, 0, 0);
        self.kept.drain(..).map(|kept| kept.run.join()).collect()
    }

    /// Frames of the session that the connection that is there has carried, or that came before.
    fn carried(&self) -> u64 {
        self.position.checked_sub(1).and_then(|last| self.kept.get(last)).map_or(self.start, |kept| kept.end)
    }

    /// Lets the batches go that hold nothing but received frames.
    fn forget(&mut self, received: u64) {
        self.received = self.received.max(received);
        while let Some(kept) = self.kept.front().filter(|kept| kept.end <= self.received) {
            self.start = kept.end;
            self.bytes -= kept.run.len();
            self.position = self.position.saturating_sub(1);
            self.kept.pop_front();
        }
    }

    /// Cuts the received frames off the first batch.
    fn cut(&mut self) {
        // A frame in pieces is received as a whole, and was forgotten then.
        let Some(frames) = self.kept.front_mut().and_then(|first| first.run.as_one()) else { return };
        let before = frames.len();
        for _ in self.start..self.received {
            // Each batch holds whole frames, as `keep` was told.
            let Ok(Some((header, length))) = length::read(frames) else { break };
            frames.advance((header + length).min(frames.len()));
        }
        self.bytes -= before - frames.len();
        self.start = self.received;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::framing::decoder::Frames;

    fn batch(bodies: &[&str]) -> Bytes {
        let frame = |body: &&str| [&[body.len() as u8], body.as_bytes()].concat();
        bodies.iter().flat_map(frame).collect::<Vec<u8>>().into()
    }

    fn written(batches: &[&[&str]]) -> ReplayBuffer {
        let mut replay = ReplayBuffer::new(64);
        for bodies in batches {
            replay.keep(batch(bodies).into(), bodies.len());
        }
        replay
    }

    fn again(replay: &mut ReplayBuffer) -> Vec<Bytes> {
        let mut bodies = Vec::new();
        while let Some((run, count)) = replay.again() {
            let frames: Vec<Bytes> = Frames::new(run.join()).collect();
            assert_eq!(frames.len(), count);
            bodies.extend(frames);
        }
        bodies
    }

    #[test]
    fn writes_again_what_was_not_received_from_within_a_batch_on() {
        for received in 0..=5 {
            let mut replay = written(&[&["a", "bb"], &["", "dddd"], &["e"]]);
            assert_eq!(again(&mut replay), Vec::<Bytes>::new(), "the connection has carried all of it");
            assert_eq!(replay.resume(received), Ok(5 - received));
            assert_eq!(again(&mut replay), ["a", "bb", "", "dddd", "e"][received as usize..]);
            assert_eq!(replay.resume(received), Ok(5 - received), "and once more after another break");
            assert_eq!(again(&mut replay).len() as u64, 5 - received);
            assert_eq!(replay.acknowledge(5), Ok(()));
            assert!(replay.is_empty() && replay.bytes == 0);
        }
    }

    #[test]
    fn room_comes_with_acknowledgement_of_whole_batches() {
        let mut replay = ReplayBuffer::new(8);
        replay.keep(batch(&["123", "456"]).into(), 2);
        let next = batch(&["7"]);
        assert_eq!(replay.fitting(&next, 1), (0, 0));
        assert_eq!(replay.acknowledge(1), Ok(()));
        assert_eq!(replay.fitting(&next, 1), (0, 0), "a batch is kept as a whole");
        assert_eq!(replay.acknowledge(2), Ok(()));
        assert_eq!(replay.fitting(&next, 1), (2, 1));
        assert!(replay.is_empty());
        assert_eq!(replay.acknowledge(1), Ok(()), "an old word says nothing");
        assert!(replay.is_empty());
    }

    #[test]
    fn counts_that_cannot_be_are_refused_and_change_nothing() {
        let mut replay = written(&[&["a"], &["b", "c"]]);
        assert_eq!(replay.acknowledge(4), Err(InvalidAckCount { claimed: 4, least: 0, most: 3 }));
        assert_eq!(
            replay.acknowledge(u64::MAX),
            Err(InvalidAckCount { claimed: u64::MAX, least: 0, most: 3 })
        );
        assert_eq!(replay.acknowledge(2), Ok(()));
        assert_eq!(
            replay.resume(1),
            Err(InvalidAckCount { claimed: 1, least: 2, most: 3 }),
            "it has forgotten"
        );
        assert_eq!(
            replay.resume(4),
            Err(InvalidAckCount { claimed: 4, least: 2, most: 3 }),
            "it was never sent"
        );
        assert_eq!(replay.resume(2), Ok(1));
        let early = replay.acknowledge(3);
        assert_eq!(
            early,
            Err(InvalidAckCount { claimed: 3, least: 2, most: 2 }),
            "this connection has not carried it"
        );
        assert_eq!(again(&mut replay), ["c"]);
        assert_eq!(replay.acknowledge(3), Ok(()));
    }

    #[test]
    fn what_comes_back_is_what_was_not_acknowledged() {
        let mut replay = written(&[&["a", "b"], &["c"]]);
        assert_eq!(replay.acknowledge(1), Ok(()));
        let back: Vec<Bytes> = replay.give_back().into_iter().flat_map(Frames::new).collect();
        assert_eq!(back, ["b", "c"]);
        assert_eq!(replay.give_back(), Vec::<Bytes>::new(), "once");
        assert!(replay.is_empty());
    }

    #[test]
    fn counting_goes_on_near_the_end_of_numbers() {
        let mut replay = ReplayBuffer::new(64);
        let far = u64::MAX - 3;
        (replay.start, replay.received, replay.written) = (far, far, far);
        replay.keep(batch(&["a", "b"]).into(), 2);
        assert_eq!(replay.acknowledge(far + 1), Ok(()));
        assert_eq!(replay.resume(far + 1), Ok(1));
        assert_eq!(again(&mut replay), ["b"]);
        assert!(replay.acknowledge(u64::MAX).is_err());
        assert_eq!(replay.acknowledge(far + 2), Ok(()));
        assert!(replay.is_empty());
    }
}
