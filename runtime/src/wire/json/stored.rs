//! [`StoredJson`]: the strict JSON of a state or row. Such a type has no `Wire`, and so no schema for a `JsonCodec`.

use std::any::Any;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::wire::encoding::codec::{Encodable, encode_body, encode_named};
use crate::wire::encoding::json_reading::JsonReading;
use crate::wire::encoding::probe::Rewriter;
use crate::wire::encoding::scan::{check_nesting, has_hollow};
use crate::wire::encoding::unknown_fields::unknown_name;
use crate::wire::encoding::value_error::Error;
use crate::wire::encoding::value_reader::ValueReader;
use crate::wire::form::JsonForm;
use crate::wire::json::codec::{MEMORY_BYTES_MAX, path_to, reader_of};
use crate::wire::json::untyped::json_of;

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
        let readable = encode_named(value, Some(JsonForm::Strict))?;
        Some((json_of(&readable).ok()?, has_hollow(&readable)))
    }

    /// The encoded value. It refuses a field that the type ignores, unless that is `removed`. An error begins with `name` and the path.
    pub(crate) fn read(self, name: &str, json: &Value, removed: &[&str]) -> Result<Bytes, String> {
        let packed = encode_body(json);
        let value = self.read_packed(&packed).map_err(|error| format!("{name}{error}"))?;
        let unwritten = || format!("{name}: its type cannot write it");
        let (written, _) = Self::write(&*value).ok_or_else(unwritten)?;
        if json.is_null() && written.is_object() {
            return Err(format!("{name}: it is null, and its type needs an object"));
        }
        let rewrite = |packed: &[u8]| Some(encode_body(&Self::write(&*self.read_packed(packed).ok()?)?.0));
        if written != *json
            && let Some(unknown) = unknown_name(&packed, removed, &encode_body(&written), rewrite)
        {
            return Err(format!("{name}: its type has no field or variant {unknown:?}"));
        }
        encode_named(&*value, None).ok_or_else(unwritten)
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
}
