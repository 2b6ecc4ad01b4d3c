//! Messages for one actor that came one after the other, in the piece of memory in which they came.
//!
//! Nothing is counted or taken for a single message: the piece goes from thread to thread as a whole.

use std::vec;

use bytes::{Bytes, BytesMut};
use synod_transport::Frames;

use super::load::Load;

/// More bytes are not copied for being kept.
const APART_MAX: usize = 16 << 10;

/// One or more messages for one actor; a single one is no wider than its bytes.
#[derive(Debug)]
pub enum FrameRow {
    One(Bytes),
    Many(Box<Many>),
}

/// Messages that make up the frames.
#[derive(Debug)]
pub struct Many {
    frames: Frames,
    /// Where the first that is left begins.
    start: usize,
    /// Of those that are left.
    load: Load,
    /// The bytes of those that are left.
    bytes: usize,
}

/// Rows for one actor, taken message by message.
#[derive(Debug)]
pub struct FrameRows {
    row: Option<FrameRow>,
    rest: vec::IntoIter<FrameRow>,
    left: u32,
}

/// Bytes within a larger piece of memory, by which they can be kept without a copy.
#[derive(Clone, Copy, Debug)]
pub struct SharedSlice<'a> {
    pub bytes: &'a [u8],
    pub(crate) whole: &'a Bytes,
}

impl FrameRow {
    /// Messages that make up `frames`: their load, and their bytes without the lengths between them.
    pub fn many(frames: Frames, load: Load, bytes: usize) -> Self {
        Self::Many(Box::new(Many { frames, start: 0, load, bytes }))
    }

    /// What those that are left count as.
    pub fn load(&self) -> Load {
        match self {
            Self::One(frame) => Load::of(frame.len()),
            Self::Many(many) => many.load,
        }
    }

    /// Each message by itself.
    pub fn frames(self) -> impl Iterator<Item = Bytes> {
        let (one, many) = match self {
            Self::One(frame) => (Some(frame), None),
            Self::Many(mut many) => {
                let _taken = many.frames.split_to(many.start);
                (None, Some(many.frames))
            }
        };
        one.into_iter().chain(many.into_iter().flatten())
    }

    /// The last message.
    pub fn last(&self) -> Option<&[u8]> {
        match self {
            Self::One(frame) => Some(frame),
            Self::Many(many) => {
                let all = std::iter::successors(many.frames.at(many.start), |(_, end)| many.frames.at(*end));
                all.last().map(|(frame, _)| frame)
            }
        }
    }

    /// The memory in which the messages are.
    fn piece(&self) -> &Bytes {
        match self {
            Self::One(frame) => frame,
            Self::Many(many) => many.frames.bytes(),
        }
    }

    /// The same messages in another piece of memory.
    fn moved_to(self, piece: Bytes) -> Self {
        match self {
            Self::One(_) => Self::One(piece),
            Self::Many(mut many) => {
                many.frames = Frames::new(piece);
                Self::Many(many)
            }
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::One(frame) => frame.len(),
            Self::Many(many) => many.bytes,
        }
    }
}

impl Many {
    fn next(&mut self) -> Option<SharedSlice<'_>> {
        let (bytes, end) = self.frames.at(self.start)?;
        self.start = end;
        self.bytes -= bytes.len();
        self.load -= Load::of(bytes.len());
        Some(SharedSlice { bytes, whole: self.frames.bytes() })
    }
}

impl FrameRows {
    /// The messages of `rows`, in their order.
    pub fn new(rows: Vec<FrameRow>) -> Self {
        let left = rows.iter().map(|row| row.load().messages).sum();
        Self { row: None, rest: rows.into_iter(), left }
    }

    /// The messages of `rows`, which will wait: where they came, they would keep all that came with them, however large. So short ones get
    /// a piece of memory of their own, one for all.
    pub fn apart(mut rows: Vec<FrameRow>) -> Self {
        let bytes = rows.iter().map(|row| row.piece().len()).sum();
        if bytes <= APART_MAX {
            let mut pieces = BytesMut::with_capacity(bytes);
            rows.iter().for_each(|row| pieces.extend_from_slice(row.piece()));
            let mut pieces = pieces.freeze();
            let apart = |row: FrameRow| {
                let piece = pieces.split_to(row.piece().len());
                row.moved_to(piece)
            };
            rows = rows.into_iter().map(apart).collect();
        }
        Self::new(rows)
    }

    /// How many messages are left.
    #[expect(clippy::len_without_is_empty, reason = "no caller asks")]
    pub fn len(&self) -> u32 {
        self.left
    }

    /// How many bytes those have of which none was taken.
    pub fn bytes(&self) -> usize {
        self.rest.as_slice().iter().map(FrameRow::bytes).sum()
    }

    /// Takes the next message.
    #[expect(clippy::should_implement_trait, reason = "an item borrows from the rows")]
    pub fn next(&mut self) -> Option<SharedSlice<'_>> {
        if !matches!(&self.row, Some(FrameRow::Many(many)) if many.load.messages > 0) {
            self.row = Some(self.rest.next()?);
        }
        self.left -= 1;
        match self.row.as_mut()? {
            FrameRow::One(frame) => Some(SharedSlice::from(&*frame)),
            FrameRow::Many(many) => many.next(),
        }
    }

    /// Each message that is left by itself.
    pub fn frames(self) -> impl Iterator<Item = Bytes> {
        // A single one was taken when it became the row.
        let row = self.row.filter(|row| matches!(row, FrameRow::Many(_)));
        row.into_iter().chain(self.rest).flat_map(FrameRow::frames)
    }
}

impl<'a> SharedSlice<'a> {
    /// What follows the first `size` bytes.
    pub fn after(self, size: usize) -> Self {
        Self { bytes: &self.bytes[size..], ..self }
    }

    /// The same bytes, for as long as they are wanted.
    pub fn keep(self) -> Bytes {
        self.whole.slice_ref(self.bytes)
    }
}

impl<'a> From<&'a Bytes> for SharedSlice<'a> {
    fn from(whole: &'a Bytes) -> Self {
        Self { bytes: whole, whole }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lane's bytes: each body behind its length.
    fn frames(bodies: &[&str]) -> Frames {
        let framed = bodies.iter().flat_map(|body| [&[body.len() as u8], body.as_bytes()].concat());
        Frames::new(framed.collect())
    }

    fn row(bodies: &[&str]) -> FrameRow {
        let load =
            bodies.iter().map(|body| Load::of(body.len())).fold(Load::default(), |sum, load| sum + load);
        FrameRow::many(frames(bodies), load, bodies.iter().map(|body| body.len()).sum())
    }

    fn rows() -> FrameRows {
        FrameRows::new(vec![row(&["a", "bcd", ""]), FrameRow::One("e".into()), row(&["fg", "h"])])
    }

    #[test]
    fn messages_come_in_their_order_across_rows_and_what_is_left_is_counted() {
        let mut rows = rows();
        for (taken, body) in ["a", "bcd", "", "e", "fg", "h"].into_iter().enumerate() {
            assert_eq!(rows.len(), 6 - taken as u32);
            let part = rows.next().expect("one is left");
            assert_eq!((part.bytes, &part.keep()[..]), (body.as_bytes(), body.as_bytes()));
        }
        assert_eq!(rows.len(), 0);
        assert!(rows.next().is_none());
    }

    #[test]
    fn a_single_message_is_no_wider_than_its_bytes() {
        assert_eq!(size_of::<FrameRow>(), size_of::<Bytes>());
    }

    #[test]
    fn short_messages_apart_keep_nothing_else_in_memory() {
        let read = Bytes::from([&b"\x01a\x03bcd"[..], &[0; 1 << 20]].concat());
        let many = FrameRow::many(Frames::new(read.slice(..6)), Load::of(1) + Load::of(3), 4);
        let apart =
            FrameRows::apart(vec![FrameRow::One(read.slice(3..6)), many, FrameRow::One(read.slice(1..2))]);
        assert!(read.is_unique());
        assert_eq!((apart.len(), apart.bytes()), (4, 8));
        assert_eq!(apart.frames().collect::<Vec<_>>(), ["bcd", "a", "bcd", "a"]);
        let long = FrameRows::apart(vec![FrameRow::One(read.slice(6..))]);
        assert!(!read.is_unique(), "it is nearly all there is");
        assert_eq!(long.len(), 1);
    }

    #[test]
    fn what_was_not_taken_is_given_back_whole() {
        let all = ["a", "bcd", "", "e", "fg", "h"];
        for taken in 0..=all.len() {
            let mut rows = rows();
            (0..taken).for_each(|_| assert!(rows.next().is_some()));
            assert_eq!(rows.frames().collect::<Vec<_>>(), all[taken..], "after {taken}");
        }
    }
}
