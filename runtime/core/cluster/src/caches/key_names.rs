//! Hashes the names that the bytes of a key leave out: those of its fields, and of the newtypes in its tuples and lists.
//!
//! If two such parts change places, different keys have the same bytes. Only the hash then tells them apart.

use std::fmt::Error;

use serde::ser::{self, Serialize, Serializer};
use synod_wire::JSON_NUMBER;
use synod_wire::address::stable_hash;

/// `None` for a key without such names. Nodes of all versions have to compute the same hash.
pub(super) fn hash_of_names<K: Serialize + ?Sized>(key: &K) -> Option<u64> {
    let mut names = KeyNames::default();
    key.serialize(&mut names).ok()?;
    names.hash
}

#[derive(Default)]
struct KeyNames {
    hash: Option<u64>,
    /// The number of fields and elements so far. It places each name.
    position: u64,
    /// Other newtypes do not count, because a key has to equal its borrowed form. A list counts as a tuple, because serde
    /// writes an array as a tuple, and its slice as a list.
    is_in_tuple: bool,
}

type Hashed = Result<(), Error>;

impl KeyNames {
    fn add(&mut self, name: &str) {
        let before = self.hash.unwrap_or_default().wrapping_add(self.position);
        self.hash = Some(stable_hash(&before.to_le_bytes()) ^ stable_hash(name.as_bytes()));
    }

    fn part<T: Serialize + ?Sized>(&mut self, value: &T) -> Hashed {
        self.position += 1;
        self.is_in_tuple = false;
        value.serialize(self)
    }

    /// A `serde_json::Number` is a struct in some builds.
    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Hashed {
        if name == JSON_NUMBER {
            return Ok(());
        }
        self.add(name);
        self.part(value)
    }

    fn member<T: Serialize + ?Sized>(&mut self, value: &T) -> Hashed {
        self.position += 1;
        self.is_in_tuple = true;
        value.serialize(self)
    }
}

/// Methods that add no name.
macro_rules! nameless {
    ($($method:ident($($argument:ty),*))* ; $($begin:ident($($of_begin:ty),*))*) => {
        $(fn $method(self, $(_: $argument),*) -> Hashed {
            Ok(())
        })*
        $(fn $begin(self, $(_: $of_begin),*) -> Result<Self, Error> {
            Ok(self)
        })*
    };
}

impl Serializer for &mut KeyNames {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    nameless! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_f32(f32) serialize_f64(f64)
        serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_none() serialize_unit() serialize_unit_struct(&str) serialize_unit_variant(&str, u32, &str);

        serialize_seq(Option<usize>) serialize_map(Option<usize>)
        serialize_tuple(usize) serialize_tuple_struct(&str, usize) serialize_tuple_variant(&str, u32, &str, usize)
        serialize_struct(&str, usize) serialize_struct_variant(&str, u32, &str, usize)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Hashed {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Hashed {
        if self.is_in_tuple {
            self.add(name);
        }
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, _: &str, value: &T) -> Hashed {
        value.serialize(self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! parts {
    ($($serializer:ident: $($method:ident($($name:ident)?) => $step:ident),+;)+) => {$(
        impl ser::$serializer for &mut KeyNames {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: &str,)? value: &T) -> Hashed {
                self.$step($($name,)? value)
            })+

            fn end(self) -> Hashed {
                Ok(())
            }
        }
    )+};
}

parts! {
    SerializeSeq: serialize_element() => member;
    SerializeMap: serialize_key() => part, serialize_value() => part;
    SerializeTuple: serialize_element() => member;
    SerializeTupleStruct: serialize_field() => member;
    SerializeTupleVariant: serialize_field() => member;
    SerializeStruct: serialize_field(name) => field;
    SerializeStructVariant: serialize_field(name) => field;
}
