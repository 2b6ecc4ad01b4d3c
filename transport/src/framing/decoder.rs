//! Cuts the bytes of one lane into whole frames; the claimed length is checked before memory is taken for it.
//!
//! Knows no stream: whoever reads the lane hands over what arrived.

use std::mem;

use bytes::{Buf, Bytes, BytesMut};

use crate::framing::length;

/// So many bytes in one read are a sign of more.
const LARGE_READ_BYTES: usize = 64 << 10;

/// A frame of more bytes that does not come with one read has memory of its own.
const LARGE: usize = 128 << 10;

/// Complete frames of one lane, as one piece of memory: each frame is a little-endian `u32` length and that many bytes.
#[derive(Clone, Debug)]
pub struct Frames {
    bytes: Bytes,
}

impl Frames {
    /// Frames from bytes that hold whole frames and nothing else.
    #[must_use]
    pub fn new(bytes: Bytes) -> Self {
        Self { bytes }
    }

    /// The bytes of all frames with their lengths.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether there is no frame left.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The piece of memory.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The body of the frame that begins `start` bytes from here, and where the next one begins; `None` at the end. Nothing is counted for it, as
    /// for each frame that the iterator gives.
    #[inline]
    #[must_use]
    pub fn at(&self, start: usize) -> Option<(&[u8], usize)> {
        let (header, length) = length::read(self.bytes.get(start..)?).ok()??;
        let end = start + header + length;
        Some((self.bytes.get(start + header..end)?, end))
    }

    /// Cuts off the frames that end at `end`, which is where one begins.
    ///
    /// # Panics
    /// When there are fewer bytes.
    #[must_use]
    pub fn split_to(&mut self, end: usize) -> Self {
        Self { bytes: self.bytes.split_to(end) }
    }
}

impl Iterator for Frames {
    type Item = Bytes;

    /// The next frame's body, as a slice of the one piece.
    fn next(&mut self) -> Option<Bytes> {
        let (header, length) = length::read(&self.bytes).ok()??;
        let mut frame = self.bytes.split_to((header + length).min(self.bytes.len()));
        frame.advance(header);
        Some(frame)
    }
}

/// Collects the bytes of one lane until they are whole frames.
pub(crate) struct FrameDecoder {
    buffer: BytesMut,
    /// How many bytes the frame takes for which `buffer` is; 0 when it is for all that come.
    own: usize,
    frame_max: usize,
}

/// A frame that claims more bytes than the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Oversized {
    /// What it claims, in bytes.
    pub(crate) claimed: usize,
}

impl FrameDecoder {
    /// For frames of at most `frame_max` bytes.
    pub(crate) fn new(frame_max: usize) -> Self {
        Self { buffer: BytesMut::new(), own: 0, frame_max }
    }

    /// Adds the bytes that one read brought, and gives all frames that are whole with them, and how many they are: large ones in memory of
    /// their own, which small ones that came with them would keep.
    pub(crate) fn feed(
        &mut self,
        chunks: &[Bytes],
        mut give: impl FnMut(Frames, usize),
    ) -> Result<(), Oversized> {
        let mut from = (0, 0);
        if self.own > 0 {
            let Some(rest) = self.fill(chunks) else { return Ok(()) };
            self.own = 0;
            give(Frames::new(mem::take(&mut self.buffer).freeze()), 1);
            from = rest;
        }
        let rest = || {
            let parts = chunks[from.0..].iter().enumerate();
            parts.map(|(place, chunk)| if place == 0 { &chunk[from.1..] } else { &chunk[..] })
        };
        self.make_room(rest().map(<[u8]>::len).sum());
        rest().for_each(|part| self.buffer.extend_from_slice(part));
        let (mut at, mut count, mut own) = (0, 0, 0);
        let claims_too_much = |_| Oversized { claimed: u32::MAX as usize };
        while let Some((header, length)) = length::read(&self.buffer[at..]).map_err(claims_too_much)? {
            if length > self.frame_max {
                return Err(Oversized { claimed: length });
            }
            let end = at + header + length;
            if self.buffer.len() < end {
                own = if length > LARGE { end - at } else { 0 };
                break;
            }
            at = end;
            count += 1;
        }
        let whole = self.buffer.split_to(at);
        if own > 0 {
            self.own = own;
            self.grow(own);
        }
        if count > 0 {
            give(Frames::new(whole.freeze()), count);
        }
        Ok(())
    }

    /// Adds what belongs to the frame that has the buffer for itself. Gives, once that is whole, the chunk and the place in it where the next
    /// frame begins.
    fn fill(&mut self, chunks: &[Bytes]) -> Option<(usize, usize)> {
        for (place, chunk) in chunks.iter().enumerate() {
            let part = chunk.len().min(self.own - self.buffer.len());
            self.buffer.extend_from_slice(&chunk[..part]);
            if self.buffer.len() == self.own {
                return Some((place, part));
            }
        }
        None
    }

    /// Takes memory for what came at once, and where much comes for what will follow: whatever grows, or begins within a frame, is copied.
    /// What comes byte by byte is copied as often as a vector that grows would, not once a byte.
    fn make_room(&mut self, size: usize) {
        if self.buffer.capacity() - self.buffer.len() < size {
            let more = if size >= LARGE_READ_BYTES { 2 * size } else { size };
            self.grow(self.buffer.len() + more.max(self.buffer.len()));
        }
    }

    /// Moves what there is to memory for `capacity` bytes.
    fn grow(&mut self, capacity: usize) {
        let mut larger = BytesMut::with_capacity(capacity);
        larger.extend_from_slice(&self.buffer);
        self.buffer = larger;
    }

    /// Whether a part of a frame is waiting for the rest.
    pub(crate) fn is_midway(&self) -> bool {
        !self.buffer.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(body: &[u8]) -> Vec<u8> {
        let mut bytes = vec![body.len() as u8];
        bytes.extend_from_slice(body);
        bytes
    }

    /// What one read brings, as the pieces of memory in which it comes.
    fn feed(decoder: &mut FrameDecoder, part: &[u8]) -> Result<Vec<Vec<Bytes>>, Oversized> {
        let mut pieces = Vec::new();
        decoder.feed(&[Bytes::copy_from_slice(part)], |frames, count| {
            pieces.push(frames.collect::<Vec<_>>());
            assert_eq!(pieces.last().map(Vec::len), Some(count));
        })?;
        Ok(pieces)
    }

    #[test]
    fn cuts_at_every_boundary() {
        let stream: Vec<u8> = [&b"one"[..], b"", b"three"].iter().flat_map(|body| frame(body)).collect();
        for cut in 0..=stream.len() {
            let mut decoder = FrameDecoder::new(5);
            let mut bodies = Vec::new();
            for part in [&stream[..cut], &stream[cut..]] {
                bodies.extend(feed(&mut decoder, part).expect("all frames are small").concat());
            }
            assert_eq!(bodies, ["one", "", "three"], "cut at {cut}");
            assert!(!decoder.is_midway());
        }
    }

    #[test]
    fn what_comes_with_a_large_frame_does_not_keep_its_memory() {
        let mut large = BytesMut::zeroed(3);
        large.resize(3 + 2 * LARGE, 7);
        length::write(&mut large, 0, 3, 2 * LARGE);
        let stream =
            [frame(b"before"), large.to_vec(), frame(b"after"), large.to_vec(), frame(b"last")].concat();
        let sizes = |pieces: &[Vec<Bytes>]| -> Vec<Vec<usize>> {
            pieces.iter().map(|piece| piece.iter().map(Bytes::len).collect()).collect()
        };
        for step in [1 << 10, 100_000] {
            let mut decoder = FrameDecoder::new(2 * LARGE);
            let pieces = stream.chunks(step).map(|part| feed(&mut decoder, part).expect("within the limit"));
            let pieces = pieces.collect::<Vec<_>>().concat();
            assert_eq!(
                sizes(&pieces),
                [vec![6], vec![2 * LARGE], vec![5], vec![2 * LARGE], vec![4]],
                "{step}"
            );
            assert!(!decoder.is_midway());
        }
        let mut decoder = FrameDecoder::new(2 * LARGE);
        let pieces = feed(&mut decoder, &stream).expect("within the limit");
        assert_eq!(pieces.len(), 1, "one read is one piece of memory, and not much larger than itself");
    }

    #[test]
    fn refuses_a_claim_before_taking_memory() {
        let mut decoder = FrameDecoder::new(5);
        let refused = feed(&mut decoder, &[255, 255, 255, 255, 15]);
        assert_eq!(refused, Err(Oversized { claimed: 0xFFFF_FFFF }));
        assert!(decoder.buffer.capacity() < 1024);
    }

    #[test]
    fn waits_for_the_rest() {
        let mut decoder = FrameDecoder::new(5);
        assert_eq!(feed(&mut decoder, &[5, 1]), Ok(Vec::new()));
        assert!(decoder.is_midway());
    }
}
