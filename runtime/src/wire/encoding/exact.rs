//! A serializer that keeps the differences that MessagePack or the form would lose. Writes everything else as `rmp_serde` does.
//!
//! An option that holds nothing is not written as `None`. A struct as an array does not leave out a field that others follow, for these
//! would take its place.

use serde::ser::{
    Error, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use super::hollow::Hollow;
use crate::wire::form::{Form, JsonForm};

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
    options: usize,
}

impl<S> Exact<S> {
    #[inline]
    pub(crate) const fn new(inner: S, form: WrittenForm) -> Self {
        Self { inner, form, options: 0, has_gap: false }
    }

    /// A part of the value.
    #[inline]
    const fn part<'a, T: ?Sized>(&self, value: &'a T) -> ExactValue<'a, T> {
        ExactValue { value, form: self.form, options: 0 }
    }

    /// A field of a struct.
    #[inline]
    fn field<'a, T: ?Sized, E: Error>(&self, value: &'a T) -> Result<ExactValue<'a, T>, E> {
        if self.has_gap { Err(E::custom(LEFT_OUT)) } else { Ok(self.part(value)) }
    }
}

impl<T: Serialize + ?Sized> Serialize for ExactValue<'_, T> {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { form, options, .. } = *self;
        self.value.serialize(Exact { inner: serializer, form, options, has_gap: false })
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
    type SerializeStruct = Exact<S::SerializeStruct>;
    type SerializeStructVariant = Exact<S::SerializeStructVariant>;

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
        serialize_struct(name: &'static str, length: usize) -> SerializeStruct
        serialize_struct_variant(name: &'static str, index: u32, variant: &'static str, length: usize) -> SerializeStructVariant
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
        let options = self.options + 1;
        self.inner.serialize_some(&ExactValue { value, form: self.form, options })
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
        self.inner
            .serialize_newtype_struct(name, &ExactValue { value, form: self.form, options: self.options })
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let part = self.part(value);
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
                let part = self.part(value);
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
    ($($trait:ident)*) => {
        $(impl<S: $trait> $trait for Exact<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            #[inline]
            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                name: &'static str,
                value: &T,
            ) -> Result<(), S::Error> {
                let field = self.field(value)?;
                self.inner.serialize_field(name, &field)
            }

            #[inline]
            fn skip_field(&mut self, name: &'static str) -> Result<(), S::Error> {
                self.has_gap = self.form.0 == Form::Compact;
                self.inner.skip_field(name)
            }

            #[inline]
            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        })*
    };
}

fields! { SerializeStruct SerializeStructVariant }

impl<S: SerializeMap> SerializeMap for Exact<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), S::Error> {
        let part = self.part(key);
        self.inner.serialize_key(&part)
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        let part = self.part(value);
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
