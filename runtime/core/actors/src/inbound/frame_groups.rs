//! Cuts what one read brought into rows of messages for the same actor, and single frames of every other kind.
//!
//! Reads headers, each once; what they mean is the demultiplexer's business.

use bytes::Bytes;
use synod_transport::Frames;
use synod_wire::{EnvelopeError, FrameRow, Head, Load};

/// A header and its length, or what is wrong with it.
pub(super) type Peeked = Result<(Head, usize), EnvelopeError>;

/// What stands together.
pub(super) enum FrameGroup {
    /// Tells and asks for one actor.
    Messages(u64, FrameRow),
    /// A frame that is neither.
    Other(Peeked, Bytes),
}

/// The pieces of some frames, in their order.
pub(super) struct FrameGroups {
    rest: Frames,
    /// What the first frame of the rest was seen to be.
    first: Option<PeekedFrame>,
}

struct PeekedFrame {
    peeked: Peeked,
    size: usize,
    /// Where the next frame begins.
    end: usize,
}

impl FrameGroups {
    pub(super) fn of(frames: Frames) -> Self {
        Self { rest: frames, first: None }
    }

    fn see(&self, start: usize) -> Option<PeekedFrame> {
        let (frame, end) = self.rest.at(start)?;
        Some(PeekedFrame { peeked: Head::peek(frame), size: frame.len(), end })
    }
}

impl Iterator for FrameGroups {
    type Item = FrameGroup;

    fn next(&mut self) -> Option<FrameGroup> {
        let first = self.first.take().or_else(|| self.see(0))?;
        let Some(target) = first.target() else {
            return Some(FrameGroup::Other(first.peeked, self.rest.next()?));
        };
        let (mut end, mut bytes, mut load) = (first.end, first.size, Load::of(first.size));
        while let Some(next) = self.see(end) {
            if next.target() != Some(target) {
                self.first = Some(PeekedFrame { end: next.end - end, ..next });
                break;
            }
            end = next.end;
            bytes += next.size;
            load += Load::of(next.size);
        }
        let row = match load.messages {
            1 => FrameRow::One(self.rest.next()?),
            _ => FrameRow::many(self.rest.split_to(end), load, bytes),
        };
        Some(FrameGroup::Messages(target, row))
    }
}

impl PeekedFrame {
    fn target(&self) -> Option<u64> {
        match &self.peeked {
            Ok((Head::Tell(call) | Head::Ask(_, call), _)) => Some(call.target),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use synod_wire::Call;

    use super::*;

    fn frame(head: &Head) -> Vec<u8> {
        let mut body = BytesMut::new();
        head.write(&mut body);
        [&[body.len() as u8], &body[..]].concat()
    }

    fn tell(target: u64) -> Vec<u8> {
        frame(&Head::Tell(Call { target: target << 32 | 1, ..Call::default() }))
    }

    #[test]
    fn what_is_for_one_actor_and_stands_together_stays_together() {
        let ask = frame(&Head::Ask(1, Call { target: 2 << 32 | 1, ..Call::default() }));
        let lane = [tell(1), tell(1), tell(2), ask, frame(&Head::Announce), vec![0], vec![1, 99], tell(2)];
        let pieces = FrameGroups::of(Frames::new(lane.concat().into())).map(|piece| match piece {
            FrameGroup::Messages(target, row) => (target >> 32, row.frames().count()),
            FrameGroup::Other(peeked, frame) => {
                (0, if peeked.is_ok() { frame.len() } else { 100 + frame.len() })
            }
        });
        assert_eq!(pieces.collect::<Vec<_>>(), [(1, 2), (2, 2), (0, 1), (0, 100), (0, 101), (2, 1)]);
    }
}
