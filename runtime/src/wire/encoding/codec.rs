//! The one place where bytes become values and values bytes: MessagePack, with limits checked before memory is taken.
//!
//! Nothing else in this crate may decode (`clippy.toml` says so). Byte fields of type `Bytes` are copied by their own serde
//! implementation; [`crate::wire::slice`] makes them slices of the frame where that pays.

use std::io::Write;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_transport::FrameWriter;

use super::codec_error::{DecodeError, EncodeError, Unwritten};
use super::exact::{Exact, LEFT_OUT};
use super::gather::{Bounded, Framed, Gathered, Gatherer};
use super::scan::check;
use crate::wire::deserializer::ValueReader;
use crate::wire::form::Form;

/// What a value may take in memory for each byte that the longest one may have. Honest ones take less for those that they have: a small number
/// takes eight times its byte, and most take more bytes than one.
const GROWTH: usize = 8;

/// Shorter values are not counted: what they become is bounded by that.
const COUNTED_BYTES_MIN: usize = 64 << 10;

/// Reads one value of at most `limit` bytes; all bytes have to belong to it.
///
/// # Errors
/// [`DecodeError`], before anything was allocated for a length that is not there.
pub fn decode<T: DeserializeOwned>(bytes: &[u8], limit: usize) -> Result<T, DecodeError> {
    decode_within(bytes, limit, usize::MAX)
}

/// The same for what others send: the parts of a long value may not take more memory than eight times `limit`.
///
/// # Errors
/// As [`decode`], and [`DecodeError::TooLarge`].
pub(crate) fn decode_frugally<T: DeserializeOwned>(bytes: &[u8], limit: usize) -> Result<T, DecodeError> {
    let budget = if bytes.len() < COUNTED_BYTES_MIN { usize::MAX } else { limit.saturating_mul(GROWTH) };
    decode_within(bytes, limit, budget)
}

/// Reads a value of at most `limit` bytes whose parts take at most `budget` bytes of memory.
fn decode_within<T: DeserializeOwned>(bytes: &[u8], limit: usize, budget: usize) -> Result<T, DecodeError> {
    if bytes.len() > limit {
        return Err(DecodeError::TooLong { size: bytes.len(), limit });
    }
    check(bytes)?;
    let mut reader = ValueReader::new(bytes, budget);
    match T::deserialize(&mut reader) {
        Ok(value) => Ok(value),
        Err(_) if reader.is_over_budget() => Err(DecodeError::TooLarge { limit: budget }),
        Err(error) => Err(DecodeError::Mismatch(error.to_string())),
    }
}

/// Appends one value to `out`.
///
/// # Errors
/// [`EncodeError`] when the value's `Serialize` refuses; `out` is as before then.
pub fn encode<T: Serialize + ?Sized>(value: &T, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
    encode_within(value, form, out, usize::MAX).map_err(|unwritten| match unwritten {
        Unwritten::Refused(error) => error,
        Unwritten::TooLarge => unreachable!("it may take as many bytes as there are"),
    })
}

/// As [`encode`], unless that takes more than `limit` bytes.
pub(crate) fn encode_within<T: Serialize + ?Sized>(
    value: &T,
    form: Form,
    out: &mut BytesMut,
    limit: usize,
) -> Result<(), Unwritten> {
    let start = out.len();
    let mut attempt = |form| {
        let mut writer = Bounded { most: start.saturating_add(limit), out, exceeded: false };
        write(value, form, &mut writer).map_err(|error| {
            let exceeded = writer.exceeded;
            writer.out.truncate(start);
            if exceeded { Unwritten::TooLarge } else { Unwritten::Refused(error) }
        })
    };
    match attempt(form) {
        // Every reader of arrays reads names as well.
        Err(Unwritten::Refused(EncodeError(reason))) if reason == LEFT_OUT => attempt(Form::Named),
        result => result,
    }
}

/// Writes the body of a frame, in which stands without a copy what `find` finds; unless it takes more than `limit` bytes.
pub(crate) fn encode_framed<T: Serialize + ?Sized>(
    value: &T,
    form: Form,
    out: &mut FrameWriter,
    limit: usize,
    find: fn(&[u8]) -> Option<Bytes>,
) -> Result<(), Unwritten> {
    let most = out.buffer().len().saturating_add(limit);
    let mut writer = Framed { most, out, find, exceeded: false };
    write(value, form, &mut writer)
        .map_err(|error| if writer.exceeded { Unwritten::TooLarge } else { Unwritten::Refused(error) })
}

/// The value in the same bytes as [`encode`] writes, in which stands without a copy what `find` finds.
///
/// # Errors
/// [`EncodeError`].
pub(crate) fn gather<T: Serialize + ?Sized>(
    value: &T,
    form: Form,
    find: fn(&[u8]) -> Option<Bytes>,
) -> Result<Gathered, EncodeError> {
    let mut gatherer = Gatherer::new(find);
    write(value, form, &mut gatherer)?;
    Ok(gatherer.finish())
}

#[inline]
fn write<T: Serialize + ?Sized>(value: &T, form: Form, writer: &mut impl Write) -> Result<(), EncodeError> {
    let written = match form {
        Form::Compact => value.serialize(Exact::new(&mut rmp_serde::Serializer::new(writer), form)),
        Form::Named => {
            value.serialize(Exact::new(&mut rmp_serde::Serializer::new(writer).with_struct_map(), form))
        }
    };
    written.map_err(|error| EncodeError(error.to_string()))
}

/// The compact form of one of our own words, whose `Serialize` is derived and cannot refuse.
#[must_use]
pub(crate) fn encode_body<T: Serialize>(value: &T) -> Bytes {
    let mut out = BytesMut::new();
    encode(value, Form::Compact, &mut out).expect("a derived Serialize of plain data does not refuse");
    out.freeze()
}

#[cfg(test)]
#[path = "codec_tests.rs"]
mod tests;
