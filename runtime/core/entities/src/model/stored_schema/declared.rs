//! The stored types of a program's kinds, before they are traced.

use std::any::Any;
use std::borrow::Cow;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use synod_wire::schema_changes::role::OPEN_KIND;
use synod_wire::{
    ExaminedType, FieldFacts, ProgramValue, Rewriter, SchemaNode, StoredJson, StructFinder, TraceFn,
    UNCHECKED, check_names_within, trace_key, trace_value,
};

use crate::model::settings::EntitySettings;
use crate::model::state_version::{Rebuilt, VersionTypes};
use crate::model::turn_failure::Unhandled;
use crate::naming::keys::parts::KeyError;
use crate::persistence::rows::block::SortedRow;

/// Maximum number of bytes that are probed for the states of one kind in a signal.
const SIGNAL_PROBED_BYTES_MAX: usize = 32 << 20;

/// Reads an encoded key and a stored value that may have these removed fields.
pub(crate) type ReadRowFn = dyn Fn(&[u8], &[u8], &[&str]) -> Rebuilt<Box<dyn ProgramValue>> + Send + Sync;
/// Gives the bytes that a key's type writes for a key from JSON.
pub(crate) type NormalKeyFn = fn(&[u8]) -> Result<Vec<u8>, KeyError>;

/// A collection without its types.
#[derive(Clone)]
pub struct CollectionDefinition {
    /// Its name in the program, which differs after a rename.
    pub(crate) label: &'static str,
    pub(crate) name: &'static str,
    pub(crate) key: TraceFn,
    pub(crate) key_rewriter: Rewriter,
    pub(crate) read: Arc<ReadRowFn>,
    pub(crate) normal_key: NormalKeyFn,
    pub(crate) check_key_type: fn() -> Result<(), KeyError>,
    pub(crate) json: StoredJson,
    /// The oldest type first.
    pub(crate) rows: Vec<ExaminedType>,
    pub(crate) conversion: Option<RowConversion>,
}

/// The arguments of `Collection::converted_from`, and two functions that have their types.
#[derive(Clone, Copy)]
pub(crate) struct RowConversion {
    pub(crate) source: &'static (dyn Any + Sync + RefUnwindSafe),
    pub(crate) function: &'static (dyn Any + Sync + RefUnwindSafe),
    pub(crate) define_source: fn(&RowConversion) -> CollectionDefinition,
    pub(crate) convert_row: ConvertRow,
}

/// Its second argument is the `EntityTurn`, whose module imports this one.
type ConvertRow =
    fn(&ConversionStep, &mut dyn Any, &SortedRow) -> Result<SortedRow, (Unhandled, Option<String>)>;

/// One conversion of a kind.
#[derive(Clone)]
pub(crate) struct ConversionStep {
    pub(crate) source: CollectionDefinition,
    pub(crate) target: CollectionDefinition,
    pub(crate) conversion: RowConversion,
    /// The kind's `Entity::REMOVED`.
    pub(crate) removed: &'static [&'static str],
}

/// A list of them is among the settings of a pool.
#[derive(Clone)]
pub(crate) struct DeclaredKind {
    name: String,
    /// The oldest first.
    versions: Vec<VersionTypes>,
    /// With a `None`, the kind may use any other too.
    collections: Vec<Option<CollectionDefinition>>,
    /// In the order in which they run.
    conversions: Vec<ConversionStep>,
}

impl DeclaredKind {
    pub(crate) fn add(settings: &mut EntitySettings, kind: &str, versions: Vec<VersionTypes>) {
        let mut all = settings.peek::<Vec<Self>>().cloned().unwrap_or_default();
        all.push(Self { name: kind.to_owned(), versions, collections: vec![None], conversions: Vec::new() });
        settings.insert(Arc::new(all));
    }

    /// Gives a mistake in their conversions or their keys.
    pub(crate) fn set_collections(
        settings: &mut EntitySettings,
        kind: &str,
        collections: Vec<Option<CollectionDefinition>>,
    ) -> Option<String> {
        let mut mistake = None;
        let mut all = settings.peek::<Vec<Self>>().cloned().unwrap_or_default();
        if let Some(declared) = all.iter_mut().find(|it| it.name == kind) {
            declared.collections.clone_from(&collections);
            mistake = collections.iter().flatten().try_for_each(|it| declared.add_conversions(it, &[])).err();
            mistake = mistake.or_else(|| declared.check_key_types().err());
        }
        settings.insert(Arc::new(all));
        mistake
    }

    pub(crate) fn find<'a>(settings: &'a EntitySettings, kind: &str) -> Option<&'a Self> {
        settings.peek::<Vec<Self>>()?.iter().find(|it| it.name == kind)
    }

    /// The names of all kinds, with commas between them.
    pub(crate) fn names(settings: &EntitySettings) -> String {
        let all = settings.peek::<Vec<Self>>().map(Vec::as_slice).unwrap_or_default();
        Vec::from_iter(all.iter().map(|it| it.name.as_str())).join(", ")
    }

    pub(crate) fn conversions_of<'a>(settings: &'a EntitySettings, kind: &str) -> &'a [ConversionStep] {
        Self::find(settings, kind).map(|it| it.conversions.as_slice()).unwrap_or_default()
    }

    pub(crate) fn converts_into(&self, name: &str) -> bool {
        self.conversions.iter().any(|it| it.target.name == name)
    }

    pub(crate) fn may_use_collections(&self) -> bool {
        !self.collections.is_empty()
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

    /// With its number.
    pub(crate) fn present_version(&self) -> (usize, &VersionTypes) {
        (self.versions.len(), self.versions.last().expect("a kind has a version"))
    }

    /// `Entity::REMOVED` of its present version.
    pub(crate) fn removed_names(&self) -> &'static [&'static str] {
        self.versions.last().map(|it| it.removed).unwrap_or_default()
    }

    pub(crate) fn definitions_of(&self, name: &str) -> impl Iterator<Item = &CollectionDefinition> {
        self.collections.iter().flatten().filter(move |it| it.name == name)
    }

    /// Traces all but its messages, and adds the facts of their fields.
    pub(crate) fn schema(&self, facts: &mut FieldFacts) -> SchemaNode {
        let form = if self.collections.iter().all(Option::is_some) { "kind" } else { OPEN_KIND };
        let (mut kind, mut removed) = (SchemaNode::new(&self.name, form, Vec::new()), Vec::new());
        for (at, version) in self.versions.iter().enumerate() {
            let state = trace_version("state", at, version.state);
            let event = trace_version("event", at, version.event.trace);
            facts.examine(&state.name, &state, version.rewriter, Some(version.default));
            facts.examine(&event.name, &event, version.event.rewriter, None);
            kind.parts.extend([state, event]);
            for name in version.removed {
                removed.push(SchemaNode::new(&SchemaNode::escaped(name), "name", Vec::new()));
            }
        }
        for collection in self.collections.iter().flatten() {
            let name = format!("collection {}", collection.name);
            if kind.part(&name).is_none() {
                let mut parts = self.collection_parts(collection.name);
                facts.examine(&format!("{name}/key"), &parts[0], collection.key_rewriter, None);
                for (part, row) in parts.iter().skip(1).zip(&collection.rows) {
                    facts.examine(&format!("{name}/{}", part.name), part, row.rewriter, None);
                }
                for step in self.conversions.iter().filter(|it| it.target.name == collection.name) {
                    parts.push(SchemaNode::new(&format!("source {}", step.source.name), "name", Vec::new()));
                }
                kind.parts.push(SchemaNode::new(&name, "rows", parts));
            }
        }
        if !removed.is_empty() {
            kind.parts.push(SchemaNode::new("removed", "names", removed));
        }
        kind
    }

    /// The hashes of each version's `apply` that `#[entity]` has seen. The parts of one are its arms.
    pub(crate) fn code(&self) -> Vec<SchemaNode> {
        let node = |name: &str, hash: u32, arms| SchemaNode::new(name, &format!("{hash:08x}"), arms);
        let mut code = Vec::new();
        for (at, version) in self.versions.iter().enumerate() {
            let Some(((_, outside), arms)) = version.apply_hashes.split_first() else { continue };
            let arms = arms.iter().map(|(name, hash)| node(&SchemaNode::escaped(name), *hash, Vec::new()));
            code.push(node(&versioned("apply", at), *outside, arms.collect()));
        }
        code
    }

    /// The key of a collection, and then its rows. A part is unchecked if two constants of that name disagree on it.
    pub(crate) fn collection_parts(&self, name: &str) -> Vec<SchemaNode> {
        let mut parts = Vec::<SchemaNode>::new();
        for definition in self.collections.iter().flatten().filter(|it| it.name == name) {
            let rows =
                definition.rows.iter().enumerate().map(|(at, row)| trace_version("row", at, row.trace));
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

    /// Only the source of a conversion may have keys that sort wrongly, so that stored rows can leave it.
    fn check_key_types(&self) -> Result<(), String> {
        let is_source = |name: &str| self.conversions.iter().any(|it| it.source.name == name);
        for collection in self.collections.iter().flatten().filter(|it| !is_source(it.name)) {
            (collection.check_key_type)().map_err(|error| {
                let cure = "To keep stored rows, declare a new collection with `converted_from` this one";
                format!("the collection {:?} of the kind {:?}: {error}. {cure}", collection.label, self.name)
            })?;
        }
        Ok(())
    }

    /// Declares the collections from which this one is converted, the oldest first. Its rows go on to those in `later`.
    fn add_conversions(&mut self, target: &CollectionDefinition, later: &[&str]) -> Result<(), String> {
        let Some(conversion) = target.conversion else { return Ok(()) };
        let source = (conversion.define_source)(&conversion);
        let (from, to) = (source.name, target.name);
        let chain = Vec::from_iter(later.iter().copied().chain([to]));
        let is_cycle = chain.contains(&from);
        if !is_cycle {
            self.add_conversions(&source, &chain)?;
            if self.conversions.iter().any(|it| it.source.name == from && it.target.name == to) {
                return Ok(());
            }
        }
        if is_cycle || self.conversions.iter().any(|it| [from, to].contains(&it.source.name)) {
            return Err(format!(
                "the kind {:?} cannot convert {from:?} into {to:?}: convert each collection once, into one with a new name",
                self.name
            ));
        }
        let removed = self.versions.last().map(|it| it.removed).unwrap_or_default();
        self.collections.push(Some(source.clone()));
        self.conversions.push(ConversionStep { source, target: target.clone(), conversion, removed });
        Ok(())
    }
}

/// A value that a workflow has stored, with each state of the pool's kinds in its present version.
pub(crate) fn upgraded<'a>(
    settings: &EntitySettings,
    value: &'a Bytes,
    finder: StructFinder,
) -> Result<Cow<'a, Bytes>, &'static str> {
    finder.upgrade(value, &Vec::from_iter(present_versions(settings).filter_map(|it| it.upgrade)))
}

/// Whether such a value has a state that no version of this program reads. A later one may.
pub(crate) fn has_unknown_state(settings: &EntitySettings, value: &Bytes, finder: StructFinder) -> bool {
    let Ok(value) = upgraded(settings, value, finder) else { return true };
    present_versions(settings).any(|it| finder.has_unreadable(&value, it.finder))
        || check_states(settings, &value, finder).is_err()
}

/// Fails if an upgraded signal has a state with a renamed field. Defaults would hide that it is of a later version.
pub(crate) fn check_states(
    settings: &EntitySettings,
    value: &[u8],
    finder: StructFinder,
) -> Result<(), String> {
    for kind in settings.peek::<Vec<DeclaredKind>>().into_iter().flatten() {
        let Some(own) = kind.versions.last() else { continue };
        let states = finder.maps_of(value, own.finder);
        for state in &states {
            check_names_within(state, own.removed, own.rewriter, SIGNAL_PROBED_BYTES_MAX / states.len())?;
        }
    }
    Ok(())
}

/// That of each kind of the pool.
pub(crate) fn present_versions(settings: &EntitySettings) -> impl Iterator<Item = &VersionTypes> {
    settings.peek::<Vec<DeclaredKind>>().into_iter().flatten().filter_map(|kind| kind.versions.last())
}

fn trace_version(role: &str, earlier: usize, trace: TraceFn) -> SchemaNode {
    trace_value(&versioned(role, earlier), trace)
}

/// The name of a part that has so many earlier versions.
fn versioned(role: &str, earlier: usize) -> String {
    if earlier == 0 { role.to_owned() } else { format!("{role} v{}", earlier + 1) }
}
