//! The answer to a query of an index.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use synod_wire::from_hex;

use crate::messages::index_error::IndexError;
use crate::naming::keys::json::to_hex;
use crate::naming::keys::parts::split_key;

/// In a cursor, it stands between the id and the tag of its query. No id contains it.
const TAG_MARK: u8 = 0xFF;

/// Some entries of an index, sorted by key and then by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexPage<K> {
    /// An entity has one for each of its keys in the range.
    pub entries: Vec<IndexEntry<K>>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<IndexCursor>,
    /// Whether the index leaves out an entity that gives no keys, in any range. Only a query with `allow_partial` gets such a page.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
}

/// How many entries a query has on all its pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexCount {
    /// Their number.
    pub entries: u64,
    /// As [`IndexPage::is_partial`].
    pub is_partial: bool,
}

/// The result of [`IndexQuery::sum`](crate::IndexQuery::sum).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexSum {
    /// The number of entries.
    pub entries: u64,
    /// The sum of the integers with which their keys end.
    pub sum: i128,
    /// As [`IndexPage::is_partial`].
    pub is_partial: bool,
}

/// Some groups of entries, sorted by key. A group without entries is not listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupPage<G> {
    /// At most as many as the query's limit.
    pub groups: Vec<IndexGroup<G>>,
    /// Where the next page begins. `None` on the last page.
    pub next: Option<IndexCursor>,
    /// As [`IndexPage::is_partial`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
}

/// The totals of the entries that share one part of their keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexGroup<G> {
    /// That part.
    pub key: G,
    /// The number of its entries.
    pub count: u64,
    /// The sum of the integers with which their keys end. It is zero in the result of `counts`.
    pub sum: i128,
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

/// The result of [`IndexQuery::columns`](crate::IndexQuery::columns) and [`IndexQuery::load`](crate::IndexQuery::load).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LoadedPage<K, T> {
    /// In the order of the query.
    pub entries: Vec<LoadedEntry<K, T>>,
    /// The ids of further entries, whose entities cannot wake, are set aside, panic, or have no readable answer. Empty without `allow_partial`.
    pub failed: Vec<String>,
    /// As [`IndexPage::next`].
    pub next: Option<IndexCursor>,
    /// Whether an entity has failed, or the index [leaves one out](IndexPage::is_partial).
    pub is_partial: bool,
}

/// One key of one entity, with that entity's answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LoadedEntry<K, T> {
    /// The key.
    pub key: K,
    /// The id of the entity.
    pub id: String,
    /// It may be newer than the key.
    pub answer: T,
}

/// A position in an index. It holds until the index changes, and its text is safe in a URL. It reveals the last key and id of its page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct IndexCursor(pub(super) Vec<u8>);

impl IndexCursor {
    pub(super) fn new(entry: &[u8], tag: Option<u64>) -> Self {
        let mut bytes = entry.to_vec();
        if let Some(tag) = tag {
            bytes.push(TAG_MARK);
            bytes.extend_from_slice(&tag.to_be_bytes());
        }
        Self(bytes)
    }

    /// The inverse of [`IndexCursor::new`].
    pub(super) fn split(&self) -> (&[u8], Option<u64>) {
        match split_key(&self.0).and_then(|(_, id)| id.last_chunk::<9>()) {
            Some([TAG_MARK, tag @ ..]) => (&self.0[..self.0.len() - 9], Some(u64::from_be_bytes(*tag))),
            Some(_) | None => (&self.0[..], None),
        }
    }
}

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
