//! The serde deserializer for MessagePack. It reads what `rmp_serde` writes, and options that hold nothing.
//!
//! The generic functions here are compiled for each struct, variant and field name of each message. So they only call the visitor,
//! and there is one type for each of serde's traits. With `rmp_serde`'s deserializer, decoding is a third of this crate's code.
//! The most copied functions avoid `?`, which takes 300 bytes without optimisation.

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, Unexpected, VariantAccess,
    Visitor,
};

use crate::encoding::codec_error::{wrong_length, wrong_marker};
use crate::encoding::tokens::{EMPTY_ARRAY, Hint, Scalar, Token};
use crate::encoding::value_error::Error;
use crate::encoding::value_reader::ValueReader;
use crate::scope::note_untyped;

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
    fn visit<V: Visitor<'de>>(&mut self, hint: Hint, size: usize, visitor: V) -> Result<V::Value, Error> {
        let mut parts = PartsReader { reader: self, length: 0, read: 0 };
        let value = match parts.reader.begin(hint, size) {
            Err(error) => return Err(error),
            Ok(Token::Scalar(scalar)) => return scalar.visit(visitor),
            Ok(Token::Text(text)) => return visitor.visit_borrowed_str(text),
            Ok(Token::Bytes(bytes)) => return visitor.visit_borrowed_bytes(bytes),
            Ok(Token::Array(length)) => {
                parts.length = length;
                visitor.visit_seq(&mut parts)
            }
            Ok(Token::Map(length)) => {
                parts.length = length;
                visitor.visit_map(&mut parts)
            }
            Ok(Token::Extension) => visitor.visit_newtype_struct(&mut *parts.reader),
            Ok(Token::Some) => visitor.visit_some(&mut *parts.reader),
        };
        match (parts.end(), &value) {
            (false, Ok(_)) => Err(wrong_length(parts.read)),
            _ => value,
        }
    }
}

macro_rules! scalars {
    ($($hint:ident: $($method:ident),*;)*) => {
        $($(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.spend(size_of::<V::Value>())?;
            if self.json.is_some() {
                return self.json_scalar(Hint::$hint)?.visit(visitor);
            }
            match self.tokens.take_scalar() {
                Some(scalar) => scalar.visit(visitor),
                None => self.scalar()?.visit(visitor),
            }
        })*)*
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
        Other: deserialize_bool;
        F32: deserialize_f32;
        F64: deserialize_f64;
        Integer: deserialize_u8, deserialize_u16, deserialize_u32, deserialize_u64;
        Integer: deserialize_i8, deserialize_i16, deserialize_i32, deserialize_i64;
    }

    hinted! {
        Array: deserialize_seq() deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize);
        Other: deserialize_char() deserialize_str() deserialize_string() deserialize_unit();
        Map: deserialize_map();
        Name: deserialize_identifier();
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        note_untyped();
        self.visit(Hint::Any, size_of::<V::Value>(), visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        note_untyped();
        self.visit(Hint::Other, size_of::<V::Value>(), visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if let Some(json) = self.json
            && let Some(bytes) = json.bytes(&mut self.tokens)?
        {
            return visitor.visit_byte_buf(bytes);
        }
        self.visit(Hint::Other, size_of::<V::Value>(), visitor)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.declarations.add_struct(&self.tokens, fields);
        self.visit(Hint::Struct, size_of::<V::Value>(), visitor)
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
        self.json.is_some_and(|json| json.is_readable(&self.tokens))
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
        match seed.deserialize(&mut *self.reader) {
            Ok(value) => Ok(Some(value)),
            Err(error) => Err(error),
        }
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
        self.reader.begin_key();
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
        match seed.deserialize(&mut *self.reader) {
            Ok(name) => Ok((name, self)),
            Err(error) => Err(error),
        }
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
        self.content("struct variant")?.visit(Hint::Struct, 0, visitor)
    }
}

#[cfg(test)]
#[path = "deserializer_tests.rs"]
mod tests;
