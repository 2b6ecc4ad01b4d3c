//! Reads a signal, which is stored before its type is known. It may be JSON of either form.
//!
//! Its type has only `Deserialize`, and no schema. So this lets the type read edited copies, to find the bytes that serde hides.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use serde::de::value::Error;
use serde::de::{DeserializeOwned, Error as _, Unexpected};

use crate::scope::DecodeRefusals;
use crate::wire::encoding::codec::encode_body;
use crate::wire::encoding::json_reading::{JsonReading, TEXT_32};
use crate::wire::encoding::scan::{check_nesting, parts};
use crate::wire::encoding::value_reader::ValueReader;
use crate::wire::form::JsonForm;
use crate::wire::json::codec::{ARRAY_32, MAP_32, arguments_in, reader_of};

/// Maximum memory of a signal, in bytes. Its decoder has the same limit.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// Maximum size of a signal times the number of its texts that are probed.
const PROBED_BYTES_MAX: usize = 4 << 20;
/// Above that maximum, an array or map in which more parts have texts is judged by its first two.
const SAMPLED_PARTS_MAX: usize = 16;
/// `[true, {}]`. Only a type that takes any JSON accepts it, and bytes fail at its first element.
const PROBE: &[u8] = b"\x92\xC3\x80";

type DecodeSignal<'a> = &'a mut dyn FnMut(&mut ValueReader<'_>) -> Result<(), Error>;

/// `None` if the type reads it in no form of JSON. Fails if the type might read another value than the sender meant.
pub(crate) fn decode_any_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<Option<T>, String> {
    let mut value = None;
    try_forms(bytes, &mut |reader| T::deserialize(reader).map(|read| value = Some(read)))?;
    Ok(value)
}

/// Fails if the type is a struct that lacks an argument of a strict route. A replay does not check that.
pub(crate) fn check_arguments<T: DeserializeOwned>(bytes: &[u8]) -> Result<(), String> {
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
            return if texts.is_empty() { Ok(()) } else { read_hidden_bytes(bytes, form, texts, decode) };
        }
    }
    Ok(())
}

/// Reads the signal again, with an array for each of these texts that stands for bytes.
fn read_hidden_bytes(
    json: &[u8],
    form: JsonForm,
    mut texts: Vec<(Range<usize>, Vec<u8>)>,
    decode: DecodeSignal<'_>,
) -> Result<(), String> {
    let mut read_with = |edits: &[(Range<usize>, Vec<u8>)]| {
        let (mut copy, mut copied) = (Vec::new(), 0);
        for (place, part) in edits {
            copy.extend_from_slice(&json[copied..place.start]);
            copy.extend_from_slice(part);
            copied = place.end;
        }
        copy.extend_from_slice(&json[copied..]);
        let reading = JsonReading::new(form, &copy);
        guarded(decode, reader_of(&copy, &reading, MEMORY_BYTES_MAX))
    };
    if read_with(&Vec::from_iter(texts.iter().map(|(place, _)| (place.clone(), PROBE.to_vec())))).is_ok() {
        texts.clear();
    }
    let probes_max = PROBED_BYTES_MAX / json.len();
    let is_sample = texts.len() > probes_max;
    if is_sample {
        texts = sample(json, json.as_ptr().addr(), &texts);
        texts.truncate(probes_max);
    }
    let mut arrays = Vec::new();
    for (place, bytes) in texts {
        let Err(error) = read_with(&[(place.clone(), PROBE.to_vec())]) else { continue };
        if error == Error::invalid_type(Unexpected::Bool(true), &"u8") {
            if is_sample {
                return Err("it has bytes among too many texts: send bytes as an array".to_owned());
            }
            let mut array = [&[ARRAY_32][..], &(bytes.len() as u32).to_be_bytes()].concat();
            bytes.iter().for_each(|byte| array.extend_from_slice(&[0xCC, *byte]));
            arrays.push((place, array));
            continue;
        }
        // An untagged enum hides that error, and may have a text in another variant.
        let no_text = encode_body(&Bytes::from(vec![0xFF_u8; bytes.len().max(1)]));
        if read_with(&[(place, no_text.to_vec())]).is_ok() {
            return Err("a text in it may be bytes: send bytes as an array".to_owned());
        }
    }
    read_with(&arrays).map_err(|error| error.to_string())
}

/// Some of the texts in a part that has any. `start` is the address of the signal.
fn sample(value: &[u8], start: usize, texts: &[(Range<usize>, Vec<u8>)]) -> Vec<(Range<usize>, Vec<u8>)> {
    let first_in = |part: &[u8]| {
        let at = part.as_ptr().addr() - start;
        let next = texts.get(texts.partition_point(|(place, _)| place.start < at));
        next.filter(|(place, _)| place.start < at + part.len())
    };
    let mut inner: Vec<&[u8]> = parts(value).filter(|&part| first_in(part).is_some()).collect();
    if inner.len() > SAMPLED_PARTS_MAX {
        inner.truncate(2);
    }
    let mut found = Vec::from_iter(first_in(value).filter(|_| inner.is_empty()).cloned());
    for part in inner {
        found.append(&mut sample(part, start, texts));
    }
    found
}

fn guarded(decode: DecodeSignal<'_>, mut reader: ValueReader<'_>) -> Result<(), Error> {
    catch_unwind(AssertUnwindSafe(|| decode(&mut reader)))
        .unwrap_or_else(|_| Err(Error::custom("it panicked")))
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;
    use crate::wire::json::codec::{marked_as_json, with_argument, with_literal_text};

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
    struct FlatUpload {
        #[serde(flatten)]
        upload: Upload,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum TextOr<T> {
        Text(String),
        Other(T),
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
            assert_eq!(decode_any_json(&sent(&value)), Ok(Some(FlatUpload { upload: upload(data) })));
            // As an earlier release stored it, and as an argument of a route.
            for letters in [encode_body(&value), with_literal_text(&sent(&value), "data")] {
                assert_eq!(decode_any_json(&letters), Ok(Some(TaggedUpload::One(upload(text.as_bytes())))));
            }
        }
    }

    #[test]
    fn a_text_is_refused_only_if_it_may_be_bytes() {
        let text = sent(&json!("0x41"));
        assert!(decode_any_json::<TextOr<Bytes>>(&text).is_err());
        assert_eq!(decode_any_json(&text), Ok(Some(TextOr::<u8>::Text("0x41".to_owned()))));
        let names = vec!["0x41".to_owned(); 1_000];
        let mut many = json!({ "type": "Names", "names": names });
        assert_eq!(decode_any_json(&sent(&many)), Ok(Some(TaggedUpload::Names { names, seal: None })));
        many["seal"] = "0x41".into();
        assert!(decode_any_json::<TaggedUpload>(&sent(&many)).is_err());
        assert_eq!(decode_any_json::<Value>(&sent(&many)), Ok(Some(many)));
    }

    #[test]
    fn a_struct_has_each_argument_of_its_route() {
        let signal = sent(&json!({ "data": "", "title": "ann", "user": "eve" }));
        assert!(check_arguments::<Option<Upload>>(&with_argument(&signal, "user")).is_err());
        assert_eq!(check_arguments::<Upload>(&with_argument(&signal, "title")), Ok(()));
        assert_eq!(check_arguments::<Value>(&with_argument(&signal, "user")), Ok(()));
    }
}
