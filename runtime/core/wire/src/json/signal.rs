//! Reads a signal, which is stored before its type is known. It may be JSON of either form.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::de::{DeserializeOwned, Error as _};

use crate::encoding::json_reading::{JsonReading, TEXT_32};
use crate::encoding::scan::check_nesting;
use crate::encoding::value_error::Error;
use crate::encoding::value_reader::ValueReader;
use crate::form::JsonForm;
use crate::json::codec::{ARRAY_32, MAP_32, arguments_in, reader_of};
use crate::json::hidden_bytes::read_hidden_bytes;
use crate::scope::DecodeRefusals;

/// Maximum memory of a signal, in bytes. Its decoder has the same limit.
const MEMORY_BYTES_MAX: usize = 32 << 20;

type DecodeSignal<'a> = &'a mut dyn FnMut(&mut ValueReader<'_>) -> Result<(), Error>;

/// `None` if the type reads it in no form of JSON. Fails if the type might read another value than the sender meant.
pub fn decode_any_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<Option<T>, String> {
    let mut value = None;
    try_forms(bytes, &mut |reader| T::deserialize(reader).map(|read| value = Some(read)))?;
    Ok(value)
}

/// Fails if the type is a struct that lacks an argument of a strict route. A replay does not check that.
pub fn check_arguments<T: DeserializeOwned>(bytes: &[u8]) -> Result<(), String> {
    check_fields(bytes, &mut |reader| T::deserialize(reader).map(drop))
}

fn check_fields(bytes: &[u8], decode: DecodeSignal<'_>) -> Result<(), String> {
    if check_nesting(bytes).is_err() || arguments_in(bytes).next().is_none() {
        return Ok(());
    }
    let (mut declarations, mut reader) = (Vec::new(), ValueReader::new(bytes, MEMORY_BYTES_MAX));
    reader.declarations.0 = Some(&mut declarations);
    // A struct declares its fields before it can fail.
    let _read = guarded(decode, reader);
    let whole = declarations.first().filter(|it| it.address == bytes.as_ptr().addr());
    let unknown = whole.and_then(|it| arguments_in(bytes).find(|name| !it.names.contains(name)));
    unknown.map_or(Ok(()), |name| Err(format!("the route's argument {name} is none of its fields")))
}

fn try_forms(bytes: &[u8], decode: DecodeSignal<'_>) -> Result<(), String> {
    if DecodeRefusals::current().json_forms || check_nesting(bytes).is_err() {
        return Ok(());
    }
    let is_marked = matches!(bytes, [TEXT_32 | ARRAY_32 | MAP_32, ..]);
    if !is_marked && guarded(decode, ValueReader::new(bytes, MEMORY_BYTES_MAX)).is_ok() {
        return Ok(());
    }
    for form in [JsonForm::Loose, JsonForm::Strict] {
        let reading = JsonReading::new(form, bytes);
        if guarded(decode, reader_of(bytes, &reading, MEMORY_BYTES_MAX)).is_ok() && !reading.has_misread.get()
        {
            let texts = reading.untyped_hex.take();
            let mut read = |copy: &[u8]| {
                let reading = JsonReading::new(form, copy);
                guarded(decode, reader_of(copy, &reading, MEMORY_BYTES_MAX))
            };
            return if texts.is_empty() { Ok(()) } else { read_hidden_bytes(bytes, &texts, &mut read) };
        }
    }
    Ok(())
}

fn guarded(decode: DecodeSignal<'_>, mut reader: ValueReader<'_>) -> Result<(), Error> {
    catch_unwind(AssertUnwindSafe(|| decode(&mut reader)))
        .unwrap_or_else(|_| Err(Error::custom("it panicked")))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;
    use crate::encoding::codec::encode_body;
    use crate::json::codec::{marked_as_json, with_argument, with_literal_text};

    #[derive(Debug, PartialEq, Deserialize)]
    struct Upload {
        data: Bytes,
        #[serde(alias = "title")]
        name: String,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "type")]
    enum TaggedUpload {
        One(Upload),
        Names { names: Vec<String>, seal: Option<Bytes> },
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Flattened<T> {
        #[serde(flatten)]
        inner: T,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum FirstOf<A, B> {
        First(A),
        Second(B),
    }

    fn received<T: DeserializeOwned>(value: &Value) -> T {
        decode_any_json(&sent(value)).unwrap().unwrap()
    }

    fn sent(value: &Value) -> Bytes {
        marked_as_json(&encode_body(value))
    }

    #[test]
    fn hidden_bytes_are_converted_and_texts_stay() {
        let upload = |data: &[u8]| Upload { data: Bytes::copy_from_slice(data), name: "0x41".to_owned() };
        for (text, data) in [("0x01ff", &[1_u8, 255][..]), ("0x41", &b"A"[..]), ("0x", &b""[..])] {
            let value = json!({ "type": "One", "data": text, "name": "0x41", "ignored": "0x02" });
            assert_eq!(decode_any_json(&sent(&value)), Ok(Some(TaggedUpload::One(upload(data)))));
            assert_eq!(decode_any_json(&sent(&value)), Ok(Some(Flattened { inner: upload(data) })));
            assert_eq!(received::<Flattened<Option<Upload>>>(&value).inner, Some(upload(data)));
            assert_eq!(received::<FirstOf<String, Upload>>(&value), FirstOf::Second(upload(data)));
            // As an earlier release stored it, and as an argument of a route.
            for letters in [encode_body(&value), with_literal_text(&sent(&value), "data")] {
                assert_eq!(decode_any_json(&letters), Ok(Some(TaggedUpload::One(upload(text.as_bytes())))));
            }
        }
    }

    #[test]
    fn a_text_stays_if_a_variant_may_take_it() {
        let text = json!("0x41");
        assert_eq!(received::<FirstOf<String, Bytes>>(&text), FirstOf::First("0x41".to_owned()));
        assert_eq!(received::<FirstOf<Bytes, String>>(&text), FirstOf::First(Bytes::from("0x41")));
        assert_eq!(received::<FirstOf<u8, Bytes>>(&text), FirstOf::Second(Bytes::from("A")));
        let nameless = json!({ "data": "0x41" });
        assert_eq!(received::<FirstOf<Upload, Value>>(&nameless), FirstOf::Second(nameless.clone()));
        let both =
            received::<Vec<FirstOf<Upload, Value>>>(&json!([nameless, { "data": "0x41", "name": "" }]));
        let upload = Upload { data: Bytes::from("A"), name: String::new() };
        assert_eq!(both, [FirstOf::Second(nameless), FirstOf::First(upload)]);
    }

    #[test]
    fn keys_of_a_flattened_map_follow_their_type() {
        let map = json!({ "0x41": "0x42" });
        let by_bytes = received::<Flattened<BTreeMap<Bytes, String>>>(&map).inner;
        assert_eq!(Vec::from_iter(by_bytes), [(Bytes::from("A"), "0x42".to_owned())]);
        let by_text = received::<Flattened<BTreeMap<String, Bytes>>>(&map).inner;
        assert_eq!(Vec::from_iter(by_text), [("0x41".to_owned(), Bytes::from("B"))]);
    }

    #[test]
    fn bytes_are_found_anywhere_in_a_long_list() {
        let mut list = vec![json!({ "type": "Names", "names": ["0x41"] }); 1_000];
        list[700] = json!({ "type": "Names", "names": vec!["0x41"; 1_000], "seal": "0x41" });
        let list = Value::Array(list);
        let expected = (0..1_000).map(|at| TaggedUpload::Names {
            names: vec!["0x41".to_owned(); if at == 700 { 1_000 } else { 1 }],
            seal: (at == 700).then(|| Bytes::from("A")),
        });
        assert_eq!(received::<Vec<TaggedUpload>>(&list), Vec::from_iter(expected));
        assert_eq!(received::<Value>(&list), list);
    }

    #[test]
    fn an_unfinished_search_refuses_only_bytes() {
        let large = sent(&json!({ "list": vec!["0x41"; 100], "note": ["n".repeat(200_000)] }));
        assert!(decode_any_json::<Flattened<BTreeMap<String, Vec<Bytes>>>>(&large).is_err());
        let texts = decode_any_json::<Flattened<BTreeMap<String, Vec<String>>>>(&large);
        assert_eq!(texts.unwrap().unwrap().inner["list"], ["0x41"; 100]);
    }

    #[test]
    fn a_struct_has_each_argument_of_its_route() {
        let signal = sent(&json!({ "data": "", "title": "ann", "user": "eve" }));
        assert!(check_arguments::<Option<Upload>>(&with_argument(&signal, "user")).is_err());
        assert_eq!(check_arguments::<Upload>(&with_argument(&signal, "title")), Ok(()));
        assert_eq!(check_arguments::<Value>(&with_argument(&signal, "user")), Ok(()));
    }
}
