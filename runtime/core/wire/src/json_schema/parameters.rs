//! Finds a parameter in the schema of a message. The gateway and the host both check a route's arguments by it.

use serde_json::Value;

use crate::json_schema::forms::{ALIASES, elements};

/// Whether a message may read a field of this name. A map and a type without a schema may read any.
#[must_use]
pub fn takes(request: &Value, name: &str) -> bool {
    parameter(request, name).is_some()
        || request.get("additionalProperties").is_some_and(|it| *it != false)
        || (request["type"].is_null() && request["anyOf"].is_null())
        || variants(request).any(|it| takes(it, name))
}

/// The name and schema of a field, also by its alias or in a flattened enum.
#[must_use]
pub fn parameter<'a>(request: &'a Value, name: &'a str) -> Option<(&'a str, &'a Value)> {
    let own = request[ALIASES][name].as_str().unwrap_or(name);
    let field = request["properties"].get(own).map(|it| (own, it));
    field.or_else(|| variants(request).find_map(|it| parameter(it, name)))
}

fn variants(schema: &Value) -> impl Iterator<Item = &Value> {
    elements(&schema["allOf"]).iter().chain(elements(&schema["anyOf"]))
}
