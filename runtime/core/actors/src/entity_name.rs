//! The name of an entity, `kind/id`, and the rules for its two parts.

use std::sync::Arc;

/// Maximum length of an entity's id in bytes.
pub const ID_BYTES_MAX: usize = 1024;

/// The kind and the id of an entity, as `kind/id`.
pub type EntityName = Arc<str>;

/// The new name of a renamed kind.
#[derive(Clone, Debug)]
pub struct KindAlias {
    pub name: String,
    /// The kind's name on the disk, on the wire and in rights.
    pub stored: String,
}

impl KindAlias {
    /// Makes `reservation.Cancel` of `booking.Cancel`. Other ids stay.
    #[must_use]
    pub fn stored_message(&self, id: &str) -> String {
        let [new, stored] = [&self.name, &self.stored].map(|it| it.split('@').next().unwrap_or_default());
        match id.rsplit_once('.') {
            Some((kind, method)) if kind == new => format!("{stored}.{method}"),
            _ => id.to_owned(),
        }
    }

    /// Its entry in the directory of kinds. Release 0.2.1 keeps it as a kind that no call can name.
    /// It sorts before all kinds, because that release measures a pool's delay with the last one.
    pub fn entry(&self) -> String {
        format!("#{}={}", self.name, self.stored)
    }

    pub fn of_entry(entry: &str) -> Option<Self> {
        let (name, stored) = entry.strip_prefix('#')?.split_once('=')?;
        Some(Self { name: name.to_owned(), stored: stored.to_owned() })
    }

    pub fn refusal(&self, reason: &str) -> String {
        format!("the kind {:?} cannot be renamed to {:?}: {reason}", self.stored, self.name)
    }
}

/// The name of an entity, if it can have one.
pub fn name_of(kind: &str, id: &str) -> Option<String> {
    (id.len() <= ID_BYTES_MAX && is_kind(kind)).then(|| format!("{kind}/{id}"))
}

/// The same, or the rule that it breaks.
pub fn checked_name(kind: &str, id: &str) -> Result<String, String> {
    name_of(kind, id).ok_or_else(|| format!("an id has at most {ID_BYTES_MAX} bytes, and {KIND_RULE}"))
}

pub const KIND_RULE: &str = "a kind has 1 to 63 letters, digits, dots, hyphens and underscores";

/// It may end with `@` and the name of its placement key.
pub fn is_kind(kind: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    kind.len() <= 63 && kind.splitn(2, '@').all(|part| !part.is_empty() && part.bytes().all(is_allowed))
}

/// The id in a name.
pub fn id_of(name: &str) -> &str {
    name.split_once('/').map_or("", |(_, id)| id)
}

/// The kind in a name.
pub fn kind_of(name: &str) -> &str {
    name.split_once('/').map_or(name, |(kind, _)| kind)
}
