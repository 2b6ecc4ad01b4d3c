//! Reads a state or row so that it keeps each digit, or refuses it. It compares the given JSON with what the type writes for it.
//!
//! Only a float may round: it takes the nearest value. A decimal would round silently too, and so would a `Value`.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde_json::{Number, Value};

use crate::services::entities::entity::EVENT_BYTES_MAX;
use crate::services::entities::import::json_text::{digits_of, fields_of, literal_of, without_literals};
use crate::services::entities::import::postgres::bytes_of;
use crate::services::entities::import::spelling::{can_search, converted, respelt};
use crate::wire::StoredJson;

/// A float keeps so many digits, and each decimal does.
const SAFE_DIGITS: usize = 15;

/// Gives a new value for an element, by what the type has written in its place.
type LeafEdit = fn(&Value, &Value) -> Option<Value>;

/// As [`StoredJson::read`]. It leaves `given` without literals, in the spelling that the type has read.
pub(super) fn read_exactly(
    json: StoredJson,
    name: &str,
    given: &mut Value,
    removed: &[&str],
) -> Result<Bytes, String> {
    let read = |value: &Value| json.read(name, &without_literals(value), removed);
    let first = if is_delicate(given) { read(given) } else { json.read(name, given, removed) };
    let mut encoded = match first {
        Ok(encoded) => encoded,
        Err(reason) if !can_search(given) => return Err(reason),
        Err(_) => {
            *given = respelt(json, name, given)?;
            match read(given) {
                Ok(encoded) => encoded,
                Err(reason) => {
                    return read_with_hidden_floats(json, name, given, removed).unwrap_or(Err(reason));
                }
            }
        }
    };
    if !is_delicate(given) || encoded.len() > EVENT_BYTES_MAX {
        return Ok(encoded);
    }
    let mut written = written_for(json, &encoded);
    if let Some(texts) = edited(given, &written, as_written)
        && let Ok(again) = read(&texts)
    {
        *given = texts;
        encoded = again;
        written = written_for(json, &encoded);
    }
    if check_digits(given, &written, None, removed).is_err() {
        // Only a float writes 1 as 1.0.
        let ones = edited(given, &written, |it, _| is_long(it).then(|| 1.into()));
        let probed = ones.and_then(|it| read(&it).ok()).map(|it| written_for(json, &it)).unwrap_or_default();
        let floats = edited(given, &probed, |it, one| (is_long(it) && one.is_f64()).then_some(Value::Null));
        check_digits(floats.as_ref().unwrap_or(given), &written, None, removed)
            .map_err(|reason| format!("{name}{reason}"))?;
    }
    *given = without_literals(given);
    Ok(encoded)
}

/// Inside `flatten`, a type takes `"inf"` or `"NaN"` only if all its other fields are as it writes them. `None` if no field has such a text.
fn read_with_hidden_floats(
    json: StoredJson,
    name: &str,
    given: &mut Value,
    removed: &[&str],
) -> Option<Result<Bytes, String>> {
    let (mut finite, mut hidden) = (given.clone(), Vec::new());
    for (field, value) in fields_of(given)? {
        if let Some(stand_in) = converted(value, |it| is_no_number(it).then(|| 0.5.into())) {
            finite[field] = stand_in;
            hidden.push((field.clone(), without_literals(value)));
        }
    }
    hidden.first()?;
    Some(read_exactly(json, name, &mut finite, removed).and_then(|encoded| {
        let mut written = written_for(json, &encoded);
        for (field, value) in hidden {
            if let Some(fields) = written.as_object_mut() {
                fields.insert(field.clone(), value.clone());
            }
            finite[field] = value;
        }
        *given = finite;
        json.read(name, &written, removed)
    }))
}

fn is_no_number(value: &Value) -> bool {
    matches!(value.as_str(), Some("inf" | "-inf" | "NaN"))
}

/// Whether it has an element that a type may accept and still change.
fn is_delicate(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64(),
        Value::String(text) => {
            text.starts_with("\\x")
                || time_parts(text) > 1
                || (text.len() > SAFE_DIGITS && normal(text).is_some())
        }
        Value::Array(items) => items.iter().any(is_delicate),
        Value::Object(fields) => literal_of(value).is_some() || fields.values().any(is_delicate),
        Value::Null | Value::Bool(_) => false,
    }
}

/// Whether it is a literal that an `f64` would change.
fn is_long(value: &Value) -> bool {
    literal_of(value).is_some_and(|digits| {
        let float = digits.parse().ok().and_then(Number::from_f64);
        float.and_then(|it| normal(&it.to_string())) != normal(digits)
    })
}

/// The JSON of an encoded value, or null.
pub(super) fn written_for(json: StoredJson, encoded: &[u8]) -> Value {
    json.decoded(encoded).and_then(|it| StoredJson::write(&*it)).unwrap_or_default().0
}

/// A decimal gets its digits as a text. Inside `flatten`, bytes would take the letters of `\x00ff`.
fn as_written(given: &Value, written: &Value) -> Option<Value> {
    match written {
        Value::String(text) if is_delicate(given) && normal(text).is_some() => {
            digits_of(given).map(Value::from)
        }
        Value::Array(_) => bytes_of(given),
        _ => None,
    }
}

/// `None` if no element changes.
fn edited(given: &Value, written: &Value, edit: LeafEdit) -> Option<Value> {
    let mut copy = None::<Value>;
    if let Some(fields) = fields_of(given) {
        for (name, field) in fields {
            if let Some(new) = edited(field, &written[name], edit) {
                copy.get_or_insert_with(|| given.clone())[name] = new;
            }
        }
    } else if let Some(items) = given.as_array() {
        for (at, item) in items.iter().enumerate() {
            if let Some(new) = edited(item, item_at(written, at), edit) {
                copy.get_or_insert_with(|| given.clone())[at] = new;
            }
        }
    } else {
        copy = edit(given, written);
    }
    copy
}

/// A set may write fewer items than it has read, and all have one type.
fn item_at(list: &Value, at: usize) -> &Value {
    list.get(at).unwrap_or(&list[0])
}

/// `listed` has the written numbers and times of the enclosing list, because a set has another order.
fn check_digits(
    given: &Value,
    written: &Value,
    listed: Option<&BTreeSet<String>>,
    removed: &[&str],
) -> Result<(), String> {
    if let Some(fields) = fields_of(given) {
        for (name, field) in fields {
            if written.get(name).is_some() || !removed.contains(&name.as_str()) {
                check_digits(field, &written[name], listed, removed)
                    .map_err(|it| format!(".{name:.64}{it}"))?;
            }
        }
        return Ok(());
    }
    if let Some(items) = given.as_array().filter(|_| listed.is_some() || is_delicate(given)) {
        let mut own = BTreeSet::new();
        if listed.is_none() {
            collect_numbers(written, &mut own);
        }
        for (at, item) in items.iter().enumerate() {
            check_digits(item, item_at(written, at), listed.or(Some(&own)), removed)
                .map_err(|it| format!("[{at}]{it}"))?;
        }
        return Ok(());
    }
    if let (Some(text), Some(stored)) = (given.as_str(), written.as_str())
        && (1..time_parts(text)).contains(&time_parts(stored))
        && !listed.is_some_and(|it| it.contains(text))
    {
        return Err(format!(": its type would drop the end of {text:.60}; write it like {stored:.60}"));
    }
    let Some(number) = number_in(given) else { return Ok(()) };
    let stored = number_in(written);
    let is_decimal = written.is_string() && stored.is_some() && is_delicate(given);
    let may_round = is_long(given) || is_decimal || is_no_number(written);
    if !may_round || stored.as_ref() == Some(&number) || listed.is_some_and(|it| it.contains(&number)) {
        return Ok(());
    }
    let digits = digits_of(given).unwrap_or_else(|| given.to_string());
    Err(format!(": its type would round {digits:.60}; write fewer digits, or store it as a text"))
}

/// How many of a date, a time and an offset a text has.
fn time_parts(text: &str) -> usize {
    match text.as_bytes() {
        [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _] => 1,
        [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _, b' ' | b'T', _, _, b':', rest @ ..] => {
            2 + usize::from(rest.iter().any(|it| b"+-Z".contains(it)))
        }
        _ => 0,
    }
}

fn collect_numbers(value: &Value, numbers: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|it| collect_numbers(it, numbers)),
        Value::Object(fields) => fields.values().for_each(|it| collect_numbers(it, numbers)),
        Value::String(text) if time_parts(text) > 1 => numbers.extend([text.clone()]),
        _ => numbers.extend(number_in(value)),
    }
}

fn number_in(value: &Value) -> Option<String> {
    value.as_str().map_or_else(|| normal(&digits_of(value)?), normal)
}

/// The same text for each spelling of a number, such as `15e-1` for `+1.50`. `None` if it is no number.
fn normal(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    if matches!(unsigned, "" | ".") || !whole.bytes().chain(fraction.bytes()).all(|it| it.is_ascii_digit()) {
        return None;
    }
    let digits = [whole, fraction].concat();
    let kept = digits.trim_end_matches('0');
    let exponent = i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - kept.len() as i64;
    Some(match kept.trim_start_matches('0') {
        "" => "0".to_owned(),
        kept => format!("{}{kept}e{exponent}", if mantissa.starts_with('-') { "-" } else { "" }),
    })
}
