//! Keys as JSON: one value, or the array of their parts. Bytes are `{"hex": "00ff"}`, and a number that JSON cannot hold is a text.

use data_encoding::HEXLOWER;
use serde_json::{Number, Value, json};
use synod_wire::{JsonForm, from_hex, widened};

use crate::naming::keys::parts::{DEPTH_MAX, KeyError, KeyPart};

pub(crate) fn key_to_json(bytes: &[u8]) -> Result<Value, KeyError> {
    key_in_form(bytes, JsonForm::Loose)
}

/// In the strict form, bytes are an array of numbers.
pub(crate) fn key_in_form(mut bytes: &[u8], form: JsonForm) -> Result<Value, KeyError> {
    let mut parts = Vec::new();
    while !bytes.is_empty() {
        parts.push(read(&mut bytes, form, 0)?.ok_or_else(|| KeyError("the key is damaged".to_owned()))?);
    }
    Ok(if matches!(&parts[..], [one] if !one.is_array()) { parts.remove(0) } else { parts.into() })
}

pub(crate) fn key_from_json(key: &Value) -> Result<Vec<u8>, KeyError> {
    let mut out = Vec::new();
    let parts = key.as_array().map_or(std::slice::from_ref(key), Vec::as_slice);
    parts.iter().try_for_each(|part| write(part, &mut out))?;
    Ok(out)
}

pub(crate) fn to_hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}

/// Whether a key may hold an `f32` that has fewer digits than it shows.
pub(crate) fn has_long_float(mut key: &[u8]) -> bool {
    let mut parts = std::iter::from_fn(|| KeyPart::read(&mut key).ok());
    parts.any(
        |part| matches!(part, KeyPart::Float(it) if f64::from(it as f32) == it && widened(it as f32) != it),
    )
}

/// `None` at the end of a list.
fn read(bytes: &mut &[u8], form: JsonForm, depth: usize) -> Result<Option<Value>, KeyError> {
    let number = |number: Option<Number>, it: &dyn ToString| {
        number.map_or_else(|| it.to_string().into(), Value::Number)
    };
    Ok(Some(match KeyPart::read(bytes)? {
        KeyPart::None => Value::Null,
        KeyPart::Bool(value) => value.into(),
        KeyPart::Unsigned(it) => number(u64::try_from(it).ok().map(Number::from), &it),
        KeyPart::Negative(it) => number(i64::try_from(it).ok().map(Number::from), &it),
        KeyPart::Float(it) => number(Number::from_f64(it), &it),
        KeyPart::Text(text) => text.into(),
        KeyPart::Bytes(bytes) if form == JsonForm::Strict => bytes.into(),
        KeyPart::Bytes(bytes) => json!({ "hex": to_hex(&bytes) }),
        KeyPart::ListStart if depth == DEPTH_MAX => return Err(KeyError::too_deep()),
        KeyPart::ListStart => {
            std::iter::from_fn(|| read(bytes, form, depth + 1).transpose()).collect::<Result<_, _>>()?
        }
        KeyPart::ListEnd => return Ok(None),
    }))
}

fn write(value: &Value, out: &mut Vec<u8>) -> Result<(), KeyError> {
    let part = match value {
        Value::Null => Some(KeyPart::None),
        Value::Bool(value) => Some(KeyPart::Bool(*value)),
        Value::Number(it) => it.as_i128().map(KeyPart::signed).or_else(|| it.as_f64().map(KeyPart::Float)),
        Value::String(text) => Some(KeyPart::Text(text.clone())),
        Value::Array(members) => {
            KeyPart::ListStart.write(out);
            members.iter().try_for_each(|member| write(member, out))?;
            Some(KeyPart::ListEnd)
        }
        Value::Object(fields) => {
            value["hex"].as_str().filter(|_| fields.len() == 1).and_then(from_hex).map(KeyPart::Bytes)
        }
    };
    let cure = "write the fields of a key as an array, and bytes as {\"hex\": \"00ff\"}";
    part.map(|part| part.write(out)).ok_or_else(|| KeyError(cure.to_owned()))
}
