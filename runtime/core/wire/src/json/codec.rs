//! [`JsonCodec`]: converts the values of one type by its own serde.
//!
//! A request changes only in the parts whose stored form differs. So equal requests stay equal, whatever their sets and defaults are,
//! and fields that the type does not write stay in them. Only a part in an unusual spelling makes the type write the whole request.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::encoding::codec::{Encodable, encode_body, encode_named};
use crate::encoding::json_reading::{JsonReading, StoredPart, TEXT_32, is_literal};
use crate::encoding::probe::{entries, is_map, map_header, text};
use crate::encoding::scan::{check_nesting, parts};
use crate::encoding::tokens::{Token, Tokens};
use crate::encoding::value_error::Error;
use crate::encoding::value_reader::ValueReader;
use crate::fingerprint::json_type::JsonTypeFn;
use crate::fingerprint::schema::Wire;
use crate::form::JsonForm;
use crate::json::buffered::RequestSchema;
use crate::json::untyped::json_of;
use crate::json_schema::parameters::takes;
use crate::json_schema::validation::{FieldError, REFUSED};

/// Maximum memory of a value that is converted, in bytes. Its decoder has the same limit.
pub(super) const MEMORY_BYTES_MAX: usize = 512 << 20;

pub(super) const ARRAY_32: u8 = 0xDD;
pub(super) const MAP_32: u8 = 0xDF;

pub struct JsonCodec {
    decode: fn(&mut ValueReader<'_>) -> Result<Box<dyn Encodable>, Error>,
    pub json_type: JsonTypeFn,
    /// By form.
    schemas: [OnceLock<RequestSchema>; 2],
}

/// Why JSON is no value of a type.
pub struct JsonRefusal {
    pub error: FieldError,
    /// Whether the type would take it for a stored value, as it does with an array for a struct.
    pub is_decodable: bool,
}

impl JsonCodec {
    pub const fn of<T: Serialize + DeserializeOwned + Wire + 'static>() -> Self {
        Self {
            decode: |reader| Ok(Box::new(T::deserialize(reader)?)),
            json_type: T::wire_json_type,
            schemas: [OnceLock::new(), OnceLock::new()],
        }
    }

    /// The JSON of a stored value. `None` if the type cannot read it.
    pub fn write(&self, form: JsonForm, stored: &Bytes) -> Option<Bytes> {
        let write = || {
            let value = self.decoded(stored)?;
            let json = encode_named(&*value, Some(form))?;
            // The stored value may have fields that the type does not read.
            Some(if json == encode_named(&*value, None)? { stored.clone() } else { json })
        };
        catch_unwind(AssertUnwindSafe(write)).ok()?
    }

    /// The stored form of some JSON.
    pub fn read(&self, form: JsonForm, json: &Bytes) -> Result<Bytes, JsonRefusal> {
        let whole =
            |reason: &str| JsonRefusal { error: FieldError::new(String::new(), reason), is_decodable: false };
        check_nesting(json).map_err(|error| whole(&format!("is {error}")))?;
        let schema = self.schema(form);
        let convert = || {
            let converted = match schema.with_buffered_parts(json) {
                None => Err(String::new()),
                Some(same) if same == json => self.convert(schema, json),
                // The schema is wrong if a type derives `Wire`, but not its serde.
                Some(edited) => {
                    self.convert(schema, &edited).or_else(|path| self.convert(schema, json).or(Err(path)))
                }
            };
            converted.or_else(|path| match self.decoded(json).is_some() {
                true if form == JsonForm::Loose => Ok(json.clone()),
                is_decodable => Err(JsonRefusal { error: explained(schema, json, path), is_decodable }),
            })
        };
        catch_unwind(AssertUnwindSafe(convert))
            .unwrap_or_else(|_| Err(JsonRefusal { is_decodable: true, ..whole(REFUSED) }))
    }

    /// A field that [`with_argument`] has marked, and that this version of the type lacks.
    pub fn unknown_argument<'a>(&self, form: JsonForm, json: &'a [u8]) -> Option<&'a str> {
        arguments_in(json).find(|name| !takes(&self.schema(form).root, name))
    }

    fn schema(&self, form: JsonForm) -> &RequestSchema {
        self.schemas[form as usize].get_or_init(|| RequestSchema::new(self.json_type, form))
    }

    /// The error is the path at which the type has stopped, if that is known.
    fn convert(&self, schema: &RequestSchema, json: &Bytes) -> Result<Bytes, String> {
        let reading = JsonReading::new(schema.form, json);
        let mut reader = reader_of(json, &reading, MEMORY_BYTES_MAX);
        match (self.decode)(&mut reader) {
            Err(_) if reading.is_buffering.get() => Err(String::new()),
            Err(_) => Err(path_to(json, reader.tokens.address() - 1).trim_start_matches('.').to_owned()),
            Ok(_) if reading.changes.borrow().is_empty() => Ok(json.clone()),
            Ok(value) => {
                let stored = changed(json, &reading, &*value).filter(|it| self.decoded(it).is_some());
                // For a spelling that the type reads but does not write, such as `0::1`.
                let rewritten = || encode_named(&*value, None).filter(|_| !schema.has_unwritten_fields);
                stored.or_else(rewritten).ok_or_else(String::new)
            }
        }
    }

    fn decoded(&self, stored: &[u8]) -> Option<Box<dyn Encodable>> {
        check_nesting(stored).ok()?;
        (self.decode)(&mut ValueReader::new(stored, MEMORY_BYTES_MAX)).ok()
    }
}

/// Gives JSON the longest header, which changes neither its value nor its fingerprint.
///
/// Only with it is a signal first read in the forms of JSON. So one that an earlier release has stored keeps its meaning.
pub fn marked_as_json(json: &[u8]) -> Bytes {
    let mut tokens = Tokens::new(json);
    let (marker, length, content) = match tokens.take() {
        Some(Token::Text(text)) => (TEXT_32, text.len() as u32, text.as_bytes()),
        Some(Token::Array(length)) => (ARRAY_32, length, tokens.unread()),
        Some(Token::Map(length)) => (MAP_32, length, tokens.unread()),
        _ => return Bytes::copy_from_slice(json),
    };
    [&[marker][..], &length.to_be_bytes()[..], content].concat().into()
}

/// Keeps a host from reading this field of a message as hexadecimal. Only its header changes, so all releases read the same text.
#[must_use]
pub fn with_literal_text(message: &Bytes, name: &str) -> Bytes {
    with_marked(message, entries(message).find(|(key, _)| text(key) == Some(name)).map(|it| it.1))
}

/// Marks a field as an argument of the route, by the header of its name. A host that would ignore it refuses the message.
#[must_use]
pub fn with_argument(message: &Bytes, name: &str) -> Bytes {
    with_marked(message, entries(message).map(|it| it.0).find(|key| text(key) == Some(name)))
}

pub(super) fn arguments_in(json: &[u8]) -> impl Iterator<Item = &str> {
    entries(json).filter_map(|(key, _)| text(key).filter(|_| is_literal(key)))
}

fn with_marked(message: &Bytes, field: Option<&[u8]>) -> Bytes {
    let Some(field) = field else { return message.clone() };
    let (before, rest) = message.split_at(field.as_ptr().addr() - message.as_ptr().addr());
    [before, &marked_as_json(field)[..], &rest[field.len()..]].concat().into()
}

pub(super) fn reader_of<'a>(bytes: &'a [u8], json: &'a JsonReading, budget: usize) -> ValueReader<'a> {
    let mut reader = ValueReader::new(bytes, budget);
    reader.json = Some(json);
    reader
}

/// The request with the changes that its reading has noted. `None` if the binary form of a part is not known.
fn changed(json: &[u8], reading: &JsonReading, value: &dyn Encodable) -> Option<Bytes> {
    let changes = reading.changes.take();
    let (readable, binary);
    let (mut forms, mut out, mut copied) = (BTreeMap::<&[u8], &[u8]>::new(), Vec::new(), 0);
    if changes.iter().any(|(_, part)| matches!(part, StoredPart::Binary)) {
        (readable, binary) = (encode_named(value, Some(JsonForm::Strict))?, encode_named(value, None)?);
        pair_forms(&readable, &binary, &mut forms);
    }
    for (place, part) in changes {
        // It is inside a part that is replaced whole.
        let Some(before) = json.get(copied..place.start) else { continue };
        out.extend_from_slice(before);
        copied = place.end;
        out.extend_from_slice(&match part {
            StoredPart::Scalar(scalar) => encode_body(&scalar),
            StoredPart::Bytes(bytes) => encode_body(&Bytes::from(bytes)),
            StoredPart::MapHeader(length) => Bytes::from(map_header(length as usize)),
            StoredPart::Nothing => Bytes::new(),
            StoredPart::Binary => {
                // Some clients write a UUID in capitals.
                let found = forms
                    .get(&json[place.clone()])
                    .or_else(|| forms.get(&json[place].to_ascii_lowercase()[..]));
                Bytes::copy_from_slice(found.copied().filter(|it| !it.is_empty())?)
            }
        });
    }
    out.extend_from_slice(&json[copied..]);
    Some(out.into())
}

/// Lists the binary form of each part by its readable one. It is empty if two types differ about it.
fn pair_forms<'a>(readable: &'a [u8], binary: &'a [u8], forms: &mut BTreeMap<&'a [u8], &'a [u8]>) {
    if readable == binary {
        return;
    }
    if forms.insert(readable, binary).is_some_and(|other| other != binary) {
        forms.insert(readable, &[]);
    }
    parts(readable).zip(parts(binary)).for_each(|(readable, binary)| pair_forms(readable, binary, forms));
}

/// The path of the innermost part that has this address.
fn path_to(value: &[u8], address: usize) -> String {
    let has = |part: &[u8]| address.wrapping_sub(part.as_ptr().addr()) < part.len();
    let step = if is_map(value) {
        let entry = entries(value).find(|(key, part)| has(key) || has(part));
        entry.map(|(key, part)| (format!(".{:.64}", text(key).unwrap_or_default()), part))
    } else {
        parts(value).enumerate().find(|(_, part)| has(part)).map(|(at, part)| (format!("[{at}]"), part))
    };
    step.map(|(name, part)| name + &path_to(part, address)).unwrap_or_default()
}

fn explained(schema: &RequestSchema, json: &[u8], path: String) -> FieldError {
    let value = match json_of(json).unwrap_or_default() {
        Value::Null => Value::Object(Map::new()),
        value => value,
    };
    let found = FieldError::of_refused(&schema.root, &schema.types, &value);
    found
        .filter(|it| !it.path.is_empty() || path.is_empty())
        .unwrap_or_else(|| FieldError::new(path, REFUSED))
}
