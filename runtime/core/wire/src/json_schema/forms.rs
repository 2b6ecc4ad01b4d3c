//! Puts schemas together: objects, tuples, maps and alternatives.

use serde_json::{Map, Value};

/// Marks a value of which the program may refuse more than its schema does.
pub(super) const CHECKED: &str = "x-checked";
/// The names of an object's fields, by their aliases.
pub(crate) const ALIASES: &str = "x-aliases";
/// Marks a list of pairs that stands for a map.
pub(crate) const PAIRS: &str = "x-pairs";
/// The schema of a map's keys, if they have several forms.
pub(crate) const KEY: &str = "x-key";
/// The schema of the values of a flattened map.
pub(crate) const VALUES: &str = "x-values";
pub(super) const NULL: &str = r#"{"type":"null"}"#;
pub(super) const OBJECT: &str = r#"{"type":"object","properties":{}}"#;

pub(super) fn parsed(text: &str) -> Value {
    serde_json::from_str(text).expect("the derive and this module write JSON")
}

pub(super) fn any() -> Value {
    Map::new().into()
}

pub(super) fn with(mut schema: Value, key: &str, value: impl Into<Value>) -> Value {
    schema[key] = value.into();
    schema
}

pub(crate) fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn push(list: &mut Value, element: Value) {
    match list {
        Value::Array(list) => list.push(element),
        _ => *list = Value::Array(vec![element]),
    }
}

pub(super) fn described(schema: Value, doc: Option<&str>) -> Value {
    match doc {
        None | Some("") => schema,
        Some(doc) => with(schema, "description", doc),
    }
}

pub(super) fn any_of(mut alternatives: Vec<Value>) -> Value {
    match alternatives.len() {
        0 => with(any(), "not", any()),
        1 => alternatives.remove(0),
        _ => with(any(), "anyOf", alternatives),
    }
}

pub(super) fn constant(text: &str) -> Value {
    with(with(any(), "type", "string"), "const", text)
}

pub(super) fn with_required(mut object: Value, name: &str, schema: Value) -> Value {
    object["properties"][name] = schema;
    push(&mut object["required"], name.into());
    object
}

pub(super) fn list(item: Value, length: Option<usize>) -> Value {
    let list = with(with(any(), "type", "array"), "items", item);
    match length {
        Some(length) => with(with(list, "minItems", length), "maxItems", length),
        None => list,
    }
}

pub(super) fn tuple(items: Vec<Value>) -> Value {
    let array = with(with(with(any(), "type", "array"), "minItems", items.len()), "maxItems", items.len());
    if items.is_empty() { array } else { with(array, "prefixItems", items) }
}

/// Keys that are numbers or booleans are texts. With compound keys, a map is a list of pairs unless it is empty.
pub(super) fn map(key: Value, value: Value) -> Value {
    let object = with(with(any(), "type", "object"), "additionalProperties", value.clone());
    let names = match key["type"].as_str() {
        Some("string") => key,
        Some("boolean") => parsed(r#"{"enum":["false","true"]}"#),
        Some("integer") => {
            let pattern = if key["minimum"] == 0 { "^(0|[1-9][0-9]*)$" } else { "^(0|-?[1-9][0-9]*)$" };
            with(with(any(), "pattern", pattern), "x-integer", key)
        }
        other => {
            let is_compound = matches!(other, Some("array" | "object"));
            let object = if is_compound {
                with(object, "maxProperties", 0_usize)
            } else {
                with(object, KEY, key.clone())
            };
            return any_of(vec![with(list(tuple(vec![key, value]), None), PAIRS, true), object]);
        }
    };
    with(object, "propertyNames", names)
}

/// The fields of a flattened `Option`: those of all variants, and none is required.
pub(super) fn optional_fields(part: &Value) -> Value {
    let mut flat = parsed(OBJECT);
    merge(&mut flat, part);
    flat["required"].take();
    for variant in elements(&flat["allOf"].take())
        .iter()
        .flat_map(|it| it["anyOf"].as_array().map_or(std::slice::from_ref(it), Vec::as_slice))
    {
        let mut fields = optional_fields(variant);
        for (name, field) in fields["properties"].as_object_mut().into_iter().flatten() {
            if let Some(earlier) = flat["properties"].get(name).filter(|it| *it != field) {
                let mut forms = earlier["anyOf"].as_array().cloned().unwrap_or_else(|| vec![earlier.clone()]);
                forms.push(field.take());
                *field = any_of(forms);
            }
        }
        merge(&mut flat, &fields);
    }
    flat
}

/// Adds the fields of `part` to an object, as `flatten` and `tag` do.
pub(super) fn merge(object: &mut Value, part: &Value) {
    for key in ["properties", ALIASES] {
        for (name, value) in part[key].as_object().into_iter().flatten() {
            object[key][name] = value.clone();
        }
    }
    for key in ["required", "allOf"] {
        elements(&part[key]).iter().for_each(|it| push(&mut object[key], it.clone()));
    }
    if let Some(variant) = part["const"].as_str() {
        *object = with_required(object.take(), variant, parsed(NULL));
    }
    let mut variants = Vec::new();
    let names = elements(&part["enum"]).iter().map(|it| with(any(), "const", it.clone()));
    for variant in elements(&part["anyOf"]).iter().cloned().chain(names) {
        let mut fields = parsed(OBJECT);
        merge(&mut fields, &variant);
        variants.push(fields);
    }
    if !variants.is_empty() {
        push(&mut object["allOf"], any_of(variants));
    }
    // The values of a map are not stated: TypeScript would demand their type of all other fields too.
    let is_unknown = part["type"].is_null() && part["anyOf"].is_null() && part["const"].is_null();
    if is_unknown || part["additionalProperties"].is_object() || part["additionalProperties"] == true {
        object["additionalProperties"] = true.into();
        object[VALUES] = part.get(VALUES).unwrap_or(&part["additionalProperties"]).clone();
    }
}
