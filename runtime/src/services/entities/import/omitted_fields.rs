//! Keeps `--overwrite` from resetting a field that a line omits. The check lists such fields, and the entity's host compares their values.

use serde_json::Value;

use crate::services::entities::import::difference::sorted_text;

/// Maximum number of listed fields in a line.
const OMITTED_MAX: usize = 1_024;

/// Adds a JSON pointer for each field that a type has written, and that was not given to it.
pub(super) fn list_omitted(given: &Value, written: &Value, path: &str, found: &mut Vec<String>) {
    let (Some(given), Some(written)) = (given.as_object(), written.as_object()) else { return };
    // An alias is written under another name.
    let aliases = given.iter().filter(|(name, it)| !written.contains_key(*name) && !it.is_null()).count();
    let lacks_fields = written.keys().filter(|name| !given.contains_key(*name)).count() > aliases;
    for (name, value) in written {
        let pointer = || format!("{path}/{}", name.replace('~', "~0").replace('/', "~1"));
        match given.get(name) {
            Some(inner) if inner.is_object() => list_omitted(inner, value, &pointer(), found),
            None if lacks_fields && found.len() < OMITTED_MAX => found.push(pointer()),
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
