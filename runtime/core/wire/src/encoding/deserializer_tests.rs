//! Compares the deserializer with that of `rmp_serde`, which earlier releases use, on well-formed values of any type.

use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::Bytes;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::encoding::codec::{decode, encode_body};

/// One value of each format, in its shortest form and in longer ones.
const LEAVES: &[&[u8]] = &[
    b"\xC0",
    b"\xC2",
    b"\xC3",
    b"\x00",
    b"\x01",
    b"\x7F",
    b"\xE0",
    b"\xCC\xFE",
    b"\xCD\xFE\x01",
    b"\xCE\xFE\x01\x02\x03",
    b"\xCF\xFE\x01\x02\x03\x04\x05\x06\x07",
    b"\xD0\x02",
    b"\xD1\xFE\x01",
    b"\xD2\xFE\x01\x02\x03",
    b"\xD3\xFE\x01\x02\x03\x04\x05\x06\x07",
    b"\xCA\x3F\xC0\x00\x01",
    b"\xCB\x3F\xC0\x00\x00\x00\x00\x00\x01",
    b"\xA0",
    b"\xA1a",
    b"\xA1\xFF",
    b"\xB10123456789abcdefg",
    b"\xD9\x01b",
    b"\xDA\x00\x01c",
    b"\xDB\x00\x00\x00\x01d",
    b"\xC4\x00",
    b"\xC4\x01a",
    b"\xC4\x100123456789abcdef",
    b"\xC5\x00\x100123456789abcdef",
    b"\xC6\x00\x00\x00\x02ab",
    b"\xD4\x01a",
    b"\xD5\xFFab",
    b"\xD8\x010123456789abcdef",
    b"\xC7\x00\x01",
    b"\xC8\x00\x01\x01a",
    b"\xC9\x00\x00\x00\x01\x01a",
    b"\x90",
    b"\x80",
    b"\xDC\x00\x00",
    b"\xDD\x00\x00\x00\x01\x07",
    b"\xDE\x00\x01\xA1a\xC0",
    b"\xDF\x00\x00\x00\x01\xA1b\x07",
];

#[derive(Debug, PartialEq, Deserialize)]
struct Unit;

#[derive(Debug, PartialEq, Deserialize)]
struct Newtype(u16);

#[derive(Debug, PartialEq, Deserialize)]
struct Fields {
    a: u32,
    #[serde(default)]
    b: u8,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Variants {
    A,
    B(u8),
    C(u8, u8),
    D { a: u8 },
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(i64),
    Text(String),
    List(Vec<Self>),
    Fields(Fields),
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename = "_ExtStruct")]
struct Extension((i8, Bytes));

/// The leaves, and the arrays and maps of one and two of them.
fn values() -> Vec<Vec<u8>> {
    let mut values = Vec::new();
    for &one in LEAVES {
        values.extend([one.to_vec(), [b"\x91", one].concat()]);
        for &other in LEAVES {
            values.extend([[b"\x92", one, other].concat(), [b"\x81", one, other].concat()]);
            values.extend([
                [b"\x82\xA1a", one, b"\xA1z", other].concat(),
                [b"\x81\xA1c\x92", one, other].concat(),
            ]);
        }
    }
    values
}

#[track_caller]
#[expect(clippy::disallowed_methods, reason = "as earlier versions read")]
fn agrees<T: DeserializeOwned + Debug + PartialEq>() {
    let mut accepted = 0;
    for bytes in values() {
        let read = decode::<T>(&bytes, usize::MAX).ok();
        assert_eq!(read, rmp_serde::from_slice(&bytes).ok(), "{bytes:x?}");
        accepted += usize::from(read.is_some());
    }
    assert!(accepted > 0);
}

#[test]
fn each_type_accepts_and_refuses_what_it_does_with_rmp_serde() {
    agrees::<()>();
    agrees::<bool>();
    agrees::<u8>();
    agrees::<u64>();
    agrees::<i64>();
    agrees::<i128>();
    agrees::<f32>();
    agrees::<f64>();
    agrees::<char>();
    agrees::<String>();
    agrees::<Bytes>();
    agrees::<Option<String>>();
    agrees::<Vec<u8>>();
    agrees::<([u8; 1], u8)>();
    agrees::<(IgnoredAny, u8)>();
    agrees::<BTreeMap<String, Option<u8>>>();
    agrees::<Unit>();
    agrees::<Newtype>();
    agrees::<Fields>();
    agrees::<Variants>();
    agrees::<Untagged>();
    agrees::<Extension>();
    agrees::<(Extension, u8)>();
}

#[test]
fn no_negative_number_becomes_an_unsigned_one() {
    for bytes in values() {
        let signed = decode::<i128>(&bytes, usize::MAX).ok();
        assert_eq!(
            decode::<u128>(&bytes, usize::MAX).ok(),
            signed.and_then(|it| it.try_into().ok()),
            "{bytes:x?}"
        );
    }
    assert_eq!(decode(&encode_body(&u128::MAX), usize::MAX), Ok(u128::MAX));
    assert!(decode::<BTreeMap<u128, u8>>(b"\x81\xA2-1\x00", usize::MAX).is_err());
}
