//! Finds the field for which a host has refused a message. It never decides whether a message is sent.
//!
//! It knows only the keywords that `builder` writes. The schema comes from a peer, so depth and work are bounded.

use serde_json::Value;

use crate::encoding::json_reading::{scalar_of, whole_number};
use crate::encoding::tokens::{Hint, Token};
use crate::json_schema::forms::{ALIASES, CHECKED, elements};

const MISSING: &str = "is missing";
pub(crate) const REFUSED: &str = "has a value that its type refuses";
const DEPTH_MAX: usize = 200;
const STEPS_MAX: usize = 200_000;
/// Maximum number of fields that an error names as possible causes.
const SUSPECTS_MAX: usize = 4;
/// Maximum number of characters of one key in a path.
const KEY_CHARS_MAX: usize = 64;

/// The part of a value that its schema does not allow.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} {reason}", if path.is_empty() { "the body".to_owned() } else { format!("the field {path}") })]
#[non_exhaustive]
pub struct FieldError {
    /// Such as `items[2].count`. Empty for the whole value.
    pub path: String,
    reason: String,
}

impl FieldError {
    pub(crate) fn new(path: String, reason: &str) -> Self {
        Self { path, reason: reason.to_owned() }
    }

    /// The first part of `value` that breaks the schema.
    #[must_use]
    pub fn find(schema: &Value, types: &Value, value: &Value) -> Option<Self> {
        SchemaWalk::new(types).check(schema, value).err()
    }

    /// The same for a value that was refused. If it meets its schema, the cause is in a part that the program checks itself.
    pub fn of_refused(schema: &Value, types: &Value, value: &Value) -> Option<Self> {
        let mut walk = SchemaWalk::new(types);
        let (path, reason) = match (walk.check(schema, value), &walk.suspects[..]) {
            (Err(error), _) => return Some(error),
            (Ok(()), all) if all.is_empty() || all.len() > SUSPECTS_MAX || walk.steps > STEPS_MAX => {
                return None;
            }
            (Ok(()), [one]) => (one.clone(), REFUSED.to_owned()),
            (Ok(()), all) => (String::new(), format!("has a bad value in {}", all.join(" or "))),
        };
        Some(Self { path, reason })
    }
}

pub(crate) struct SchemaWalk<'a> {
    types: &'a Value,
    path: String,
    depth: usize,
    steps: usize,
    suspects: Vec<String>,
    /// Whether `1.0` is no integer, and `"NaN"` no number.
    is_literal: bool,
}

type Walked = Result<(), FieldError>;

impl<'a> SchemaWalk<'a> {
    pub(crate) const fn new(types: &'a Value) -> Self {
        Self { types, path: String::new(), depth: 0, steps: 0, suspects: Vec::new(), is_literal: false }
    }

    /// The alternative that a value stands for. One that takes it as it is written comes before others.
    pub(crate) fn alternative(&mut self, schema: &'a Value, value: &Value) -> &'a Value {
        let mut named: Vec<_> = elements(&schema["anyOf"]).iter().map(|it| self.resolved(it)).collect();
        named.retain(|it| is_named_by(it, value));
        for is_literal in [true, false].into_iter().filter(|_| named.len() > 1) {
            (self.is_literal, self.steps) = (is_literal, 0);
            self.path.clear();
            if let Some(found) = named.iter().find(|it| self.check(it, value).is_ok()) {
                // After its last step, the walk accepts everything.
                return if self.steps > STEPS_MAX { &Value::Null } else { found };
            }
        }
        match named.first() {
            Some(first) => first,
            None if value.is_object() => &Value::Null,
            None => &schema["anyOf"][0],
        }
    }

    fn check(&mut self, schema: &'a Value, value: &Value) -> Walked {
        self.steps += 1;
        if self.depth == DEPTH_MAX || self.steps > STEPS_MAX || !schema.is_object() {
            return if *schema == false { Err(self.error("is not allowed".to_owned())) } else { Ok(()) };
        }
        let schema = self.resolved(schema);
        if !has_type(schema, value)
            || !is_in_range(schema, value)
            || (self.is_literal && is_respelt(schema, value))
        {
            return Err(self.error(format!("has to be {}", expected(schema))));
        }
        let is_unknown = (schema["type"].is_null() && schema["anyOf"].is_null())
            || (schema["x-bytes"] == true && value.is_string());
        if (is_unknown || schema[CHECKED] == true) && self.suspects.len() <= SUSPECTS_MAX {
            self.suspects.push(self.path.clone());
        }
        self.depth += 1;
        let result = self.check_parts(schema, value).and_then(|()| self.check_alternatives(schema, value));
        self.depth -= 1;
        result
    }

    fn check_parts(&mut self, schema: &'a Value, value: &Value) -> Walked {
        let outer = self.path.len();
        for (position, item) in elements(value).iter().enumerate().take(STEPS_MAX.saturating_sub(self.steps))
        {
            self.path += &format!("[{position}]");
            self.check(schema["prefixItems"].get(position).unwrap_or(&schema["items"]), item)?;
            self.path.truncate(outer);
        }
        for (name, field) in
            value.as_object().into_iter().flatten().take(STEPS_MAX.saturating_sub(self.steps))
        {
            self.enter(name);
            let (names, key) = match schema["propertyNames"].get("x-integer") {
                Some(integer) => (integer, name.parse().map_or(Value::Null, Value::Number)),
                None => (&schema["propertyNames"], name.as_str().into()),
            };
            if !has_type(names, &key) || !is_in_range(names, &key) {
                return Err(self.error(format!("needs a name that is {}", expected(names))));
            }
            let name = schema[ALIASES][name].as_str().unwrap_or(name);
            self.check(schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]), field)?;
            self.path.truncate(outer);
        }
        let mut required = elements(&schema["required"]).iter().filter_map(Value::as_str);
        let aliases = || schema[ALIASES].as_object().into_iter().flatten();
        let has_alias = |name: &str| aliases().any(|(alias, of)| of == name && value.get(alias).is_some());
        if let Some(name) = required.find(|name| value.get(name).is_none() && !has_alias(name)) {
            self.enter(name);
            return Err(self.error(MISSING.to_owned()));
        }
        elements(&schema["allOf"]).iter().try_for_each(|part| self.check(part, value))
    }

    /// The error is that of the variant which the value names. Of several, it is the one that gets furthest.
    fn check_alternatives(&mut self, schema: &'a Value, value: &Value) -> Walked {
        let all: Vec<_> = elements(&schema["anyOf"]).iter().map(|it| self.resolved(it)).collect();
        let (outer, suspects, mut deepest) = (self.path.len(), self.suspects.len(), None);
        let depth = |error: &FieldError| (error.path.matches(['.', '[']).count(), error.reason != MISSING);
        for variant in all.iter().filter(|it| is_named_by(it, value)) {
            let Err(error) = self.check(variant, value) else { return Ok(()) };
            deepest = deepest.filter(|it| depth(it) >= depth(&error)).or(Some(error));
            self.path.truncate(outer);
            self.suspects.truncate(suspects);
        }
        if all.is_empty() || deepest.is_some() {
            return deepest.map_or(Ok(()), Err);
        }
        let tags: Vec<_> = all.iter().filter_map(|it| tag_of(it).filter(|_| value.is_object())).collect();
        let mut texts: Vec<_> = match tags.first() {
            Some((name, _)) => {
                self.enter(name);
                tags.iter().map(|(_, tag)| expected(tag)).collect()
            }
            None => all.iter().map(|it| expected(it)).collect(),
        };
        texts.dedup();
        Err(self.error(format!("has to be {}", texts.join(" or "))))
    }

    pub(crate) fn resolved(&self, schema: &'a Value) -> &'a Value {
        schema["$ref"].as_str().map_or(schema, |key| &self.types[key])
    }

    fn enter(&mut self, name: &str) {
        self.path.extend((!self.path.is_empty()).then_some('.'));
        self.path.extend(name.chars().take(KEY_CHARS_MAX));
    }

    fn error(&self, reason: String) -> FieldError {
        FieldError { path: self.path.clone(), reason }
    }
}

/// Whether the value is another spelling of a number.
fn is_respelt(schema: &Value, value: &Value) -> bool {
    match value.as_str() {
        Some(text) => scalar_of(Hint::F64, Token::Text(text)).is_some() && schema["type"] == "number",
        None => {
            value.is_f64() && value.as_f64().and_then(whole_number).is_some() && schema["type"] == "integer"
        }
    }
}

fn has_type(schema: &Value, value: &Value) -> bool {
    let name = match value {
        _ if is_respelt(schema, value) => return true,
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if schema["type"] == "integer" && !number.is_f64() => "integer",
        Value::Number(_) => "number",
        Value::String(_) if schema["x-bytes"] == true => "array",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    schema.get("type").is_none_or(|it| it == name) && schema.get("const").is_none_or(|it| it == value)
}

/// Whether a number would become an infinite `f32`.
pub(crate) fn exceeds_f32(schema: &Value, value: &Value) -> bool {
    schema["format"] == "float" && value.as_f64().is_some_and(|it| (it as f32).is_infinite())
}

fn is_in_range(schema: &Value, value: &Value) -> bool {
    let (size, least, most) = match value {
        Value::Null | Value::Bool(_) => return true,
        Value::Number(_) if exceeds_f32(schema, value) => return false,
        Value::Number(number) => {
            (number.as_i128().unwrap_or(number.as_f64().unwrap_or(0.0) as i128), "minimum", "maximum")
        }
        Value::String(text) => (text.chars().take(2).count() as i128, "minLength", "maxLength"),
        Value::Array(items) => (items.len() as i128, "minItems", "maxItems"),
        Value::Object(fields) => (fields.len() as i128, "minProperties", "maxProperties"),
    };
    let bound = |key: &str| schema[key].as_number().and_then(|it| it.as_i128()).unwrap_or(size);
    (bound(least)..=bound(most)).contains(&size)
        && schema.get("enum").is_none_or(|it| elements(it).contains(value))
}

fn is_named_by(variant: &Value, value: &Value) -> bool {
    has_type(variant, value)
        && tag_of(variant).is_none_or(|(name, tag)| value[name] == tag["const"])
        && outer_tag_of(variant).is_none_or(|name| value.get(name).is_some())
}

/// The field that names a variant, with its schema.
fn tag_of(variant: &Value) -> Option<(&str, &Value)> {
    let name = variant["required"][0].as_str()?;
    Some((name, &variant["properties"][name])).filter(|(_, tag)| tag.get("const").is_some())
}

/// The name of a variant that is the only key of its object.
fn outer_tag_of(variant: &Value) -> Option<&str> {
    let is_variant =
        variant["properties"].as_object()?.len() == 1 && variant["additionalProperties"] == false;
    variant["required"][0].as_str().filter(|_| is_variant)
}

fn expected(schema: &Value) -> String {
    let has = |key: &str| schema.get(key).is_some();
    match (schema["type"].as_str().unwrap_or("value"), outer_tag_of(schema)) {
        _ if has("const") => schema["const"].to_string(),
        _ if has("enum") => format!("one of {}", schema["enum"]),
        _ if has("maxLength") => "one character".to_owned(),
        _ if has("maxItems") => format!("an array of {}", schema["maxItems"]),
        _ if has("maxProperties") => "a list of pairs".to_owned(),
        (_, Some(variant)) => format!("an object with the key {variant}"),
        ("integer", _) => format!("a whole number from {} to {}", schema["minimum"], schema["maximum"]),
        ("number", _) if schema["format"] == "float" => "a number of 32 bits".to_owned(),
        ("null", _) => "null".to_owned(),
        (name @ ("array" | "object"), _) => format!("an {name}"),
        (name, _) => format!("a {name}"),
    }
}
