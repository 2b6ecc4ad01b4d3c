//! The collections that a shard has stored, each with the types that its key has had.
//!
//! A mark is an empty record whose name says everything. Memory always has such a name, and release 0.2.1 keeps it without reading it.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::journal::Journal;

const PREFIX: &str = "#:t/";
const DECLARED: &str = "declared";
const EXPLICIT: &str = "explicit";
/// Maximum number of marks in a shard. A program may make up names while it runs.
const MARKS_MAX: usize = 1_024;

#[derive(Clone)]
pub(crate) struct CollectionMark {
    pub(crate) kind: String,
    pub(crate) collection: String,
    /// False if the program that wrote it seemed to lack the collection. Such a mark refuses no entity.
    pub(crate) is_declared: bool,
    /// Whether the schema of that program had the collection. Then a kind that may use any collection has to name it too.
    pub(crate) is_explicit: bool,
    /// The text of the key's schema.
    pub(crate) key: String,
    /// Whether this program would write the same mark. It is set once a turn has used the collection with a key that fits.
    pub(crate) is_own: OnceLock<bool>,
}

/// Those of one tenure. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct CollectionMarks(Option<Arc<Vec<CollectionMark>>>);

impl CollectionMark {
    pub(crate) fn change(&self) -> ShardChange {
        let Self { kind, collection, key, .. } = self;
        let declared = if self.is_explicit { EXPLICIT } else { DECLARED };
        let name =
            format!("{PREFIX}{kind}/{collection}/{}/{key}", if self.is_declared { declared } else { "" });
        ShardChange::Entity { name, deed: EntityAction::State(Bytes::new()) }
    }

    /// For two marks of one collection.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.key == other.key
            && self.is_declared == other.is_declared
            && self.is_explicit == other.is_explicit
    }

    fn of_record(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix(PREFIX)?.splitn(4, '/').map(str::to_owned);
        let (kind, collection, declared) = (parts.next()?, parts.next()?, parts.next()?);
        let (is_declared, is_explicit) = (!declared.is_empty(), declared == EXPLICIT);
        Some(Self { kind, collection, is_declared, is_explicit, key: parts.next()?, is_own: OnceLock::new() })
    }
}

impl CollectionMarks {
    pub(crate) fn stored_in(journal: &Journal) -> Self {
        let mut marks = Self::default();
        journal.records().names_in_memory(PREFIX, None).for_each(|name| marks.add(name));
        marks
    }

    /// Call it with all changes that the owner gathers. A transaction may bring the mark of another program.
    pub(crate) fn note(&mut self, changes: &[ShardChange]) {
        for change in changes {
            if let ShardChange::Entity { name, .. } = change {
                self.add(name);
            }
        }
    }

    pub(crate) fn all(&self) -> &[CollectionMark] {
        self.0.as_deref().map(Vec::as_slice).unwrap_or_default()
    }

    pub(crate) fn of<'a>(
        &'a self,
        kind: &'a str,
        collection: &'a str,
    ) -> impl Iterator<Item = &'a CollectionMark> {
        self.all().iter().filter(move |mark| mark.collection == collection && mark.kind == kind)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.all().len() >= MARKS_MAX
    }

    fn add(&mut self, record: &str) {
        let Some(new) = CollectionMark::of_record(record) else { return };
        if !self.of(&new.kind, &new.collection).any(|it| it.is_same(&new)) {
            Arc::make_mut(self.0.get_or_insert_default()).push(new);
        }
    }
}
