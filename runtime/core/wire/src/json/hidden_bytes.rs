//! Finds the hexadecimal texts of a signal that stand for bytes inside `flatten`, `tag` and `untagged`.
//!
//! Its type has only `Deserialize`, and no schema. So the type reads copies in which a probe replaces one text.
//! That text is bytes if the type expects bytes there, and nothing else that could take a text.

use std::ops::Range;

use bytes::Bytes;

use crate::encoding::codec::encode_body;
use crate::encoding::probe::is_map;
use crate::encoding::scan::parts;
use crate::encoding::value_error::{BYTES_PROBE, Error, KEY_PROBE, VALUE_PROBE, expectations_during};
use crate::json::codec::{ARRAY_32, MAP_32};

/// Maximum size of all copies of one signal, in bytes. Each is read at most twice.
const COPIED_BYTES_MAX: usize = 8 << 20;
/// Serde has no longer tuple. So an array with more entries is a list, which a copy may shorten.
const TUPLE_LENGTH_MAX: usize = 32;
/// What `bytes` and `serde_bytes` expect. They also accept letters, so a conversion selects no other variant.
const BYTES: &str = "byte array";
/// What serde's own visitors expect if they accept no text. Those of structs have their names.
const NO_TEXT: [&str; 16] = [
    "a boolean",
    "a map",
    "a sequence",
    "unit",
    "u8",
    "u16",
    "u32",
    "u64",
    "usize",
    "i8",
    "i16",
    "i32",
    "i64",
    "isize",
    "f32",
    "f64",
];

/// The place of a text in the signal, and the bytes that it spells.
type HexText = (Range<usize>, Vec<u8>);
type ReadCopy<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), Error>;

/// The last call of `read` has the converted signal. Fails if only some of its bytes are known.
pub(super) fn read_hidden_bytes(json: &[u8], texts: &[HexText], read: ReadCopy<'_>) -> Result<(), String> {
    let probes = replaced(json, texts, |_| encode_body(&VALUE_PROBE));
    let mut is_accepted = false;
    let takes_anything =
        expectations_during(|| is_accepted = read(&probes).is_ok()).is_empty() && is_accepted;
    let shortens = texts.len() > TUPLE_LENGTH_MAX.max(COPIED_BYTES_MAX / 8 / json.len());
    let mut search = BytesSearch { json, texts, read, shortens, copied: 0, found: vec![false; texts.len()] };
    if !takes_anything {
        search.probe_among(&[], &[json], 1, &[]);
    }
    let mut found = Vec::from_iter(texts.iter().zip(&search.found).filter(|it| *it.1).map(|it| it.0.clone()));
    // A type may ask for bytes, and then accept only letters.
    let no_utf8 = replaced(json, &found, |it| encode_body(&Bytes::from(vec![0xFF_u8; it.len().max(1)])));
    if (search.read)(&no_utf8).is_err() {
        found.clear();
    }
    if search.copied > COPIED_BYTES_MAX && !found.is_empty() {
        return Err("it has bytes among too many texts: send bytes as an array".to_owned());
    }
    let converted = replaced(json, &found, |it| encode_body(&Bytes::copy_from_slice(it)));
    (search.read)(&converted).map_err(|error| error.to_string())
}

fn replaced(json: &[u8], texts: &[HexText], replacement: fn(&[u8]) -> Bytes) -> Vec<u8> {
    let (mut copy, mut copied) = (Vec::new(), 0);
    for (place, bytes) in texts {
        copy.extend_from_slice(&json[copied..place.start]);
        copy.extend_from_slice(&replacement(bytes));
        copied = place.end;
    }
    copy.extend_from_slice(&json[copied..]);
    copy
}

struct BytesSearch<'a, 'r> {
    json: &'a [u8],
    texts: &'a [HexText],
    read: ReadCopy<'r>,
    /// Whether copies leave out most entries of long lists and maps. Whole copies take quadratic time.
    shortens: bool,
    /// In bytes.
    copied: usize,
    /// For each text, whether it is bytes.
    found: Vec<bool>,
}

impl BytesSearch<'_, '_> {
    /// Probes each text in these parts, which a copy has between `before` and `after`. An entry has `width` parts.
    fn probe_among(&mut self, before: &[u8], row: &[&[u8]], width: usize, after: &[u8]) {
        let short = Vec::from_iter(row.iter().map(|part| self.shortened(part)));
        for (at, &part) in row.iter().enumerate() {
            let Some(text) = self.first_text(part) else { continue };
            if self.copied > COPIED_BYTES_MAX {
                return;
            }
            let (left, right): (Vec<u8>, Vec<u8>) = (short[..at].concat(), short[at + 1..].concat());
            let (before, after) = ([before, &left[..]].concat(), [&right[..], after].concat());
            if self.texts[text].0.len() < part.len() {
                self.probe_inside(&before, part, &after);
                continue;
            }
            let is_key = !(at + 1).is_multiple_of(width);
            let probe = if is_key { encode_body(&KEY_PROBE) } else { encode_body(&VALUE_PROBE) };
            self.copied += before.len() + probe.len() + after.len();
            let mut expected_for = |probe: Bytes| {
                let copy = [&before[..], &probe[..], &after[..]].concat();
                let mut expected = expectations_during(|| drop((self.read)(&copy)));
                expected.retain(|it| !NO_TEXT.contains(&it.as_str()) && !it.contains("struct "));
                expected
            };
            let expected = expected_for(probe);
            let may_be_bytes = !expected.is_empty() && expected.iter().all(|it| it == BYTES);
            // A variant that accepts a float, as any JSON does, may be the one that has the text.
            let is_bytes =
                may_be_bytes && expected_for(encode_body(&Bytes::from_static(BYTES_PROBE))).is_empty();
            self.found[text] = is_bytes;
        }
    }

    fn probe_inside(&mut self, before: &[u8], value: &[u8], after: &[u8]) {
        let ([kept, omitted], width) = (self.split(value), width_of(value));
        self.probe_among(&[before, &header(value, kept.len())[..]].concat(), &kept, width, after);
        if omitted.is_empty() {
            return;
        }
        let mut before = [before, &header(value, kept.len() + width)[..]].concat();
        kept.iter().for_each(|part| before.append(&mut self.shortened(part)));
        omitted.chunks(width).for_each(|entry| self.probe_among(&before, entry, width, after));
    }

    fn shortened(&mut self, value: &[u8]) -> Vec<u8> {
        let last = self.first_text(value).and_then(|first| self.texts.get(first + TUPLE_LENGTH_MAX));
        let has_many = last.is_some_and(|(place, _)| place.start < self.offset(value) + value.len());
        if !self.shortens || !has_many || self.copied > COPIED_BYTES_MAX {
            return value.to_vec();
        }
        self.copied += value.len();
        let [kept, _] = self.split(value);
        let mut short = header(value, kept.len());
        kept.iter().for_each(|part| short.append(&mut self.shortened(part)));
        short
    }

    /// The parts that each copy keeps, and the others. A map keeps its entries without texts, which may be tags.
    fn split<'v>(&self, value: &'v [u8]) -> [Vec<&'v [u8]>; 2] {
        let (all, width) = (Vec::from_iter(parts(value)), width_of(value));
        let is_listed = |entry: &[&[u8]]| width == 1 || entry.iter().any(|it| self.first_text(it).is_some());
        let is_long =
            self.shortens && all.chunks(width).filter(|it| is_listed(it)).count() > TUPLE_LENGTH_MAX;
        let (mut groups, mut has_first) = ([Vec::new(), Vec::new()], false);
        for entry in all.chunks(width) {
            let is_omitted = is_long && is_listed(entry) && std::mem::replace(&mut has_first, true);
            groups[usize::from(is_omitted)].extend_from_slice(entry);
        }
        groups
    }

    fn first_text(&self, part: &[u8]) -> Option<usize> {
        let start = self.offset(part);
        let next = self.texts.partition_point(|(place, _)| place.start < start);
        (self.texts.get(next)?.0.start < start + part.len()).then_some(next)
    }

    fn offset(&self, part: &[u8]) -> usize {
        part.as_ptr().addr() - self.json.as_ptr().addr()
    }
}

fn width_of(value: &[u8]) -> usize {
    if is_map(value) { 2 } else { 1 }
}

/// For a copy of an array or map with `count` parts. A short one stays, because the reader knows a pair by it.
fn header(value: &[u8], count: usize) -> Vec<u8> {
    if matches!(value[0], 0x80..=0x9F) {
        return vec![value[0]];
    }
    let marker = if is_map(value) { MAP_32 } else { ARRAY_32 };
    [&[marker][..], &((count / width_of(value)) as u32).to_be_bytes()[..]].concat()
}

/// These pin the words of serde and `bytes`. After a new wording, recognise both the old text and the new one.
#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

    use serde::Deserialize;
    use serde::de::DeserializeOwned;
    use serde::de::value::{BytesDeserializer, F64Deserializer};

    use super::*;

    fn expected_by<T: DeserializeOwned>() -> String {
        expectations_during(|| {
            // Floats accept the first probe.
            if T::deserialize(F64Deserializer::<Error>::new(VALUE_PROBE)).is_ok() {
                drop(T::deserialize(BytesDeserializer::<Error>::new(BYTES_PROBE)));
            }
        })
        .concat()
    }

    #[test]
    fn the_wording_for_bytes_differs_from_that_for_text() {
        assert_eq!(expected_by::<Bytes>(), BYTES);
        assert_eq!(expected_by::<String>(), "a string");
    }

    #[test]
    fn the_wording_for_each_type_without_text_is_listed() {
        let found = BTreeSet::from([
            expected_by::<bool>(),
            expected_by::<BTreeMap<u8, u8>>(),
            expected_by::<HashMap<u8, u8>>(),
            expected_by::<Vec<u8>>(),
            expected_by::<VecDeque<u8>>(),
            expected_by::<BTreeSet<u8>>(),
            expected_by::<HashSet<u8>>(),
            expected_by::<()>(),
            expected_by::<u8>(),
            expected_by::<u16>(),
            expected_by::<u32>(),
            expected_by::<u64>(),
            expected_by::<usize>(),
            expected_by::<i8>(),
            expected_by::<i16>(),
            expected_by::<i32>(),
            expected_by::<i64>(),
            expected_by::<isize>(),
            expected_by::<f32>(),
            expected_by::<f64>(),
        ]);
        assert_eq!(found, BTreeSet::from(NO_TEXT.map(str::to_owned)));
    }

    #[test]
    fn the_wording_for_each_form_of_struct_says_struct() {
        #[derive(Deserialize)]
        struct Named {}

        #[derive(Deserialize)]
        struct Pair((), ());

        #[derive(Deserialize)]
        struct Unit;

        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Untagged {
            Variant {},
        }

        assert_eq!(expected_by::<Named>(), "struct Named");
        assert_eq!(expected_by::<Pair>(), "tuple struct Pair");
        assert_eq!(expected_by::<Unit>(), "unit struct Unit");
        assert_eq!(expected_by::<Untagged>(), "struct variant Untagged::Variant");
    }
}
