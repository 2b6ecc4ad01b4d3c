//! A query of an index between nodes, and how the answers of shards become one.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

use crate::messages::index_error::IndexError;
use crate::model::kinds::index_definition::KEY_BYTES_MAX;
use crate::naming::keys::dates::compare_keys_by_date;

/// Maximum number of entries in a page. With the limits of keys and ids, a page has at most 2 MiB.
const LIMIT_MAX: u32 = 1_000;

/// Asks any region of a thread for the entries in some shards of that thread.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "IndexReply")]
#[wire(id = "synod.entities.Index")]
pub(crate) struct AskIndex {
    pub(crate) shards: Vec<u32>,
    /// How many shards the caller takes the pool to have.
    pub(crate) shard_count: u32,
    pub(crate) selection: IndexSelection,
    /// Whether the caller accepts entries in another order than that of their values.
    #[serde(default)]
    pub(crate) allows_any_order: bool,
}

/// The same from outside the cluster.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "IndexReply")]
#[wire(id = "synod.entities.IndexForClient")]
pub(crate) struct AskIndexForClient(pub(crate) AskIndex);

/// The entries that a caller wants. The host converts the keys to the index's type.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct IndexSelection {
    pub(crate) kind: String,
    pub(crate) index: String,
    /// `None` from a caller without types.
    pub(crate) version: Option<u32>,
    /// The first parts of each key. `starts_with` and the bounds apply to the parts after them.
    pub(crate) prefix: Bytes,
    pub(crate) starts_with: Option<String>,
    pub(crate) start: Option<KeyBound>,
    pub(crate) end: Option<KeyBound>,
    pub(crate) after: Option<Bytes>,
    pub(crate) is_descending: bool,
    pub(crate) limit: u32,
    /// Whether the caller wants their number instead. Release 0.2.1 ignores it.
    #[serde(default)]
    pub(crate) is_count: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct KeyBound {
    pub(crate) parts: Bytes,
    /// Whether the keys that begin with these parts are in the range.
    pub(crate) is_included: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct IndexReply {
    /// Regions of a node with the same number answer for each other.
    pub(crate) thread: u32,
    /// The node that leads the shard of the asked region, if that is another one.
    pub(crate) host: Option<String>,
    /// The shards that `found` covers. The caller asks the others again.
    pub(crate) answered: Vec<u32>,
    /// Whether one of the others waits for a transaction.
    pub(crate) is_locked: bool,
    pub(crate) found: FoundEntries,
}

/// The answer of any number of shards.
#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct FoundEntries {
    /// The first ones in the query's order. One more than the limit shows that another page follows.
    pub(crate) entries: Vec<Bytes>,
    /// The source of the index that gave them.
    pub(crate) source: Option<u64>,
    pub(crate) error: Option<IndexError>,
    #[serde(default)]
    pub(crate) count: u64,
    /// The shards that may have more to count, each with its last counted entry.
    #[serde(default)]
    pub(crate) uncounted: Vec<(u32, Bytes)>,
    /// Whether a shard leaves entities out.
    #[serde(default)]
    pub(crate) is_partial: bool,
    /// Always true. Without it, a caller of release 0.4.0 would leave the source out of its cursors.
    #[serde(default)]
    pub(crate) has_level_3: bool,
    /// The beginnings of keys that a date follows, which the order of the entries needs.
    #[serde(default)]
    pub(crate) date_prefixes: Vec<Bytes>,
    /// The id of one entity that a shard leaves out.
    #[serde(default)]
    pub(crate) left_out: Option<String>,
}

impl IndexSelection {
    pub(crate) fn check_limits(&self) -> Result<(), IndexError> {
        let bounds = self.start.iter().chain(&self.end).map(|bound| bound.parts.len());
        let mut sizes = bounds.chain([self.prefix.len()]).chain(self.starts_with.as_ref().map(String::len));
        if !(1..=LIMIT_MAX).contains(&self.limit) {
            Err(IndexError::Invalid(format!("a page has 1 to {LIMIT_MAX} entries")))
        } else if sizes.any(|size| size > KEY_BYTES_MAX) {
            Err(IndexError::Invalid(format!("a key has at most {KEY_BYTES_MAX} bytes")))
        } else if self.kind.len() + self.index.len() + self.after.as_ref().map_or(0, Bytes::len)
            > 4 * KEY_BYTES_MAX
        {
            Err(IndexError::invalid("the name or the cursor is too long"))
        } else {
            Ok(())
        }
    }
}

impl FoundEntries {
    /// Adds the answer of other shards.
    pub(crate) fn merge(&mut self, other: Self, selection: &IndexSelection) {
        if self.source.zip(other.source).is_some_and(|(own, other)| own != other) {
            self.fail(IndexError::MixedVersions);
        }
        self.source = self.source.or(other.source);
        other.error.into_iter().for_each(|error| self.fail(error));
        self.count = self.count.saturating_add(other.count);
        self.uncounted.extend(other.uncounted);
        self.is_partial |= other.is_partial;
        self.left_out = self.left_out.take().or(other.left_out);
        self.has_level_3 |= other.has_level_3;
        self.entries.extend(other.entries);
        if self.date_prefixes.is_empty() {
            self.date_prefixes = other.date_prefixes;
        }
        // The stable sort merges sorted runs in linear time.
        self.entries.sort_by(|one, other| {
            let order = compare_keys_by_date(&self.date_prefixes, one, other);
            if selection.is_descending { order.reverse() } else { order }
        });
        self.entries.truncate(selection.limit as usize + 1);
    }

    /// Adds up the progress of builds. Any other error says more.
    fn fail(&mut self, error: IndexError) {
        match (&mut self.error, error) {
            (
                Some(IndexError::Building { shards, remaining }),
                IndexError::Building { shards: more, remaining: left },
            ) => {
                (*shards, *remaining) = (shards.saturating_add(more), remaining.saturating_add(left));
            }
            (None | Some(IndexError::Building { .. }), error) => self.error = Some(error),
            (Some(_), _) => {}
        }
    }
}

impl From<IndexError> for FoundEntries {
    fn from(error: IndexError) -> Self {
        Self { error: Some(error), ..Self::default() }
    }
}
