//! The one place where bytes become values and values bytes: MessagePack, with limits checked before memory is taken.
//!
//! Nothing else in this crate may decode (`clippy.toml` says so). Byte fields of type `Bytes` are copied by their own serde
//! implementation; [`crate::slice`] makes them slices of the frame where that pays.

use std::io::Write;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde::ser::Error as _;
use synod_transport::FrameWriter;

use super::codec_error::{DecodeError, EncodeError, Unwritten};
use super::exact::{Exact, LEFT_OUT, WITHOUT_MAPS};
use super::gather::{Gathered, Gatherer, ValueSink, ValueWriter};
use super::scan::check;
use crate::encoding::declaration::Declaration;
use crate::encoding::value_reader::ValueReader;
use crate::form::{Form, JsonForm};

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
///
/// Never inlined, so that other crates link the visitors that this one has compiled, also in a release.
#[inline(never)]
fn decode_within<T: DeserializeOwned>(bytes: &[u8], limit: usize, budget: usize) -> Result<T, DecodeError> {
    check_within(bytes, limit)?;
    let mut reader = ValueReader::new(bytes, budget);
    match T::deserialize(&mut reader) {
        Ok(value) => Ok(value),
        Err(error) => Err(failure(&reader, budget, error)),
    }
}

/// Reads a value whose parts take at most `budget` bytes, and lists its structs and enums.
pub(super) fn decode_declared<T: DeserializeOwned>(
    bytes: &[u8],
    budget: usize,
    declarations: &mut Vec<Declaration>,
) -> Option<T> {
    check(bytes).ok()?;
    let mut reader = ValueReader::new(bytes, budget);
    reader.declarations.0 = Some(declarations);
    T::deserialize(&mut reader).ok()
}

#[inline]
fn check_within(bytes: &[u8], limit: usize) -> Result<(), DecodeError> {
    if bytes.len() > limit {
        return Err(DecodeError::TooLong { size: bytes.len(), limit });
    }
    check(bytes).map(|_| ())
}

#[cold]
fn failure(reader: &ValueReader<'_>, budget: usize, error: super::value_error::Error) -> DecodeError {
    if reader.is_over_budget() {
        DecodeError::TooLarge { limit: budget }
    } else {
        DecodeError::Mismatch(error.to_string())
    }
}

/// Appends one value to `out`.
///
/// # Errors
/// [`EncodeError`] when the value's `Serialize` refuses; `out` is as before then.
pub fn encode<T: Serialize + ?Sized>(value: &T, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
    encode_erased(&value, form, out)
}

/// As [`encode`], for a value whose type the caller does not know.
pub fn encode_erased(value: &dyn Encodable, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
    encode_within(value, form, out, usize::MAX).map_err(refusal)
}

/// As [`encode`], unless that takes more than `limit` bytes.
pub fn encode_within(
    value: &dyn Encodable,
    form: Form,
    out: &mut BytesMut,
    limit: usize,
) -> Result<(), Unwritten> {
    let start = out.len();
    let mut attempt = |form| {
        write(value, form, ValueSink::Buffer(out), limit, |_| None).inspect_err(|_| out.truncate(start))
    };
    match attempt(form) {
        // Every reader of arrays reads names as well.
        Err(Unwritten::Refused(EncodeError(reason))) if reason == LEFT_OUT => attempt(Form::Named),
        result => result,
    }
}

/// Writes the body of a frame, in which stands without a copy what `find` finds; unless it takes more than `limit` bytes.
pub fn encode_framed(
    value: &dyn Encodable,
    form: Form,
    out: &mut FrameWriter,
    limit: usize,
    find: fn(&[u8]) -> Option<Bytes>,
) -> Result<(), Unwritten> {
    write(value, form, ValueSink::Frame(out), limit, find)
}

/// The value in the same bytes as [`encode`] writes, in which stands without a copy what `find` finds.
///
/// # Errors
/// [`EncodeError`].
pub fn gather(
    value: &dyn Encodable,
    form: Form,
    find: fn(&[u8]) -> Option<Bytes>,
) -> Result<Gathered, EncodeError> {
    let mut gatherer = Gatherer::default();
    write(value, form, ValueSink::Pieces(&mut gatherer), usize::MAX, find).map_err(refusal)?;
    Ok(gatherer.finish())
}

/// A value with named fields. With a form, [`json_of`](crate::json::untyped::json_of) makes that JSON of it.
pub fn encode_named(value: &dyn Encodable, json: Option<JsonForm>) -> Option<Bytes> {
    encode_named_in(BytesMut::new(), value, json)
}

/// The same in a given buffer.
pub(crate) fn encode_named_in(
    mut out: BytesMut,
    value: &dyn Encodable,
    json: Option<JsonForm>,
) -> Option<Bytes> {
    let sink = ValueSink::Buffer(&mut out);
    let mut writer = ValueWriter { sink, room: usize::MAX, find: |_| None, exceeded: false, json };
    value.write_value(Form::Named, &mut writer).ok()?;
    Some(out.freeze())
}

/// Whether a value is a variant with content, or an option or newtype of one.
pub(crate) fn is_variant(value: &dyn Encodable) -> bool {
    let (mut out, (form, json)) = (BytesMut::new(), WITHOUT_MAPS);
    let sink = ValueSink::Buffer(&mut out);
    let _cut_off =
        value.write_value(form, &mut ValueWriter { sink, room: 1, find: |_| None, exceeded: false, json });
    out.first() == Some(&0x81)
}

/// Bytes that are written as they are.
pub struct Verbatim(pub Bytes);

impl Encodable for Verbatim {
    fn write_value(&self, _: Form, writer: &mut ValueWriter<'_>) -> Result<(), rmp_serde::encode::Error> {
        writer.write_all(&self.0).map_err(rmp_serde::encode::Error::custom)
    }
}

/// `Serialize` as a trait object, so that the code that sends values is compiled once for all their types.
pub trait Encodable {
    fn write_value(&self, form: Form, writer: &mut ValueWriter<'_>) -> Result<(), rmp_serde::encode::Error>;
}

impl<T: Serialize> Encodable for T {
    fn write_value(&self, form: Form, writer: &mut ValueWriter<'_>) -> Result<(), rmp_serde::encode::Error> {
        let written = (form, writer.json);
        self.serialize(Exact::new(&mut rmp_serde::Serializer::new(writer).with_struct_map(), written))
    }
}

#[inline]
fn write(
    value: &dyn Encodable,
    form: Form,
    sink: ValueSink<'_>,
    room: usize,
    find: fn(&[u8]) -> Option<Bytes>,
) -> Result<(), Unwritten> {
    let mut writer = ValueWriter { sink, room, find, exceeded: false, json: None };
    match value.write_value(form, &mut writer) {
        Ok(()) => Ok(()),
        Err(_) if writer.exceeded => Err(Unwritten::TooLarge),
        Err(error) => Err(Unwritten::Refused(EncodeError(error.to_string()))),
    }
}

/// The error of a write without a limit.
fn refusal(unwritten: Unwritten) -> EncodeError {
    match unwritten {
        Unwritten::Refused(error) => error,
        Unwritten::TooLarge => unreachable!("it may take as many bytes as there are"),
    }
}

/// The compact form of one of our own words, whose `Serialize` is derived and cannot refuse.
#[must_use]
pub fn encode_body<T: Serialize>(value: &T) -> Bytes {
    let mut out = BytesMut::new();
    encode_erased(value, Form::Compact, &mut out).expect("a derived Serialize of plain data does not refuse");
    out.freeze()
}

#[cfg(test)]
#[path = "codec_tests.rs"]
mod tests;
