//! The row of the first map with the kinds of a pool that have run under the strict rules. Such a kind needs no `strict`.
//!
//! Release 0.4.0 never writes it, and no mark is dropped. A mark lists the versions of its kind, because a roll-back may add a lax one.

use synod_cluster::kv::Versioned;
use synod_cluster::row_requests::ConditionalWrite;
use synod_cluster::schema_rows::text_of;
use synod_protocols::LogIndex;
use synod_wire::address::stable_hash;
use synod_wire::schema_changes::kind_facts::{FORM, KindFacts};
use synod_wire::{SchemaNode, decode, encode_body};

use crate::naming::pool::PoolName;

pub(crate) struct CheckedKinds {
    /// Where the row was last written.
    index: Option<LogIndex>,
    /// Each kind with the hashes of its versions.
    marks: Vec<(String, Vec<u64>)>,
    is_changed: bool,
}

impl CheckedKinds {
    pub(crate) fn key(pool: &PoolName) -> String {
        format!("synod/entities/checked/{pool}")
    }

    pub(crate) fn of_row(row: Option<Versioned>) -> Self {
        let Some(row) = row else { return Self { index: None, marks: Vec::new(), is_changed: true } };
        Self { index: Some(row.index), ..Self::of_value(&row.value) }
    }

    /// A value that cannot be read has no marks.
    pub(crate) fn of_value(value: &[u8]) -> Self {
        Self { index: None, marks: decode(value, usize::MAX).unwrap_or_default(), is_changed: false }
    }

    /// Whether a host of this release has ever started in the pool.
    pub(crate) const fn is_stored(&self) -> bool {
        self.index.is_some()
    }

    /// Whether a kind has a mark, and no earlier release has added a version of it to the pool's schemas and facts since.
    pub(crate) fn covers(&self, kind: &str, stored: &[SchemaNode]) -> bool {
        let mark = self.marks.iter().find(|(name, _)| name == kind);
        mark.is_some_and(|(_, known)| versions_of(kind, stored).iter().all(|it| known.contains(it)))
    }

    /// Marks a kind whose host changes the schemas and facts. The mark holds whether or not that change is stored.
    pub(crate) fn mark(&mut self, kind: &str, before: &[SchemaNode], after: &[SchemaNode]) {
        if self.covers(kind, after) {
            return;
        }
        let mut versions = versions_of(kind, after);
        for version in versions_of(kind, before) {
            if !versions.contains(&version) {
                versions.push(version);
            }
        }
        self.marks.retain(|(name, _)| name != kind);
        self.marks.push((kind.to_owned(), versions));
        self.is_changed = true;
    }

    pub(crate) fn to_write(&self, pool: &PoolName) -> Option<ConditionalWrite> {
        let (key, before) = (Self::key(pool), self.index);
        self.is_changed.then(|| ConditionalWrite { key, before, value: encode_body(&self.marks) })
    }

    /// The kinds that it [covers](Self::covers).
    pub(crate) fn covered<'a>(&'a self, stored: &'a [SchemaNode]) -> impl Iterator<Item = &'a str> {
        self.marks.iter().map(|(kind, _)| kind.as_str()).filter(move |kind| self.covers(kind, stored))
    }
}

/// A kind's mark in a text of schemas. It has the form of facts, so release 0.4.0 ignores it, and drops it from a file that it writes.
pub(crate) fn mark_of(kind: &str) -> SchemaNode {
    SchemaNode::new(&format!("{kind} checked"), FORM, Vec::new())
}

/// A hash of each schema of a kind, and one of the answers in its facts.
fn versions_of(kind: &str, trees: &[SchemaNode]) -> Vec<u64> {
    let mut hashes = Vec::new();
    for schema in trees.iter().filter(|it| it.name == kind) {
        hashes.push(stable_hash(schema.to_string().as_bytes()));
        let answers = KindFacts::find(trees, schema).answers;
        if !answers.is_empty() {
            hashes.push(stable_hash(text_of(&answers).as_bytes()));
        }
    }
    hashes
}
