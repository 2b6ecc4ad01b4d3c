//! Turns any stored value into JSON, without its type. Nothing is refused for having no JSON form.
//!
//! Bytes become hexadecimal text, a key that is a number becomes text, and a map with compound or null keys becomes a list of pairs.

use std::collections::BTreeMap;
use std::fmt;

use data_encoding::HEXLOWER;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};

use crate::encoding::codec::decode;
use crate::encoding::codec_error::DecodeError;
use crate::encoding::json_features::{JSON_NUMBER, number_of_entry};
use crate::encoding::probe::{entries, text};
use crate::encoding::scan::parts;
use crate::encoding::tokens::{Scalar, Token, Tokens};

/// The JSON form of an encoded value.
///
/// # Errors
/// The bytes are no value.
pub fn json_of(encoded: &[u8]) -> Result<Value, DecodeError> {
    decode(encoded, usize::MAX).map(|AnyJson(value)| value)
}

/// Appends the text of [`json_of`], and builds a tree only for rare parts. The nesting has to be checked.
pub(super) fn append_json(encoded: &[u8], out: &mut Vec<u8>) -> Option<()> {
    match Tokens::new(encoded).take()? {
        Token::Scalar(Scalar::F32(_) | Scalar::F64(_)) | Token::Bytes(_) | Token::Extension | Token::Some => {
        }
        Token::Scalar(scalar) => return serde_json::to_writer(out, &scalar).ok(),
        Token::Text(text) => return serde_json::to_writer(out, text).ok(),
        Token::Array(_) => {
            out.push(b'[');
            for (at, part) in parts(encoded).enumerate() {
                out.extend((at > 0).then_some(b','));
                append_json(part, out)?;
            }
            out.push(b']');
            return Some(());
        }
        Token::Map(_) => {
            if let Some(fields) = sorted_fields(encoded).filter(|it| !it.contains_key(JSON_NUMBER)) {
                out.push(b'{');
                for (at, (name, part)) in fields.into_iter().enumerate() {
                    out.extend((at > 0).then_some(b','));
                    serde_json::to_writer(&mut *out, name).ok()?;
                    out.push(b':');
                    append_json(part, out)?;
                }
                out.push(b'}');
                return Some(());
            }
        }
    }
    serde_json::to_writer(out, &json_of(encoded).ok()?).ok()
}

/// `None` unless all keys are short texts.
pub(super) fn sorted_fields(map: &[u8]) -> Option<BTreeMap<&str, &[u8]>> {
    let mut fields = BTreeMap::new();
    for (key, part) in entries(map) {
        fields.insert(text(key)?, part);
    }
    Some(fields)
}

/// The `f64` with the same shortest digits, such as 0.1, if it gives this `f32` again.
pub fn widened(value: f32) -> f64 {
    value.to_string().parse().ok().filter(|wide: &f64| *wide as f32 == value).unwrap_or(value.into())
}

struct AnyJson(Value);

struct AnyJsonVisitor;

impl<'de> Deserialize<'de> for AnyJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyJsonVisitor).map(Self)
    }
}

impl<'de> Visitor<'de> for AnyJsonVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f32<E: Error>(self, value: f32) -> Result<Value, E> {
        self.visit_f64(widened(value))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(Number::from_f64(value).map_or_else(|| value.to_string().into(), Value::Number))
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Value, E> {
        Ok(format!("0x{}", HEXLOWER.encode(bytes)).into())
    }

    fn visit_some<D: Deserializer<'de>>(self, inner: D) -> Result<Value, D::Error> {
        inner.deserialize_any(self)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<Value, D::Error> {
        inner.deserialize_any(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(AnyJson(value)) = elements.next_element()? {
            values.push(value);
        }
        Ok(Value::Array(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut pairs = Vec::new();
        while let Some((AnyJson(key), AnyJson(value))) = entries.next_entry()? {
            pairs.push((key, value));
        }
        if let [(key, digits)] = &pairs[..]
            && let Some(number) = number_of_entry(key, digits)
        {
            return Ok(Value::Number(number));
        }
        if pairs.iter().any(|(key, _)| key.is_array() || key.is_object() || key.is_null()) {
            return Ok(pairs.into_iter().map(|(key, value)| Value::Array(vec![key, value])).collect());
        }
        let text = |key: Value| key.as_str().map_or_else(|| key.to_string(), str::to_owned);
        let mut fields: Map<String, Value> =
            pairs.into_iter().map(|(key, value)| (text(key), value)).collect();
        fields.sort_keys();
        Ok(Value::Object(fields))
    }
}
