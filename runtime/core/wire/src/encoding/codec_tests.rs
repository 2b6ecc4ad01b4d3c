//! Tests which bytes are decoded or refused, and on how much stack.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::{COUNTED_BYTES_MIN, DecodeError, EncodeError, Form, decode, decode_frugally, encode};

const LIMIT: usize = 1 << 20;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Tree {
    children: Vec<Tree>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Chain {
    End,
    Link(Box<Chain>),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Old {
    key: String,
    value: Bytes,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Young {
    #[serde(default)]
    ttl: Option<u64>,
    value: Bytes,
    key: String,
}

fn encoded<T: Serialize>(value: &T, form: Form) -> BytesMut {
    let mut out = BytesMut::new();
    encode(value, form, &mut out).unwrap();
    out
}

fn chain(levels: usize) -> Chain {
    (0..levels).fold(Chain::End, |inner, _| Chain::Link(Box::new(inner)))
}

/// Runs on a stack of the size that an arbiter's thread has.
#[expect(clippy::disallowed_methods, reason = "the size of a stack is what is tested")]
fn on_small_stack<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> T {
    std::thread::Builder::new().stack_size(2 << 20).spawn(run).unwrap().join().unwrap()
}

#[test]
fn both_forms_are_read_by_the_same_function() {
    let old = Old { key: "k".into(), value: Bytes::from_static(b"v") };
    for form in [Form::Compact, Form::Named] {
        assert_eq!(decode::<Old>(&encoded(&old, form), LIMIT).unwrap(), old);
    }
    assert_eq!(&encoded(&old, Form::Compact)[..], b"\x92\xA1k\xC4\x01v");
    let young = decode::<Young>(&encoded(&old, Form::Named), LIMIT).unwrap();
    assert_eq!(young, Young { ttl: None, value: old.value.clone(), key: "k".into() });
    assert!(decode::<Young>(&encoded(&old, Form::Compact), LIMIT).is_err(), "arrays shift silently");
}

#[test]
fn claims_of_four_gibibytes_are_refused_before_memory_is_taken() {
    for bomb in [0xDB_u8, 0xDD, 0xDF, 0xC6, 0xC9] {
        let bytes = [bomb, 0xFF, 0xFF, 0xFF, 0xFF];
        assert_eq!(decode::<Vec<u64>>(&bytes, LIMIT), Err(DecodeError::Truncated));
        assert_eq!(decode::<String>(&bytes, LIMIT), Err(DecodeError::Truncated));
        assert_eq!(decode::<BTreeMap<u64, u64>>(&bytes, LIMIT), Err(DecodeError::Truncated));
        assert_eq!(decode::<Bytes>(&bytes, LIMIT), Err(DecodeError::Truncated));
    }
}

#[test]
fn nested_arrays_are_refused_on_an_arbiters_stack() {
    let bomb = vec![0x91; 3 << 10];
    let refused = on_small_stack(move || decode::<Tree>(&bomb, LIMIT));
    assert_eq!(refused, Err(DecodeError::TooDeep { limit: 64 }));
}

#[test]
fn nested_enums_count_as_levels_too() {
    let legal = encoded(&chain(64), Form::Compact);
    assert_eq!(on_small_stack(move || decode::<Chain>(&legal, LIMIT)), Ok(chain(64)));
    for levels in [65, 20_000] {
        let link = encoded(&chain(1), Form::Compact);
        let one = &link[..link.len() - 4];
        let bomb = [one.repeat(levels), b"\xA3End".to_vec()].concat();
        let refused = on_small_stack(move || decode::<Chain>(&bomb, LIMIT));
        assert_eq!(refused, Err(DecodeError::TooDeep { limit: 64 }), "{levels} levels");
    }
}

#[test]
fn the_deepest_legal_value_fits_an_arbiters_stack() {
    let bytes = [vec![0x91; 64], vec![0x90]].concat();
    let decoded = on_small_stack(move || decode::<serde_tree::Any>(&bytes[1..], LIMIT).is_ok());
    assert!(decoded);
}

#[test]
fn every_prefix_and_every_suffix_is_an_error() {
    let bytes =
        encoded(&("text", 70_000_u32, -3_i8, [1.5_f64; 2], Some(Bytes::from(vec![9; 300]))), Form::Compact);
    for end in 0..bytes.len() {
        assert!(decode::<(String, u32, i8, [f64; 2], Option<Bytes>)>(&bytes[..end], LIMIT).is_err());
    }
    let mut longer = bytes.clone();
    longer.extend_from_slice(&[0xC0]);
    let refused = decode::<(String, u32, i8, [f64; 2], Option<Bytes>)>(&longer, LIMIT);
    assert_eq!(refused, Err(DecodeError::Trailing { excess: 1 }));
    assert_eq!(decode::<u8>(&[0xC1], LIMIT), Err(DecodeError::Malformed));
}

/// One value for each way in which MessagePack writes a length, and those just below and above.
#[test]
#[ignore = "slow"]
fn lengths_are_understood_wherever_their_form_changes() {
    const EDGES: [usize; 12] = [0, 1, 15, 16, 31, 32, 255, 256, 257, 65_535, 65_536, 65_537];
    for length in EDGES {
        let map: BTreeMap<u32, ()> = (0..length as u32).map(|key| (key, ())).collect();
        exactly(&map, length);
        exactly(&vec![1_u8; length], length);
        exactly(&"x".repeat(length), length);
        exactly(&Bytes::from(vec![0xC1; length]), length);
    }
}

/// All bytes of the value are needed, and no more are taken.
#[track_caller]
fn exactly<T: Serialize + serde::de::DeserializeOwned + PartialEq>(value: &T, length: usize) {
    let mut bytes = encoded(value, Form::Compact);
    assert!(decode::<T>(&bytes, LIMIT).is_ok_and(|read| read == *value), "{length}");
    assert!(decode::<T>(&bytes[..bytes.len() - 1], LIMIT).is_err(), "{length}");
    bytes.extend_from_slice(&[0xC0]);
    assert_eq!(decode::<T>(&bytes, LIMIT).err(), Some(DecodeError::Trailing { excess: 1 }), "{length}");
}

/// The specification's table of formats: how many bytes follow each first one. Each stands before another value.
#[test]
fn every_format_is_passed_over_whole() {
    let sized = [
        (0x7F, 0),
        (0xE0, 0),
        (0xC0, 0),
        (0xC2, 0),
        (0xC3, 0),
        (0xCC, 1),
        (0xCD, 2),
        (0xCE, 4),
        (0xCF, 8),
        (0xD0, 1),
        (0xD1, 2),
        (0xD2, 4),
        (0xD3, 8),
        (0xCA, 4),
        (0xCB, 8),
        (0xD4, 2),
        (0xD5, 3),
        (0xD6, 5),
        (0xD7, 9),
        (0xD8, 17),
    ];
    let mut formats: Vec<Vec<u8>> =
        sized.iter().map(|&(first, rest)| [vec![first], vec![1; rest]].concat()).collect();
    // Extensions with a length in one, two and four bytes, and a type.
    formats.extend([vec![0xC7, 2, 1, 1, 1], vec![0xC8, 0, 2, 1, 1, 1], vec![0xC9, 0, 0, 0, 2, 1, 1, 1]]);
    for format in formats {
        let pair = [&[0x92], &format[..], &[0x07]].concat();
        let read = decode::<(serde::de::IgnoredAny, u8)>(&pair, LIMIT);
        assert!(matches!(read, Ok((_, 7))), "{format:x?}: {read:?}");
        let cut = decode::<(serde::de::IgnoredAny, u8)>(&pair[..pair.len() - 1], LIMIT);
        assert_eq!(cut.err(), Some(DecodeError::Truncated), "{format:x?}");
    }
}

#[test]
fn a_longer_value_than_the_limit_is_not_looked_at() {
    let bytes = encoded(&vec![1_u8; 100], Form::Compact);
    let size = bytes.len();
    assert_eq!(decode::<Vec<u8>>(&bytes, 50), Err(DecodeError::TooLong { size, limit: 50 }));
}

/// Something of every kind that a value may be made of.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Everything {
    numbers: (i8, i16, i32, i64, u8, u16, u32, u64, f32, f64),
    signs: (bool, char, String, Bytes, ()),
    options: [Option<Box<Old>>; 2],
    map: BTreeMap<String, Vec<Chain>>,
    kinds: Vec<Kind>,
    #[serde(flatten)]
    rest: BTreeMap<String, u64>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Unit,
    Newtype(u64),
    Tuple(u8, String),
    Struct { young: Young },
}

#[test]
fn a_long_value_whose_parts_are_counted_is_the_same() {
    let old = Old { key: "k".into(), value: Bytes::from(vec![7; COUNTED_BYTES_MIN]) };
    let young = Young { ttl: Some(5), value: Bytes::from_static(b"v"), key: "k".into() };
    let everything = Everything {
        numbers: (-1, -300, -70_000, i64::MIN, 1, 300, 70_000, u64::MAX, 0.5, 0.1),
        signs: (true, 'ß', "text".into(), Bytes::from_static(b"bytes"), ()),
        options: [None, Some(Box::new(old))],
        map: [("chain".to_owned(), vec![chain(3), Chain::End])].into(),
        kinds: vec![Kind::Unit, Kind::Newtype(7), Kind::Tuple(8, "t".into()), Kind::Struct { young }],
        rest: [("one".to_owned(), 1), ("two".to_owned(), 2)].into(),
    };
    let bytes = encoded(&everything, Form::Named);
    assert!(bytes.len() >= COUNTED_BYTES_MIN);
    assert_eq!(decode_frugally::<Everything>(&bytes, LIMIT), Ok(everything));
    let strange = decode::<Vec<u8>>(&bytes, LIMIT);
    assert!(matches!(strange, Err(DecodeError::Mismatch(_))));
    assert_eq!(decode_frugally::<Vec<u8>>(&bytes, LIMIT), strange, "the same words");
}

#[test]
fn a_value_that_refuses_to_be_written_leaves_nothing() {
    struct Stubborn;
    impl Serialize for Stubborn {
        fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            Err(serde::ser::Error::custom("no"))
        }
    }
    let mut out = BytesMut::from(&b"before"[..]);
    let refused = encode(&("half", Stubborn), Form::Compact, &mut out);
    assert!(matches!(refused, Err(EncodeError(_))));
    assert_eq!(&out[..], b"before");
}

/// A type that takes any array, so that legal depth meets the most stack.
mod serde_tree {
    #[derive(Debug, serde::Deserialize)]
    pub(crate) struct Any(#[allow(dead_code)] Vec<Any>);
}
