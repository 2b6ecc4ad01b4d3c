//! The values that a cell of a table may have for a field. The schema decides where it has the field's type, so `007` can stay a text.

use serde_json::{Number, Value};

use crate::services::entities::import::json_text::{fields_of, parse_line};
use crate::services::entities::import::postgres::array_of;
use crate::services::entities::import::spelling::{FieldSpellings, SpellingCondition};
use crate::wire::{FieldPresence, SchemaNode, UNCHECKED, json_integer};

/// How a text is read for a part that the schema lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CellForm {
    Json,
    Text,
    Trimmed,
    Bool,
    Number,
}

/// `None` is an empty cell without quotes.
///
/// # Errors
/// The cell is ambiguous.
pub(super) fn spellings(name: &str, node: &SchemaNode, cell: Option<&str>) -> Result<FieldSpellings, String> {
    let (mut field, word) = (FieldSpellings::new(name), cell.unwrap_or_default().trim());
    let inner = unwrapped(node);
    // Even zeros after a point are refused, because `1.000` may mean a thousand.
    if inner.integer().is_some() && !inner.is_custom() && word.contains(['.', ',']) {
        return Err(format!("it takes an integer, so save {word:?} without decimals or groups of digits"));
    }
    if word.is_empty() && value_of(node, cell, CellForm::Text).is_none() {
        field.may_omit = true;
        if inner.base() == UNCHECKED && node.presence != FieldPresence::Default {
            cell.iter().for_each(|text| field.add(SpellingCondition::Always, (*text).into()));
            field.add(SpellingCondition::Always, Value::Null);
            field.add(SpellingCondition::Required, "".into());
        }
        return Ok(field);
    }
    let forms: &[CellForm] = if is_hidden(node) {
        &[CellForm::Json, CellForm::Text, CellForm::Trimmed, CellForm::Bool, CellForm::Number]
    } else if cell.is_some_and(|text| text != word) {
        &[CellForm::Text, CellForm::Trimmed]
    } else {
        &[CellForm::Text]
    };
    let mut add = |form: CellForm, value: Value| field.add(condition(form, word, &value), value);
    forms.iter().for_each(|form| add(*form, value_of(node, cell, *form).unwrap_or_default()));
    if inner.base() == UNCHECKED {
        if let Some(array) = array_of(word) {
            forms.iter().for_each(|form| add(*form, elements(inner, &array, *form)));
        } else if word == "null" {
            add(CellForm::Text, Value::Null);
        }
    }
    Ok(field)
}

pub(super) fn unwrapped(node: &SchemaNode) -> &SchemaNode {
    node.parts.first().filter(|_| matches!(node.base(), "option" | "newtype")).map_or(node, unwrapped)
}

/// Whether the schema lacks the type of the cell, or of its elements.
fn is_hidden(node: &SchemaNode) -> bool {
    let node = unwrapped(node);
    node.base() == UNCHECKED || (matches!(node.base(), "list" | "tuple") && node.parts.iter().any(is_hidden))
}

fn condition(form: CellForm, word: &str, value: &Value) -> SpellingCondition {
    match form {
        CellForm::Json if !word.starts_with('[') && !has_object(value) => SpellingCondition::AnyJson,
        CellForm::Number if word.contains(['.', 'e', 'E']) => SpellingCondition::Fraction,
        CellForm::Json | CellForm::Text | CellForm::Trimmed | CellForm::Bool | CellForm::Number => {
            SpellingCondition::Always
        }
    }
}

fn has_object(value: &Value) -> bool {
    fields_of(value).is_some() || value.as_array().is_some_and(|items| items.iter().any(has_object))
}

/// `None` leaves the field to its default. A cell that does not fit stays a text, which its type then refuses.
fn value_of(node: &SchemaNode, cell: Option<&str>, form: CellForm) -> Option<Value> {
    let text = cell.unwrap_or_default();
    let word = text.trim();
    let typed = match (node.base(), form) {
        ("option", _) => {
            return Some(cell.and_then(|_| value_of(node.parts.first()?, cell, form)).unwrap_or_default());
        }
        ("newtype", _) => return value_of(node.parts.first()?, cell, form),
        ("text", _) if !node.is_custom() => return Some(text.into()),
        ("char", _) if word.is_empty() && !text.is_empty() => return Some(text.into()),
        _ if word.is_empty() => return None,
        ("text" | "char", _) | (UNCHECKED, CellForm::Text | CellForm::Trimmed) => None,
        ("bool", _) | (UNCHECKED, CellForm::Bool) => bool_of(word),
        ("f32" | "f64", _) => float_of(word),
        (UNCHECKED, CellForm::Number) => json_integer(word).map(Value::Number).or_else(|| float_of(word)),
        (UNCHECKED, CellForm::Json) => parse_line(word).ok(),
        _ if node.integer().is_some() => json_integer(word).map(Value::Number),
        ("list" | "tuple", _) if word.starts_with('{') => array_of(word).map(|it| elements(node, &it, form)),
        _ if word.starts_with(['[', '{']) => parse_line(word).ok(),
        _ => None,
    };
    Some(typed.unwrap_or_else(|| Value::from(if form == CellForm::Trimmed { word } else { text })))
}

/// Reads each text in an array of PostgreSQL as a cell.
fn elements(node: &SchemaNode, array: &Value, form: CellForm) -> Value {
    let Value::Array(items) = array else {
        return array.as_str().and_then(|it| value_of(node, Some(it), form)).unwrap_or_else(|| array.clone());
    };
    let list = unwrapped(node);
    let part = |at: usize| list.parts.get(at).or(list.parts.first()).unwrap_or(list);
    Value::Array(items.iter().enumerate().map(|(at, item)| elements(part(at), item, form)).collect())
}

fn bool_of(word: &str) -> Option<Value> {
    match word.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "1" => Some(Value::Bool(true)),
        "false" | "f" | "no" | "0" => Some(Value::Bool(false)),
        _ => None,
    }
}

/// `None` also for digits that are too large for a float.
fn float_of(word: &str) -> Option<Value> {
    let number = word.parse::<f64>().ok()?;
    let is_word = !word.contains(|it: char| it.is_ascii_digit());
    Number::from_f64(number).map(Value::Number).or_else(|| is_word.then(|| number.to_string().into()))
}
