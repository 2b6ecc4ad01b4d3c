//! The serde deserializer for MessagePack. It reads what `rmp_serde` writes, and options that hold nothing.
//!
//! The generic functions here are compiled for each struct, variant and field name of each message. So they only call the visitor,
//! and there is one type for each of serde's traits. With `rmp_serde`'s deserializer, decoding is a third of this crate's code.
//!
//! It also limits the memory of a value, because one byte may become a struct with many defaults. Each part costs the size of its
//! type, also when it is inside another part, so the limit has to be ample. The content of texts and byte fields costs nothing.

use rmp_serde::MSGPACK_EXT_STRUCT_NAME;
use serde::de::value::Error;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, Unexpected, VariantAccess,
    Visitor,
};

use crate::wire::encoding::codec_error::{over_budget, wrong_length, wrong_marker};
use crate::wire::encoding::declaration::DeclarationSink;
use crate::wire::encoding::tokens::{EMPTY_ARRAY, NIL, SHORT_BYTES, Scalar, Token, Tokens};

/// Reads one value that [`crate::wire::encoding::scan`] has checked.
pub(crate) struct ValueReader<'de> {
    tokens: Tokens<'de>,
    /// One more than the bytes of memory that the value may still take. Zero once a part has exceeded them.
    budget: usize,
    /// The address of the last key of a map.
    key_address: usize,
    pub(crate) declarations: DeclarationSink<'de>,
}

/// The kind of value that a type asks for, where that changes how a token is read.
#[derive(Clone, Copy, PartialEq)]
enum Hint {
    /// Accepts an option that holds nothing.
    Any,
    /// Accepts a byte field as an array of numbers.
    Array,
    Other,
}

/// The elements of an array or the entries of a map.
struct PartsReader<'r, 'de> {
    reader: &'r mut ValueReader<'de>,
    length: u32,
    read: u32,
}

/// A variant: its name alone, or a map from its name to its content.
struct VariantReader<'r, 'de> {
    reader: &'r mut ValueReader<'de>,
    has_content: bool,
}

impl<'de> ValueReader<'de> {
    #[inline]
    pub(crate) const fn new(bytes: &'de [u8], budget: usize) -> Self {
        Self {
            tokens: Tokens::new(bytes),
            budget: budget.saturating_add(1),
            key_address: 0,
            declarations: DeclarationSink(None),
        }
    }

    /// Whether a part was refused because it takes too much memory.
    #[inline]
    pub(crate) const fn is_over_budget(&self) -> bool {
        self.budget == 0
    }

    fn visit<V: Visitor<'de>>(&mut self, hint: Hint, size: usize, visitor: V) -> Result<V::Value, Error> {
        let token = self.begin(hint, size)?;
        let mut parts = PartsReader { reader: self, length: 0, read: 0 };
        let value = match token {
            Token::Scalar(scalar) => return scalar.visit(visitor),
            Token::Text(text) => return visitor.visit_borrowed_str(text),
            Token::Bytes(bytes) => return visitor.visit_borrowed_bytes(bytes),
            Token::Array(length) => {
                parts.length = length;
                visitor.visit_seq(&mut parts)
            }
            Token::Map(length) => {
                parts.length = length;
                visitor.visit_map(&mut parts)
            }
            Token::Extension => visitor.visit_newtype_struct(&mut *parts.reader),
            Token::Some => visitor.visit_some(&mut *parts.reader),
        };
        match (parts.end(), &value) {
            (false, Ok(_)) => Err(wrong_length(parts.read)),
            _ => value,
        }
    }

    #[inline]
    fn spend(&mut self, size: usize) -> Result<(), Error> {
        self.budget = self.budget.saturating_sub(size);
        if self.is_over_budget() { Err(over_budget()) } else { Ok(()) }
    }

    #[inline]
    fn begin(&mut self, hint: Hint, size: usize) -> Result<Token<'de>, Error> {
        self.spend(size)?;
        if hint == Hint::Array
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
            Some(Token::Bytes(bytes)) if hint == Hint::Array && matches!(marker, 0xC4..=0xC6) => {
                Ok(self.tokens.expand_bytes(bytes))
            }
            Some(token) => Ok(token),
            None => Err(wrong_marker(marker)),
        }
    }

    /// Reads a scalar that is not on the fast path.
    fn scalar(&mut self) -> Result<Scalar, Error> {
        let (marker, is_key) = (self.tokens.marker(), self.tokens.address() == self.key_address);
        match self.token(Hint::Other)? {
            Token::Scalar(scalar) => Ok(scalar),
            Token::Text(text) if is_key => Scalar::of_json_key(text).ok_or_else(|| wrong_marker(marker)),
            _ => Err(wrong_marker(marker)),
        }
    }

    /// Reads a number of 128 bits, which is written as 16 bytes.
    fn wide_integer(&mut self, size: usize) -> Result<i128, Error> {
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
    fn wide_unsigned(&mut self, size: usize) -> Result<u128, Error> {
        let (marker, number) = (self.tokens.marker(), self.wide_integer(size)?);
        let is_negative = number < 0 && marker != SHORT_BYTES;
        if is_negative { Err(wrong_marker(marker)) } else { Ok(number.cast_unsigned()) }
    }

    /// Gives whether the option is `Some`.
    #[inline]
    fn begin_option(&mut self, size: usize) -> Result<bool, Error> {
        self.spend(size)?;
        if self.tokens.marker() == NIL {
            self.scalar()?;
            return Ok(false);
        }
        self.tokens.take_some();
        Ok(true)
    }

    fn begin_newtype(&mut self, name: &str, size: usize) -> Result<(), Error> {
        self.spend(size)?;
        let marker = self.tokens.marker();
        if name == MSGPACK_EXT_STRUCT_NAME && !matches!(self.token(Hint::Other)?, Token::Extension) {
            return Err(wrong_marker(marker));
        }
        Ok(())
    }

    /// Gives whether the variant has content.
    fn begin_variant(&mut self, size: usize) -> Result<bool, Error> {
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

macro_rules! scalars {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.spend(size_of::<V::Value>())?;
            match self.tokens.take_scalar() {
                Some(scalar) => scalar.visit(visitor),
                None => self.scalar()?.visit(visitor),
            }
        })*
    };
}

macro_rules! hinted {
    ($($hint:ident: $($method:ident($($unused:ty),*))*;)*) => {
        $($(fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, Error> {
            self.visit(Hint::$hint, size_of::<V::Value>(), visitor)
        })*)*
    };
}

impl<'de> Deserializer<'de> for &mut ValueReader<'de> {
    type Error = Error;

    scalars! {
        deserialize_bool deserialize_f32 deserialize_f64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
    }

    hinted! {
        Any: deserialize_any();
        Array: deserialize_seq() deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize);
        Other: deserialize_char() deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
            deserialize_unit() deserialize_map() deserialize_identifier() deserialize_ignored_any();
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.declarations.add_struct(&self.tokens, fields);
        self.visit(Hint::Array, size_of::<V::Value>(), visitor)
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_i128(self.wide_integer(size_of::<V::Value>())?)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_u128(self.wide_unsigned(size_of::<V::Value>())?)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.begin_option(size_of::<V::Value>())? {
            visitor.visit_some(self)
        } else {
            visitor.visit_none()
        }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if self.tokens.marker() != EMPTY_ARRAY {
            return self.deserialize_unit(visitor);
        }
        self.begin(Hint::Other, size_of::<V::Value>())?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.begin_newtype(name, size_of::<V::Value>())?;
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.declarations.add_enum(&self.tokens, variants);
        let has_content = self.begin_variant(size_of::<V::Value>())?;
        visitor.visit_enum(VariantReader { reader: self, has_content })
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl PartsReader<'_, '_> {
    /// Ends the value. Gives `false` if the visitor has left some of its parts in the input.
    #[inline]
    fn end(&mut self) -> bool {
        self.reader.tokens.end_expansion() || self.read == self.length
    }
}

impl<'de> SeqAccess<'de> for PartsReader<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.read == self.length {
            return Ok(None);
        }
        self.read += 1;
        Ok(Some(seed.deserialize(&mut *self.reader)?))
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some((self.length - self.read) as usize)
    }
}

impl<'de> MapAccess<'de> for PartsReader<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.reader.key_address = self.reader.tokens.address();
        self.next_element_seed(seed)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.reader)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some((self.length - self.read) as usize)
    }
}

impl<'r, 'de> VariantReader<'r, 'de> {
    #[inline]
    fn content(self, expected: &str) -> Result<&'r mut ValueReader<'de>, Error> {
        if self.has_content {
            Ok(self.reader)
        } else {
            Err(Error::invalid_type(Unexpected::UnitVariant, &expected))
        }
    }
}

impl<'de> EnumAccess<'de> for VariantReader<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de> VariantAccess<'de> for VariantReader<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        let marker = self.reader.tokens.marker();
        if self.has_content && !matches!(self.reader.scalar()?, Scalar::Nil) {
            return Err(wrong_marker(marker));
        }
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.content("newtype variant")?)
    }

    // The enum has paid for the variant's fields.
    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.content("tuple variant")?.visit(Hint::Array, 0, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.reader.declarations.add_struct(&self.reader.tokens, fields);
        self.content("struct variant")?.visit(Hint::Array, 0, visitor)
    }
}

#[cfg(test)]
#[path = "deserializer_tests.rs"]
mod tests;
