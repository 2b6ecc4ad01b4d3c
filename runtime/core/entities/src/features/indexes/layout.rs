//! The rows of an index in a shard: its head, an entry for each key and entity, and the list of each entity's keys.
//!
//! A list and its entries always change together. So a host can remove an entity's entries without the code that made them.
//! An entity that gives no keys is *left out*: it has a row among the gaps, and the reason in place of its list.

use std::io;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::entity_name::{id_of, kind_of};
use synod_wire::{decode, encode_body};

use crate::model::kinds::index_definition::IndexDefinition;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::naming::keys::parts::{END, split_key};
use crate::persistence::change::{RowUpdate, ShardChange};
use crate::persistence::journal::Journal;
use crate::persistence::rows::keys::{RowSpace, RowSpan};
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::scan::{RowScan, RowView};
use crate::persistence::table::format::bucket_of;

/// Begins the list of an entity that is left out. No key begins with it, and no id contains it.
const LEFT_OUT: u8 = 0xFF;
/// The name in [`IndexRows::of_unique`].
pub(crate) const CLAIMS: &str = "#claims";

/// Names the rows of one index.
#[derive(Clone, Copy)]
pub(crate) struct IndexRows<'a> {
    pub(crate) kind: &'a str,
    pub(crate) name: &'a str,
}

/// How far the rows can be trusted. Each owner corrects it before its first change of an entity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IndexHead {
    pub(crate) phase: IndexPhase,
    /// The hashes of the index's source and of the program that keep the rows.
    pub(crate) source: u64,
    pub(crate) program: u64,
    /// The last entity that the backfill has compared, and how many it has.
    pub(crate) last: Option<String>,
    pub(crate) compared: u64,
    /// Whether entities may be left out. Release 0.2.1 cannot read such a head, so it builds the index anew.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_gaps: bool,
    /// For a unique value: whether other shards may still have values without claims. Release 0.4.0 cannot read such a head, so it claims anew.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) awaits_shards: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum IndexPhase {
    /// The owner lacks the index. Open transactions may still write rows of it.
    #[default]
    Removed,
    /// The rows of entities after `last` may be missing or wrong.
    Building,
    /// Another program with the same source has completed the rows, and none has differed so far.
    Checking,
    Ready,
}

impl<'a> IndexRows<'a> {
    /// The index of a head's row.
    pub(super) fn of_head(key: &'a [u8]) -> Option<Self> {
        let label = str::from_utf8(RowSpace::IndexHeads.strip(key)?).ok()?;
        label.strip_suffix('/')?.split_once('/').map(|(kind, name)| Self { kind, name })
    }

    /// The index of an entry, a list or a gap, and the id of its entity.
    pub(crate) fn of_row(key: &'a [u8]) -> Option<(Self, &'a str)> {
        let entry = RowSpace::Indexes.strip(key);
        let mut parts = entry.or(RowSpace::IndexKeys.strip(key))?.splitn(3, |byte| *byte == b'/');
        let (kind, name) = (str::from_utf8(parts.next()?).ok()?, str::from_utf8(parts.next()?).ok()?);
        let id = match parts.next()? {
            rest if entry.is_some() => split_key(rest)?.1,
            [u8::MAX, LEFT_OUT, id @ ..] => id,
            rest => rest.get(1..)?,
        };
        Some((Self { kind, name }, str::from_utf8(id).ok()?))
    }

    /// The rows in which the backfill of a declared unique value keeps its progress.
    pub(crate) const fn of_unique(unique: &UniqueDefinition) -> Self {
        Self { kind: unique.name, name: CLAIMS }
    }

    /// The row of an entry, or the prefix of several.
    pub(super) fn entry(self, entry: &[u8]) -> Bytes {
        self.key(RowSpace::Indexes, entry, &[])
    }

    /// The row with an entity's keys. These rows sort like the records, so a backfill reads both in order.
    pub(crate) fn list(self, entity: &str) -> Bytes {
        self.key(RowSpace::IndexKeys, &[bucket_of(entity) as u8], id_of(entity).as_bytes())
    }

    /// The row with the reason why the entity with this id is left out. These rows follow all lists.
    pub(crate) fn gap(self, id: &str) -> Bytes {
        self.key(RowSpace::IndexKeys, &[u8::MAX, LEFT_OUT], id.as_bytes())
    }

    pub(super) fn head_key(self) -> Bytes {
        self.key(RowSpace::IndexHeads, &[], &[])
    }

    /// The committed head. One that is absent or unreadable counts as removed.
    pub(crate) fn head(self, journal: &mut Journal) -> IndexHead {
        let rows = journal.rows().pinned(&RowSpan::of_key(&self.head_key()));
        rows.first().and_then(|(_, head)| decode(head, usize::MAX).ok()).unwrap_or_default()
    }

    pub(crate) fn has_head(self, rows: &RowView) -> bool {
        !rows.pinned(&RowSpan::of_key(&self.head_key())).is_empty()
    }

    pub(crate) fn set_head(self, head: Option<&IndexHead>) -> ShardChange {
        let key = self.head_key();
        match head {
            Some(head) => RowUpdate::Put { key, value: encode_body(head) }.into(),
            None => RowUpdate::Remove(key).into(),
        }
    }

    /// Removes all entries and lists, and sets the head.
    pub(crate) fn reset(self, head: Option<&IndexHead>) -> Vec<ShardChange> {
        let clear = |space| RowUpdate::Clear(self.key(space, &[], &[])).into();
        vec![clear(RowSpace::Indexes), clear(RowSpace::IndexKeys), self.set_head(head)]
    }

    /// The changes that give an entity these sorted keys in place of its `stored` list. None if they are equal.
    ///
    /// They put the entries that stay too, because a transaction may hold the changes while the index is reset.
    pub(super) fn replace(self, entity: &str, stored: &[u8], keys: &[Vec<u8>]) -> Vec<ShardChange> {
        let list: Vec<u8> = keys.iter().flat_map(|key| key.iter().copied().chain([END])).collect();
        if list == stored {
            return Vec::new();
        }
        let row = |key: &[u8]| self.entry(&entry_of(key, id_of(entity)));
        let gone = keys_in(stored).filter(|old| keys.binary_search_by(|key| key[..].cmp(old)).is_err());
        let puts = keys.iter().map(|key| RowUpdate::Put { key: row(key), value: Bytes::new() });
        let key = self.list(entity);
        let list =
            if keys.is_empty() { RowUpdate::Remove(key) } else { RowUpdate::Put { key, value: list.into() } };
        let gap = is_left_out(stored).then(|| self.gap(id_of(entity)));
        gone.map(row).chain(gap).map(RowUpdate::Remove).chain(puts).chain([list]).map(Into::into).collect()
    }

    /// The changes that remove an entity's entries, and two that record why. None if that is stored.
    pub(super) fn leave_out(self, entity: &str, stored: &[u8], reason: &str) -> Vec<ShardChange> {
        let (id, mut changes) = (id_of(entity), Vec::<ShardChange>::new());
        let list = Bytes::from([&[LEFT_OUT][..], format!("{reason:.300}").as_bytes()].concat());
        if list[..] != *stored {
            for key in keys_in(stored) {
                changes.push(RowUpdate::Remove(self.entry(&entry_of(key, id))).into());
            }
            changes.push(RowUpdate::Put { key: self.gap(id), value: list.slice(1..) }.into());
            changes.push(RowUpdate::Put { key: self.list(entity), value: list }.into());
        }
        changes
    }

    fn key(self, space: RowSpace, first: &[u8], second: &[u8]) -> Bytes {
        space.key(&[self.kind.as_bytes(), b"/", self.name.as_bytes(), b"/", first, second])
    }
}

impl IndexHead {
    /// Whether queries may read the rows. A new program compares some entities first.
    pub(super) const fn is_readable(&self) -> bool {
        match self.phase {
            IndexPhase::Removed | IndexPhase::Building => false,
            IndexPhase::Checking => self.compared > 0,
            IndexPhase::Ready => true,
        }
    }

    /// About how many entities have to be read before queries may read the rows.
    pub(super) fn remaining(&self, journal: &mut Journal, kind: &str) -> u64 {
        let count = count_of(journal, kind);
        match self.phase {
            IndexPhase::Removed | IndexPhase::Building => (count as u64).saturating_sub(self.compared),
            IndexPhase::Checking | IndexPhase::Ready => 0,
        }
    }
}

/// About how many entities of a kind the shard has.
pub(crate) fn count_of(journal: &mut Journal, kind: &str) -> usize {
    journal.table().counts().kinds().find(|(known, _)| *known == kind).map_or(0, |it| it.1)
}

/// The stored keys of an entity, each with the name of its index. Blocks if the rows have a file.
pub(crate) fn stored_index_keys(
    indexes: &[IndexDefinition],
    rows: &RowView,
    entity: &str,
) -> io::Result<Vec<(String, Bytes)>> {
    let mut keys = Vec::new();
    for index in indexes.iter().map(|index| IndexRows { kind: kind_of(entity), name: index.name }) {
        for (_, list) in rows.read(&[], &RowScan::of_key(&index.list(entity)))?.rows {
            keys.extend(keys_in(&list).map(|key| (index.name.to_owned(), list.slice_ref(key))));
        }
    }
    Ok(keys)
}

/// An entry without the name of its index. `split_key` reads it.
pub(super) fn entry_of(key: &[u8], id: &str) -> Vec<u8> {
    [key, &[END], id.as_bytes()].concat()
}

pub(super) fn is_left_out(list: &[u8]) -> bool {
    list.first() == Some(&LEFT_OUT)
}

/// The keys in an entity's list.
fn keys_in(mut list: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (key, rest) = split_key(list)?;
        list = rest;
        Some(key)
    })
}

/// The spans of index entries in which the answer to a query may differ after these changes.
///
/// The head of a whole, readable index changes only with the progress of a check.
pub(crate) fn visit_changed_entries(changes: &RowLayer, visit: &mut dyn FnMut(&RowSpan)) {
    let [entries, heads] =
        [RowSpace::Indexes, RowSpace::IndexHeads].map(|it| RowSpan::of_prefix(&it.key(&[])));
    changes.changed_spans(&entries).for_each(|span| visit(&span));
    for (key, head) in changes.rows(&heads) {
        let is_whole = decode(head, usize::MAX).is_ok_and(|it: IndexHead| it.is_readable() && !it.has_gaps);
        if let Some(index) = IndexRows::of_head(key).filter(|_| !is_whole) {
            visit(&RowSpan::of_prefix(&index.entry(&[])));
        }
    }
}

/// Whether a change puts or removes a row in the span.
pub(super) fn touches(change: &ShardChange, span: &RowSpan) -> bool {
    matches!(change, ShardChange::Row(RowUpdate::Put { key, .. } | RowUpdate::Remove(key)) if span.start <= *key && *key < span.end)
}
