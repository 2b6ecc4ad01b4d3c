//! Finds the field of each column of a table, and makes lines from its rows.

use synod_wire::{
    FieldPresence, Input, OBJECTS_MAX, SchemaNode, TOO_MANY, UNCHECKED, VALUES_MAX, trace_value,
};

use crate::model::kinds::registry::Kinds;
use crate::operations::import::line::declared_kind;

/// The header of a table with the states of one kind, or the rows of one collection.
pub struct ImportColumns {
    kind: String,
    collection: Option<String>,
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
    EventNumber,
    Field(String, SchemaNode),
    /// The state or value as a whole.
    Whole(SchemaNode),
    /// Spreadsheets save empty columns.
    Unnamed,
}

impl ImportColumns {
    /// Finds the field of each column that is not `skipped`.
    ///
    /// # Errors
    /// The program lacks the kind or collection, or the header does not fit it.
    pub fn new(
        kinds: &Kinds,
        kind: &str,
        collection: Option<&str>,
        header: &[&str],
        skipped: &[String],
    ) -> Result<Self, String> {
        let declared = declared_kind(&kinds.settings, kinds.stored_name(kind))?;
        let (mut content, mut trace) = ("state", declared.present_version().1.state);
        if let Some(name) = collection {
            let row = declared.definitions_of(name).find_map(|it| Some(it.rows.last()?.trace));
            trace = row.ok_or_else(|| format!("the kind {kind:?} declares no collection {name:?}"))?;
            content = "value";
        }
        if let Some(name) = skipped.iter().find(|name| !header.iter().any(|it| is_same_name(it, name))) {
            return Err(format!("--skip-columns names {name:?}, which is no column of the header"));
        }
        let (schema, mut roles, mut parts) = (trace_value(content, trace), Vec::new(), 0);
        for (at, name) in header.iter().map(|name| name.trim()).enumerate() {
            if skipped.iter().any(|it| is_same_name(it, name)) {
                continue;
            }
            let (field, lower) = (field_of(&schema, name), name.to_ascii_lowercase());
            if !name.is_empty() && header[..at].iter().any(|it| is_same_name(it, name)) {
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
                    return Err(format!(
                        "the {content} has no field for the column {name:?}: rename it, or give --skip-columns"
                    ));
                }
                _ => Some(ColumnRole::Field(name.to_owned(), SchemaNode::new(name, UNCHECKED, Vec::new()))),
            };
            roles.extend(role.into_iter().chain(field.filter(|_| is_shared)).map(|role| (at, role)));
        }
        let collection = collection.map(str::to_owned);
        Ok(Self { kind: kind.to_owned(), collection, content, roles, width: header.len(), schema })
    }

    /// The place of the column `id`.
    #[must_use]
    pub fn id_column(&self) -> Option<usize> {
        self.roles.iter().find(|it| matches!(it.1, ColumnRole::Id)).map(|it| it.0)
    }

    /// The names of the fields that have a column.
    #[must_use]
    pub fn field_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for (_, role) in &self.roles {
            if let ColumnRole::Field(name, _) = role {
                names.push(name.clone());
            }
        }
        names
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
    pub(super) fn line<'a>(&'a self, cells: &[Option<&'a str>]) -> Result<Input<'a>, String> {
        if cells.len() != self.width {
            return Err(format!("it has {} cells, and the header has {}", cells.len(), self.width));
        }
        check_size(cells)?;
        let mut line = Input::Object(Vec::with_capacity(6));
        let mut fields = Input::Object(Vec::with_capacity(cells.len()));
        let (mut key, mut whole) = (Vec::new(), None);
        for (at, role) in &self.roles {
            let text = cells[*at].unwrap_or_default();
            match role {
                ColumnRole::Id if text.is_empty() || text.trim() != text => {
                    return Err(format!("id: {text:?} is empty, or has spaces around it"));
                }
                ColumnRole::Id => line.insert("id", Input::Text(text.into())),
                ColumnRole::EventNumber if text.trim().is_empty() => {}
                ColumnRole::EventNumber => {
                    line.insert("event_number", Input::integer(text.trim()).unwrap_or(Input::NULL))
                }
                ColumnRole::KeyPart => key.push(cells[*at].map_or(Input::NULL, |it| Input::Text(it.into()))),
                ColumnRole::Field(name, node) => {
                    if let Some(field) = field_input(node, cells[*at]) {
                        fields.insert(name.as_str(), field);
                    }
                }
                ColumnRole::Whole(node) => {
                    let value = field_input(node, cells[*at]).filter(|it| !matches!(it, Input::Blank(_)));
                    whole = Some(value.unwrap_or(Input::NULL));
                }
                ColumnRole::Unnamed if text.trim().is_empty() => {}
                ColumnRole::Unnamed => return Err(format!("column {} has a value and no name", at + 1)),
            }
        }
        if whole.is_some()
            && fields.fields().iter().any(|it| it.0 != "id" && !matches!(it.1, Input::Blank(_)))
        {
            return Err(format!(
                "the column {:?} is the whole value, so no field may have one",
                self.content
            ));
        }
        if !key.is_empty() {
            line.insert("key", Input::List(key));
        }
        if let Some(name) = &self.collection {
            line.insert("collection", Input::Text(name.into()));
        }
        line.insert("kind", Input::Text(self.kind.as_str().into()));
        line.insert(self.content, whole.unwrap_or(fields));
        Ok(line)
    }
}

fn is_same_name(one: &str, other: &str) -> bool {
    one.trim().eq_ignore_ascii_case(other.trim())
}

/// `None` leaves the field to its default. The schema decides on an empty cell, because a type asks for a form only after it has got the field.
fn field_input<'a>(node: &SchemaNode, cell: Option<&'a str>) -> Option<Input<'a>> {
    let text = cell.unwrap_or_default();
    if !text.trim().is_empty() {
        return Some(Input::Cell(text.into()));
    }
    let is_hidden = node.unwrapped().base() == UNCHECKED && node.presence != FieldPresence::Default;
    let hidden = || cell.map_or(Input::BLANK, |it| Input::Text(it.into()));
    empty_input(node, cell).or_else(|| is_hidden.then(hidden))
}

fn empty_input<'a>(node: &SchemaNode, cell: Option<&'a str>) -> Option<Input<'a>> {
    let text = cell.unwrap_or_default();
    match node.base() {
        "option" => Some(cell.and_then(|_| empty_input(node.parts.first()?, cell)).unwrap_or(Input::NULL)),
        "newtype" => empty_input(node.parts.first()?, cell),
        "text" if !node.is_custom() => Some(Input::Text(text.into())),
        "char" if !text.is_empty() => Some(Input::Text(text.into())),
        _ => None,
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
