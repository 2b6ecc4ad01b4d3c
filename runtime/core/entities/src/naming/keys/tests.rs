//! Keys sort like their values, read back, and survive JSON.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::naming::keys::decoding::{convert_prefix, decode_key};
use crate::naming::keys::encoding::encode_key;
use crate::naming::keys::json::{key_from_json, key_to_json};
use crate::naming::keys::parts::{prefix_end, split_key, text_prefix};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Stage {
    Paid,
    Open,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Cents(i32);

const TEXTS: [&str; 11] = ["", "\0", "\0\0", "\0\x01", "\x01", "\x02", "a", "a\0", "a\0b", "ab", "é"];

#[track_caller]
fn assert_ascending<K: Serialize + DeserializeOwned + PartialEq + Debug>(keys: &[K]) {
    let mut previous: Option<Vec<u8>> = None;
    for key in keys {
        let bytes = encode_key(key).unwrap();
        assert!(previous.is_none_or(|it| prefix_end(&it).unwrap() <= bytes), "{key:?}");
        assert_eq!(&decode_key::<K>(&bytes).unwrap(), key);
        let from_json = key_from_json(&key_to_json(&bytes).unwrap()).unwrap();
        assert_eq!(convert_prefix::<K>(&from_json).unwrap(), bytes, "{key:?}");
        assert_eq!(split_key(&[&bytes[..], b"\0i\0d"].concat()), Some((&bytes[..], &b"i\0d"[..])));
        assert!((0..bytes.len()).all(|cut| decode_key::<K>(&bytes[..cut]).is_err()), "{key:?}");
        previous = Some(bytes);
    }
}

#[test]
fn keys_sort_like_their_values() {
    let around = (2..127).flat_map(|bit| [-1, 0, 1].map(|step| (1_i128 << bit) + step));
    let mut numbers: Vec<_> =
        around.flat_map(|it| [it, -it]).chain([i128::MIN, -1, 0, 1, i128::MAX]).collect();
    numbers.sort_unstable();
    assert_ascending(&numbers);
    assert_ascending(&[0, u128::MAX]);
    assert_ascending(&[f64::NEG_INFINITY, -1.5, -1e-300, 0.0, 2.0, f64::INFINITY]);
    assert_ascending(&[None, Some(false), Some(true)]);
    assert_ascending(TEXTS.map(|text| [-1, 255].map(|it| (text.to_owned(), Cents(it)))).as_flattened());
    let bytes: [&[u8]; 6] = [&[], &[0], &[0, 255], &[1], &[255], &[255, 0]];
    assert_ascending(&bytes.map(Bytes::from_static));
    assert_ascending(&bytes.map(Vec::from));
    assert_ascending(&[0, 999, 1_000, 1 << 40].map(|ms| UNIX_EPOCH + Duration::from_millis(ms)));
    assert_ascending(&[Stage::Open, Stage::Paid]);
}

#[test]
fn the_stored_bytes_stay_the_same() {
    let key = (None::<u8>, true, "a\0", -256_i16, 0_u64, 256_u32, Stage::Paid, vec![1_u8], -0.0);
    let bytes =
        b"\x01\x03\x04a\x01\x01\0\x1e\xfe\xff\x20\x22\x01\0\x04Paid\0\x06\x21\x01\0\x07\x80\0\0\0\0\0\0\0";
    assert_eq!(encode_key(&key).unwrap(), bytes);
}

#[test]
fn prefixes_match_exactly_their_keys() {
    for (text, start) in TEXTS.iter().flat_map(|text| TEXTS.map(|start| (*text, start))) {
        let key = encode_key(&(text, 7)).unwrap();
        assert_eq!(key.starts_with(&text_prefix(start)), text.starts_with(start));
        assert_eq!(key.starts_with(&encode_key(start).unwrap()), text == start);
    }
}

#[test]
fn text_takes_the_type_of_its_part_or_is_refused() {
    let convert = |key| convert_prefix::<(String, i8, Stage)>(&key_from_json(&key)?);
    assert_eq!(convert(json!(["7", "-7"])), encode_key(&("7", -7)));
    assert_eq!(convert(json!([])), Ok(Vec::new()));
    let wrong = json!([7, {"a": 1}, ["a", "07"], ["a", 300], ["a", 1, "Lost"], ["a", 1, "Paid", 1]]);
    for key in wrong.as_array().unwrap() {
        assert!(convert(key.clone()).is_err(), "{key}");
    }
}

#[test]
fn ambiguous_values_and_damaged_bytes_are_refused() {
    assert!(encode_key(&("a", std::cmp::Reverse(1))).is_err());
    assert!(encode_key(&Some(None::<u8>)).is_err());
    assert!(encode_key(&BTreeMap::from([(1, 2)])).is_err());
    for bytes in [&[6; 100_000][..], &[0], &[255], &[4, 255, 0], &[5, 1, 9, 0], &[0x10; 17]] {
        assert!(key_to_json(bytes).is_err() && decode_key::<serde_json::Value>(bytes).is_err());
    }
}
