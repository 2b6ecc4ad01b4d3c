//! Finds the spelling of each field that its type takes, by letting the type read them.
//!
//! A schema cannot tell: it lacks the fields of a struct with `flatten`, and what a decimal or a date parses. Serde refuses a wrong field
//! before it misses the next one, so the search adds fields as the type misses them. That also finds the field at fault.

use serde_json::{Map, Value};

use crate::services::entities::import::json_text::{count_values, digits_of, fields_of, without_literals};
use crate::services::entities::import::postgres::CONVERSIONS;
use crate::wire::{StoredJson, missing_field, round_json};

/// Maximum number of fields, and of all values, for a search in a line of JSON. Each trial copies the values.
const FIELDS_MAX: usize = 256;
const SEARCHED_VALUES_MAX: usize = 100_000;
/// A refusal shows the first of these that the field takes.
const EXAMPLES: [&str; 9] = [
    r#""text""#,
    "true",
    "1234.5",
    "12",
    r#""1234.5""#,
    r#""2024-03-04""#,
    r#""05:06:07""#,
    r#""2024-03-04T05:06:07""#,
    r#""2024-03-04T05:06:07Z""#,
];

/// Gives the path and the reason, if the type refuses a value for one field.
type FieldTrial<'a> = &'a mut dyn FnMut(&Value) -> Option<String>;

/// What the input may mean for one field, the preferred meaning first.
pub(super) struct FieldSpellings {
    name: String,
    list: Vec<(SpellingCondition, Value)>,
    /// Whether it is left to its default if its type takes none of them.
    pub(super) may_omit: bool,
}

/// The fields for which a spelling counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SpellingCondition {
    Always,
    /// Those that take both texts and numbers, as a `Value` does.
    AnyJson,
    /// No integers, because `1.000` may mean a thousand.
    Fraction,
    /// Those that parse their text.
    NoFreeText,
    /// Those without a default.
    Required,
}

/// Whether a value is small enough for [`respelt`].
pub(super) fn can_search(given: &Value) -> bool {
    given.as_object().is_none_or(|it| it.len() <= FIELDS_MAX) && count_values(given) <= SEARCHED_VALUES_MAX
}

/// A value that its type has refused, with the spellings that it takes.
///
/// # Errors
/// The field at fault, beginning with `name`, and what to write there.
pub(super) fn respelt(json: StoredJson, name: &str, given: &Value) -> Result<Value, String> {
    let spellings = |name: &str, value: &Value| {
        let mut field = FieldSpellings::new(name);
        field.add(SpellingCondition::Always, value.clone());
        if let Some(texts) = converted(value, |it| digits_of(it).map(Value::from)) {
            field.add(SpellingCondition::NoFreeText, texts);
        }
        field
    };
    match fields_of(given) {
        None => spellings("", given).choose_whole(json).map_err(|reason| format!("{name}{reason}")),
        Some(fields) => {
            choose_fields(json, name, &Vec::from_iter(fields.iter().map(|(name, it)| spellings(name, it))))
        }
    }
}

/// An object with one spelling of each field. The error is as for [`respelt`].
pub(super) fn choose_fields(
    json: StoredJson,
    name: &str,
    fields: &[FieldSpellings],
) -> Result<Value, String> {
    let quick = search(json, fields, FieldSpellings::has_choice).ok().flatten();
    let found = quick.map_or_else(|| search(json, fields, |_| true), |it| Ok(Some(it)));
    Ok(found.map_err(|reason| format!("{name}{reason}"))?.unwrap_or_else(|| preferred(fields)))
}

/// An object with the first spelling of each field.
pub(super) fn preferred(fields: &[FieldSpellings]) -> Value {
    let mut object = Map::new();
    for field in fields.iter().filter(|it| !it.may_omit) {
        object.insert(field.name.clone(), field.first());
    }
    Value::Object(object)
}

/// A value or nested list with each element that `convert` accepts replaced. `None` if there is none.
pub(super) fn converted(value: &Value, convert: fn(&Value) -> Option<Value>) -> Option<Value> {
    let Value::Array(items) = value else { return convert(value) };
    let mut copy = None::<Vec<Value>>;
    for (at, item) in items.iter().enumerate() {
        if let Some(new) = converted(item, convert) {
            copy.get_or_insert_with(|| items.clone())[at] = new;
        }
    }
    copy.map(Value::Array)
}

impl FieldSpellings {
    pub(super) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), list: Vec::new(), may_omit: false }
    }

    /// Adds a value, and then what it means if PostgreSQL has written it.
    pub(super) fn add(&mut self, condition: SpellingCondition, value: Value) {
        let covers =
            |earlier: SpellingCondition| earlier == condition || earlier == SpellingCondition::Always;
        if self.list.iter().any(|it| covers(it.0) && it.1 == value) {
            return;
        }
        let others = CONVERSIONS.map(|convert| converted(&value, convert));
        self.list.push((condition, value));
        self.list.extend(others.into_iter().flatten().map(|other| (condition, other)));
    }

    pub(super) fn has_choice(&self) -> bool {
        self.list.len() > usize::from(!self.may_omit)
    }

    pub(super) fn first(&self) -> Value {
        self.list.first().map(|it| it.1.clone()).unwrap_or_default()
    }

    /// For a value that is the whole state or row.
    pub(super) fn choose_whole(&self, json: StoredJson) -> Result<Value, String> {
        let chosen = self.choose(SpellingCondition::Required, &mut |value| json.refusal(&rounded(value)))?;
        Ok(chosen.cloned().unwrap_or_default())
    }

    /// `known` is a condition that the field is known to meet.
    fn choose(&self, known: SpellingCondition, trial: FieldTrial<'_>) -> Result<Option<&Value>, String> {
        let mut refusal = |value: &Value| trial(value).filter(|reason| missing_field(reason).is_none());
        let mut first = None;
        for (condition, value) in &self.list {
            let mut takes = |probe: Value| refusal(&nested_like(value, probe)).is_none();
            let counts = match condition {
                SpellingCondition::Always => true,
                SpellingCondition::AnyJson => takes("?".into()) && takes(1.into()),
                SpellingCondition::Fraction => takes(0.5.into()),
                SpellingCondition::NoFreeText => !takes("?".into()),
                SpellingCondition::Required => known == *condition,
            };
            if counts {
                let Some(reason) = refusal(value) else { return Ok(Some(value)) };
                first.get_or_insert((value, reason));
            }
        }
        let Some((value, reason)) = first.filter(|_| !self.may_omit) else { return Ok(None) };
        // Inside `flatten`, the reader has passed the field, and gives no path or that of a later one.
        let field = if self.name.is_empty() { String::new() } else { format!(".{:.64}", self.name) };
        let reason = match reason.strip_prefix(&field).filter(|rest| rest.starts_with([':', '.', '['])) {
            Some(rest) => rest,
            None => &reason[reason.find(": ").unwrap_or_default()..],
        };
        Err(format!("{field}{reason}{}", advice(value, &mut refusal).unwrap_or_default()))
    }
}

/// Tries the fields that are `open`, and takes the others as they stand. `None` if the type refuses those.
fn search(
    json: StoredJson,
    fields: &[FieldSpellings],
    is_open: fn(&FieldSpellings) -> bool,
) -> Result<Option<Value>, String> {
    let (mut open, mut chosen) = (Vec::new(), Value::Object(Map::new()));
    for field in fields {
        if is_open(field) {
            open.push(field);
        } else if !field.may_omit {
            chosen[&field.name] = field.first();
        }
    }
    let mut base = rounded(&chosen);
    while let Some(reason) = json.refusal(&base) {
        let Some(missing) = missing_field(&reason) else { return Ok(None) };
        let Some(at) = open.iter().position(|it| it.name == missing) else { break };
        let field = open.remove(at);
        let trial = &mut |value: &Value| refusal_with(json, &mut base, &field.name, value);
        if let Some(value) = field.choose(SpellingCondition::Required, trial)? {
            base[&field.name] = rounded(value);
            chosen[&field.name] = value.clone();
        }
    }
    for field in open {
        let trial = &mut |value: &Value| refusal_with(json, &mut base, &field.name, value);
        if let Some(value) = field.choose(SpellingCondition::Always, trial)? {
            chosen[&field.name] = value.clone();
        }
    }
    Ok(Some(chosen))
}

fn refusal_with(json: StoredJson, base: &mut Value, name: &str, value: &Value) -> Option<String> {
    base[name] = rounded(value);
    let refusal = json.refusal(base);
    base.as_object_mut()?.remove(name);
    refusal
}

fn rounded(value: &Value) -> Value {
    let mut copy = without_literals(value);
    round_json(&mut copy);
    copy
}

/// Puts `probe` into as many lists as the first element of `model` is in.
fn nested_like(model: &Value, probe: Value) -> Value {
    match model.as_array().and_then(|items| items.first()) {
        Some(item) => Value::Array(vec![nested_like(item, probe)]),
        None => probe,
    }
}

/// `None` for an object, because the fault is then in one of its fields.
fn advice(given: &Value, trial: FieldTrial<'_>) -> Option<String> {
    let shown = without_literals(given).to_string();
    if !given.is_string() && shown.contains("\":") {
        return None;
    }
    for (before, after) in [("", ""), ("[", "]"), ("[[", "]]")] {
        for example in EXAMPLES.map(|it| [before, it, after].concat()) {
            if trial(&serde_json::from_str::<Value>(&example).ok()?).is_none() {
                return Some(format!("; write it like {example}, not {shown:.60}"));
            }
        }
    }
    None
}
