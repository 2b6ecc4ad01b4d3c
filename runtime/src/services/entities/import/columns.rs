//! Finds the field of each column of a table, and makes lines of JSON from its rows.

use serde_json::Value;

use crate::services::entities::import::cell::spellings;
use crate::services::entities::import::json_text::{OBJECTS_MAX, TOO_MANY, VALUES_MAX};
use crate::services::entities::import::line::declared_kind;
use crate::services::entities::import::spelling::{FieldSpellings, choose_fields, preferred};
use crate::services::entities::kinds::registry::Kinds;
use crate::wire::{SchemaNode, StoredJson, UNCHECKED, json_integer, trace_value};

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
    json: StoredJson,
}

enum ColumnRole {
    Id,
    KeyPart,
    EventNumber,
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
        let mut json = declared.present_version().1.json;
        head["kind"] = kind.into();
        if let Some(name) = collection {
            let row = declared.definitions_of(name).find_map(|it| Some((it.rows.last()?.trace, it.json)));
            (trace, json) =
                row.ok_or_else(|| format!("the kind {kind:?} declares no collection {name:?}"))?;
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
                "event_number" if collection.is_none() && schema.base() == "struct" => {
                    Some(ColumnRole::EventNumber)
                }
                _ if lower == content => Some(ColumnRole::Whole(schema.clone())),
                // The schema escapes other names. The check of each line finds an unknown one.
                _ if schema.base() == "struct" && name.is_ascii() && !name.contains(' ') => {
                    return Err(format!("the {content} has no field for the column {name:?}"));
                }
                _ => Some(ColumnRole::Field(name.to_owned(), SchemaNode::new(name, UNCHECKED, Vec::new()))),
            };
            roles.extend(role.into_iter().chain(field.filter(|_| is_shared)).map(|role| (at, role)));
        }
        Ok(Self { head, content, roles, width: header.len(), schema, json })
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
        check_size(cells)?;
        let (mut line, mut key, mut fields, mut whole) = (self.head.clone(), Vec::new(), Vec::new(), None);
        for (at, role) in &self.roles {
            let text = cells[*at].unwrap_or_default();
            match role {
                ColumnRole::Id if text.is_empty() || text.trim() != text => {
                    return Err(format!("id: {text:?} is empty, or has spaces around it"));
                }
                ColumnRole::Id => line["id"] = text.into(),
                ColumnRole::EventNumber if text.trim().is_empty() => {}
                ColumnRole::EventNumber => line["event_number"] = json_integer(text.trim()).into(),
                ColumnRole::KeyPart => key.push(cells[*at].map_or(Value::Null, Value::from)),
                ColumnRole::Field(name, node) => {
                    let field = spellings(name, node, cells[*at]);
                    fields.push(field.map_err(|reason| format!("{}.{name}: {reason:.200}", self.content))?);
                }
                ColumnRole::Whole(node) => {
                    let value = spellings("", node, cells[*at]);
                    whole = Some(value.map_err(|reason| format!("{}: {reason:.200}", self.content))?);
                }
                ColumnRole::Unnamed if text.trim().is_empty() => {}
                ColumnRole::Unnamed => return Err(format!("column {} has a value and no name", at + 1)),
            }
        }
        let object = if whole.is_none() && fields.iter().any(FieldSpellings::has_choice) {
            choose_fields(self.json, self.content, &fields)?
        } else {
            preferred(&fields)
        };
        if whole.is_some() && object.as_object().is_some_and(|it| it.keys().any(|name| name != "id")) {
            return Err(format!(
                "the column {:?} is the whole value, so no field may have one",
                self.content
            ));
        }
        if !key.is_empty() {
            line["key"] = Value::Array(key);
        }
        line[self.content] = match whole {
            // The check of the line looks into an object, and names the field at fault.
            Some(whole) if whole.has_choice() => {
                whole.choose_whole(self.json).unwrap_or_else(|_| whole.first())
            }
            Some(whole) => whole.first(),
            None => object,
        };
        Ok(line.to_string())
    }
}

fn field_of(schema: &SchemaNode, column: &str) -> Option<ColumnRole> {
    schema.parts.iter().filter(|_| schema.base() == "struct").find_map(|part| {
        let name = part.name.split('|').find(|name| name.eq_ignore_ascii_case(column))?;
        Some(ColumnRole::Field(name.to_owned(), part.clone()))
    })
}

/// Each cell could be within the limits of a line, and all of them together still take the memory.
fn check_size(cells: &[Option<&str>]) -> Result<(), String> {
    let nested = || cells.iter().flatten().filter(|it| it.trim_start().starts_with(['[', '{']));
    let count = |sign: char| nested().map(|it| it.matches(sign).count()).sum::<usize>();
    if count('{') > OBJECTS_MAX || count(',') > VALUES_MAX { Err(TOO_MANY.to_owned()) } else { Ok(()) }
}
