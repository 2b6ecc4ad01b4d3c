//! [`StoredRoutes`]: the routes as the configuration centre keeps them, always with the line `strict = true`.
//!
//! A gateway of release 0.4.0 applies weaker rules to a text without that line. So a stored text without it was written for those rules.

use std::sync::Arc;

use serde::{Deserialize, Deserializer};
use synod_discovery::config::{Document, DocumentError, DocumentFormat};

use crate::document::syntax::DocumentSyntax;
use crate::document::table::RouteTable;

const MARK_LINE: &str = "strict = true\n";

/// What a gateway makes of the stored document.
#[derive(Clone, Default)]
pub(crate) enum StoredRoutes {
    /// There is no document.
    #[default]
    Absent,
    /// It lacks `strict = true`. This is no error, because the configuration centre would then put an older version in force.
    Unmarked,
    Marked(Arc<RouteTable>),
}

impl<'de> Deserialize<'de> for StoredRoutes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let syntax = DocumentSyntax::deserialize(deserializer)?;
        if !syntax.is_marked() {
            return Ok(Self::Unmarked);
        }
        let table = RouteTable::read(&syntax).map_err(|it| serde::de::Error::custom(it.reason))?;
        Ok(Self::Marked(Arc::new(table)))
    }
}

/// The text to store for a document without the key `strict`.
pub(crate) fn with_mark(document: &Document) -> Result<Document, DocumentError> {
    Document::new(DocumentFormat::Toml, &format!("{MARK_LINE}{}", document.text()))
}
