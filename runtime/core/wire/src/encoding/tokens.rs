//! Splits MessagePack into tokens (MessagePack specification, "Formats").
//!
//! Reading a token does not depend on the type that is decoded, so it is compiled once. [`super::deserializer`] passes tokens to serde.

use serde::Serialize;
use serde::de::{Error, Visitor};

use crate::encoding::scan::{DEPTH_LIMIT, HOLLOW};
use crate::scope::DecodeRefusals;

pub(crate) const NIL: u8 = 0xC0;
pub(crate) const EMPTY_ARRAY: u8 = 0x90;
pub(crate) const SHORT_BYTES: u8 = 0xC4;
/// The marker that MessagePack does not use. It also stands for the end of the input.
const UNUSED: u8 = 0xC1;

/// A value without parts, or the beginning of a value whose parts are the next tokens.
#[derive(Clone, Copy)]
pub(crate) enum Token<'a> {
    Scalar(Scalar),
    Text(&'a str),
    /// A byte field, or a text that is not UTF-8.
    Bytes(&'a [u8]),
    Array(u32),
    Map(u32),
    /// An array of its type and its bytes follows.
    Extension,
    /// One level of an option that holds nothing. Its content follows.
    Some,
}

/// The kind of value that a type asks for, where that changes how a token is read.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Hint {
    /// Accepts an option that holds nothing.
    Any,
    /// Accepts a byte field as an array of numbers, as does `Struct`.
    Array,
    Struct,
    Map,
    /// That of a field or variant, or a key that is a scalar.
    Name,
    Integer,
    F32,
    F64,
    Other,
}

/// Nil, a boolean, or a number in the width in which it was written.
#[derive(Clone, Copy, Serialize)]
#[serde(untagged)]
pub enum Scalar {
    Nil,
    Bool(bool),
    U8(u8),
    U16(u16),
    U32(u32),
    U64(u64),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    F32(f32),
    F64(f64),
}

/// The rest of the input. Each read takes a whole token, so nesting stays within what [`crate::encoding::scan`] has checked.
pub(crate) struct Tokens<'a> {
    rest: &'a [u8],
    expansion: Option<Expansion<'a>>,
}

/// The remaining tokens of a value that is one token in the input and several to serde. They come before the rest.
#[derive(Clone, Copy)]
enum Expansion<'a> {
    /// A byte field that is read as an array of numbers.
    Elements(u8, &'a [u8]),
    Extension(i8, &'a [u8]),
    ExtensionType(i8, &'a [u8]),
    ExtensionBytes(&'a [u8]),
    /// Nil inside so many more `Some`.
    Options(u8),
}

impl Scalar {
    /// Reads a key of a JSON object, which is always a text. Each number has one spelling, so two keys never become one.
    #[cold]
    pub(crate) fn of_json_key(text: &str) -> Option<Self> {
        if DecodeRefusals::current().json_forms {
            return None;
        }
        let Some(number) = text.parse::<i128>().ok().filter(|it| it.to_string() == text) else {
            return text.parse().ok().map(Self::Bool);
        };
        number.try_into().map(Self::U64).or_else(|_| number.try_into().map(Self::I64)).ok()
    }

    #[inline]
    pub(crate) fn visit<'de, V: Visitor<'de>, E: Error>(self, visitor: V) -> Result<V::Value, E> {
        match self {
            Self::Nil => visitor.visit_unit(),
            Self::Bool(value) => visitor.visit_bool(value),
            Self::U8(value) => visitor.visit_u8(value),
            Self::U16(value) => visitor.visit_u16(value),
            Self::U32(value) => visitor.visit_u32(value),
            Self::U64(value) => visitor.visit_u64(value),
            Self::I8(value) => visitor.visit_i8(value),
            Self::I16(value) => visitor.visit_i16(value),
            Self::I32(value) => visitor.visit_i32(value),
            Self::I64(value) => visitor.visit_i64(value),
            Self::F32(value) => visitor.visit_f32(value),
            Self::F64(value) => visitor.visit_f64(value),
        }
    }
}

impl<'a> Tokens<'a> {
    /// The rest of the input. Nothing inside an expanded value.
    pub(crate) const fn unread(&self) -> &'a [u8] {
        if self.expansion.is_none() { self.rest } else { &[] }
    }

    /// The address of the next byte.
    pub(crate) fn address(&self) -> usize {
        self.rest.as_ptr().addr()
    }

    #[inline]
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, expansion: None }
    }

    /// The first byte of the next token.
    #[inline]
    pub(crate) fn marker(&self) -> u8 {
        match self.expansion {
            None => self.rest.first().copied().unwrap_or(UNUSED),
            Some(Expansion::Elements(..)) => 0xCC,
            Some(Expansion::Extension(..)) => 0x92,
            Some(Expansion::ExtensionType(..)) => 0xD0,
            Some(Expansion::ExtensionBytes(_)) => SHORT_BYTES,
            Some(Expansion::Options(0)) => NIL,
            Some(Expansion::Options(_)) => HOLLOW[0],
        }
    }

    /// Takes the next token. Gives `None` at the end of the input.
    #[inline(always)]
    pub(crate) fn take(&mut self) -> Option<Token<'a>> {
        if let Some(expansion) = self.expansion {
            return Some(self.expand(expansion));
        }
        match self.array()? {
            [marker @ (0x80..=0xBF | 0xC4..=0xC9 | 0xD4..=0xDF)] => self.sized_after(marker),
            [marker] => self.scalar_after(marker).map(Token::Scalar),
        }
    }

    /// Takes the next token if it is a scalar in the input. This is the fast path for numbers.
    #[inline(always)]
    pub(crate) fn take_scalar(&mut self) -> Option<Scalar> {
        let mut ahead = Self::new(self.rest);
        let [marker] = ahead.array().filter(|_| self.expansion.is_none())?;
        let scalar = ahead.scalar_after(marker)?;
        self.rest = ahead.rest;
        Some(scalar)
    }

    /// Takes the next token if it begins an array of at most 15 elements, and gives their number. This is the fast path for structs.
    #[inline]
    pub(crate) fn take_short_array(&mut self) -> Option<u32> {
        let (None, [marker @ 0x90..=0x9F, rest @ ..]) = (&self.expansion, self.rest) else { return None };
        self.rest = rest;
        Some(u32::from(marker & 0x0F))
    }

    /// Takes the next token if it is a text of at most 31 bytes. This is the fast path for names.
    #[inline]
    pub(crate) fn take_short_text(&mut self) -> Option<&'a str> {
        let (None, [marker @ 0xA0..=0xBF, rest @ ..]) = (&self.expansion, self.rest) else { return None };
        let (bytes, rest) = rest.split_at_checked(usize::from(marker & 0x1F))?;
        let text = str::from_utf8(bytes).ok()?;
        self.rest = rest;
        Some(text)
    }

    /// Takes the outermost `Some` of an option that holds nothing, if one comes next.
    #[inline]
    pub(crate) fn take_some(&mut self) -> bool {
        let levels = match (self.expansion, self.rest.strip_prefix(&HOLLOW)) {
            (Some(Expansion::Options(levels @ 1..)), _) => levels,
            (None, Some([levels @ 1..=u8::MAX, rest @ ..])) if usize::from(*levels) <= DEPTH_LIMIT => {
                self.rest = rest;
                *levels
            }
            _ => return false,
        };
        self.expansion = Some(Expansion::Options(levels - 1));
        true
    }

    /// Makes each of these bytes a token, and gives the beginning of their array.
    pub(crate) fn expand_bytes(&mut self, bytes: &'a [u8]) -> Token<'a> {
        self.expansion = bytes.split_first().map(|(&first, rest)| Expansion::Elements(first, rest));
        Token::Array(bytes.len() as u32)
    }

    /// Drops what is left of an expanded value. Gives whether anything was left.
    #[inline]
    pub(crate) fn end_expansion(&mut self) -> bool {
        let was_expanded = self.expansion.is_some();
        self.expansion = None;
        was_expanded
    }

    #[cold]
    fn expand(&mut self, expansion: Expansion<'a>) -> Token<'a> {
        let token;
        (token, self.expansion) = match expansion {
            Expansion::Elements(first, rest) => {
                self.expand_bytes(rest);
                return Token::Scalar(Scalar::U8(first));
            }
            Expansion::Extension(kind, bytes) => {
                (Token::Array(2), Some(Expansion::ExtensionType(kind, bytes)))
            }
            Expansion::ExtensionType(kind, bytes) => {
                (Token::Scalar(Scalar::I8(kind)), Some(Expansion::ExtensionBytes(bytes)))
            }
            Expansion::ExtensionBytes(bytes) => (Token::Bytes(bytes), None),
            Expansion::Options(0) => (Token::Scalar(Scalar::Nil), None),
            Expansion::Options(levels) => (Token::Some, Some(Expansion::Options(levels - 1))),
        };
        token
    }

    /// Takes the rest of a scalar, if the marker begins one.
    #[inline(always)]
    fn scalar_after(&mut self, marker: u8) -> Option<Scalar> {
        Some(match marker {
            0x00..=0x7F => Scalar::U8(marker),
            0xE0..=0xFF => Scalar::I8(marker.cast_signed()),
            NIL => Scalar::Nil,
            0xC2 | 0xC3 => Scalar::Bool(marker == 0xC3),
            0xCA => Scalar::F32(f32::from_be_bytes(self.array()?)),
            0xCB => Scalar::F64(f64::from_be_bytes(self.array()?)),
            0xCC => Scalar::U8(u8::from_be_bytes(self.array()?)),
            0xCD => Scalar::U16(u16::from_be_bytes(self.array()?)),
            0xCE => Scalar::U32(u32::from_be_bytes(self.array()?)),
            0xCF => Scalar::U64(u64::from_be_bytes(self.array()?)),
            0xD0 => Scalar::I8(i8::from_be_bytes(self.array()?)),
            0xD1 => Scalar::I16(i16::from_be_bytes(self.array()?)),
            0xD2 => Scalar::I32(i32::from_be_bytes(self.array()?)),
            0xD3 => Scalar::I64(i64::from_be_bytes(self.array()?)),
            _ => return None,
        })
    }

    /// Takes the rest of a token that has a length, if the marker begins one.
    #[inline(always)]
    fn sized_after(&mut self, marker: u8) -> Option<Token<'a>> {
        let length = match marker {
            0x80..=0x9F => u32::from(marker & 0x0F),
            0xA0..=0xBF => u32::from(marker & 0x1F),
            0xD4..=0xD8 => 1 << (marker - 0xD4),
            0xC4 | 0xC7 | 0xD9 => u32::from(u8::from_be_bytes(self.array()?)),
            0xC5 | 0xC8 | 0xDA | 0xDC | 0xDE => u32::from(u16::from_be_bytes(self.array()?)),
            0xC6 | 0xC9 | 0xDB | 0xDD | 0xDF => u32::from_be_bytes(self.array()?),
            _ => return None,
        };
        Some(match marker {
            0x90..=0x9F | 0xDC | 0xDD => Token::Array(length),
            0x80..=0x8F | 0xDE | 0xDF => Token::Map(length),
            0xC4..=0xC6 => Token::Bytes(self.slice(length)?),
            0xC7..=0xC9 | 0xD4..=0xD8 => {
                let kind = i8::from_be_bytes(self.array()?);
                self.expansion = Some(Expansion::Extension(kind, self.slice(length)?));
                Token::Extension
            }
            _ => {
                let bytes = self.slice(length)?;
                str::from_utf8(bytes).map_or(Token::Bytes(bytes), Token::Text)
            }
        })
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(*array)
    }

    #[inline]
    fn slice(&mut self, length: u32) -> Option<&'a [u8]> {
        self.rest.split_off(..length as usize)
    }
}
