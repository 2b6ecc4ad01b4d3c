//! The stored types of a program's kinds, before they are traced.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;

use crate::services::entities::settings::EntitySettings;
use crate::services::entities::state_version::VersionTypes;
use crate::wire::{SchemaNode, StructFinder, TraceFn, UNCHECKED, trace_key, trace_value};

/// The form of a kind that may use collections beside those in its schema.
pub(super) const OPEN_KIND: &str = "kind with any collections";

/// A collection without its types.
#[derive(Clone)]
pub struct CollectionDefinition {
    /// Its name in the program, which differs after a rename.
    pub(crate) label: &'static str,
    pub(crate) name: &'static str,
    pub(crate) key: TraceFn,
    /// The oldest type first.
    pub(crate) rows: Vec<TraceFn>,
}

/// A list of them is among the settings of a pool.
#[derive(Clone)]
pub(crate) struct DeclaredKind {
    name: String,
    /// The oldest first.
    versions: Vec<VersionTypes>,
    /// With a `None`, the kind may use any other too.
    collections: Vec<Option<CollectionDefinition>>,
}

impl DeclaredKind {
    pub(crate) fn add(settings: &mut EntitySettings, kind: &str, versions: Vec<VersionTypes>) {
        let mut all = settings.peek::<Vec<Self>>().cloned().unwrap_or_default();
        all.push(Self { name: kind.to_owned(), versions, collections: vec![None] });
        settings.insert(Arc::new(all));
    }

    pub(crate) fn set_collections(
        settings: &mut EntitySettings,
        kind: &str,
        collections: Vec<Option<CollectionDefinition>>,
    ) {
        let mut all = settings.peek::<Vec<Self>>().cloned().unwrap_or_default();
        if let Some(declared) = all.iter_mut().find(|it| it.name == kind) {
            declared.collections = collections;
        }
        settings.insert(Arc::new(all));
    }

    pub(crate) fn find<'a>(settings: &'a EntitySettings, kind: &str) -> Option<&'a Self> {
        settings.peek::<Vec<Self>>()?.iter().find(|it| it.name == kind)
    }

    /// Whether the kind surely does not use it.
    pub(crate) fn lacks_collection(&self, name: &str) -> bool {
        self.collections.iter().all(|it| it.as_ref().is_some_and(|it| it.name != name))
    }

    /// Whether the kind's schema has it.
    pub(crate) fn names_collection(&self, name: &str) -> bool {
        self.collections.iter().flatten().any(|it| it.name == name)
    }

    pub(crate) fn has_removed(&self, name: &str) -> bool {
        self.versions.iter().any(|version| version.removed.contains(&name))
    }

    /// Traces all but its messages.
    pub(crate) fn schema(&self) -> SchemaNode {
        let form = if self.collections.iter().all(Option::is_some) { "kind" } else { OPEN_KIND };
        let (mut kind, mut removed) = (SchemaNode::new(&self.name, form, Vec::new()), Vec::new());
        for (at, version) in self.versions.iter().enumerate() {
            kind.parts.push(trace_version("state", at, version.state));
            kind.parts.push(trace_version("event", at, version.event));
            for name in version.removed {
                removed.push(SchemaNode::new(&SchemaNode::escaped(name), "name", Vec::new()));
            }
        }
        for collection in self.collections.iter().flatten() {
            let name = format!("collection {}", collection.name);
            if kind.part(&name).is_none() {
                kind.parts.push(SchemaNode::new(&name, "rows", self.collection_parts(collection.name)));
            }
        }
        if !removed.is_empty() {
            kind.parts.push(SchemaNode::new("removed", "names", removed));
        }
        kind
    }

    /// The key of a collection, and then its rows. A part is unchecked if two constants of that name disagree on it.
    pub(crate) fn collection_parts(&self, name: &str) -> Vec<SchemaNode> {
        let mut parts = Vec::<SchemaNode>::new();
        for definition in self.collections.iter().flatten().filter(|it| it.name == name) {
            let rows = definition.rows.iter().enumerate().map(|(at, row)| trace_version("row", at, *row));
            for (at, part) in std::iter::once(trace_key(definition.key)).chain(rows).enumerate() {
                match parts.get_mut(at) {
                    Some(known) if *known == part => {}
                    Some(known) => *known = SchemaNode::new(&part.name, UNCHECKED, Vec::new()),
                    None => parts.push(part),
                }
            }
        }
        parts
    }
}

/// A value that a workflow has stored, with each state of the pool's kinds in its present version.
pub(crate) fn upgraded<'a>(
    settings: &EntitySettings,
    value: &'a Bytes,
    finder: StructFinder,
) -> Result<Cow<'a, Bytes>, &'static str> {
    let kinds = settings.peek::<Vec<DeclaredKind>>().into_iter().flatten();
    finder.upgrade(value, &Vec::from_iter(kinds.filter_map(|kind| kind.versions.last()?.upgrade)))
}

fn trace_version(role: &str, earlier: usize, trace: TraceFn) -> SchemaNode {
    trace_value(&if earlier == 0 { role.to_owned() } else { format!("{role} v{}", earlier + 1) }, trace)
}
