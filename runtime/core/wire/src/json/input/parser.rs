//! Parses JSON into an [`Input`], within limits. `serde_json` does the parsing, and its `RawValue` keeps the digits of each number.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::encoding::scan::DEPTH_LIMIT;
use crate::encoding::tokens::Scalar;
use crate::json::input::tree::Input;

/// Maximum number of values in a line, and of the objects among them. In a `Value`, an object takes over 600 bytes of memory.
pub const VALUES_MAX: usize = 1_100_000;
pub const OBJECTS_MAX: usize = 150_000;
pub const TOO_MANY: &str =
    "it has more than 1,100,000 values, or 150,000 objects: move them into rows of a collection";

struct InputParser<'t, 'a> {
    /// Borrows or copies a part of the text.
    keep: fn(&'t str) -> Cow<'a, str>,
    values: usize,
    objects: usize,
}

/// Collects the unparsed elements of an array, or the names and values of an object, up to one more than the limit.
struct RawParts;

impl<'a> Input<'a> {
    pub fn parse(text: &'a str) -> Result<Self, String> {
        InputParser::parse(text, Cow::Borrowed)
    }

    /// As [`Input::parse`], with copies of all texts.
    pub(crate) fn parse_owned(text: &str) -> Result<Self, String> {
        InputParser::parse(text, |part| Cow::Owned(part.to_owned()))
    }

    pub fn from_value(value: &Value) -> Result<Self, String> {
        Self::parse_owned(&value.to_string())
    }
}

impl<'t, 'a> InputParser<'t, 'a> {
    fn parse(text: &'t str, keep: fn(&'t str) -> Cow<'a, str>) -> Result<Input<'a>, String> {
        let raw = serde_json::from_str::<&RawValue>(text).map_err(|error| match error.is_eof() {
            true => "it is no JSON, because it ends too early".to_owned(),
            false if error.line() > 1 => format!("it is no JSON: {error}"),
            false => format!("it is no JSON from column {} on", error.column()),
        })?;
        Self { keep, values: 0, objects: 0 }.value(raw.get(), 0)
    }

    /// `raw` is valid JSON.
    fn value(&mut self, raw: &'t str, depth: usize) -> Result<Input<'a>, String> {
        Ok(match raw.as_bytes()[0] {
            b'n' => Input::NULL,
            b't' | b'f' => Input::Scalar(Scalar::Bool(raw == "true")),
            b'"' => Input::Text(self.text(raw)?),
            b'[' | b'{' if depth > DEPTH_LIMIT => return Err(format!("it nests over {DEPTH_LIMIT} levels")),
            b'[' => {
                let mut items = Vec::new();
                for part in self.parts(raw)? {
                    items.push(self.value(part, depth + 1)?);
                }
                Input::List(items)
            }
            b'{' => self.object(raw, depth)?,
            // As a float, `-0` keeps its sign.
            _ => {
                Input::integer(raw).filter(|_| raw != "-0").unwrap_or_else(|| Input::Digits((self.keep)(raw)))
            }
        })
    }

    fn object(&mut self, raw: &'t str, depth: usize) -> Result<Input<'a>, String> {
        self.objects += 1;
        let parts = self.parts(raw)?;
        let mut fields = Vec::with_capacity(parts.len() / 2);
        for [name, value] in parts.as_chunks::<2>().0 {
            fields.push((self.text(name)?, self.value(value, depth + 1)?));
        }
        fields.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        match fields.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some(pair) => {
                Err(format!("an object has two fields with the same name \"{:.64}\": remove one", pair[0].0))
            }
            None => Ok(Input::Object(fields)),
        }
    }

    fn parts(&mut self, raw: &'t str) -> Result<Vec<&'t str>, String> {
        let parts = serde_json::Deserializer::from_str(raw).deserialize_any(RawParts);
        // Valid JSON fails only if the visitor has stopped at the limit.
        let parts = parts.map_err(|_| TOO_MANY)?;
        self.values += if raw.starts_with('{') { parts.len() / 2 } else { parts.len() };
        if self.values > VALUES_MAX || self.objects > OBJECTS_MAX {
            Err(TOO_MANY.to_owned())
        } else {
            Ok(parts)
        }
    }

    fn text(&self, raw: &'t str) -> Result<Cow<'a, str>, String> {
        if !raw.contains('\\') {
            return Ok((self.keep)(&raw[1..raw.len() - 1]));
        }
        let text = serde_json::from_str(raw).map(Cow::Owned);
        text.map_err(|_| format!("the text {raw:.60} has half a character: remove its lone surrogate"))
    }
}

impl<'t> Visitor<'t> for RawParts {
    type Value = Vec<&'t str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array or an object")
    }

    fn visit_seq<A: SeqAccess<'t>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut parts = Vec::new();
        while parts.len() <= VALUES_MAX
            && let Some(item) = items.next_element::<&RawValue>()?
        {
            parts.push(item.get());
        }
        Ok(parts)
    }

    fn visit_map<A: MapAccess<'t>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut parts = Vec::with_capacity(16);
        while parts.len() <= 2 * VALUES_MAX
            && let Some((name, value)) = fields.next_entry::<&RawValue, &RawValue>()?
        {
            parts.extend([name.get(), value.get()]);
        }
        Ok(parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_keeps_its_digits() {
        let text = r#"{"a\"1.50":[1.50,1.5,-7,-0,99999999999999.99,"2.0\\"]}"#;
        assert_eq!(Input::parse(text).unwrap().to_json(), text);
    }

    #[test]
    fn bad_json_is_refused_with_its_cause() {
        let cause = |text: &str| Input::parse(text).err().unwrap();
        assert!(cause("[1.50,]").contains("column 7"));
        assert!(cause(r#"[{"a":1.50,"a":2}]"#).contains("the same name"));
        assert!(cause(&("[".repeat(100) + &"]".repeat(100))).contains("64 levels"));
    }

    #[test]
    #[ignore = "slow"]
    fn a_line_with_too_many_values_is_refused() {
        let cause = |text: &str| Input::parse(text).err().unwrap();
        for (item, count) in [("{},", OBJECTS_MAX + 1), ("0,", VALUES_MAX)] {
            assert_eq!(cause(&format!("[{}0]", item.repeat(count))), TOO_MANY);
        }
    }
}
