//! Makes lines of JSON from the cells of a table. The type of its field decides what a cell means, so `007` can stay a text.

use serde_json::{Map, Number, Value};

use crate::services::entities::import::line::declared_kind;
use crate::services::entities::kinds::registry::Kinds;
use crate::wire::{SchemaNode, UNCHECKED, json_integer, round_json, trace_value};

/// The header of a table with the states of one kind, or the rows of one collection.
pub struct ImportColumns {
    /// The fields that all lines share.
    head: Value,
    /// `state` or `value`.
    content: &'static str,
    /// A column may have two roles, as an `id` that the state has too.
    roles: Vec<(usize, ColumnRole)>,
    width: usize,
    schema: SchemaNode,
}

enum ColumnRole {
    Id,
    KeyPart,
    Field(String, SchemaNode),
    /// The state or value as a whole.
    Whole(SchemaNode),
    /// Spreadsheets save empty columns.
    Unnamed,
}

impl ImportColumns {
    /// Finds the field of each column.
    ///
    /// # Errors
    /// The program lacks the kind or collection, or the header does not fit it.
    pub fn new(kinds: &Kinds, kind: &str, collection: Option<&str>, header: &[&str]) -> Result<Self, String> {
        let (declared, mut head) = (declared_kind(&kinds.settings, kinds.stored_name(kind))?, Value::Null);
        let (mut content, mut trace) = ("state", declared.present_version().1.state);
        head["kind"] = kind.into();
        if let Some(name) = collection {
            let row = declared.definitions_of(name).find_map(|it| Some(it.rows.last()?.trace));
            trace = row.ok_or_else(|| format!("the kind {kind:?} declares no collection {name:?}"))?;
            (content, head["collection"]) = ("value", name.into());
        }
        let (schema, mut roles, mut parts) = (trace_value(content, trace), Vec::new(), 0);
        for (at, name) in header.iter().map(|name| name.trim()).enumerate() {
            let (field, lower) = (field_of(&schema, name), name.to_ascii_lowercase());
            if !name.is_empty() && header[..at].iter().any(|it| it.trim().eq_ignore_ascii_case(name)) {
                return Err(format!("two columns are called {name:?}"));
            }
            // The `id` in a row is not that of its entity.
            let is_shared = lower != "id" || collection.is_none();
            let role = match lower.as_str() {
                "" => Some(ColumnRole::Unnamed),
                "id" => Some(ColumnRole::Id),
                _ if collection.is_some() && lower.split('.').next() == Some("key") => {
                    parts += 1;
                    if lower != "key" && lower != format!("key.{parts}") {
                        return Err(format!("the column {name:?} stands in the place of \"key.{parts}\""));
                    }
                    Some(ColumnRole::KeyPart)
                }
                _ if field.is_some() => None,
                _ if lower == content => Some(ColumnRole::Whole(schema.clone())),
                // The schema escapes other names. The check of each line finds an unknown one.
                _ if schema.base() == "struct" && name.is_ascii() && !name.contains(' ') => {
                    return Err(format!("the {content} has no field for the column {name:?}"));
                }
                _ => Some(ColumnRole::Field(name.to_owned(), SchemaNode::new(name, UNCHECKED, Vec::new()))),
            };
            roles.extend(role.into_iter().chain(field.filter(|_| is_shared)).map(|role| (at, role)));
        }
        Ok(Self { head, content, roles, width: header.len(), schema })
    }

    /// Checks that the table can replace stored values.
    ///
    /// # Errors
    /// The fields without a column.
    pub fn check_complete(&self) -> Result<(), String> {
        let mut missing = Vec::new();
        for part in &self.schema.parts {
            let has_column = self.roles.iter().any(|(_, role)| match role {
                ColumnRole::Field(name, _) => part.name.split('|').any(|it| it == SchemaNode::escaped(name)),
                ColumnRole::Whole(_) => true,
                _ => false,
            });
            if !has_column {
                missing.push(part.name.as_str());
            }
        }
        if missing.is_empty() || self.schema.base() != "struct" {
            return Ok(());
        }
        Err(format!("--overwrite would reset the fields that have no column: add {}", missing.join(", ")))
    }

    /// The line for a row of the table. `None` is an empty cell without quotes.
    ///
    /// # Errors
    /// The row does not fit the header.
    pub fn line(&self, cells: &[Option<&str>]) -> Result<String, String> {
        if cells.len() != self.width {
            return Err(format!("it has {} cells, and the header has {}", cells.len(), self.width));
        }
        let (mut line, mut key, mut fields, mut whole) = (self.head.clone(), Vec::new(), Map::new(), None);
        for (at, role) in &self.roles {
            let text = cells[*at].unwrap_or_default();
            match role {
                ColumnRole::Id if text.is_empty() || text.trim() != text => {
                    return Err(format!("id: {text:?} is empty, or has spaces around it"));
                }
                ColumnRole::Id => line["id"] = text.into(),
                ColumnRole::KeyPart => key.push(cells[*at].map_or(Value::Null, Value::from)),
                ColumnRole::Field(name, node) => {
                    check_integer(node, text)
                        .map_err(|reason| format!("{}.{name}: {reason}", self.content))?;
                    fields.extend(value_of(node, cells[*at]).map(|value| (name.clone(), value)));
                }
                ColumnRole::Whole(node) => {
                    check_integer(node, text).map_err(|reason| format!("{}: {reason}", self.content))?;
                    whole = Some(value_of(node, cells[*at]).unwrap_or_default());
                }
                ColumnRole::Unnamed if text.trim().is_empty() => {}
                ColumnRole::Unnamed => return Err(format!("column {} has a value and no name", at + 1)),
            }
        }
        if whole.is_some() && fields.keys().any(|name| name != "id") {
            return Err(format!(
                "the column {:?} is the whole value, so no field may have one",
                self.content
            ));
        }
        if !key.is_empty() {
            line["key"] = Value::Array(key);
        }
        line[self.content] = whole.unwrap_or(Value::Object(fields));
        Ok(line.to_string())
    }
}

fn field_of(schema: &SchemaNode, column: &str) -> Option<ColumnRole> {
    schema.parts.iter().filter(|_| schema.base() == "struct").find_map(|part| {
        let name = part.name.split('|').find(|name| name.eq_ignore_ascii_case(column))?;
        Some(ColumnRole::Field(name.to_owned(), part.clone()))
    })
}

/// Even zeros after a point are refused, because `1.000` may mean a thousand.
fn check_integer(node: &SchemaNode, text: &str) -> Result<(), String> {
    match (node.base(), node.parts.first()) {
        ("option" | "newtype", Some(inner)) => check_integer(inner, text),
        _ if node.integer().is_some() && !node.is_custom() && text.contains(['.', ',']) => {
            Err(format!("it takes an integer, so save {text:?} without decimals or groups of digits"))
        }
        _ => Ok(()),
    }
}

/// `None` leaves the field to its default. A cell that does not fit stays a text, which its type then refuses.
fn value_of(node: &SchemaNode, cell: Option<&str>) -> Option<Value> {
    let text = cell.unwrap_or_default();
    let word = text.trim();
    let typed = match (node.base(), node.parts.first()) {
        ("option", Some(inner)) => Some(cell.and_then(|_| value_of(inner, cell)).unwrap_or_default()),
        ("newtype", Some(inner)) => return value_of(inner, cell),
        ("text", _) if !node.is_custom() => None,
        ("char", _) if !text.is_empty() => None,
        _ if word.is_empty() => return None,
        ("text", _) => None,
        ("bool", _) => match word.to_ascii_lowercase().as_str() {
            "true" | "t" | "yes" | "1" => Some(Value::Bool(true)),
            "false" | "f" | "no" | "0" => Some(Value::Bool(false)),
            _ => None,
        },
        ("f32" | "f64", _) => {
            let number = word.parse::<f64>().ok();
            number.map(|it| Number::from_f64(it).map_or_else(|| it.to_string().into(), Value::Number))
        }
        _ if node.integer().is_some() => json_integer(word).map(Value::Number),
        _ if word.starts_with(['[', '{']) => serde_json::from_str(word).ok(),
        // A decimal such as 1.50 keeps its digits.
        (UNCHECKED, _) => {
            let mut value = serde_json::from_str(word).ok();
            value.iter_mut().for_each(round_json);
            value.filter(|it| it.to_string().as_str() == word)
        }
        _ => None,
    };
    Some(typed.unwrap_or_else(|| text.into()))
}
