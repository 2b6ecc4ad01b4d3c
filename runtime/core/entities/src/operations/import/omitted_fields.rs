//! Keeps `--overwrite` from resetting a field that a line omits. The check lists such fields, and the entity's host compares their values.

use serde_json::Value;
use synod_wire::SchemaNode;

use crate::operations::import::difference::sorted_text;

/// Maximum number of listed fields in a line.
const OMITTED_MAX: usize = 1_024;

/// Adds a JSON pointer for each field that was not given to a type. Where there is no schema, it finds only those that the type has `written`.
pub(super) fn list_omitted(
    (given, written): (&Value, &Value),
    schema: Option<&SchemaNode>,
    path: &str,
    found: &mut Vec<String>,
) {
    let (Some(given), Some(written)) = (given.as_object(), written.as_object()) else { return };
    let schema = schema.map(SchemaNode::unwrapped).filter(|it| it.base() == "struct");
    let pointer = |name: &str| format!("{path}/{}", name.replace('~', "~0").replace('/', "~1"));
    for field in schema.iter().flat_map(|it| &it.parts) {
        if !given.keys().any(|name| field.has_name(&SchemaNode::escaped(name))) {
            found.extend(field.name.split('|').filter(|name| !written.contains_key(*name)).map(pointer));
        }
    }
    for (name, value) in written {
        let field = schema.and_then(|it| it.part(&SchemaNode::escaped(name)));
        let alias = || field?.name.split('|').find_map(|alias| given.get(alias));
        match given.get(name).or_else(alias) {
            Some(inner) if inner.is_object() => list_omitted((inner, value), field, &pointer(name), found),
            None if found.len() < OMITTED_MAX => found.push(pointer(name)),
            Some(_) | None => {}
        }
    }
}

/// The first of the `omitted` fields in which a new value differs from the present one, as `.address.zip`.
pub(super) fn first_reset(omitted: &[Value], present: &Value, new: &Value) -> Option<String> {
    let differs = |pointer: &&str| {
        present
            .pointer(pointer)
            .is_some_and(|it| Some(sorted_text(it)) != new.pointer(pointer).map(sorted_text))
    };
    Some(omitted.iter().filter_map(Value::as_str).find(differs)?.replace('/', "."))
}
