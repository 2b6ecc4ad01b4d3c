//! Gives schemas the shapes that generators of clients can translate. `.ci/clients/openapi_clients.py` runs two of them.

use serde_json::{Map, Value, json};

use crate::document::signature::elements;
use crate::openapi::components::{COMPONENTS, ComponentSchemas};

/// The keywords whose schemas become part of a type alias, and not of a class.
const ALIAS_KEYWORDS: [&str; 3] = ["anyOf", "items", "prefixItems"];

impl ComponentSchemas {
    /// Each object in an enum or list gets a name, because Python needs a class for it.
    ///
    /// Neither generator has an alias that contains itself, so that part becomes any value.
    pub(super) fn into_shaped(mut self) -> Map<String, Value> {
        let names: Vec<String> = self.schemas.keys().cloned().collect();
        for name in &names {
            let mut schema = self.schemas[name].take();
            for_each_alias_part(&mut schema, &mut |part| {
                if part["type"] == "object" {
                    let own = self.reserve(&format!("{name}{}", variant_name(part)));
                    let reference = json!({ "$ref": format!("{COMPONENTS}{own}") });
                    self.schemas.insert(own, std::mem::replace(part, reference));
                } else if self.leads_to(part, name) {
                    *part = json!({ "description": format!("Contains a further {name}.") });
                }
            });
            self.schemas[name] = schema;
        }
        self.schemas
    }

    fn leads_to(&self, part: &Value, name: &str) -> bool {
        let target = |it: &Value| Some(it["$ref"].as_str()?.strip_prefix(COMPONENTS)?.to_owned());
        let (mut reached, mut position) = (Vec::from_iter(target(part)), 0);
        while let Some(next) = reached.get(position) {
            let mut schema = self.schemas.get(next).cloned().unwrap_or_default();
            for_each_alias_part(&mut schema, &mut |it| {
                reached.extend(target(it).filter(|it| !reached.contains(it)))
            });
            position += 1;
        }
        reached.iter().any(|it| it == name)
    }
}

/// Joins the constants among alternatives, at the first of which Python would stop. Gives each array its `items`.
pub(super) fn simplify(part: &mut Value) {
    if let Some(Value::Array(forms)) = part.get_mut("anyOf") {
        let constants: Vec<_> = forms.extract_if(.., |it| it["const"].is_string()).collect();
        let column = |key: &str| -> Value {
            constants.iter().map(|it| it[key].as_str().unwrap_or_default()).collect()
        };
        if !constants.is_empty() {
            forms.insert(0, json!({ "type": "string", "enum": column("const"), "x-enum-descriptions": column("description") }));
        }
    }
    if part["type"] == "array" && part["items"].is_null() && part["prefixItems"].is_null() {
        part["items"] = json!({});
    }
    match part {
        Value::Array(parts) => parts.iter_mut().for_each(simplify),
        Value::Object(parts) => parts.values_mut().for_each(simplify),
        _ => {}
    }
}

fn for_each_alias_part(schema: &mut Value, visit: &mut dyn FnMut(&mut Value)) {
    for keyword in ALIAS_KEYWORDS {
        let parts = match schema.get_mut(keyword) {
            Some(Value::Array(parts)) => &mut parts[..],
            Some(part) => std::slice::from_mut(part),
            None => continue,
        };
        for part in parts {
            visit(part);
            for_each_alias_part(part, visit);
        }
    }
}

/// The tag of a variant or else its first field, in upper camel case.
fn variant_name(object: &Value) -> String {
    let field = elements(&object["required"]).first().and_then(Value::as_str).unwrap_or("Object");
    let tag = object["properties"][field]["const"].as_str().unwrap_or(field);
    let words = tag.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    words.map(|it| it[..1].to_ascii_uppercase() + &it[1..]).collect()
}
