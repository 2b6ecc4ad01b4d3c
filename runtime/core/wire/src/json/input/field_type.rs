//! [`ImportFieldType`]: the type that the user names for a field inside serde's `flatten`, where a type cannot ask for a form.

use std::str::FromStr;

use crate::json::input::tree::{BlankField, Input};
use crate::json::input::wanted::Wanted;

const TYPES: [(&str, Wanted); 8] = [
    ("text", Wanted::Text),
    ("bool", Wanted::Bool),
    ("integer", Wanted::Integer),
    ("float", Wanted::F64),
    ("decimal", Wanted::Decimal),
    ("time", Wanted::Time),
    ("bytes", Wanted::Bytes),
    ("json", Wanted::Json),
];

/// A field of a state or row with its type, parsed from a text such as `zip=text` or `flags=bool[]`.
#[derive(Clone, Debug)]
pub struct ImportFieldType {
    name: String,
    wanted: Wanted,
    is_list: bool,
}

impl FromStr for ImportFieldType {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, kind) = text.rsplit_once('=').unwrap_or_default();
        let Some(&(_, wanted)) = TYPES.iter().find(|it| it.0 == kind.trim_end_matches("[]")) else {
            let names = TYPES.map(|it| it.0).join(", ");
            return Err(format!("write FIELD=TYPE, or FIELD=TYPE[] for a list, with one of {names}"));
        };
        Ok(Self { name: name.to_owned(), wanted, is_list: kind.ends_with("[]") })
    }
}

impl ImportFieldType {
    /// The name of the field.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Converts its field of a value, or the whole value if that has no fields and is called `content`.
    pub fn apply(&self, content: &str, value: &mut Input<'_>) -> Result<(), String> {
        let Input::Object(fields) = value else {
            let converted = if self.name == content { self.convert(value) } else { Ok(()) };
            return converted.map_err(|reason| format!("{content}: {reason}"));
        };
        let Some((name, field)) = fields.iter_mut().find(|it| it.0.eq_ignore_ascii_case(&self.name)) else {
            return Ok(());
        };
        self.convert(field).map_err(|reason| format!("{content}.{name}: {reason}"))
    }

    fn convert(&self, field: &mut Input<'_>) -> Result<(), String> {
        let is_blank = matches!(field, Input::Blank(_));
        match (self.wanted, self.is_list) {
            (Wanted::Text, false) if is_blank => *field = Input::Blank(BlankField::Text),
            (Wanted::Json, false) if is_blank => *field = Input::NULL,
            (Wanted::Text | Wanted::Json, false) => self.wanted.convert(field)?,
            _ if is_blank || field.as_str().is_some_and(|it| it.trim().is_empty()) => {
                *field = Input::Blank(BlankField::Other);
            }
            (_, false) => self.wanted.convert(field)?,
            (_, true) => Wanted::List.convert(field).and_then(|()| self.convert_items(field))?,
        }
        Ok(())
    }

    fn convert_items(&self, list: &mut Input<'_>) -> Result<(), String> {
        match list {
            Input::List(items) => items.iter_mut().try_for_each(|it| self.convert_items(it)),
            item => self.wanted.convert(item),
        }
    }
}
