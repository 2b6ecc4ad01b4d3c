//! Encodes frames. The result is bytes in one piece, or one frame with large pieces that were never copied.

use bytes::{BufMut, Bytes, BytesMut};

use crate::framing::length;

/// Takes the body of one frame: bytes are appended, large pieces stand between them without a copy.
#[derive(Debug, Default)]
pub struct FrameWriter {
    buffer: BytesMut,
    pieces: Vec<Piece>,
    /// Where the frame begins, and the bytes that are left for its length.
    start: usize,
    room: usize,
}

/// Stands before the byte at `at` of the buffer.
#[derive(Debug)]
struct Piece {
    at: usize,
    bytes: Bytes,
}

/// Whole frames as they lie in memory: in one piece, or one frame in several.
#[derive(Clone, Debug, Default)]
pub(crate) struct Run {
    first: Bytes,
    rest: Vec<Bytes>,
}

impl FrameWriter {
    /// The bytes that were written of the frame, with its pieces.
    #[must_use]
    pub fn written(&self) -> usize {
        let pieces: usize = self.pieces.iter().map(|piece| piece.bytes.len()).sum();
        self.copied() + pieces
    }

    /// Where bytes are appended. What was there before has to stay as it is.
    #[inline]
    pub fn buffer(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Appends a copy of these bytes.
    #[inline]
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Appends these bytes without a copy: worth it from some tens of kilobytes on.
    pub fn append(&mut self, bytes: Bytes) {
        self.pieces.push(Piece { at: self.buffer.len(), bytes });
    }

    /// Takes back everything that was written of the frame.
    pub fn clear(&mut self) {
        self.buffer.truncate(self.start + self.room);
        self.pieces.clear();
    }

    /// Begins a frame behind the first `start` bytes, with `room` for its length. What an encoder that panicked left there goes.
    #[inline]
    pub(crate) fn begin(&mut self, start: usize, room: usize) {
        self.buffer.truncate(start);
        if !self.pieces.is_empty() {
            self.pieces.clear();
        }
        self.buffer.put_bytes(0, room);
        (self.start, self.room) = (start, room);
    }

    /// Gives up the frame.
    pub(crate) fn abandon(&mut self) {
        self.buffer.truncate(self.start);
        self.pieces.clear();
    }

    /// How many bytes of the frame stand in the buffer.
    #[inline]
    pub(crate) fn copied(&self) -> usize {
        self.buffer.len() - self.start - self.room
    }

    /// Writes the length before the frame, of `size` bytes. Gives, for one in pieces, all that lies in the buffer: the frames before it, and it.
    #[inline]
    pub(crate) fn end(&mut self, size: usize) -> Option<(Bytes, Run)> {
        let before = self.buffer.len();
        length::write(&mut self.buffer, self.start, self.room, size);
        if self.pieces.is_empty() { None } else { Some(self.cut(self.buffer.len() - before)) }
    }

    /// Cuts the buffer where pieces stand; the bytes of the frame were moved by `shift`.
    #[cold]
    fn cut(&mut self, shift: usize) -> (Bytes, Run) {
        let earlier = self.buffer.split_to(self.start).freeze();
        let mut buffer = self.buffer.split().freeze();
        let mut at = self.start;
        let mut all = Vec::with_capacity(2 * self.pieces.len() + 1);
        for piece in self.pieces.drain(..) {
            let end = piece.at + shift;
            all.extend([buffer.split_to(end - at), piece.bytes]);
            at = end;
        }
        all.push(buffer);
        all.retain(|piece| !piece.is_empty());
        let first = all.remove(0);
        (earlier, Run { first, rest: all })
    }

    pub(crate) fn capacity(&self) -> usize {
        self.buffer.capacity()
    }

    pub(crate) fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Moves what is written to memory for `capacity` bytes.
    pub(crate) fn grow(&mut self, capacity: usize) {
        let mut larger = BytesMut::with_capacity(capacity);
        larger.extend_from_slice(&self.buffer);
        self.buffer = larger;
    }

    /// Takes the first `size` bytes, which are whole frames.
    pub(crate) fn take(&mut self, size: usize) -> Bytes {
        self.buffer.split_to(size).freeze()
    }

    pub(crate) fn bytes(&self, size: usize) -> &[u8] {
        &self.buffer[..size]
    }
}

impl From<Bytes> for Run {
    fn from(first: Bytes) -> Self {
        Self { first, rest: Vec::new() }
    }
}

impl Run {
    pub(crate) fn len(&self) -> usize {
        self.first.len() + self.rest.iter().map(Bytes::len).sum::<usize>()
    }

    /// The frames in one piece; `None` for a frame in several.
    pub(crate) fn as_one(&mut self) -> Option<&mut Bytes> {
        self.rest.is_empty().then_some(&mut self.first)
    }

    pub(crate) fn pieces(self) -> impl Iterator<Item = Bytes> {
        std::iter::once(self.first).chain(self.rest)
    }

    /// All bytes in one piece.
    pub(crate) fn join(self) -> Bytes {
        if self.rest.is_empty() {
            return self.first;
        }
        let mut whole = BytesMut::with_capacity(self.len());
        self.pieces().for_each(|piece| whole.extend_from_slice(&piece));
        whole.freeze()
    }
}
