//! The part of the deserializer that is compiled once: it takes the token that a type asks for.
//!
//! It also limits the memory of a value, because one byte may become a struct with many defaults. Each part costs the size of its
//! type, also when it is inside another part, so the limit has to be ample. The content of texts and byte fields costs nothing.

use rmp_serde::MSGPACK_EXT_STRUCT_NAME;

use crate::encoding::codec_error::{over_budget, wrong_length, wrong_marker};
use crate::encoding::declaration::DeclarationSink;
use crate::encoding::json_features::{HAS_ARBITRARY_PRECISION, JSON_NUMBER, nearest_scalar};
use crate::encoding::json_reading::JsonReading;
use crate::encoding::tokens::{Hint, NIL, SHORT_BYTES, Scalar, Token, Tokens};
use crate::encoding::value_error::Error;
use crate::scope::spells_numbers;

/// Reads one value that [`crate::encoding::scan`] has checked.
pub(crate) struct ValueReader<'de> {
    pub(crate) tokens: Tokens<'de>,
    /// Set if the value was JSON.
    pub(crate) json: Option<&'de JsonReading>,
    /// One more than the bytes of memory that the value may still take. Zero once a part has exceeded them.
    budget: usize,
    /// The address of the last key of a map.
    key_address: usize,
    pub(crate) declarations: DeclarationSink<'de>,
}

impl<'de> ValueReader<'de> {
    #[inline]
    pub(crate) const fn new(bytes: &'de [u8], budget: usize) -> Self {
        Self {
            tokens: Tokens::new(bytes),
            budget: budget.saturating_add(1),
            key_address: 0,
            json: None,
            declarations: DeclarationSink(None),
        }
    }

    /// Whether a part was refused because it takes too much memory.
    #[inline]
    pub(crate) const fn is_over_budget(&self) -> bool {
        self.budget == 0
    }

    #[inline]
    pub(super) fn begin_key(&mut self) {
        if let Some(json) = self.json {
            json.begin_key(&mut self.tokens);
        }
        self.key_address = self.tokens.address();
    }

    /// Reads a scalar of a request, which may be in a form of JSON.
    #[cold]
    pub(super) fn json_scalar(&mut self, hint: Hint) -> Result<Scalar, Error> {
        let is_key = self.tokens.address() == self.key_address;
        let adapted =
            self.json.map(|json| json.scalar(if is_key { Hint::Name } else { hint }, &mut self.tokens));
        adapted.transpose()?.flatten().map_or_else(|| self.scalar(), Ok)
    }

    #[inline]
    pub(super) fn spend(&mut self, size: usize) -> Result<(), Error> {
        self.budget = self.budget.saturating_sub(size);
        if self.is_over_budget() { Err(over_budget()) } else { Ok(()) }
    }

    #[inline]
    pub(super) fn begin(&mut self, hint: Hint, size: usize) -> Result<Token<'de>, Error> {
        self.spend(size)?;
        if let Some(json) = self.json
            && let Some(token) = json.begin(hint, &mut self.tokens)?
        {
            return Ok(token);
        }
        if matches!(hint, Hint::Array | Hint::Struct)
            && let Some(length) = self.tokens.take_short_array()
        {
            return Ok(Token::Array(length));
        }
        if let Some(text) = self.tokens.take_short_text() {
            return Ok(Token::Text(text));
        }
        self.token(hint)
    }

    fn token(&mut self, hint: Hint) -> Result<Token<'de>, Error> {
        if hint == Hint::Any && self.tokens.take_some() {
            return Ok(Token::Some);
        }
        let marker = self.tokens.marker();
        match self.tokens.take() {
            Some(Token::Bytes(bytes))
                if matches!(hint, Hint::Array | Hint::Struct) && matches!(marker, 0xC4..=0xC6) =>
            {
                Ok(self.tokens.expand_bytes(bytes))
            }
            Some(Token::Map(1)) if hint == Hint::Any && !HAS_ARBITRARY_PRECISION => {
                Ok(self.spelt_number().map_or(Token::Map(1), Token::Scalar))
            }
            Some(token) => Ok(token),
            None => Err(wrong_marker(marker)),
        }
    }

    /// Takes the only entry of a map, if a program with `arbitrary_precision` has written a number so.
    fn spelt_number(&mut self) -> Option<Scalar> {
        let mut ahead = Tokens::new(self.tokens.unread());
        ahead.take_short_text().filter(|key| *key == JSON_NUMBER && !spells_numbers())?;
        let Token::Text(digits) = ahead.take()? else { return None };
        let number = nearest_scalar(digits)?;
        self.tokens = ahead;
        Some(number)
    }

    /// Reads a scalar that is not on the fast path.
    pub(super) fn scalar(&mut self) -> Result<Scalar, Error> {
        let (marker, is_key) = (self.tokens.marker(), self.tokens.address() == self.key_address);
        match self.token(Hint::Other)? {
            Token::Map(1) => self.spelt_number().ok_or_else(|| wrong_marker(marker)),
            Token::Scalar(scalar) => Ok(scalar),
            Token::Text(text) if is_key => Scalar::of_json_key(text).ok_or_else(|| wrong_marker(marker)),
            _ => Err(wrong_marker(marker)),
        }
    }

    /// Reads a number of 128 bits, which is written as 16 bytes.
    pub(super) fn wide_integer(&mut self, size: usize) -> Result<i128, Error> {
        if let Some(bits) = self.json.and_then(|it| it.wide(&mut self.tokens, |text| text.parse().ok())) {
            return self.spend(size).map(|()| bits);
        }
        self.wide_bits(size)
    }

    fn wide_bits(&mut self, size: usize) -> Result<i128, Error> {
        let (marker, is_key) = (self.tokens.marker(), self.tokens.address() == self.key_address);
        let token = match self.begin(Hint::Other, size)? {
            Token::Text(text) if is_key => Scalar::of_json_key(text).map_or(Token::Text(text), Token::Scalar),
            token => token,
        };
        Ok(match token {
            Token::Scalar(Scalar::U8(number)) => number.into(),
            Token::Scalar(Scalar::U16(number)) => number.into(),
            Token::Scalar(Scalar::U32(number)) => number.into(),
            Token::Scalar(Scalar::U64(number)) => number.into(),
            Token::Scalar(Scalar::I8(number)) => number.into(),
            Token::Scalar(Scalar::I16(number)) => number.into(),
            Token::Scalar(Scalar::I32(number)) => number.into(),
            Token::Scalar(Scalar::I64(number)) => number.into(),
            Token::Bytes(bytes) if marker == SHORT_BYTES => {
                i128::from_be_bytes(bytes.try_into().map_err(|_| wrong_length(16))?)
            }
            _ => return Err(wrong_marker(marker)),
        })
    }

    /// Only the 16 bytes have no sign. `rmp_serde` would read -1 as the largest number.
    pub(super) fn wide_unsigned(&mut self, size: usize) -> Result<u128, Error> {
        let parse = |text: &str| text.parse().ok().map(u128::cast_signed);
        if let Some(bits) = self.json.and_then(|it| it.wide(&mut self.tokens, parse)) {
            return self.spend(size).map(|()| bits.cast_unsigned());
        }
        let (marker, number) = (self.tokens.marker(), self.wide_bits(size)?);
        let is_negative = number < 0 && marker != SHORT_BYTES;
        if is_negative { Err(wrong_marker(marker)) } else { Ok(number.cast_unsigned()) }
    }

    /// Gives whether the option is `Some`.
    #[inline]
    pub(super) fn begin_option(&mut self, size: usize) -> Result<bool, Error> {
        self.spend(size)?;
        if self.tokens.marker() == NIL {
            self.scalar()?;
            return Ok(false);
        }
        self.tokens.take_some();
        Ok(true)
    }

    pub(super) fn begin_newtype(&mut self, name: &str, size: usize) -> Result<(), Error> {
        self.spend(size)?;
        let marker = self.tokens.marker();
        if name == MSGPACK_EXT_STRUCT_NAME && !matches!(self.token(Hint::Other)?, Token::Extension) {
            return Err(wrong_marker(marker));
        }
        Ok(())
    }

    /// Gives whether the variant has content.
    pub(super) fn begin_variant(&mut self, size: usize) -> Result<bool, Error> {
        self.spend(size)?;
        if !matches!(self.tokens.marker(), 0x80..=0x8F | 0xDE | 0xDF) {
            return Ok(false);
        }
        match self.token(Hint::Other)? {
            Token::Map(length) if length != 1 => Err(wrong_length(length)),
            _ => Ok(true),
        }
    }
}
