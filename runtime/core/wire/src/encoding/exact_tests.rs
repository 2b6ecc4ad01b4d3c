//! Tests that values survive a round trip in both forms, and that the bytes of earlier versions stay valid.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;

use bytes::{Bytes, BytesMut};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::encoding::codec::{decode, encode, gather};
use crate::encoding::codec_error::{DecodeError, EncodeError};
use crate::form::Form;

const LIMIT: usize = 1 << 20;

fn encoded<T: Serialize>(value: &T, form: Form) -> Bytes {
    let mut out = BytesMut::new();
    encode(value, form, &mut out).expect("it can be written");
    out.freeze()
}

/// The value survives, alone and among others, in a short message and in one whose parts are counted.
#[track_caller]
fn survives<T: Serialize + DeserializeOwned + Debug + PartialEq>(value: T) {
    for form in [Form::Compact, Form::Named] {
        assert_eq!(decode::<T>(&encoded(&value, form), LIMIT).as_ref(), Ok(&value), "{form:?}");
        let among = (vec![7_u8; 3], &value, "text", vec![&value, &value], Bytes::from(vec![9; 70_000]));
        let bytes = encoded(&among, form);
        let read =
            crate::encoding::codec::decode_frugally::<(Vec<u8>, T, String, Vec<T>, Bytes)>(&bytes, LIMIT);
        let (before, first, text, rest, after) = read.expect("it can be read");
        assert_eq!((before, text, after), (vec![7; 3], "text".to_owned(), among.4.clone()), "{form:?}");
        assert_eq!(rest.len(), 2);
        assert!([&first, &rest[0], &rest[1]].iter().all(|read| **read == value), "{form:?}");
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Wrapped(Option<u64>);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Unit;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Nothing,
    Number(f32),
    Text { text: Option<Option<String>> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Plain,
    Change { name: Option<Option<String>>, size: Option<()> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Plain,
    Newtype(Option<Option<u8>>),
    Tuple(Option<()>, u8),
    Struct { change: Option<Option<u8>>, after: u8 },
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Flat {
    before: Option<Option<u8>>,
    #[serde(flatten)]
    inner: Inner,
    #[serde(flatten)]
    rest: BTreeMap<String, Option<Option<i64>>>,
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Inner {
    change: Option<Option<String>>,
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Sparse {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    first: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    second: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    third: Vec<String>,
}

/// A chain without a struct between its links: to MessagePack all of it is one value.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Chain(Option<Box<Chain>>);

#[test]
fn options_that_hold_nothing_survive() {
    survives::<[Option<Option<u8>>; 3]>([None, Some(None), Some(Some(5))]);
    survives::<[Option<Option<Option<u8>>>; 4]>([None, Some(None), Some(Some(None)), Some(Some(Some(5)))]);
    survives::<[Option<()>; 2]>([None, Some(())]);
    survives((Some(Wrapped(None)), Some(Wrapped(Some(1))), None::<Wrapped>, Some(Unit), None::<Unit>));
    survives::<Result<Option<()>, Option<()>>>(Err(Some(())));
    survives(vec![Some(Untagged::Nothing), None, Some(Untagged::Number(0.1))]);
    // serde reads these from maps only.
    let texts = [Untagged::Text { text: Some(None) }, Untagged::Text { text: None }];
    assert_eq!(decode(&encoded(&texts, Form::Named), LIMIT), Ok(texts));
    survives([Tagged::Plain, Tagged::Change { name: Some(None), size: Some(()) }]);
    survives([Kind::Plain, Kind::Newtype(Some(None)), Kind::Tuple(Some(()), 1)]);
    survives([Kind::Struct { change: Some(None), after: 1 }, Kind::Struct { change: None, after: 1 }]);
    survives::<BTreeMap<Option<Option<u8>>, Option<()>>>([(None, Some(())), (Some(None), None)].into());
    survives::<HashMap<Option<()>, u8>>([(None, 1), (Some(()), 2)].into());
    let rest = [("a".to_owned(), Some(None)), ("b".to_owned(), None), ("c".to_owned(), Some(Some(-3)))];
    survives(Flat { before: Some(None), inner: Inner { change: Some(None) }, rest: rest.into() });
    survives(Chain(Some(Box::new(Chain(Some(Box::new(Chain(None))))))));
}

#[test]
fn the_rest_of_serdes_data_model_survives() {
    survives((i128::MIN, i128::MAX, u128::MAX, -1_i128, [0_u128; 2]));
    survives((f32::MIN_POSITIVE, 0.1_f32, f32::INFINITY, f64::MAX, -0.0_f64, ['\0', 'ß', '\u{10FFFF}']));
    survives((((), Unit), String::new(), Vec::<u8>::new(), vec![(); 3]));
    survives::<BTreeMap<(u8, i64), [bool; 2]>>([((1, -1), [true, false])].into());
    survives::<BTreeMap<Option<char>, BTreeMap<Vec<u8>, ()>>>([(None, [(vec![1], ())].into())].into());
    assert!(decode::<f32>(&encoded(&f32::NAN, Form::Compact), LIMIT).is_ok_and(f32::is_nan));
}

#[test]
fn a_field_that_is_left_out_does_not_give_its_place_to_the_next() {
    let text = |text: &str| Some(text.to_owned());
    survives(Sparse { second: text("2"), ..Sparse::default() });
    survives(Sparse { first: text("1"), third: vec!["3".into()], ..Sparse::default() });
    survives((1, Sparse { third: vec!["3".into()], ..Sparse::default() }, Some(())));
    let last = Sparse { first: text("1"), ..Sparse::default() };
    assert_eq!(&encoded(&last, Form::Compact)[..], b"\x91\xA11", "nothing follows: as ever");
    survives(last);
    let gap = Sparse { second: text("2"), ..Sparse::default() };
    let refused = gather(&gap, Form::Compact, |_| None).map(|_| ());
    assert!(matches!(refused, Err(EncodeError(_))), "what is promised as an array is none");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "as earlier versions read")]
fn earlier_versions_refuse_what_they_would_misread_and_nothing_else_has_changed() {
    let hollow = encoded(&Some(None::<u8>), Form::Compact);
    assert_eq!(&hollow[..], b"\xD4\x6E\x01");
    assert!(rmp_serde::from_slice::<Option<Option<u8>>>(&hollow).is_err());
    assert!(rmp_serde::from_slice::<Option<Option<String>>>(&hollow).is_err());
    assert!(rmp_serde::from_slice::<Option<Wrapped>>(&hollow).is_err());
    assert!(rmp_serde::from_slice::<Option<()>>(&hollow).is_err());
    assert_eq!(decode::<Option<Option<u8>>>(b"\xC0", LIMIT), Ok(None), "what they wrote");
    let value = (
        [Some(Wrapped(Some(1))), None],
        Kind::Struct { change: Some(Some(1)), after: 2 },
        [Kind::Tuple(None, 3), Kind::Newtype(None), Kind::Plain],
        (Unit, (), 'x', 1.5_f32, i128::MIN, "text", Bytes::from_static(b"bytes")),
        (Tagged::Plain, Untagged::Nothing, Flat::default(), Some(vec![(); 2])),
    );
    assert_eq!(encoded(&value, Form::Compact), rmp_serde::to_vec(&value).expect("it can be written"));
    assert_eq!(encoded(&value, Form::Named), rmp_serde::to_vec_named(&value).expect("it can be written"));
}

#[test]
fn more_levels_than_a_message_may_have_are_refused_by_both_sides() {
    let chain = |levels| (0..levels).fold(Chain(None), |inner, _| Chain(Some(Box::new(inner))));
    survives(chain(64));
    let refused = encode(&chain(65), Form::Compact, &mut BytesMut::new());
    assert!(matches!(refused, Err(EncodeError(_))));
    for levels in [0, 3, 65, 255] {
        let read = decode::<Option<Option<u8>>>(&[0xD4, 0x6E, levels], LIMIT);
        assert!(matches!(read, Err(DecodeError::Mismatch(_))), "{levels}: {read:?}");
    }
}

#[test]
fn another_type_where_an_option_holds_nothing_is_a_mismatch() {
    for bytes in [encoded(&Some(()), Form::Compact), encoded(&(Some(()), 1), Form::Compact)] {
        assert!(matches!(decode::<Option<u8>>(&bytes, LIMIT), Err(DecodeError::Mismatch(_))));
        assert!(matches!(decode::<String>(&bytes, LIMIT), Err(DecodeError::Mismatch(_))));
        assert!(matches!(decode::<(Option<String>, u8)>(&bytes, LIMIT), Err(DecodeError::Mismatch(_))));
        assert!(matches!(decode::<Option<Kind>>(&bytes, LIMIT), Err(DecodeError::Mismatch(_))));
    }
}
