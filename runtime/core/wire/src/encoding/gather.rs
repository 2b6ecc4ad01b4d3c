//! An encoded value in pieces: large byte fields stand in it as they are, without a copy. And a writer that stops at a bound.
//!
//! The bytes are those that [`crate::encoding::codec::encode`] writes; only where they lie differs.

use std::io::{self, ErrorKind, Write};

use bytes::{Bytes, BytesMut};
use synod_transport::FrameWriter;

use crate::form::JsonForm;

/// Smaller byte fields are copied when they are written: that costs less than a piece of their own.
pub const FIELD_BYTES_MIN: usize = 64 << 10;

/// What a value was written as.
#[derive(Clone, Debug, Default)]
pub struct Gathered {
    pieces: Vec<Bytes>,
    size: usize,
}

/// Gathers what is written.
#[derive(Default)]
pub(super) struct Gatherer {
    pieces: Vec<Bytes>,
    open: BytesMut,
}

/// Where a value is written.
pub(super) enum ValueSink<'a> {
    Buffer(&'a mut BytesMut),
    Frame(&'a mut FrameWriter),
    Pieces(&'a mut Gatherer),
}

/// Writes a value up to a bound. It is one type for all sinks, because each `Serialize` is compiled for each type of writer.
pub struct ValueWriter<'a> {
    pub(super) sink: ValueSink<'a>,
    /// The bytes that the value may still take.
    pub(super) room: usize,
    /// Finds a large field as a part of something that can be kept without a copy; `None` when it has to be copied.
    pub(super) find: fn(&[u8]) -> Option<Bytes>,
    /// Whether there was more to write.
    pub(super) exceeded: bool,
    /// The JSON that the bytes become.
    pub(super) json: Option<JsonForm>,
}

impl Gathered {
    /// How many bytes it is.
    #[expect(clippy::len_without_is_empty, reason = "no caller asks")]
    pub fn len(&self) -> usize {
        self.size
    }

    pub fn pieces(&self) -> &[Bytes] {
        &self.pieces
    }

    /// The bytes in pieces of at most `most`.
    pub fn chunks(&self, most: usize) -> impl Iterator<Item = Bytes> + use<> {
        self.pieces.clone().into_iter().flat_map(move |mut piece| {
            std::iter::from_fn(move || (!piece.is_empty()).then(|| piece.split_to(piece.len().min(most))))
        })
    }

    /// All of it as one piece.
    pub fn join(self) -> Bytes {
        match &self.pieces[..] {
            [] => Bytes::new(),
            [one] => one.clone(),
            pieces => {
                let mut whole = BytesMut::with_capacity(self.size);
                pieces.iter().for_each(|piece| whole.extend_from_slice(piece));
                whole.freeze()
            }
        }
    }
}

impl From<Bytes> for Gathered {
    fn from(piece: Bytes) -> Self {
        Self { size: piece.len(), pieces: vec![piece] }
    }
}

impl Gatherer {
    pub(super) fn finish(mut self) -> Gathered {
        self.seal();
        Gathered { size: self.pieces.iter().map(Bytes::len).sum(), pieces: self.pieces }
    }

    fn seal(&mut self) {
        if !self.open.is_empty() {
            self.pieces.push(self.open.split().freeze());
        }
    }
}

impl ValueSink<'_> {
    #[inline]
    fn buffer(&mut self) -> &mut BytesMut {
        match self {
            Self::Buffer(buffer) => buffer,
            Self::Frame(frame) => frame.buffer(),
            Self::Pieces(gatherer) => &mut gatherer.open,
        }
    }

    fn append(&mut self, field: Bytes) {
        match self {
            Self::Buffer(buffer) => buffer.extend_from_slice(&field),
            Self::Frame(frame) => frame.append(field),
            Self::Pieces(gatherer) => {
                gatherer.seal();
                gatherer.pieces.push(field);
            }
        }
    }
}

impl Write for ValueWriter<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() > self.room {
            self.exceeded = true;
            return Err(ErrorKind::FileTooLarge.into());
        }
        self.room -= bytes.len();
        if bytes.len() >= FIELD_BYTES_MIN
            && let Some(field) = (self.find)(bytes)
        {
            self.sink.append(field);
        } else {
            self.sink.buffer().extend_from_slice(bytes);
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;
    use crate::encoding::codec::{encode, encode_framed, gather};
    use crate::encoding::codec_error::Unwritten;
    use crate::form::Form;

    #[derive(Serialize)]
    struct Parcel {
        name: &'static str,
        #[serde(with = "crate::slice")]
        content: Bytes,
        #[serde(with = "crate::slice")]
        note: Bytes,
    }

    fn parcel(size: usize) -> Parcel {
        Parcel { name: "p", content: vec![7; size].into(), note: Bytes::from_static(b"note") }
    }

    #[test]
    fn the_bytes_are_those_of_a_copy_and_a_large_field_is_none() {
        for form in [Form::Compact, Form::Named] {
            for size in [0, 100, 64 << 10, 300_000] {
                let parcel = parcel(size);
                let mut copy = BytesMut::new();
                encode(&parcel, form, &mut copy).unwrap();
                let gathered = gather(&parcel, form, crate::slice::slice_of_field).unwrap();
                let shared = gathered.pieces.iter().any(|piece| piece.as_ptr() == parcel.content.as_ptr());
                assert_eq!(shared, size >= FIELD_BYTES_MIN, "{size}");
                assert_eq!(gathered.len(), copy.len());
                let chunks: Vec<Bytes> = gathered.chunks(50_000).collect();
                assert!(chunks.iter().all(|chunk| (1..=50_000).contains(&chunk.len())));
                assert_eq!((chunks.concat(), gathered.join()), (copy.to_vec(), copy.freeze()));
            }
        }
    }

    #[test]
    fn what_does_not_fit_is_refused_and_large_fields_are_not_copied() {
        let find = crate::slice::slice_of_field;
        for size in [3, FIELD_BYTES_MIN, 1 << 20] {
            let (parcel, mut out, mut copy) = (parcel(size), FrameWriter::default(), BytesMut::new());
            encode(&parcel, Form::Compact, &mut copy).unwrap();
            let within = |out: &mut _, limit| encode_framed(&parcel, Form::Compact, out, limit, find);
            assert_eq!(within(&mut out, copy.len() - 1), Err(Unwritten::TooLarge));
            out.clear();
            assert_eq!(within(&mut out, copy.len()), Ok(()));
            assert_eq!(out.written(), copy.len());
            assert!(out.buffer().len() < 100, "a large field is not copied");
        }
    }
}
