//! Compares an [`Input`] with what its type writes for it. A decimal may round silently, and a date may drop its time.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::encoding::probe::{entries, is_empty, text};
use crate::encoding::scan::parts;
use crate::encoding::tokens::{Scalar, Token, Tokens};
use crate::json::input::postgres::bytes_of;
use crate::json::input::tree::{BlankField, Input, SAFE_DIGITS, is_long, normal};
use crate::json::input::wanted::HIDDEN;

/// No type of a time keeps more decimals of a second.
const SECOND_DECIMALS_MAX: usize = 9;

/// Whether each given part is in the encoded readable form. This is the usual case, and needs no further check.
pub(crate) fn is_kept(given: &Input<'_>, written: &[u8]) -> bool {
    match (given, Tokens::new(written).take()) {
        (Input::Blank(field), _) => *field != BlankField::Unknown || is_empty(written),
        (_, Some(Token::Scalar(Scalar::F32(number)))) if !number.is_finite() => false,
        (Input::Scalar(_), Some(Token::Scalar(_))) => true,
        (Input::Digits(digits), Some(Token::Scalar(Scalar::F32(_) | Scalar::F64(_)))) => !is_long(digits),
        (Input::Text(text), Some(Token::Text(stored))) => {
            let has_parts = || time_parts(text) > 1 && time_parts(text) == time_parts(stored);
            text == stored || (has_parts() && second_fraction(text) == second_fraction(stored))
        }
        (Input::List(items), Some(Token::Array(length))) => {
            items.len() == length as usize
                && items.iter().zip(parts(written)).all(|(it, part)| is_kept(it, part))
        }
        (Input::Object(_), Some(Token::Map(_))) => {
            let mut unseen = given.given_fields().count();
            for (name, part) in entries(written) {
                match text(name).and_then(|it| given.get(it)) {
                    Some(field) if !is_kept(field, part) => return false,
                    Some(Input::Blank(_)) | None => {}
                    Some(_) => unseen = unseen.wrapping_sub(1),
                }
            }
            unseen == 0
        }
        _ => false,
    }
}

/// Gives a decimal its digits as a text, and bytes the values of `\x00ff`, where serde has hidden the type until it wrote itself.
///
/// Gives whether anything has changed.
pub(crate) fn convert_as_written(given: &mut Input<'_>, written: &Value) -> bool {
    let mut has_changed = false;
    match (&mut *given, written) {
        (Input::Object(fields), _) => {
            fields.iter_mut().for_each(|(name, it)| has_changed |= convert_as_written(it, &written[&**name]));
        }
        (Input::List(items), _) => {
            (0..).zip(items).for_each(|(at, it)| has_changed |= convert_as_written(it, item_at(written, at)));
        }
        (Input::Digits(digits), Value::String(text)) if normal(text).is_some() => {
            *given = Input::Text(std::mem::take(digits));
            has_changed = true;
        }
        (Input::Text(text), Value::Array(_)) => {
            if let Some(bytes) = bytes_of(text) {
                *given = bytes;
                has_changed = true;
            }
        }
        _ => {}
    }
    has_changed
}

/// Refuses a number or time that its type has changed, unless the type has asked for a float. An error begins with the path.
///
/// `listed` has the written numbers and times of the enclosing list, because a set has another order.
pub(crate) fn check_exact(
    given: &Input<'_>,
    written: &Value,
    listed: Option<&BTreeSet<String>>,
    removed: &[&str],
) -> Result<(), String> {
    let is_listed = |text: &str| listed.is_some_and(|it| it.contains(text));
    let (digits, may_round) = match given {
        Input::Object(fields) => {
            // The type writes a field that was given under an alias with another name.
            let mut own = BTreeSet::new();
            if listed.is_none() && given.given_fields().any(|it| written.get(&*it.0).is_none()) {
                collect_numbers(written, &mut own);
            }
            for (name, field) in fields {
                let checked = match written.get(&**name) {
                    Some(stored) => check_exact(field, stored, listed, removed),
                    None if removed.contains(&&**name) => Ok(()),
                    None => check_exact(field, &Value::Null, listed.or(Some(&own)), removed),
                };
                checked.map_err(|it| format!(".{name:.64}{it}"))?;
            }
            return Ok(());
        }
        Input::List(items) => {
            let mut own = BTreeSet::new();
            if listed.is_none() && items.iter().any(|it| !matches!(it, Input::Scalar(Scalar::U64(_)))) {
                collect_numbers(written, &mut own);
            }
            for (at, item) in items.iter().enumerate() {
                check_exact(item, item_at(written, at), listed.or(Some(&own)), removed)
                    .map_err(|it| format!("[{at}]{it}"))?;
            }
            return Ok(());
        }
        Input::Blank(BlankField::Unknown) if !is_empty_json(written) => {
            return Err(format!(": its empty cell may mean None or the default {written:.60}; {HIDDEN}"));
        }
        Input::Text(text) if has_short_year(text, written) => {
            return Err(format!(
                ": its type would read {text:.60} as {written:.60}; write the year with four digits"
            ));
        }
        Input::Text(text) if dropped_fraction(text, written).is_some_and(|it| !is_listed(it)) => {
            return Err(format!(
                ": its type would drop decimals of the seconds in {text:.60}; write fewer decimals, or store it as a text"
            ));
        }
        Input::Text(text) if time_parts(text) > 1 => {
            let stored = written.as_str().unwrap_or_default();
            if (1..time_parts(text)).contains(&time_parts(stored)) && !is_listed(text) {
                return Err(format!(
                    ": its type would drop the end of {text:.60}; write it like {stored:.60}"
                ));
            }
            return Ok(());
        }
        Input::Text(text) if text.len() > SAFE_DIGITS || text.contains('.') => {
            let is_unseen = written.is_null() && text.len() > SAFE_DIGITS;
            (text.to_string(), is_unseen || number_in(written).is_some())
        }
        Input::Digits(digits) => (digits.to_string(), is_long(digits) || is_infinite(written)),
        Input::Scalar(Scalar::F64(number)) => (format!("{number:e}"), is_infinite(written)),
        Input::Text(_) | Input::Scalar(_) | Input::Cell(_) | Input::Blank(_) => return Ok(()),
    };
    match normal(&digits).filter(|_| may_round) {
        Some(number) if !is_listed(&number) && number_in(written).as_ref() != Some(&number) => {
            Err(format!(": its type would round {digits:.60}; write fewer digits, or store it as a text"))
        }
        Some(_) | None => Ok(()),
    }
}

/// A set may write fewer items than it has read, and all have one type.
fn item_at(list: &Value, at: usize) -> &Value {
    list.get(at).unwrap_or(&list[0])
}

fn is_empty_json(value: &Value) -> bool {
    matches!(&*value.to_string(), "null" | "false" | "0" | "0.0" | "\"\"" | "[]" | "{}")
}

fn is_infinite(value: &Value) -> bool {
    matches!(value.as_str(), Some("inf" | "-inf"))
}

/// Whether a date such as `24-03-04` has become one of the year 24.
fn has_short_year(text: &str, written: &Value) -> bool {
    let is_short = text.split_once('-').is_some_and(|(year, _)| matches!(year.trim().len(), 1 | 2));
    is_short && written.as_str().is_some_and(|it| it.starts_with("00") && time_parts(it) > 0)
}

/// The fraction of a second in `text`, if the written time has another one. Under an alias, that time is unknown.
fn dropped_fraction<'a>(text: &'a str, written: &Value) -> Option<&'a str> {
    let fraction = second_fraction(text)?;
    let is_dropped = match written.as_str() {
        Some(stored) => second_fraction(stored).is_some_and(|it| it != fraction),
        None => written.is_null() && fraction.len() > 1 + SECOND_DECIMALS_MAX,
    };
    (is_dropped && !fraction.is_empty()).then_some(fraction)
}

/// Such as `.25` for `05:06:07.250`, with or without a date. It is empty for a whole second, and `None` for a text that is no time.
fn second_fraction(text: &str) -> Option<&str> {
    let text = text.trim_start();
    let clock = if time_parts(text) > 1 { text.get("2024-03-04T".len()..)? } else { text };
    let (whole, rest) = clock.split_at_checked("05:06:07".len())?;
    let [b'0'..=b'2', _, b':', _, _, b':', _, _] = whole.as_bytes() else { return None };
    let Some(decimals) = rest.strip_prefix('.') else { return Some("") };
    let length = 1 + decimals.bytes().take_while(u8::is_ascii_digit).count();
    Some(rest[..length].trim_end_matches(['0', '.']))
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
        Value::String(text) if time_parts(text) > 1 || second_fraction(text).is_some() => {
            numbers.insert(text.clone());
            numbers.extend(second_fraction(text).map(str::to_owned));
        }
        _ => numbers.extend(number_in(value)),
    }
}

fn number_in(value: &Value) -> Option<String> {
    value.as_str().map_or_else(|| normal(&value.as_number()?.to_string()), normal)
}
