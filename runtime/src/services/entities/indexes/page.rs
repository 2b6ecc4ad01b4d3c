//! The answer to a query of an index.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::services::entities::keys::json::to_hex;
use crate::services::entities::keys::parts::split_key;
use crate::services::entities::messages::index_error::IndexError;
use crate::wire::from_hex;

/// Some entries of an index, sorted by key and then by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexPage<K> {
    /// An entity has one for each of its keys in the range.
    pub entries: Vec<IndexEntry<K>>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<IndexCursor>,
}

/// One key of one entity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexEntry<K> {
    /// The key.
    pub key: K,
    /// The id of the entity.
    pub id: String,
}

/// A position in an index. It never expires, and its text is safe in a URL. It reveals the last key and id of its page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct IndexCursor(pub(super) Vec<u8>);

impl fmt::Display for IndexCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&to_hex(&self.0))
    }
}

impl FromStr for IndexCursor {
    type Err = IndexError;

    fn from_str(text: &str) -> Result<Self, IndexError> {
        let entry = from_hex(text).filter(|entry| split_key(entry).is_some());
        entry.map(Self).ok_or_else(|| IndexError::invalid("the cursor is not the `next` of a page"))
    }
}

impl From<IndexCursor> for String {
    fn from(cursor: IndexCursor) -> Self {
        cursor.to_string()
    }
}

impl TryFrom<String> for IndexCursor {
    type Error = IndexError;

    fn try_from(text: String) -> Result<Self, IndexError> {
        text.parse()
    }
}
