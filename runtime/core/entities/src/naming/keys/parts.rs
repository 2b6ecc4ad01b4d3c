//! The stored form of one part of a key. No part is a prefix of another.

use std::fmt::Display;

/// Ends a text, a byte string or a list. It sorts before every part.
pub(crate) const END: u8 = 0;
/// In a text or a byte string, 0 is stored as 1 1, and 1 as 1 2.
const ESCAPE: u8 = 1;
pub(super) const NONE: u8 = 1;
const FALSE: u8 = 2;
const TRUE: u8 = 3;
const TEXT: u8 = 4;
const BYTES: u8 = 5;
const LIST: u8 = 6;
const FLOAT: u8 = 7;
/// The tag of an integer is this plus the length of its magnitude, or minus that length if it is negative.
const ZERO: u8 = 0x20;
const SIGN: u64 = 1 << 63;

/// Maximum nesting of lists and options in a key.
pub(super) const DEPTH_MAX: usize = 16;

/// Why a value is no key, or a key is not of a type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct KeyError(pub(crate) String);

#[derive(Clone, Debug, PartialEq)]
pub(super) enum KeyPart {
    None,
    Bool(bool),
    Unsigned(u128),
    Negative(i128),
    Float(f64),
    Text(String),
    Bytes(Vec<u8>),
    ListStart,
    ListEnd,
}

/// A text as one part.
pub(crate) fn text_part(text: &str) -> Vec<u8> {
    let mut out = Vec::new();
    write_text(text, &mut out);
    out
}

/// The prefix of all keys that are a text which starts with `text`.
pub(crate) fn text_prefix(text: &str) -> Vec<u8> {
    let mut out = text_part(text);
    out.pop();
    out
}

/// The first byte string after all that have this prefix, if there is one.
pub(crate) fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat())
}

/// Splits bytes at the [`END`] that follows a key.
pub(crate) fn split_key(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (key, rest) = bytes.split_at(parts_of(bytes).map(<[u8]>::len).sum());
    Some((key, rest.strip_prefix(&[END])?))
}

/// The parts of a key, up to an [`END`] or damage. A list counts as one.
pub(crate) fn parts_of(mut key: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || key.split_off(..part_length(key)?))
}

/// The value of a part that is an integer.
pub(crate) fn integer_in(mut part: &[u8]) -> Option<i128> {
    match KeyPart::parse(&mut part)? {
        KeyPart::Unsigned(number) => number.try_into().ok(),
        KeyPart::Negative(number) => Some(number),
        _ => None,
    }
}

/// The last `count` parts of a key.
pub(super) fn last_parts(key: &[u8], count: usize) -> Option<&[u8]> {
    let skipped = parts_of(key).count().checked_sub(count)?;
    Some(&key[parts_of(key).take(skipped).map(<[u8]>::len).sum()..])
}

/// It decodes nothing. A text or a byte string has no [`END`] inside.
fn part_length(key: &[u8]) -> Option<usize> {
    let (mut length, mut depth) = (0, 0_usize);
    loop {
        length += match *key.get(length)? {
            END => {
                depth = depth.checked_sub(1)?;
                1
            }
            LIST => {
                depth += 1;
                1
            }
            NONE | FALSE | TRUE => 1,
            TEXT | BYTES => 1 + key[length..].iter().position(|byte| *byte == END)?,
            FLOAT => 9,
            tag => 1 + usize::from(Some(tag.abs_diff(ZERO)).filter(|digits| *digits <= 16)?),
        };
        if depth == 0 {
            return Some(length);
        }
    }
}

impl KeyPart {
    pub(super) fn signed(number: i128) -> Self {
        u128::try_from(number).map_or(Self::Negative(number), Self::Unsigned)
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let length = |magnitude: u128| 16 - (magnitude.leading_zeros() / 8) as u8;
        match self {
            Self::None => out.push(NONE),
            Self::Bool(value) => out.push(if *value { TRUE } else { FALSE }),
            Self::Unsigned(number) => {
                out.push(ZERO + length(*number));
                out.extend_from_slice(&number.to_be_bytes()[usize::from(16 - length(*number))..]);
            }
            Self::Negative(number) => {
                let magnitude = number.unsigned_abs();
                out.push(ZERO - length(magnitude));
                out.extend_from_slice(&(!magnitude).to_be_bytes()[usize::from(16 - length(magnitude))..]);
            }
            Self::Float(number) => {
                // Both zeros are one key, and so are all NaNs.
                let bits = if number.is_nan() { !SIGN } else { (number + 0.0).to_bits() };
                out.push(FLOAT);
                out.extend_from_slice(&(if bits & SIGN == 0 { bits | SIGN } else { !bits }).to_be_bytes());
            }
            Self::Text(text) => write_text(text, out),
            Self::Bytes(bytes) => write_escaped(BYTES, bytes, out),
            Self::ListStart => out.push(LIST),
            Self::ListEnd => out.push(END),
        }
    }

    pub(super) fn read(bytes: &mut &[u8]) -> Result<Self, KeyError> {
        Self::parse(bytes).ok_or_else(|| KeyError("the key is incomplete or damaged".to_owned()))
    }

    fn parse(bytes: &mut &[u8]) -> Option<Self> {
        let append = |number: u128, byte: u8| number << 8 | u128::from(byte);
        Some(match *bytes.split_off_first()? {
            END => Self::ListEnd,
            NONE => Self::None,
            FALSE => Self::Bool(false),
            TRUE => Self::Bool(true),
            TEXT => Self::Text(String::from_utf8(read_escaped(bytes)?).ok()?),
            BYTES => Self::Bytes(read_escaped(bytes)?),
            LIST => Self::ListStart,
            FLOAT => {
                let bits = u64::from_be_bytes(bytes.split_off(..8)?.try_into().ok()?);
                Self::Float(f64::from_bits(if bits & SIGN == 0 { !bits } else { bits ^ SIGN }))
            }
            tag if tag.abs_diff(ZERO) > 16 => return None,
            tag => {
                let digits = bytes.split_off(..usize::from(tag.abs_diff(ZERO)))?.iter();
                if tag >= ZERO {
                    Self::Unsigned(digits.copied().fold(0, append))
                } else {
                    Self::signed(0_i128.checked_sub_unsigned(digits.map(|byte| !byte).fold(0, append))?)
                }
            }
        })
    }
}

pub(super) fn write_text(text: &str, out: &mut Vec<u8>) {
    write_escaped(TEXT, text.as_bytes(), out);
}

fn write_escaped(tag: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.reserve(bytes.len() + 2);
    out.push(tag);
    for &byte in bytes {
        if byte <= ESCAPE { out.extend_from_slice(&[ESCAPE, byte + 1]) } else { out.push(byte) }
    }
    out.push(END);
}

fn read_escaped(bytes: &mut &[u8]) -> Option<Vec<u8>> {
    let mut read = Vec::with_capacity(bytes.iter().position(|byte| *byte == END)?);
    loop {
        match *bytes.split_off_first()? {
            END => return Some(read),
            ESCAPE => read.push(bytes.split_off_first()?.checked_sub(1).filter(|byte| *byte <= ESCAPE)?),
            byte => read.push(byte),
        }
    }
}

impl KeyError {
    pub(super) fn too_deep() -> Self {
        Self(format!("a key nests at most {DEPTH_MAX} levels deep"))
    }
}

impl serde::ser::Error for KeyError {
    fn custom<T: Display>(message: T) -> Self {
        Self(message.to_string())
    }
}

impl serde::de::Error for KeyError {
    fn custom<T: Display>(message: T) -> Self {
        Self(message.to_string())
    }
}
