//! Reads a key as a value, and checks the keys of callers without Rust types against a type.

use std::any::type_name;

use serde::Serialize;
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, SeqAccess, Visitor};
use synod_wire::{DERIVED_VISITOR, whole_number, widened};

use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::encoding::{KeyOrder, encode_dated};
use crate::naming::keys::parts::{DEPTH_MAX, END, KeyError, KeyPart, NONE};

/// The beginnings of the names of types whose equal values have equal texts, which sort otherwise than the values.
const UNSORTED_TEXTS: [&str; 4] =
    ["chrono::month::", "chrono::weekday::", "jiff::signed_duration::", "jiff::span::"];

/// The parts of one key that sort otherwise than their values.
#[derive(Default)]
pub(crate) struct KeyFlaws {
    /// About a type that no key may have.
    pub(super) refused_type: Option<KeyError>,
    /// The type of the last part that only serves to find equal keys, and the offset of its end.
    pub(super) last_unsorted: Option<(&'static str, usize)>,
}

/// What a type makes of the first parts of a key.
pub(crate) enum KeyReading {
    /// The key as the type writes it.
    Whole(DatedKey),
    /// The type asks for another part. If that is an enum, this is one of its variants.
    Partial { variant: Option<&'static str> },
}

pub(crate) type RewriteKeyFn = fn(&[u8]) -> Result<KeyReading, KeyError>;

pub(crate) fn decode_key<K: DeserializeOwned>(bytes: &[u8]) -> Result<K, KeyError> {
    let mut reader = KeyReader { rest: bytes, ..KeyReader::default() };
    let key = K::deserialize(&mut reader)?;
    reader.finish().map(|()| key)
}

/// The bytes of a key of type `K` or of its first parts. A text becomes a number or a boolean where `K` has one.
pub(crate) fn convert_prefix<K: DeserializeOwned>(bytes: &[u8]) -> Result<Vec<u8>, KeyError> {
    let mut reader = KeyReader { rest: bytes, converted: Some(Vec::new()), ..KeyReader::default() };
    match K::deserialize(&mut reader) {
        Err(error) if !reader.is_exhausted => Err(error),
        Ok(_) | Err(_) => reader.finish().map(|()| reader.converted.unwrap_or_default()),
    }
}

/// Reads the parts as [`convert_prefix`] does, and writes the key again.
pub(crate) fn rewrite_key<K: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<KeyReading, KeyError> {
    let mut reader = KeyReader { rest: bytes, converted: Some(Vec::new()), ..KeyReader::default() };
    match K::deserialize(&mut reader) {
        Ok(key) => reader.finish().and_then(|()| encode_dated(&key)).map(KeyReading::Whole),
        Err(_) if reader.is_exhausted => Ok(KeyReading::Partial { variant: reader.missing_variant }),
        Err(error) => Err(error),
    }
}

/// A key of type `K` for JSON: each `f32` has its shortest digits.
pub(crate) fn shown_key<K: DeserializeOwned>(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut reader =
        KeyReader { rest: bytes, converted: Some(Vec::new()), is_shown: true, ..KeyReader::default() };
    K::deserialize(&mut reader).ok()?;
    reader.finish().ok().and(reader.converted)
}

/// Those of a key of type `K`, or of its first parts.
pub(crate) fn flaws_of<K: DeserializeOwned>(bytes: &[u8]) -> KeyFlaws {
    let flaws = Some(KeyFlaws::default());
    let mut reader = KeyReader { rest: bytes, length: bytes.len(), flaws, ..KeyReader::default() };
    // The first parts of a key end in an error.
    _ = K::deserialize(&mut reader);
    reader.flaws.unwrap_or_default()
}

#[derive(Default)]
struct KeyReader<'a> {
    rest: &'a [u8],
    /// The parts so far, if they are converted.
    converted: Option<Vec<u8>>,
    depth: usize,
    /// Whether the type has asked for a part after the last one.
    is_exhausted: bool,
    /// A variant of that part, if it is an enum.
    missing_variant: Option<&'static str>,
    /// Whether the parts are converted for JSON, and not from it.
    is_shown: bool,
    /// The flaws so far, if they are wanted, and the length of the key for their offsets.
    flaws: Option<KeyFlaws>,
    length: usize,
}

/// Gives the part of the wanted type that another part stands for.
type Conversion = fn(&KeyPart) -> Option<KeyPart>;

impl KeyReader<'_> {
    fn finish(&self) -> Result<(), KeyError> {
        if self.rest.is_empty() { Ok(()) } else { Err(KeyError("the key has too many parts".to_owned())) }
    }

    fn part(&mut self, convert: Conversion) -> Result<KeyPart, KeyError> {
        self.is_exhausted = self.rest.is_empty();
        let part = KeyPart::read(&mut self.rest)?;
        let Some(converted) = &mut self.converted else { return Ok(part) };
        let part = convert(&part).unwrap_or(part);
        part.write(converted);
        Ok(part)
    }

    fn visit<'de, V: Visitor<'de>>(&mut self, convert: Conversion, visitor: V) -> Result<V::Value, KeyError> {
        let part = self.part(convert)?;
        // The visitor shows the type inside a transparent wrapper. As a number, such a type sorts rightly.
        if matches!(part, KeyPart::Text(_) | KeyPart::ListStart) {
            self.note_type(type_name::<V::Value>());
        }
        match part {
            KeyPart::None => visitor.visit_unit(),
            KeyPart::Bool(value) => visitor.visit_bool(value),
            KeyPart::Unsigned(wide) => match u64::try_from(wide) {
                Ok(number) => visitor.visit_u64(number),
                Err(_) => visitor.visit_u128(wide),
            },
            KeyPart::Negative(wide) => match i64::try_from(wide) {
                Ok(number) => visitor.visit_i64(number),
                Err(_) => visitor.visit_i128(wide),
            },
            KeyPart::Float(number) => visitor.visit_f64(number),
            KeyPart::Text(text) => visitor.visit_string(text),
            KeyPart::Bytes(bytes) => visitor.visit_byte_buf(bytes),
            KeyPart::ListStart => self.nested(|reader| visitor.visit_seq(KeyMembers { reader, left: None })),
            KeyPart::ListEnd => Err(KeyError("a list in the key ends too early".to_owned())),
        }
    }

    fn note_type(&mut self, name: &'static str) {
        let Some(flaws) = &mut self.flaws else { return };
        if let Err(error) = KeyOrder::Checked.check(name) {
            flaws.refused_type = Some(error);
        }
        if UNSORTED_TEXTS.iter().any(|it| name.starts_with(it)) {
            self.note_unsorted(name);
        }
    }

    /// Call it after the part is read.
    fn note_unsorted(&mut self, name: &'static str) {
        if let Some(flaws) = &mut self.flaws {
            flaws.last_unsorted = Some((name, self.length - self.rest.len()));
        }
    }

    /// Converts a list of numbers that stands for bytes, if one comes next.
    fn listed_bytes(&mut self) -> Option<Vec<u8>> {
        let (converted, mut rest, mut bytes) = (self.converted.as_mut()?, self.rest, Vec::new());
        KeyPart::read(&mut rest).ok().filter(|part| *part == KeyPart::ListStart)?;
        while rest.first() != Some(&END) {
            let KeyPart::Unsigned(byte) = KeyPart::read(&mut rest).ok()? else { return None };
            bytes.push(byte.try_into().ok()?);
        }
        self.rest = &rest[1..];
        KeyPart::Bytes(bytes.clone()).write(converted);
        Some(bytes)
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, KeyError>) -> Result<T, KeyError> {
        if self.depth == DEPTH_MAX {
            return Err(KeyError::too_deep());
        }
        self.depth += 1;
        read(self).inspect(|_| self.depth -= 1)
    }
}

macro_rules! converting {
    ($($convert:expr => $($method:ident)+;)+) => {$($(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, KeyError> {
            self.visit($convert, visitor)
        }
    )+)+};
}

impl<'de> Deserializer<'de> for &mut KeyReader<'_> {
    type Error = KeyError;

    serde::forward_to_deserialize_any!(char str string unit unit_struct seq map identifier ignored_any);

    converting! {
        |_| None => deserialize_any;
        |part| text_of(part)?.parse().ok().map(KeyPart::Bool) => deserialize_bool;
        as_integer => deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128;
        as_integer => deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128;
        |part| as_float(part).map(KeyPart::Float) => deserialize_f64;
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, KeyError> {
        if self.is_shown {
            return self.visit(|part| Some(KeyPart::Float(widened(as_float(part)? as f32))), visitor);
        }
        self.visit(|part| Some(KeyPart::Float(f64::from(as_float(part)? as f32))), visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, KeyError> {
        match self.listed_bytes() {
            Some(bytes) => visitor.visit_byte_buf(bytes),
            None => self.visit(|part| Some(KeyPart::Bytes(text_of(part)?.into())), visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, KeyError> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, KeyError> {
        if self.rest.first() == Some(&NONE) {
            return self.part(|_| None).and_then(|_| visitor.visit_none());
        }
        self.nested(|reader| visitor.visit_some(reader))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, KeyError> {
        // A derived visitor also reads its field as a member, which shows a `Reverse`.
        if self.flaws.is_some() && type_name::<V>().contains(DERIVED_VISITOR) {
            return self.deserialize_tuple(1, visitor);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, KeyError> {
        visitor.visit_seq(KeyMembers { reader: self, left: Some(length) })
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, KeyError> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &[&str],
        visitor: V,
    ) -> Result<V::Value, KeyError> {
        self.deserialize_tuple(fields.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, KeyError> {
        self.missing_variant = variants.first().copied().filter(|_| self.rest.is_empty());
        let part = self.part(|_| None)?;
        let variant = text_of(&part).ok_or_else(|| KeyError(format!("expected a variant of {name}")))?;
        if self.flaws.is_some() && !variants.is_sorted() {
            self.note_unsorted(name);
        }
        visitor.visit_enum(variant.into_deserializer())
    }
}

struct KeyMembers<'a, 'b> {
    reader: &'a mut KeyReader<'b>,
    /// `None` in a list, which marks its end.
    left: Option<usize>,
}

impl<'de> SeqAccess<'de> for KeyMembers<'_, '_> {
    type Error = KeyError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, KeyError> {
        let before = self.reader.rest.len();
        match &mut self.left {
            Some(0) => return Ok(None),
            Some(left) => *left -= 1,
            None if self.reader.rest.first() == Some(&END) => {
                return self.reader.part(|_| None).map(|_| None);
            }
            None => {}
        }
        let member = seed.deserialize(&mut *self.reader)?;
        self.reader.note_type(type_name::<T::Value>());
        if self.left.is_none() && self.reader.rest.len() == before {
            return Err(KeyError("a list in a key cannot have empty members".to_owned()));
        }
        Ok(Some(member))
    }
}

fn text_of(part: &KeyPart) -> Option<&str> {
    if let KeyPart::Text(text) = part { Some(text) } else { None }
}

/// Takes one spelling of each number, so that the users `7` and `07` never share a prefix.
fn as_integer(part: &KeyPart) -> Option<KeyPart> {
    if let KeyPart::Float(number) = part {
        return whole_number(*number).map(|it| KeyPart::signed(it.into()));
    }
    let text = text_of(part)?;
    let unsigned = text.parse::<u128>().ok().filter(|it| it.to_string() == text).map(KeyPart::Unsigned);
    unsigned.or_else(|| text.parse::<i128>().ok().filter(|it| it.to_string() == text).map(KeyPart::signed))
}

fn as_float(part: &KeyPart) -> Option<f64> {
    match part {
        KeyPart::Unsigned(number) => Some(*number as f64),
        KeyPart::Negative(number) => Some(*number as f64),
        KeyPart::Float(number) => Some(*number),
        other => text_of(other)?.parse().ok(),
    }
}
