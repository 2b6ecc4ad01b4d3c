//! Writes a value as a key.
//!
//! Tuples and structs are their members in order, so a tuple's first members are a prefix of it. A variant is its name, so a later
//! version can add and reorder variants. An integer has the same bytes in every width.

use std::any::type_name;
use std::fmt::Display;

use serde::ser::{self, Impossible, Serialize, Serializer};

use crate::naming::keys::dates::{DatedKey, is_date};
use crate::naming::keys::parts::{KeyError, KeyPart, NONE, write_text};

/// Parts of the names of types whose serde form sorts otherwise than their values, each with the mend.
const MISORDERED: [(&str, &str); 11] = [
    ("::cmp::Reverse<", "read in descending order"),
    ("::HashSet<", "use a `BTreeSet`"),
    ("::BinaryHeap<", "use a sorted `Vec`"),
    ("core::net::", "use its octets"),
    ("rust_decimal::", "use an integer, such as cents"),
    ("bigdecimal::", "use an integer, such as cents"),
    ("semver::", "use a tuple of numbers"),
    ("chrono::datetime::", "use a `SystemTime`"),
    ("::OffsetDateTime", "use a `SystemTime`"),
    ("jiff::timestamp::", "use a `SystemTime`"),
    ("jiff::zoned::", "use a `SystemTime`"),
];

/// Whether a key may have a type that sorts wrongly. No handler stores such a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyOrder {
    Unchecked,
    Checked,
}

impl KeyOrder {
    pub(crate) fn check(self, type_name: &str) -> Result<(), KeyError> {
        if self == Self::Unchecked || type_name == std::any::type_name::<String>() || !type_name.contains(':')
        {
            return Ok(());
        }
        match MISORDERED.iter().find(|(part, _)| type_name.contains(part)) {
            Some((_, mend)) => Err(KeyError(format!("a key with `{type_name}` would sort wrongly: {mend}"))),
            None => Ok(()),
        }
    }
}

pub(crate) fn encode_key<K: Serialize + ?Sized>(key: &K) -> Result<Vec<u8>, KeyError> {
    encode_key_in(KeyOrder::Unchecked, key)
}

pub(crate) fn encode_key_in<K: Serialize + ?Sized>(order: KeyOrder, key: &K) -> Result<Vec<u8>, KeyError> {
    written(order, key).map(|key| key.bytes)
}

/// For the bound of a range.
pub(crate) fn encode_dated<K: Serialize + ?Sized>(key: &K) -> Result<DatedKey, KeyError> {
    written(KeyOrder::Unchecked, key)
}

fn written<K: Serialize + ?Sized>(order: KeyOrder, key: &K) -> Result<DatedKey, KeyError> {
    // serde hides the wrapper, so such keys would sort the wrong way.
    if type_name::<K>().contains("cmp::Reverse<") {
        return Err(KeyError("a key cannot have a `Reverse`: read in descending order instead".to_owned()));
    }
    let mut writer = KeyWriter { key: DatedKey::default(), order, member_type: "" };
    writer.member(key)?;
    Ok(writer.key)
}

struct KeyWriter {
    key: DatedKey,
    order: KeyOrder,
    /// The name of the type that is being written.
    member_type: &'static str,
}

type KeyWritten = Result<(), KeyError>;

impl KeyWriter {
    fn member<T: Serialize + ?Sized>(&mut self, value: &T) -> KeyWritten {
        self.member_type = type_name::<T>();
        self.order.check(self.member_type).and_then(|()| value.serialize(self))
    }

    fn part(&mut self, part: &KeyPart) -> KeyWritten {
        part.write(&mut self.key.bytes);
        Ok(())
    }
}

macro_rules! scalars {
    ($($part:path: $($method:ident $ty:ty),+;)+) => {$($(
        fn $method(self, value: $ty) -> KeyWritten {
            self.part(&$part(value.into()))
        }
    )+)+};
}

impl Serializer for &mut KeyWriter {
    type Ok = ();
    type Error = KeyError;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Impossible<(), KeyError>;
    type SerializeMap = Impossible<(), KeyError>;
    type SerializeStruct = Self;
    type SerializeStructVariant = Impossible<(), KeyError>;

    scalars! {
        KeyPart::Bool: serialize_bool bool;
        KeyPart::signed: serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64, serialize_i128 i128;
        KeyPart::Unsigned: serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64, serialize_u128 u128;
        KeyPart::Float: serialize_f32 f32, serialize_f64 f64;
        KeyPart::Text: serialize_char char;
        KeyPart::Bytes: serialize_bytes &[u8];
    }

    fn serialize_str(self, text: &str) -> KeyWritten {
        if is_date(self.member_type, text) {
            self.key.dates.push(self.key.bytes.len());
        }
        write_text(text, &mut self.key.bytes);
        Ok(())
    }

    /// This type also shows a date inside a transparent wrapper.
    fn collect_str<T: Display + ?Sized>(self, value: &T) -> KeyWritten {
        self.member_type = type_name::<T>();
        self.serialize_str(&value.to_string())
    }

    fn serialize_none(self) -> KeyWritten {
        self.part(&KeyPart::None)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> KeyWritten {
        let start = self.key.bytes.len();
        self.member(value)?;
        match self.key.bytes.get(start) {
            None | Some(&NONE) => Err(unsupported("a `Some` that begins with `None` or `()`")),
            Some(_) => Ok(()),
        }
    }

    fn serialize_unit(self) -> KeyWritten {
        self.serialize_none()
    }

    fn serialize_unit_struct(self, _: &str) -> KeyWritten {
        self.serialize_none()
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> KeyWritten {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> KeyWritten {
        self.member(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, _: &str, _: &T) -> KeyWritten {
        Err(unsupported("a variant with fields"))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self, KeyError> {
        self.part(&KeyPart::ListStart).map(|()| self)
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, KeyError> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Self, KeyError> {
        Ok(self)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<Self, KeyError> {
        Ok(self)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self::SerializeMap, KeyError> {
        Err(unsupported("a map"))
    }

    fn serialize_tuple_variant(
        self,
        _: &str,
        _: u32,
        _: &str,
        _: usize,
    ) -> Result<Self::SerializeMap, KeyError> {
        Err(unsupported("a variant with fields"))
    }

    fn serialize_struct_variant(
        self,
        _: &str,
        _: u32,
        _: &str,
        _: usize,
    ) -> Result<Self::SerializeMap, KeyError> {
        Err(unsupported("a variant with fields"))
    }
}

macro_rules! members {
    ($($serializer:ident $method:ident $($end:path)?;)+) => {$(
        impl ser::$serializer for &mut KeyWriter {
            type Ok = ();
            type Error = KeyError;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> KeyWritten {
                self.member(value)
            }

            fn end(self) -> KeyWritten {
                $($end.write(&mut self.key.bytes);)?
                Ok(())
            }
        }
    )+};
}

members! {
    SerializeSeq serialize_element KeyPart::ListEnd;
    SerializeTuple serialize_element;
    SerializeTupleStruct serialize_field;
}

impl ser::SerializeStruct for &mut KeyWriter {
    type Ok = ();
    type Error = KeyError;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, _: &str, value: &T) -> KeyWritten {
        self.member(value)
    }

    fn skip_field(&mut self, _: &str) -> KeyWritten {
        Err(unsupported("a field with `skip_serializing_if`"))
    }

    fn end(self) -> KeyWritten {
        Ok(())
    }
}

fn unsupported(what: &str) -> KeyError {
    KeyError(format!("a key cannot hold {what}"))
}
