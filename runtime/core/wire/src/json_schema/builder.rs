//! Makes the schema of a type, by serde's rules for structs and enums.

use serde_json::{Map, Value};

use crate::address::stable_hash;
use crate::fingerprint::json_type::{JsonType, JsonTypeFn};
use crate::form::JsonForm;
use crate::json_schema::declared::{DeclaredItem, JsonDirection};
use crate::json_schema::forms::{
    ALIASES, CHECKED, NULL, OBJECT, any, any_of, constant, described, list, map, merge, optional_fields,
    parsed, tuple, with, with_required,
};

/// Maximum nesting of declarations that stand in place. Only a type that contains itself reaches it.
const IN_PLACE_MAX: usize = 8;
/// The field that the gateway fills from the token.
pub(crate) const CALLER_FIELD: &str = "@caller";
const HEXADECIMAL: &str = r#"{"type":"string","format":"hex","pattern":"^0x([0-9a-f]{2})*$"}"#;
/// A number of 128 bits as text. The second one also has its bytes.
const DIGITS: &str = r#"{"type":"string","pattern":"^-?[0-9]+$","x-checked":true}"#;
const LOOSE_DIGITS: &str = r#"{"type":"string","pattern":"^(-?[0-9]+|0x[0-9a-f]{32})$","x-checked":true}"#;
const BYTE: JsonType = JsonType::Integer(0, 255);

/// Makes schemas that share one table of types.
pub struct SchemaBuilder {
    direction: JsonDirection,
    form: JsonForm,
    /// Whether a type had no schema, as that of an opaque field.
    pub has_unknown_type: bool,
    /// The texts of all declarations so far.
    pub(crate) declarations: Vec<&'static str>,
    types: Map<String, Value>,
    /// Those in `types` that have no schema yet.
    pending: Vec<(String, JsonType)>,
    depth: usize,
    /// Whether it makes the schemas of `types`.
    is_in_table: bool,
}

impl SchemaBuilder {
    pub fn new(direction: JsonDirection, form: JsonForm) -> Self {
        Self {
            direction,
            form,
            has_unknown_type: false,
            declarations: Vec::new(),
            types: Map::new(),
            pending: Vec::new(),
            depth: 0,
            is_in_table: false,
        }
    }

    /// The table of all types to which the schemas refer.
    pub fn take_types(&mut self) -> Value {
        self.is_in_table = true;
        while let Some((key, of)) = self.pending.pop() {
            let schema = self.in_place(of);
            self.types.insert(key, schema);
        }
        std::mem::take(&mut self.types).into()
    }

    /// The schema of a type. For a struct or enum it is a reference.
    pub fn schema(&mut self, of: JsonType) -> Value {
        let is_loose = self.form == JsonForm::Loose;
        match of {
            JsonType::Any => {
                self.has_unknown_type = true;
                any()
            }
            JsonType::Scalar(text) => parsed(text),
            JsonType::Integer(least, most) => {
                let format = if i32::try_from(most).is_ok() { "int32" } else { "int64" };
                let format = if most == u64::MAX { "uint64" } else { format };
                parsed(&format!(
                    r#"{{"type":"integer","format":"{format}","minimum":{least},"maximum":{most}}}"#
                ))
            }
            JsonType::Readable(readable, binary) => parsed(if is_loose { binary } else { readable }),
            JsonType::Wide(0..) | JsonType::Bytes if is_loose && self.direction == JsonDirection::Answer => {
                parsed(HEXADECIMAL)
            }
            JsonType::Wide(least) => {
                let short = self.schema(JsonType::Integer(least, u64::MAX >> u32::from(least < 0)));
                any_of(vec![short, parsed(if is_loose { LOOSE_DIGITS } else { DIGITS })])
            }
            JsonType::Bytes if is_loose => any_of(vec![parsed(HEXADECIMAL), list(self.schema(BYTE), None)]),
            JsonType::Bytes => with(list(self.schema(BYTE), None), "format", "bytes"),
            JsonType::Option(inner) => any_of(vec![self.schema(inner()), parsed(NULL)]),
            JsonType::List(item, length) => list(self.schema(item()), length),
            JsonType::Tuple(items) => tuple(items.iter().map(|item| self.schema(item())).collect()),
            JsonType::Map(key, value) => map(self.in_place(key()), self.schema(value())),
            JsonType::Declared("", text, members) => self.declared(text, members),
            JsonType::Declared(path, text, _) => {
                // Two versions of a crate have the same paths.
                let key = format!("{path}#{:x}", stable_hash(text.as_bytes()));
                if !self.types.contains_key(&key) {
                    self.types.insert(key.clone(), Value::Null);
                    self.pending.push((key.clone(), of));
                }
                with(any(), "$ref", key)
            }
        }
    }

    /// The same without a reference at its top.
    pub fn in_place(&mut self, of: JsonType) -> Value {
        match of {
            JsonType::Declared(_, text, members) if self.depth < IN_PLACE_MAX => self.declared(text, members),
            other => self.schema(other),
        }
    }

    /// The schema of the key of an index, whose tuples and structs are flat.
    pub fn index_key(&mut self, of: JsonType) -> Value {
        match self.key_parts(of, 0) {
            Some(mut parts) if parts.len() == 1 => parts.remove(0),
            parts => parts.map_or_else(any, tuple),
        }
    }

    /// `None` if their number varies, or their form differs from that in an answer.
    fn key_parts(&mut self, of: JsonType, depth: usize) -> Option<Vec<Value>> {
        let members: Vec<_> = match of {
            _ if depth == IN_PLACE_MAX => return None,
            JsonType::Any | JsonType::Wide(_) | JsonType::Bytes | JsonType::List(..) | JsonType::Map(..) => {
                return None;
            }
            JsonType::Readable(text, _) => return Some(vec![parsed(text)]),
            JsonType::Scalar(_) | JsonType::Integer(..) => return Some(vec![self.schema(of)]),
            JsonType::Option(inner) => {
                let mut parts = self.key_parts(inner(), depth + 1).filter(|parts| parts.len() == 1)?;
                return Some(vec![any_of(vec![parts.remove(0), parsed(NULL)])]);
            }
            JsonType::Tuple(items) => items.iter().map(|item| item()).collect(),
            JsonType::Declared(_, text, members) => {
                let item = DeclaredItem { item: &parsed(text), members, direction: self.direction };
                if item.has("variants") || item.has("tag") {
                    return (self.in_place(of)["type"] == "string").then(|| vec![self.schema(of)]);
                }
                let fields = Some(item.parts("fields")).filter(|fields| !fields.is_empty());
                fields.unwrap_or_else(|| vec![item]).iter().map(|it| it.json_type()).collect()
            }
        };
        let mut parts = Vec::new();
        for member in members {
            parts.append(&mut self.key_parts(member, depth + 1)?);
        }
        Some(parts)
    }

    fn declared(&mut self, text: &'static str, members: &'static [JsonTypeFn]) -> Value {
        let item = DeclaredItem { item: &parsed(text), members, direction: self.direction };
        self.declarations.push(text);
        self.depth += 1;
        let mut schema = match (item.text("shape"), newtype(item)) {
            _ if item.has("variants") => self.enumeration(item),
            (None, _) => self.in_place(item.json_type()),
            // The message of a method without parameters is one too.
            (Some("unit"), _) if self.form == JsonForm::Strict || self.is_message() => parsed(NULL),
            (Some("unit"), _) => {
                self.direction.choose(any_of(vec![parsed(NULL), tuple(Vec::new())]), tuple(Vec::new()))
            }
            (_, Some(inner)) => self.in_place(inner),
            (_, None) => closed(self.content(item, None), item),
        };
        self.depth -= 1;
        if let Some(tag) =
            item.text("tag").filter(|_| item.has("shape") && self.direction == JsonDirection::Answer)
        {
            schema = with_required(schema, tag, constant(&item.variant_name(None)));
        }
        if item.has("try_from") {
            schema[CHECKED] = true.into();
        }
        described(schema, item.text("doc"))
    }

    fn is_message(&self) -> bool {
        self.direction == JsonDirection::Request && self.depth == 1 && !self.is_in_table
    }

    fn enumeration(&mut self, item: DeclaredItem<'_>) -> Value {
        let mut variants = Vec::new();
        for variant in item.parts("variants") {
            variants.push(described(self.variant(variant, item), variant.text("doc")));
        }
        if variants.is_empty() || variants.iter().any(|it| it.get("const").is_none()) {
            return any_of(variants);
        }
        let column =
            |key: &str| -> Value { variants.iter().map(|it| it[key].as_str().unwrap_or_default()).collect() };
        let names = with(with(any(), "type", "string"), "enum", column("const"));
        let has_docs = variants.iter().any(|it| it.get("description").is_some());
        if has_docs { with(names, "x-enum-descriptions", column("description")) } else { names }
    }

    fn variant(&mut self, variant: DeclaredItem<'_>, owner: DeclaredItem<'_>) -> Value {
        let name = &variant.variant_name(owner.text("rename_all"));
        let is_unit =
            variant.text("shape") == Some("unit") || (is_newtype(variant) && newtype(variant).is_none());
        let content =
            if is_unit { parsed(NULL) } else { self.content(variant, owner.text("rename_all_fields")) };
        let content = closed(content, owner);
        let tagged = |tag| with_required(parsed(OBJECT), tag, constant(name));
        match (owner.text("tag"), owner.text("content")) {
            _ if owner.has("untagged") || variant.has("untagged") => content,
            (None, _) if is_unit => constant(name),
            (None, _) => with(with_required(parsed(OBJECT), name, content), "additionalProperties", false),
            (Some(tag), _) if is_unit => tagged(tag),
            (Some(tag), Some(key)) => with_required(tagged(tag), key, content),
            (Some(tag), None) => {
                let (mut object, fields) =
                    (tagged(tag), newtype(variant).map_or(content, |it| self.in_place(it)));
                merge(&mut object, &fields);
                if fields["additionalProperties"] == false {
                    with(object, "additionalProperties", false)
                } else {
                    object
                }
            }
        }
    }

    /// The fields of a struct or variant. `rule` renames them, unless it has its own.
    fn content(&mut self, item: DeclaredItem<'_>, rule: Option<&str>) -> Value {
        let fields = item.parts("fields");
        match (item.text("shape"), newtype(item)) {
            (_, Some(inner)) => return self.schema(inner),
            (Some("unnamed"), _) if !is_newtype(item) => {
                return tuple(fields.iter().map(|it| self.schema(it.json_type())).collect());
            }
            (Some("named"), _) => {}
            _ => return any(),
        }
        let mut object = parsed(OBJECT);
        for field in fields {
            let name = field.field_name(item.text("rename_all").or(rule));
            if field.has("flatten") {
                let part = match field.json_type() {
                    JsonType::Option(inner) => optional_fields(&self.in_place(inner())),
                    other => self.in_place(other),
                };
                merge(&mut object, &part);
            } else if name != CALLER_FIELD {
                let schema = described(self.schema(field.json_type()), field.text("doc"));
                field.aliases().for_each(|alias| object[ALIASES][alias] = name.as_str().into());
                if field.is_required(item) {
                    object = with_required(object, &name, schema);
                } else {
                    object["properties"][name] = schema;
                }
            }
        }
        object
    }
}

/// Whether a type is an enum, or an option or newtype of one.
pub(crate) fn is_enum(mut of: JsonType) -> bool {
    for _ in 0..IN_PLACE_MAX {
        if let JsonType::Option(inner) = of {
            of = inner();
        } else if let JsonType::Declared(_, text, members) = of {
            let item = DeclaredItem { item: &parsed(text), members, direction: JsonDirection::Answer };
            if item.has("variants") {
                return true;
            }
            of = newtype(item).unwrap_or_else(|| item.json_type());
        }
    }
    false
}

fn is_newtype(item: DeclaredItem<'_>) -> bool {
    item.has("transparent")
        || (item.text("shape") == Some("unnamed")
            && item.item["fields"].as_array().is_some_and(|it| it.len() == 1))
}

/// The type of the one field that stands for a whole struct or variant.
fn newtype(item: DeclaredItem<'_>) -> Option<JsonType> {
    item.parts("fields").first().filter(|_| is_newtype(item)).map(|field| field.json_type())
}

/// Applies `deny_unknown_fields`. An answer stays open, because a later version may add fields.
fn closed(schema: Value, owner: DeclaredItem<'_>) -> Value {
    let is_plain = schema.get("properties").is_some() && schema.get("allOf").is_none();
    let is_closed = is_plain && owner.has("deny_unknown_fields") && owner.direction == JsonDirection::Request;
    if is_closed { with(schema, "additionalProperties", false) } else { schema }
}
