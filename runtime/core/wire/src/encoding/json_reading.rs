//! Lets the deserializer read MessagePack that was JSON, and notes the parts whose stored form differs.
//!
//! It is a mode, not a second deserializer, so that each `Deserialize` of a program is compiled once.

use std::cell::{Cell, RefCell};
use std::ops::Range;

use data_encoding::HEXLOWER_PERMISSIVE;
use serde::de::Error as _;

use crate::encoding::scan::{first_value, parts};
use crate::encoding::tokens::{Hint, NIL, Scalar, Token, Tokens};
use crate::encoding::value_error::Error;
use crate::form::JsonForm;

const PAIR: u8 = 0x92;
pub(crate) const TEXT_32: u8 = 0xDB;

/// One reading of one value.
pub(crate) struct JsonReading {
    form: JsonForm,
    /// The address of the value.
    start: usize,
    /// With their places in the value, in the order of their starts.
    pub(crate) changes: RefCell<Vec<(Range<usize>, StoredPart)>>,
    /// The addresses of the pairs that are entries of a map, the next one last.
    pairs: RefCell<Vec<usize>>,
    /// Whether serde took the last token without a type, or as a tag. An error may then be about an earlier one.
    pub(crate) is_buffering: Cell<bool>,
    /// The address of the last value whose type has two forms.
    asked: Cell<usize>,
    /// Whether such a type has taken a text for its bytes.
    pub(crate) has_misread: Cell<bool>,
    /// The places of the hexadecimal texts that serde took without a type, with the bytes that they spell.
    pub(crate) untyped_hex: RefCell<Vec<(Range<usize>, Vec<u8>)>>,
}

/// What replaces a part of the value.
pub(crate) enum StoredPart {
    Scalar(Scalar),
    Bytes(Vec<u8>),
    MapHeader(u32),
    Nothing,
    /// The binary form of a type that has two. Only the type knows it.
    Binary,
}

impl JsonReading {
    pub(crate) fn new(form: JsonForm, value: &[u8]) -> Self {
        let (changes, pairs, is_buffering, asked, has_misread, untyped_hex) = Default::default();
        Self {
            form,
            start: value.as_ptr().addr(),
            changes,
            pairs,
            is_buffering,
            asked,
            has_misread,
            untyped_hex,
        }
    }

    pub(super) fn is_readable(&self, tokens: &Tokens<'_>) -> bool {
        self.asked.set(tokens.address());
        if let Some(value) = first_value(tokens.unread()).filter(|_| self.is_strict()) {
            let at = tokens.address() - self.start;
            self.changes.borrow_mut().push((at..at + value.len(), StoredPart::Binary));
        }
        self.is_strict()
    }

    /// Like the methods below, it gives `None` and takes nothing if the next value is in its stored form.
    pub(super) fn begin(&self, hint: Hint, tokens: &mut Tokens<'_>) -> Result<Option<Token<'static>>, Error> {
        self.is_buffering.set(matches!(hint, Hint::Any | Hint::Name));
        let length = match (hint, Tokens::new(tokens.unread()).take()) {
            // A request without a body.
            (Hint::Struct | Hint::Map, Some(Token::Scalar(Scalar::Nil)))
                if tokens.address() == self.start =>
            {
                0
            }
            (Hint::Map, Some(Token::Array(length))) if is_pairs(tokens.unread()) => {
                let mut pairs = self.pairs.borrow_mut();
                let outer = pairs.len();
                pairs.extend(parts(tokens.unread()).map(|pair| pair.as_ptr().addr()));
                pairs[outer..].reverse();
                length
            }
            (Hint::Struct, Some(Token::Array(_))) | (Hint::Name, Some(Token::Scalar(_)))
                if self.is_strict() =>
            {
                return Err(refuse(tokens));
            }
            (Hint::Any | Hint::Name, Some(Token::Text(text))) => {
                if let Some(bytes) = self.hex_digits(text, tokens).and_then(from_hex) {
                    let end = text.as_ptr().addr() + text.len() - self.start;
                    self.untyped_hex.borrow_mut().push((tokens.address() - self.start..end, bytes));
                }
                return Ok(None);
            }
            _ => return Ok(None),
        };
        self.replace(tokens, 1, StoredPart::MapHeader(length));
        Ok(Some(Token::Map(length)))
    }

    pub(super) fn begin_key(&self, tokens: &mut Tokens<'_>) {
        if self.pairs.borrow_mut().pop_if(|next| *next == tokens.address()).is_some() {
            self.replace(tokens, 1, StoredPart::Nothing);
        }
    }

    pub(super) fn scalar(&self, hint: Hint, tokens: &mut Tokens<'_>) -> Result<Option<Scalar>, Error> {
        self.is_buffering.set(false);
        let scalar = match (hint, Tokens::new(tokens.unread()).take()) {
            (Hint::F32, Some(Token::Scalar(Scalar::F64(it))))
                if self.is_strict() && it.is_finite() && (it as f32).is_infinite() =>
            {
                return Err(refuse(tokens));
            }
            // Its stored fingerprints have such keys as text.
            (Hint::Name, Some(Token::Text(key)))
                if !self.is_strict() && Scalar::of_json_key(key).is_some() =>
            {
                None
            }
            (_, token) => token.and_then(|token| scalar_of(hint, token)),
        };
        Ok(scalar.inspect(|scalar| self.replace(tokens, 1, StoredPart::Scalar(*scalar))))
    }

    pub(super) fn bytes(&self, tokens: &mut Tokens<'_>) -> Result<Option<Vec<u8>>, Error> {
        self.is_buffering.set(false);
        let byte = |part: &[u8]| match *part {
            [byte @ 0..=0x7F] | [0xCC, byte] => Some(byte),
            _ => None,
        };
        let (bytes, count) = match (self.form, Tokens::new(tokens.unread()).take()) {
            (JsonForm::Strict, Some(Token::Array(length))) => {
                (parts(tokens.unread()).map(byte).collect(), length + 1)
            }
            (JsonForm::Strict, Some(Token::Text(_))) if self.asked.get() != tokens.address() => {
                return Err(refuse(tokens));
            }
            (JsonForm::Loose, Some(Token::Text(text))) => {
                let bytes = self.hex_digits(text, tokens).and_then(from_hex);
                self.has_misread.update(|it| it || (bytes.is_none() && self.asked.get() == tokens.address()));
                (bytes, 1)
            }
            _ => (None, 0),
        };
        Ok(bytes.inspect(|bytes| self.replace(tokens, count, StoredPart::Bytes(bytes.clone()))))
    }

    /// The bits of an integer that has 128. `parse` reads decimal digits.
    pub(super) fn wide(&self, tokens: &mut Tokens<'_>, parse: fn(&str) -> Option<i128>) -> Option<i128> {
        let bits = match Tokens::new(tokens.unread()).take()? {
            Token::Text(text) => match self.hex_digits(text, tokens).filter(|_| !self.is_strict()) {
                Some(digits) => i128::from_be_bytes(from_hex(digits)?.try_into().ok()?),
                // Each number has one spelling, so two keys never become one.
                None => parse(text)
                    .filter(|it| it.to_string() == text || it.cast_unsigned().to_string() == text)?,
            },
            Token::Scalar(Scalar::F64(number)) => parse(&whole_number(number)?.to_string())?,
            _ => return None,
        };
        self.replace(tokens, 1, StoredPart::Bytes(bits.to_be_bytes().into()));
        Some(bits)
    }

    /// `text` is the next token. A long header of the whole value only marks a signal as JSON.
    fn hex_digits<'a>(&self, text: &'a str, tokens: &Tokens<'_>) -> Option<&'a str> {
        text.strip_prefix("0x").filter(|_| tokens.address() == self.start || !is_literal(tokens.unread()))
    }

    fn replace(&self, tokens: &mut Tokens<'_>, count: u32, part: StoredPart) {
        let at = tokens.address() - self.start;
        for _ in 0..count {
            tokens.take();
        }
        self.changes.borrow_mut().push((at..tokens.address() - self.start, part));
    }

    fn is_strict(&self) -> bool {
        self.form == JsonForm::Strict
    }
}

/// The scalar for which JSON has written another token.
pub(crate) fn scalar_of(hint: Hint, token: Token<'_>) -> Option<Scalar> {
    match (hint, token) {
        (Hint::Integer, Token::Scalar(Scalar::F64(number))) => whole_number(number).map(Scalar::I64),
        (Hint::F32 | Hint::F64, Token::Text(text @ ("NaN" | "inf" | "-inf"))) => {
            text.parse().ok().map(Scalar::F64)
        }
        (Hint::Name, Token::Text(key)) => {
            Scalar::of_json_key(key).or_else(|| key.parse().ok().map(Scalar::F64))
        }
        _ => None,
    }
}

/// From 2^53 on, a float may be another number than the one that was written.
pub fn whole_number(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < 2_f64.powi(53)).then_some(number as i64)
}

pub fn from_hex(text: &str) -> Option<Vec<u8>> {
    HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()
}

/// Whether a text has a longer header than it needs, so that it stands for its own letters.
pub(crate) const fn is_literal(value: &[u8]) -> bool {
    matches!(value, [TEXT_32, 0, 0, ..])
}

/// Whether an array stands for a map whose keys no object of JSON can have.
pub(crate) fn is_pairs(array: &[u8]) -> bool {
    parts(array).all(|pair| pair[0] == PAIR)
        && parts(array).any(|pair| matches!(pair[1], 0x80..=0x9F | 0xDC..=0xDF | NIL))
}

/// Takes the token, so that the reader stops at its field.
fn refuse(tokens: &mut Tokens<'_>) -> Error {
    tokens.take();
    Error::custom("it is not in the JSON form of its type")
}
