//! [`StoredJson`]: the strict JSON of a state or row. Such a type has no `Wire`, and so no schema for a `JsonCodec`.

use std::any::Any;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::wire::encoding::codec::{Encodable, encode_body, encode_named_in};
use crate::wire::encoding::json_reading::JsonReading;
use crate::wire::encoding::probe::{Edit, Rewriter, edited, entries, is_map, text};
use crate::wire::encoding::scan::{check, check_nesting, has_hollow, parts};
use crate::wire::encoding::tokens::Scalar;
use crate::wire::encoding::unknown_fields::{is_alike, unknown_name};
use crate::wire::encoding::value_error::Error;
use crate::wire::encoding::value_reader::ValueReader;
use crate::wire::form::JsonForm;
use crate::wire::json::codec::{MEMORY_BYTES_MAX, path_to, reader_of};
use crate::wire::json::untyped::{append_json, json_of};

/// Most values are encoded without growing a buffer of this size.
const BUFFER_BYTES: usize = 256;

/// A value of a program's type.
pub(crate) trait ProgramValue: Encodable + Any {}

impl<T: Serialize + Any> ProgramValue for T {}

type ReadProgramValue = fn(&mut ValueReader<'_>) -> Result<Box<dyn ProgramValue>, Error>;

/// Its methods run the program's serde, which may panic.
#[derive(Clone, Copy)]
pub(crate) struct StoredJson {
    decode: ReadProgramValue,
    pub(crate) rewriter: Rewriter,
}

impl StoredJson {
    pub(crate) fn of<T: Serialize + DeserializeOwned + 'static>() -> Self {
        Self { decode: |reader| Ok(Box::new(T::deserialize(reader)?)), rewriter: Rewriter::of::<T>() }
    }

    /// Also gives whether the value has a `Some` of nothing, which JSON cannot tell from `None`.
    pub(crate) fn write(value: &dyn ProgramValue) -> Option<(Value, bool)> {
        let readable = readable(value)?;
        Some((json_of(&readable).ok()?, has_hollow(&readable)))
    }

    /// The same as text at the end of `out`, which may have a part of it after a failure.
    pub(crate) fn append(value: &dyn ProgramValue, out: &mut Vec<u8>) -> Option<bool> {
        let readable = readable(value)?;
        let has_hollow = check(&readable).ok()?;
        append_json(&readable, out).map(|()| has_hollow)
    }

    /// The encoded value. It refuses a field that the type ignores, unless that is `removed`. An error begins with `name` and the path.
    pub(crate) fn read(self, name: &str, json: &Value, removed: &[&str]) -> Result<Bytes, String> {
        let packed = encode_body(json);
        let value = match self.read_packed(&packed) {
            Ok(value) => value,
            Err(error) => {
                self.read_with_scalar_keys(&packed, json).ok_or_else(|| format!("{name}{error}"))?
            }
        };
        let unwritten = || format!("{name}: its type cannot write it");
        let readable = readable(&*value).ok_or_else(unwritten)?;
        let encoded =
            encode_named_in(BytesMut::with_capacity(readable.len()), &*value, None).ok_or_else(unwritten);
        if is_alike(&packed, &readable) {
            return encoded;
        }
        let written = json_of(&readable).map_err(|_| unwritten())?;
        if json.is_null() && written.is_object() {
            return Err(format!("{name}: it is null, and its type needs an object"));
        }
        let rewrite = |packed: &[u8]| Some(encode_body(&Self::write(&*self.read_packed(packed).ok()?)?.0));
        if written != *json
            && let Some(unknown) = unknown_name(&packed, removed, &encode_body(&written), rewrite)
        {
            return Err(format!("{name}: its type has no field or variant {unknown:?}"));
        }
        encoded
    }

    pub(crate) fn decoded(self, encoded: &[u8]) -> Option<Box<dyn ProgramValue>> {
        check_nesting(encoded).ok()?;
        (self.decode)(&mut ValueReader::new(encoded, MEMORY_BYTES_MAX)).ok()
    }

    fn read_packed(self, json: &[u8]) -> Result<Box<dyn ProgramValue>, String> {
        check_nesting(json).map_err(|error| format!(": it is {error}"))?;
        let reading = JsonReading::new(JsonForm::Strict, json);
        let mut reader = reader_of(json, &reading, MEMORY_BYTES_MAX);
        let error = match (self.decode)(&mut reader) {
            Ok(value) => return Ok(value),
            Err(error) => error.to_string(),
        };
        // The reader has then passed the part at fault.
        let is_past = error.starts_with("missing field")
            || (reading.is_buffering.get() && !error.starts_with("unknown variant"));
        let path = if is_past { String::new() } else { path_to(json, reader.tokens.address() - 1) };
        let reason = if error.starts_with("wrong msgpack marker") {
            "its type does not take this value"
        } else {
            &error
        };
        Err(format!("{path}: {reason:.300}"))
    }

    /// Inside `flatten`, `tag` and `untagged`, serde takes no text for an integer key. The guess counts only if it gives the same JSON.
    fn read_with_scalar_keys(self, packed: &[u8], json: &Value) -> Option<Box<dyn ProgramValue>> {
        check_nesting(packed).ok()?;
        let mut edits = Vec::new();
        collect_scalar_keys(packed, &mut edits);
        let value = self.read_packed(&edited(packed, edits)).ok()?;
        let is_same = Self::write(&*value)?.0 == *json;
        is_same.then_some(value)
    }
}

fn collect_scalar_keys(value: &[u8], edits: &mut Vec<Edit>) {
    if is_map(value) {
        for (key, _) in entries(value) {
            if let Some(scalar) = text(key).and_then(Scalar::of_json_key) {
                edits.push((key.as_ptr().addr(), Some(encode_body(&scalar))));
            }
        }
    }
    for part in parts(value) {
        collect_scalar_keys(part, edits);
    }
}

fn readable(value: &dyn ProgramValue) -> Option<Bytes> {
    encode_named_in(BytesMut::with_capacity(BUFFER_BYTES), value, Some(JsonForm::Strict))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_text_of_a_value_is_that_of_its_tree() {
        let values: [&dyn ProgramValue; 6] = [
            &((), true, -1_i8, u64::MAX, i64::MIN, u128::MAX, "\"\n\u{1}é"),
            &(0.1_f32, 1e300_f64, f64::NAN, Bytes::from_static(b"\xFF")),
            &[Some(None), None, Some(Some(Duration::new(1, 2)))],
            &(BTreeMap::from([(9, 1), (10, 2)]), BTreeMap::from([((1, 2), 3)])),
            &[
                BTreeMap::from([("k".repeat(300), 1)]),
                BTreeMap::from([("\"".to_owned(), 1)]),
                BTreeMap::new(),
            ],
            &Vec::<u32>::new(),
        ];
        for value in values {
            let ((tree, has_hollow), mut text) = (StoredJson::write(value).unwrap(), Vec::new());
            assert_eq!(StoredJson::append(value, &mut text), Some(has_hollow));
            assert_eq!(String::from_utf8(text).unwrap(), tree.to_string());
        }
    }
}
