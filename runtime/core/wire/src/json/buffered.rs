//! Converts a request by its schema. Inside `flatten`, `tag` and `untagged`, serde hides the types from a deserializer.

use bytes::Bytes;
use serde_json::Value;

use crate::encoding::codec::encode_body;
use crate::encoding::json_reading::{from_hex, is_literal, is_pairs, scalar_of};
use crate::encoding::probe::{edited, entries, map_header, text};
use crate::encoding::scan::{DEPTH_LIMIT, parts};
use crate::encoding::tokens::{Hint, Token, Tokens};
use crate::fingerprint::json_type::JsonTypeFn;
use crate::form::JsonForm;
use crate::json::untyped::json_of;
use crate::json_schema::builder::{CALLER_FIELD, SchemaBuilder};
use crate::json_schema::declared::JsonDirection;
use crate::json_schema::forms::{ALIASES, KEY, PAIRS, VALUES, elements};
use crate::json_schema::validation::{SchemaWalk, exceeds_f32};

pub(super) struct RequestSchema {
    pub(super) form: JsonForm,
    pub(super) root: Value,
    pub(super) types: Value,
    pub(super) has_unwritten_fields: bool,
    is_buffered: bool,
}

impl RequestSchema {
    pub(super) fn new(of: JsonTypeFn, form: JsonForm) -> Self {
        let mut builder = SchemaBuilder::new(JsonDirection::Request, form);
        let (root, types) = (builder.in_place(of()), builder.take_types());
        let has = |word: &str| builder.declarations.iter().any(|it| it.contains(&format!("\"{word}\":")));
        // A client's text must not become the bytes of a caller.
        let has_inner_caller = builder.declarations.iter().skip(1).any(|it| it.contains(CALLER_FIELD));
        let is_buffered = ["flatten", "tag", "untagged"].into_iter().any(has) && !has_inner_caller;
        Self { form, root, types, is_buffered, has_unwritten_fields: has("skip_serializing") }
    }

    /// `None` for a value outside the strict form that serde would accept.
    pub(super) fn with_buffered_parts(&self, json: &Bytes) -> Option<Bytes> {
        if !self.is_buffered {
            return Some(json.clone());
        }
        self.stored(&mut SchemaWalk::new(&self.types), &self.root, (&json[..], &json_of(json).ok()?), 0)
    }

    fn stored<'a>(
        &'a self,
        walk: &mut SchemaWalk<'a>,
        schema: &'a Value,
        (part, value): (&[u8], &Value),
        depth: usize,
    ) -> Option<Bytes> {
        let (schema, is_strict) = (walk.resolved(schema), self.form == JsonForm::Strict);
        let (token, same) = (Tokens::new(part).take()?, || Bytes::copy_from_slice(part));
        if !schema.is_object() || depth > 4 * DEPTH_LIMIT || is_literal(part) {
            return Some(same());
        }
        if schema["anyOf"].is_array() {
            let variant = walk.alternative(schema, value);
            return self.stored(walk, variant, (part, value), depth + 1);
        }
        let mut inner = |schema: &'a Value, part: &[u8], value: &Value| {
            self.stored(walk, schema, (part, value), depth + 1)
        };
        let scalar = |hint| scalar_of(hint, token).map_or_else(same, |it| encode_body(&it));
        Some(match (schema["type"].as_str().unwrap_or_default(), token) {
            ("object", Token::Array(_)) if is_strict => return None,
            ("array", Token::Text(_)) if is_strict && schema["format"] == "bytes" => return None,
            ("string", Token::Text(text)) if schema["format"] == "hex" => {
                stored_hex(schema, text).unwrap_or_else(same)
            }
            ("integer", _) => scalar(Hint::Integer),
            ("number", _) if is_strict && exceeds_f32(schema, value) => return None,
            ("number", _) => scalar(Hint::F64),
            ("array", Token::Array(length)) => {
                let (mut edits, mut map) = (Vec::new(), map_header(length as usize));
                let is_map = schema[PAIRS] == true && is_pairs(part);
                for (at, item) in parts(part).enumerate() {
                    let stored =
                        inner(schema["prefixItems"].get(at).unwrap_or(&schema["items"]), item, &value[at])?;
                    if is_map {
                        parts(&stored).for_each(|half| map.extend_from_slice(half));
                    } else if stored != item {
                        edits.push((item.as_ptr().addr(), Some(stored)));
                    }
                }
                if is_map { map } else { edited(part, edits) }.into()
            }
            ("object", Token::Map(_)) => {
                let (mut edits, others) =
                    (Vec::new(), schema.get(VALUES).unwrap_or(&schema["additionalProperties"]));
                let names = schema.get(KEY).unwrap_or(&schema["propertyNames"]);
                for (key, field) in entries(part).filter(|(key, _)| text(key) != Some(CALLER_FIELD)) {
                    let Some(Token::Text(name)) = Tokens::new(key).take() else { continue };
                    let own = schema["properties"].get(schema[ALIASES][name].as_str().unwrap_or(name));
                    let number = scalar_of(Hint::Name, Token::Text(name)).filter(|_| has_scalar_keys(schema));
                    let stored_key = number
                        .map_or_else(|| inner(names, key, &Value::from(name)), |it| Some(encode_body(&it)))?;
                    for (old, new) in
                        [(key, stored_key), (field, inner(own.unwrap_or(others), field, &value[name])?)]
                    {
                        if new != old {
                            edits.push((old.as_ptr().addr(), Some(new)));
                        }
                    }
                }
                let object = Bytes::from(edited(part, edits));
                elements(&schema["allOf"])
                    .iter()
                    .try_fold(object, |object, more| inner(more, &object, value))?
            }
            _ => same(),
        })
    }
}

/// `None` unless `text` spells as many bytes as the schema has.
fn stored_hex(schema: &Value, text: &str) -> Option<Bytes> {
    let bytes = from_hex(text.strip_prefix("0x")?)?;
    let fits = schema["x-length"].as_u64().is_none_or(|it| it == bytes.len() as u64);
    fits.then(|| encode_body(&Bytes::from(bytes)))
}

fn has_scalar_keys(map: &Value) -> bool {
    map["propertyNames"].is_object() && map["propertyNames"]["type"].is_null()
}
