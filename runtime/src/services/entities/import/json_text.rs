//! Parses the JSON of an import within limits, and keeps the digits of its numbers.
//!
//! `serde_json` makes an `f64` of `1.50`, but only the type of its field shows whether it is a float. So such a number stays in the tree as a
//! *literal*: an object whose only field has the digits. A literal survives being written and parsed again.

use serde_json::{Map, Number, Value};

use crate::wire::json_integer;

const LITERAL: &str = "\0digits";
/// Maximum number of values in a line, and of the objects and literals among them. An object takes over 600 bytes of memory.
pub(super) const VALUES_MAX: usize = 1_100_000;
pub(super) const OBJECTS_MAX: usize = 150_000;
pub(super) const TOO_MANY: &str =
    "it has more than 1,100,000 values, or 150,000 objects and decimals: move them into rows of a collection";

#[derive(Default)]
struct JsonOutline {
    values: usize,
    objects: usize,
    names: usize,
    /// The text with literals in place of numbers. Empty if it needs none.
    marked: String,
}

pub(super) fn parse_line(text: &str) -> Result<Value, String> {
    let outline = JsonOutline::of(text).ok_or(TOO_MANY)?;
    let marked = if outline.marked.is_empty() { text } else { &outline.marked };
    let value: Value = serde_json::from_str(marked).map_err(|error| {
        // The columns of the marked text differ.
        let error = serde_json::from_str::<Value>(text).err().unwrap_or(error);
        format!("it is no JSON: {error}").replace(" at line 1 column", " at column")
    })?;
    if count_names(&value) < outline.names {
        return Err("an object has two fields with the same name: remove one".to_owned());
    }
    Ok(value)
}

pub(super) fn literal_of(value: &Value) -> Option<&str> {
    value.as_object().filter(|fields| fields.len() == 1)?.get(LITERAL)?.as_str()
}

/// The fields of an object that is no literal.
pub(super) fn fields_of(value: &Value) -> Option<&Map<String, Value>> {
    value.as_object().filter(|_| literal_of(value).is_none())
}

/// Those of a literal or a number.
pub(super) fn digits_of(value: &Value) -> Option<String> {
    literal_of(value).map(str::to_owned).or_else(|| value.as_number().map(Number::to_string))
}

/// A copy with numbers in place of the literals.
pub(super) fn without_literals(value: &Value) -> Value {
    if let Some(number) = literal_of(value).and_then(|digits| digits.parse().ok()) {
        return Value::Number(number);
    }
    match value {
        Value::Array(items) => Value::Array(items.iter().map(without_literals).collect()),
        Value::Object(fields) => {
            let mut copy = Map::new();
            for (name, field) in fields {
                copy.insert(name.clone(), without_literals(field));
            }
            Value::Object(copy)
        }
        _ => value.clone(),
    }
}

impl JsonOutline {
    /// `None` beyond the limits. It leaves other faults to the parser.
    fn of(text: &str) -> Option<Self> {
        let (mut outline, bytes) = (Self::default(), text.as_bytes());
        let (mut at, mut copied) = (0, 0);
        while let Some(&byte) = bytes.get(at) {
            let start = at;
            at += 1;
            match byte {
                b'"' => at = end_of_text(bytes, at),
                b'{' => outline.objects += 1,
                b':' => outline.names += 1,
                b',' | b'[' => outline.values += 1,
                b'-' | b'0'..=b'9' => {
                    at += bytes[at..].iter().take_while(|it| b"0123456789.eE+-".contains(it)).count();
                    let digits = &text[start..at];
                    if is_respelt(digits) {
                        outline.objects += 1;
                        outline.names += 1;
                        outline.marked.extend([&text[copied..start], r#"{"\u0000digits":""#, digits, "\"}"]);
                        copied = at;
                    }
                }
                _ => {}
            }
            if outline.values > VALUES_MAX || outline.objects > OBJECTS_MAX {
                return None;
            }
        }
        if copied > 0 {
            outline.marked += &text[copied..];
        }
        Some(outline)
    }
}

/// The place behind the closing quote.
fn end_of_text(bytes: &[u8], mut at: usize) -> usize {
    while let Some(&byte) = bytes.get(at) {
        at += 1 + usize::from(byte == b'\\');
        if byte == b'"' {
            break;
        }
    }
    at
}

/// Whether it is a number that `serde_json` would write with other digits.
fn is_respelt(digits: &str) -> bool {
    let float = || digits.parse::<Number>().ok()?.as_f64().and_then(Number::from_f64);
    json_integer(digits).is_none() && float().is_some_and(|it| it.to_string() != digits)
}

pub(super) fn count_values(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(count_values).sum::<usize>(),
        Value::Object(fields) => 1 + fields.values().map(count_values).sum::<usize>(),
        _ => 1,
    }
}

fn count_names(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(count_names).sum(),
        Value::Object(fields) => fields.len() + fields.values().map(count_names).sum::<usize>(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_keeps_its_digits_through_a_second_parse() {
        let line = parse_line(r#"{"a\"1.50": [1.50, 1.5, -7, 99999999999999.99, "2.0\\"]}"#).unwrap();
        assert_eq!(parse_line(&line.to_string()).unwrap(), line);
        let items = line["a\"1.50"].as_array().unwrap();
        assert_eq!(
            Vec::from_iter(items.iter().filter_map(digits_of)),
            ["1.50", "1.5", "-7", "99999999999999.99"]
        );
        assert_eq!(items[4], "2.0\\");
    }

    #[test]
    fn a_fault_is_found_in_the_text_as_it_was_given() {
        assert!(parse_line("[1.50,]").unwrap_err().ends_with("at column 7"));
        assert!(parse_line(r#"[{"a":1.50,"a":2}]"#).unwrap_err().contains("the same name"));
        for (item, count) in [("{},", OBJECTS_MAX + 1), ("0,", VALUES_MAX)] {
            assert_eq!(parse_line(&format!("[{}0]", item.repeat(count))).unwrap_err(), TOO_MANY);
        }
    }
}
