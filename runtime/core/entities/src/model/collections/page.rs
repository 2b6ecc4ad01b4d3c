//! A page of a collection, and the cursor for the next one. Both can travel in messages and as JSON.

use std::fmt;
use std::str::FromStr;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use synod_macros::Wire;

use crate::model::collections::stored_form::KEY_BYTES_MAX;

/// The cursors of a converted collection have a tag of this size before the key. It begins with 0xff.
pub(super) const CURSOR_TAG_BYTES: usize = 5;

/// Adjacent rows of a collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub struct RowPage<K, V> {
    /// The keys with their values.
    pub rows: Vec<(K, V)>,
    /// The cursor for the next page. `None` on the last page, which may be empty.
    pub next: Option<RowCursor>,
}

/// A place in a collection, as a text that is safe in a URL. It never expires, and its row need not exist any more.
///
/// It shows the key of that row. A forged one cannot lead out of the range that the handler reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RowCursor {
    /// The encoded key of the last row so far.
    pub(crate) last: Option<Vec<u8>>,
    /// For a follower, the era of the shard in which it got that row. A restore or a forced recovery begins another one.
    pub(crate) era: Option<u32>,
    /// For a follower, the revision of the key log at which it had all rows so far. Only a cursor with an era has one.
    pub(crate) revision: Option<u32>,
}

/// A text is no [`RowCursor`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is no cursor of a collection: pass the `next` of a page")]
#[non_exhaustive]
pub struct ParseRowCursorError;

impl<K, V> Default for RowPage<K, V> {
    fn default() -> Self {
        Self { rows: Vec::new(), next: None }
    }
}

impl RowCursor {
    pub(super) const START: Self = Self { last: None, era: None, revision: None };
}

impl fmt::Display for RowCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The letter keeps a query string from taking it for a number.
        f.write_str(if self.last.is_some() { "r" } else { "start" })?;
        f.write_str(&HEXLOWER.encode(self.last.as_deref().unwrap_or_default()))?;
        self.era.iter().chain(&self.revision).try_for_each(|number| write!(f, ".{number}"))
    }
}

impl FromStr for RowCursor {
    type Err = ParseRowCursorError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "start" {
            return Ok(Self::START);
        }
        let mut parts = text.splitn(3, '.');
        let text = parts.next().unwrap_or_default();
        let mut number = || parts.next().map(str::parse::<u32>).transpose().map_err(|_| ParseRowCursorError);
        let era = number()?;
        let revision = number()?;
        let bytes_max = KEY_BYTES_MAX + if text.starts_with("rff") { CURSOR_TAG_BYTES } else { 0 };
        let digits =
            text.strip_prefix('r').filter(|it| it.len() <= 2 * bytes_max).ok_or(ParseRowCursorError)?;
        let key = HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).map_err(|_| ParseRowCursorError)?;
        Ok(Self { last: Some(key), era, revision })
    }
}

impl Serialize for RowCursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl<'de> Deserialize<'de> for RowCursor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl synod_wire::Wire for RowCursor {
    fn describe(schema: &mut synod_wire::Schema) {
        <String as synod_wire::Wire>::describe(schema);
    }

    #[inline]
    fn wire_json_type() -> synod_wire::JsonType {
        synod_wire::JsonType::Scalar(
            r#"{"type":"string","pattern":"^(start|r([0-9a-fA-F]{2})*([.][0-9]{1,9}([.][0-9]{1,10})?)?)$","x-checked":true}"#,
        )
    }
}
