//! The wire forms of the types that everybody uses.
//!
//! Two types share a word where MessagePack writes them alike and either reads the other.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::{Bytes, BytesMut};
use synod_protocols::log::SessionTag;
use synod_protocols::{
    ClientId, Incarnation, LogIndex, LogTime, NodeId, Outcome, RequestId, SessionId, Term, Timestamp, Token,
    WriteId,
};

use super::json_type::JsonType;
use super::schema::{Schema, Wire};
use crate::address::{MachineId, ProtocolId};

const U64: JsonType = JsonType::Integer(0, u64::MAX);
const STRING: JsonType = JsonType::Scalar(r#"{"type":"string"}"#);
/// As the derive would write it.
const RESULT: &str = r#"{"variants":[
    {"name":"Ok","shape":"unnamed","fields":[{"type":0}]},
    {"name":"Err","shape":"unnamed","fields":[{"type":1}]}]}"#;

macro_rules! json_type {
    ($json:expr) => {
        #[inline]
        fn wire_json_type() -> JsonType {
            $json
        }
    };
}

/// A struct of seconds and nanoseconds.
macro_rules! time {
    ($name:literal, $suffix:literal) => {
        JsonType::Declared(
            $name,
            concat!(
                r#"{"shape":"named","fields":[{"type":0,"name":"secs"#,
                $suffix,
                r#""},{"type":1,"name":"nanos"#,
                $suffix,
                r#""}]}"#
            ),
            &[u64::wire_json_type, u32::wire_json_type],
        )
    };
}

macro_rules! leaf {
    ($word:literal: $($type:ty),+ => $json:expr) => {
        $(impl Wire for $type {
            fn describe(schema: &mut Schema) {
                schema.word($word);
            }

            json_type!($json);
        })+
    };
}

leaf!("bool": bool => JsonType::Scalar(r#"{"type":"boolean"}"#));
leaf!("u8": u8 => JsonType::Integer(0, u8::MAX.into()));
leaf!("u16": u16 => JsonType::Integer(0, u16::MAX.into()));
leaf!("u32": u32 => JsonType::Integer(0, u32::MAX.into()));
leaf!("u64": u64, usize => U64);
leaf!("u128": u128 => JsonType::Wide(0));
leaf!("i8": i8 => JsonType::Integer(i8::MIN.into(), i8::MAX as u64));
leaf!("i16": i16 => JsonType::Integer(i16::MIN.into(), i16::MAX as u64));
leaf!("i32": i32 => JsonType::Integer(i32::MIN.into(), i32::MAX as u64));
leaf!("i64": i64, isize => JsonType::Integer(i64::MIN, i64::MAX as u64));
leaf!("i128": i128 => JsonType::Wide(i64::MIN));
leaf!("f32": f32 => JsonType::Scalar(r#"{"type":"number","format":"float"}"#));
leaf!("f64": f64 => JsonType::Scalar(r#"{"type":"number","format":"double"}"#));
leaf!("char": char => JsonType::Scalar(r#"{"type":"string","minLength":1,"maxLength":1}"#));
leaf!("string": String, str, PathBuf, Path => STRING);
leaf!("bytes": Bytes, BytesMut => JsonType::Bytes);
leaf!("unit": () => JsonType::Scalar(r#"{"type":"null"}"#));
leaf!("duration": Duration => time!("Duration", ""));
leaf!("time": SystemTime => time!("SystemTime", "_since_epoch"));
leaf!("u64": ClientId, Incarnation, LogIndex, LogTime, NodeId, RequestId, SessionId, Term, Timestamp, Token, WriteId => U64);
leaf!("u64": MachineId, ProtocolId => U64);

/// A type whose readable form is a text.
macro_rules! text {
    ($format:literal, $binary:literal) => {
        JsonType::Readable(
            concat!(r#"{"type":"string","x-checked":true,"format":""#, $format, r#""}"#),
            $binary,
        )
    };
}

leaf!("ip": IpAddr => text!("ip", "{}"));
leaf!("ipv4": Ipv4Addr => text!("ipv4", "{}"));
leaf!("ipv6": Ipv6Addr => text!("ipv6", "{}"));
leaf!("socket": SocketAddr => text!("socket-address", "{}"));
leaf!("socketv4": SocketAddrV4 => text!("socket-address", "{}"));
leaf!("socketv6": SocketAddrV6 => text!("socket-address", "{}"));

#[cfg(feature = "uuid")]
leaf!("uuid": uuid::Uuid => text!("uuid", r#"{"type":"string","format":"hex","x-length":16,"x-checked":true}"#));

#[cfg(feature = "chrono")]
const _: () = {
    leaf!("chrono.date": chrono::NaiveDate => STRING);
    leaf!("chrono.time": chrono::NaiveTime => STRING);
    leaf!("chrono.datetime": chrono::NaiveDateTime => STRING);
    leaf!("chrono.delta": chrono::TimeDelta => JsonType::Any);

    impl<Zone: chrono::TimeZone> Wire for chrono::DateTime<Zone> {
        fn describe(schema: &mut Schema) {
            schema.word("chrono.zoned");
        }

        json_type!(STRING);
    }
};

#[cfg(feature = "time")]
const _: () = {
    leaf!("time.date": time::Date => JsonType::Any);
    leaf!("time.time": time::Time => JsonType::Any);
    leaf!("time.datetime": time::PrimitiveDateTime => JsonType::Any);
    leaf!("time.utc": time::UtcDateTime => JsonType::Any);
    leaf!("time.zoned": time::OffsetDateTime => JsonType::Any);
    leaf!("time.duration": time::Duration => JsonType::Any);
};

#[cfg(feature = "jiff")]
const _: () = {
    leaf!("jiff.date": jiff::civil::Date => STRING);
    leaf!("jiff.time": jiff::civil::Time => STRING);
    leaf!("jiff.datetime": jiff::civil::DateTime => STRING);
    leaf!("jiff.timestamp": jiff::Timestamp => STRING);
    leaf!("jiff.zoned": jiff::ZonedDateTime => STRING);
    leaf!("jiff.span": jiff::Span => STRING);
    leaf!("jiff.duration": jiff::SignedDuration => STRING);
};

/// For types whose form depends on the features of their package. With `arbitrary_precision` a number is a struct, which needs its names.
macro_rules! opaque {
    ($($type:ty),+) => {
        $(impl Wire for $type {
            fn describe(schema: &mut Schema) {
                schema.opaque();
            }
        })+
    };
}

opaque!(serde_json::Value, serde_json::Number, serde_json::Map<String, serde_json::Value>);
#[cfg(feature = "rust_decimal")]
opaque!(rust_decimal::Decimal);

macro_rules! non_zero {
    ($($type:ty),+) => {
        $(impl Wire for NonZero<$type> {
            fn describe(schema: &mut Schema) {
                schema.word("nonzero");
                schema.member::<$type>();
            }

            json_type!(match <$type>::wire_json_type() {
                JsonType::Integer(0, most) => JsonType::Integer(1, most),
                JsonType::Wide(0) => JsonType::Wide(1),
                signed => signed,
            });
        })+
    };
}

non_zero!(u8, u16, u32, u64, u128, usize, i8, i16, i32, i64, i128, isize);

macro_rules! around {
    ($word:literal: $($type:ty),+ => $json:expr) => {
        $(impl<T: Wire> Wire for $type {
            fn describe(schema: &mut Schema) {
                schema.word($word);
                schema.member::<T>();
            }

            json_type!($json);
        })+
    };
}

around!("option": Option<T> => JsonType::Option(T::wire_json_type));
around!("list": Vec<T>, VecDeque<T>, BTreeSet<T>, [T] => JsonType::List(T::wire_json_type, None));

macro_rules! transparent {
    ($($type:ty),+) => {
        $(impl<T: Wire + ?Sized> Wire for $type {
            const IS_STD_RESULT: bool = T::IS_STD_RESULT;

            fn describe(schema: &mut Schema) {
                schema.member::<T>();
            }

            json_type!(T::wire_json_type());
        })+
    };
}

transparent!(Box<T>, Arc<T>, Rc<T>, &T);

impl<T: Wire, S> Wire for HashSet<T, S> {
    fn describe(schema: &mut Schema) {
        schema.word("list");
        schema.member::<T>();
    }

    json_type!(JsonType::List(T::wire_json_type, None));
}

impl<T: Wire, const N: usize> Wire for [T; N] {
    fn describe(schema: &mut Schema) {
        schema.word(&format!("array{N}"));
        schema.member::<T>();
    }

    json_type!(JsonType::List(T::wire_json_type, Some(N)));
}

impl<K: Wire, V: Wire> Wire for BTreeMap<K, V> {
    fn describe(schema: &mut Schema) {
        schema.word("map");
        schema.member::<K>();
        schema.member::<V>();
    }

    json_type!(JsonType::Map(K::wire_json_type, V::wire_json_type));
}

impl<K: Wire, V: Wire, S> Wire for HashMap<K, V, S> {
    fn describe(schema: &mut Schema) {
        BTreeMap::<K, V>::describe(schema);
    }

    json_type!(JsonType::Map(K::wire_json_type, V::wire_json_type));
}

impl<T: Wire, E: Wire> Wire for Result<T, E> {
    const IS_STD_RESULT: bool = true;
    const MARK_UNKNOWN: Option<fn(&mut Self)> = match E::MARK_UNKNOWN {
        None => None,
        Some(_) => Some(|result| {
            if let (Err(error), Some(mark)) = (result, E::MARK_UNKNOWN) {
                mark(error);
            }
        }),
    };

    fn describe(schema: &mut Schema) {
        schema.word("result");
        schema.member::<T>();
        schema.member::<E>();
    }

    json_type!(JsonType::Declared("", RESULT, &[T::wire_json_type, E::wire_json_type]));
}

macro_rules! tuple {
    ($($name:ident),+) => {
        impl<$($name: Wire),+> Wire for ($($name,)+) {
            fn describe(schema: &mut Schema) {
                schema.word("(");
                $(schema.member::<$name>();)+
                schema.word(")");
            }

            json_type!(JsonType::Tuple(&[$($name::wire_json_type),+]));
        }
    };
}

tuple!(A);
tuple!(A, B);
tuple!(A, B, C);
tuple!(A, B, C, D);
tuple!(A, B, C, D, E);
tuple!(A, B, C, D, E, F);
tuple!(A, B, C, D, E, F, G);
tuple!(A, B, C, D, E, F, G, H);

impl Wire for SessionTag {
    fn describe(schema: &mut Schema) {
        schema.composite::<Self>(|schema| {
            schema.word("client");
            schema.member::<ClientId>();
            schema.word("sequence");
            schema.member::<u64>();
        });
    }
}

impl Wire for Outcome {
    fn describe(schema: &mut Schema) {
        schema.composite::<Self>(|schema| {
            schema.word("NotExecuted");
            schema.word("Unknown");
        });
    }

    json_type!(JsonType::Scalar(r#"{"type":"string","enum":["NotExecuted","Unknown"]}"#));
}
