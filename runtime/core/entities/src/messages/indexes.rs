//! A query of an index between nodes, and how the answers of shards become one.

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::entity_name::ID_BYTES_MAX;
use synod_macros::Wire;
use synod_protocols::small_code::SortCold;
use synod_wire::JsonForm;

use crate::messages::index_error::IndexError;
use crate::messages::live::{ListWatch, LiveAsk, WatchQueue};
use crate::model::kinds::index_definition::KEY_BYTES_MAX;
use crate::naming::keys::dates::compare_keys_by_date;

/// Maximum number of entries in a page. With the limits of keys and ids, a page has at most 2 MiB.
const LIMIT_MAX: u32 = 1_000;

/// Maximum size of the columns of a page.
pub(crate) const COLUMNS_BYTES_MAX: usize = 1 << 20;
pub(crate) const NO_SUM: &str = "a sum needs keys that end with an integer, and has to fit into 128 bits";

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
    /// For a live list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) watch: Option<ListWatch>,
    /// The message for each entity of the page, which only one shard has, or for each of `listed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) columns: Option<ColumnMessage>,
    /// The shards and ids of a merged page. With these, the host does not read the index.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) listed: Vec<(u32, String)>,
}

/// The message whose answers are the columns of a list. Its fields are those of a [`LiveAsk`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, Wire)]
pub(crate) struct ColumnMessage {
    pub(crate) message: u32,
    pub(crate) body: Bytes,
    #[wire(opaque)]
    pub(crate) json: Option<JsonForm>,
    pub(crate) is_shown: bool,
}

/// The same from outside the cluster.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "IndexReply")]
#[wire(id = "synod.entities.IndexForClient")]
pub(crate) struct AskIndexForClient(pub(crate) AskIndex);

/// The entries that a caller wants. The host converts the keys to the index's type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Wire)]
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
    /// The last entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Bytes>,
    /// The placement key, for a placed index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) within: Option<String>,
    /// If the caller wants totals instead. The limit and the cursors then apply to their groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) grouping: Option<Grouping>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, Wire)]
pub(crate) struct Grouping {
    /// How many parts after the prefix name a group. With none, all entries are one group.
    pub(crate) parts: u32,
    /// Whether the last part of each key is added up.
    pub(crate) has_sum: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct GroupTotal {
    /// The parts that name the group.
    pub(crate) key: Bytes,
    pub(crate) count: u64,
    #[wire(opaque)]
    pub(crate) sum: i128,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, Wire)]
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
    /// Always true. A host of release 0.4.0 ignores what [`AskIndex::needs_lists`] looks for.
    #[serde(default)]
    pub(crate) knows_lists: bool,
    /// Where the watches fire that this request has set.
    #[serde(default)]
    pub(crate) queue: Option<WatchQueue>,
    /// Whether the host has no room for one of them.
    #[serde(default)]
    pub(crate) is_overloaded: bool,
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
    /// Only from a host of release 0.4.0: the shards that may have more to count, each with its last counted entry.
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
    /// As `entries`, for a query with a grouping. `date_prefixes` then apply to their keys.
    #[serde(default)]
    pub(crate) groups: Vec<GroupTotal>,
    /// The ids of entities with their answers, or `None` if they are not stored any more. The caller asks the other entities itself.
    #[serde(default)]
    pub(crate) columns: Vec<(Bytes, Option<Bytes>)>,
}

impl AskIndex {
    /// Whether a host of release 0.4.0 would give a wrong answer.
    pub(crate) const fn needs_lists(&self) -> bool {
        let IndexSelection { until, within, grouping, .. } = &self.selection;
        until.is_some()
            || within.is_some()
            || grouping.is_some()
            || self.watch.is_some()
            || self.columns.is_some()
    }
}

impl ColumnMessage {
    /// The ask for the columns of one entity. Its watch is the default if the list is not live.
    pub(crate) fn live_ask(&self, watch: Option<ListWatch>) -> LiveAsk {
        let (Self { message, body, json, is_shown }, watch) = (self.clone(), watch.unwrap_or_default());
        LiveAsk {
            watch: watch.id,
            message,
            body,
            json,
            is_shown,
            list_ask: Some(watch.ask),
            ..LiveAsk::default()
        }
    }
}

impl IndexSelection {
    /// Whether the host adds the entries up, and returns none.
    pub(crate) const fn is_total(&self) -> bool {
        self.is_count || self.grouping.is_some()
    }

    pub(crate) fn check_limits(&self) -> Result<(), IndexError> {
        let bounds = self.start.iter().chain(&self.end).map(|bound| bound.parts.len());
        let mut sizes = bounds.chain([self.prefix.len()]).chain(self.starts_with.as_ref().map(String::len));
        let cursor_bytes = self.after.iter().chain(&self.until).map(Bytes::len).max();
        if !(1..=LIMIT_MAX).contains(&self.limit) {
            Err(IndexError::Invalid(format!("a page has 1 to {LIMIT_MAX} entries")))
        } else if sizes.any(|size| size > KEY_BYTES_MAX) {
            Err(IndexError::Invalid(format!("a key has at most {KEY_BYTES_MAX} bytes")))
        } else if self.within.as_ref().is_some_and(|key| key.contains(':') || key.len() > ID_BYTES_MAX) {
            Err(IndexError::Invalid(format!(
                "a placement key has at most {ID_BYTES_MAX} bytes, and no colon"
            )))
        } else if self.kind.len() + self.index.len() + cursor_bytes.unwrap_or_default() > 4 * KEY_BYTES_MAX {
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
        self.columns.extend(other.columns);
        self.groups.extend(other.groups);
        let compare = |one: &[u8], other: &[u8]| {
            let order = compare_keys_by_date(&self.date_prefixes, one, other);
            if selection.is_descending { order.reverse() } else { order }
        };
        // The stable sort merges sorted runs in linear time.
        self.entries.sort_by(|one, other| compare(one, other));
        self.entries.truncate(selection.limit as usize + 1);
        self.groups.sort_cold_by(|one, other| compare(&one.key, &other.key));
        self.join_groups();
        self.groups.truncate(selection.limit as usize + 1);
    }

    /// Adds up the adjacent groups with equal keys.
    fn join_groups(&mut self) {
        let mut has_overflowed = false;
        self.groups.dedup_by(|later, first| {
            if later.key == first.key {
                first.count = first.count.saturating_add(later.count);
                has_overflowed |= first.sum.checked_add(later.sum).map(|sum| first.sum = sum).is_none();
            }
            later.key == first.key
        });
        if has_overflowed {
            self.fail(IndexError::invalid(NO_SUM));
        }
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
