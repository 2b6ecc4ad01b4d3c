//! A serializer that keeps the differences that MessagePack or the form would lose. Writes everything else as `rmp_serde` does.
//!
//! An option that holds nothing is not written as `None`. A struct as an array does not leave out a field that others follow, for these
//! would take its place.
//!
//! The inner serializer writes structs as maps, and gets those of the compact form as tuples. So a type is compiled once for both forms.

use serde::ser::{
    Error, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use super::hollow::Hollow;
use super::json_features::{HAS_ARBITRARY_PRECISION, JSON_NUMBER, JsonNumberWriter};
use crate::form::{Form, JsonForm};
use crate::scope::spells_numbers;

/// Why a value cannot be written as arrays; as a map it can.
pub(crate) const LEFT_OUT: &str = "a struct leaves out a field before others";

/// The form of structs, and of the JSON that the bytes become, if any.
pub(crate) type WrittenForm = (Form, Option<JsonForm>);

/// Refuses maps, and writes structs as arrays. So only a variant begins like a map.
pub(crate) const WITHOUT_MAPS: WrittenForm = (Form::Compact, Some(JsonForm::Loose));

/// A serializer, or a part of one.
pub(crate) struct Exact<S> {
    inner: S,
    form: WrittenForm,
    /// How many `Some` stand directly around the value.
    options: usize,
    /// Whether the struct under way has left out a field.
    has_gap: bool,
}

/// A value on its way to the inner serializer, which gives it back to one of ours.
struct ExactValue<'a, T: ?Sized> {
    value: &'a T,
    form: WrittenForm,
}

/// The part of the inner serializer that takes the fields of a struct.
pub(crate) enum StructWriter<A, M, S: Serializer> {
    Array(A),
    Map(M),
    Number(JsonNumberWriter<S>),
}

impl<S> Exact<S> {
    #[inline]
    pub(crate) const fn new(inner: S, form: WrittenForm) -> Self {
        Self { inner, form, options: 0, has_gap: false }
    }
}

impl<T: Serialize + ?Sized> Serialize for ExactValue<'_, T> {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.value.serialize(Exact::new(serializer, self.form))
    }
}

/// Writes what is the same in every form.
macro_rules! writes {
    ($($method:ident($($argument:ident: $type:ty),*))*) => {
        $(#[inline]
        fn $method(self, $($argument: $type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        })*
    };
}

/// Begins to write what has parts.
macro_rules! begins {
    ($($method:ident($($argument:ident: $type:ty),*) -> $parts:ident)*) => {
        $(#[inline]
        fn $method(self, $($argument: $type),*) -> Result<Self::$parts, S::Error> {
            Ok(Exact::new(self.inner.$method($($argument),*)?, self.form))
        })*
    };
}

impl<S: Serializer> Serializer for Exact<S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = Exact<S::SerializeSeq>;
    type SerializeTuple = Exact<S::SerializeTuple>;
    type SerializeTupleStruct = Exact<S::SerializeTupleStruct>;
    type SerializeTupleVariant = Exact<S::SerializeTupleVariant>;
    type SerializeMap = Exact<S::SerializeMap>;
    type SerializeStruct = Exact<StructWriter<S::SerializeTupleStruct, S::SerializeStruct, S>>;
    type SerializeStructVariant = Exact<StructWriter<S::SerializeTupleVariant, S::SerializeStructVariant, S>>;

    writes! {
        serialize_bool(value: bool)
        serialize_i8(value: i8)
        serialize_i16(value: i16)
        serialize_i32(value: i32)
        serialize_i64(value: i64)
        serialize_u8(value: u8)
        serialize_u16(value: u16)
        serialize_u32(value: u32)
        serialize_u64(value: u64)
        serialize_f32(value: f32)
        serialize_f64(value: f64)
        serialize_char(value: char)
        serialize_str(value: &str)
        serialize_unit_variant(name: &'static str, index: u32, variant: &'static str)
    }

    begins! {
        serialize_seq(length: Option<usize>) -> SerializeSeq
        serialize_tuple(length: usize) -> SerializeTuple
        serialize_tuple_struct(name: &'static str, length: usize) -> SerializeTupleStruct
        serialize_tuple_variant(name: &'static str, index: u32, variant: &'static str, length: usize) -> SerializeTupleVariant
    }

    #[inline]
    fn serialize_struct(self, name: &'static str, length: usize) -> Result<Self::SerializeStruct, S::Error> {
        if HAS_ARBITRARY_PRECISION && name == JSON_NUMBER && !spells_numbers() {
            return Ok(Exact::new(StructWriter::Number(JsonNumberWriter::new(self.inner)), self.form));
        }
        let writer = match self.form.0 {
            Form::Compact => StructWriter::Array(self.inner.serialize_tuple_struct(name, length)?),
            Form::Named => StructWriter::Map(self.inner.serialize_struct(name, length)?),
        };
        Ok(Exact::new(writer, self.form))
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Self::SerializeStructVariant, S::Error> {
        let Self { inner, form, .. } = self;
        let writer = match form.0 {
            Form::Compact => {
                StructWriter::Array(inner.serialize_tuple_variant(name, index, variant, length)?)
            }
            Form::Named => StructWriter::Map(inner.serialize_struct_variant(name, index, variant, length)?),
        };
        Ok(Exact::new(writer, form))
    }

    #[inline]
    fn serialize_map(self, length: Option<usize>) -> Result<Self::SerializeMap, S::Error> {
        if self.form == WITHOUT_MAPS {
            return Err(S::Error::custom("it is a map"));
        }
        Ok(Exact::new(self.inner.serialize_map(length)?, self.form))
    }

    fn serialize_i128(self, value: i128) -> Result<S::Ok, S::Error> {
        match i64::try_from(value) {
            _ if self.form.1.is_none() => self.inner.serialize_i128(value),
            Ok(short) => self.inner.serialize_i64(short),
            Err(_) => self.inner.serialize_str(&value.to_string()),
        }
    }

    fn serialize_u128(self, value: u128) -> Result<S::Ok, S::Error> {
        match u64::try_from(value) {
            _ if !self.is_human_readable() => self.inner.serialize_u128(value),
            Ok(short) => self.inner.serialize_u64(short),
            Err(_) => self.inner.serialize_str(&value.to_string()),
        }
    }

    #[inline]
    fn serialize_bytes(self, value: &[u8]) -> Result<S::Ok, S::Error> {
        if self.is_human_readable() { value.serialize(self.inner) } else { self.inner.serialize_bytes(value) }
    }

    #[inline]
    fn serialize_unit_struct(self, name: &'static str) -> Result<S::Ok, S::Error> {
        if self.is_human_readable() {
            self.inner.serialize_unit()
        } else {
            self.inner.serialize_unit_struct(name)
        }
    }

    #[inline]
    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        match self.options {
            0 => self.inner.serialize_none(),
            options => Hollow(options).write(self.inner),
        }
    }

    #[inline]
    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        match self.options {
            0 => self.inner.serialize_unit(),
            options => Hollow(options).write(self.inner),
        }
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        value.serialize(Self { options: self.options + 1, ..self })
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        // An extension's parts are not values, and are not to be looked at.
        if name == rmp_serde::MSGPACK_EXT_STRUCT_NAME {
            return self.inner.serialize_newtype_struct(name, value);
        }
        value.serialize(self)
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let part = ExactValue { value, form: self.form };
        self.inner.serialize_newtype_variant(name, index, variant, &part)
    }

    #[inline]
    fn is_human_readable(&self) -> bool {
        matches!(self.form.1, Some(JsonForm::Strict))
    }
}

/// Writes what has parts without names.
macro_rules! parts {
    ($($trait:ident::$method:ident)*) => {
        $(impl<S: $trait> $trait for Exact<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
                let part = ExactValue { value, form: self.form };
                self.inner.$method(&part)
            }

            #[inline]
            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        })*
    };
}

parts! {
    SerializeSeq::serialize_element
    SerializeTuple::serialize_element
    SerializeTupleStruct::serialize_field
    SerializeTupleVariant::serialize_field
}

/// Writes what has fields with names.
macro_rules! fields {
    ($($trait:ident or $tuple:ident)*) => {
        $(impl<A, M, S> $trait for Exact<StructWriter<A, M, S>>
        where
            A: $tuple,
            M: $trait<Ok = A::Ok, Error = A::Error>,
            S: Serializer<Ok = A::Ok, Error = A::Error>,
        {
            type Ok = A::Ok;
            type Error = A::Error;

            #[inline]
            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                name: &'static str,
                value: &T,
            ) -> Result<(), A::Error> {
                let field = ExactValue { value, form: self.form };
                match &mut self.inner {
                    StructWriter::Array(_) if self.has_gap => Err(A::Error::custom(LEFT_OUT)),
                    StructWriter::Array(array) => array.serialize_field(&field),
                    StructWriter::Map(map) => map.serialize_field(name, &field),
                    // The condition keeps this code out of all other programs.
                    StructWriter::Number(number) => if HAS_ARBITRARY_PRECISION { number.write(value) } else { Ok(()) },
                }
            }

            #[inline]
            fn skip_field(&mut self, _: &'static str) -> Result<(), A::Error> {
                self.has_gap = true;
                Ok(())
            }

            #[inline]
            fn end(self) -> Result<A::Ok, A::Error> {
                match self.inner {
                    StructWriter::Array(array) => array.end(),
                    StructWriter::Map(map) => map.end(),
                    StructWriter::Number(number) => number.end(),
                }
            }
        })*
    };
}

fields! {
    SerializeStruct or SerializeTupleStruct
    SerializeStructVariant or SerializeTupleVariant
}

impl<S: SerializeMap> SerializeMap for Exact<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), S::Error> {
        let part = ExactValue { value: key, form: self.form };
        self.inner.serialize_key(&part)
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        let part = ExactValue { value, form: self.form };
        self.inner.serialize_value(&part)
    }

    #[inline]
    fn end(self) -> Result<S::Ok, S::Error> {
        self.inner.end()
    }
}

#[cfg(test)]
#[path = "exact_tests.rs"]
mod tests;
