//! Names the types of all kinds in one document. Equal types share a name, and different ones never do.

use serde_json::{Map, Value};
use synod::internal::wire::address::stable_hash;

use crate::document::signature::ANSWER_TYPES;

/// Begins each reference.
pub(super) const COMPONENTS: &str = "#/components/schemas/";

pub(super) struct ComponentSchemas {
    pub(super) schemas: Map<String, Value>,
    /// By [`identity`].
    names: Map<String, Value>,
}

impl ComponentSchemas {
    /// Begins with the gateway's own schemas.
    pub(super) fn new(own: &Value) -> Self {
        Self { schemas: own.as_object().cloned().unwrap_or_default(), names: Map::new() }
    }

    /// A copy of a schema that refers to components in place of a kind's table. Only types that it reaches are added.
    pub(super) fn import(&mut self, schema: &Value, kind: &Value, table: &str) -> Value {
        let mut pending = Vec::new();
        let imported = self.renamed(schema, kind, table, &mut pending);
        while let Some((name, key)) = pending.pop() {
            let schema = self.renamed(&kind[table][key], kind, table, &mut pending);
            self.schemas.insert(name, schema);
        }
        imported
    }

    /// Adds the name and key of each new type to `pending`.
    fn renamed(
        &mut self,
        schema: &Value,
        kind: &Value,
        table: &str,
        pending: &mut Vec<(String, String)>,
    ) -> Value {
        let mut schema = schema.clone();
        for_each_reference(&mut schema, &mut |key| {
            let own = identity(&kind[table], key);
            if !self.names.contains_key(&own) {
                let answers = &kind[ANSWER_TYPES];
                let differs = answers.get(key.as_str()).is_some() && identity(answers, key) != own;
                let name = self.reserve(&(short_name(key) + if differs { "Input" } else { "" }));
                self.names.insert(own.clone(), name.as_str().into());
                pending.push((name, key.clone()));
            }
            *key = format!("{COMPONENTS}{}", self.names[&own].as_str().unwrap_or_default());
        });
        schema
    }

    pub(super) fn reserve(&mut self, wanted: &str) -> String {
        let (mut name, mut number) = (wanted.to_owned(), 1);
        while self.schemas.contains_key(&name) {
            number += 1;
            name = format!("{wanted}{number}");
        }
        self.schemas.insert(name.clone(), Value::Null);
        name
    }
}

/// A hash of a type and of all that it reaches. Its path is not enough, because pools may run other versions of it.
fn identity(table: &Value, key: &str) -> String {
    let (mut reached, mut pending) = (Map::new(), vec![key.to_owned()]);
    while let Some(key) = pending.pop() {
        if !reached.contains_key(&key) {
            let mut schema = table[&key].clone();
            for_each_reference(&mut schema, &mut |next| pending.push(next.clone()));
            reached.insert(key, schema);
        }
    }
    let mut reached = Value::Object(reached);
    reached.sort_all_objects();
    format!("{key} {}", stable_hash(reached.to_string().as_bytes()))
}

fn for_each_reference(schema: &mut Value, visit: &mut dyn FnMut(&mut String)) {
    match schema {
        Value::Array(parts) => parts.iter_mut().for_each(|part| for_each_reference(part, visit)),
        Value::Object(keywords) => keywords.iter_mut().for_each(|(keyword, part)| match part {
            Value::String(key) if keyword == "$ref" => visit(key),
            part => for_each_reference(part, visit),
        }),
        _ => {}
    }
}

/// `RowPage_u32_Bid` for `synod::RowPage<u32, shop::Bid>#1f`.
fn short_name(key: &str) -> String {
    let paths =
        key.split('#').next().unwrap_or_default().split(['<', '>', ',', '(', ')', '[', ']', ';', '&', ' ']);
    let words: Vec<_> =
        paths.filter_map(|path| path.rsplit(':').next()).filter(|it| !it.is_empty()).collect();
    words.join("_").replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
}
