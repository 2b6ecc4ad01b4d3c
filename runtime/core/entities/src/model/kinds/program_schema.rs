//! The schema of a program: all that its kinds store.

use synod_wire::schema_changes::comparison::compare_schemas;
use synod_wire::schema_changes::difference::SchemaDifference;
use synod_wire::schema_changes::kind_facts::KindFacts;
use synod_wire::{SchemaNode, trace_value};

use crate::model::kinds::registry::Kinds;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::stored_schema::declared::{CollectionDefinition, DeclaredKind};

impl Kinds {
    /// Says that these changes of stored data are meant, as `App::accept_changes` does for a whole program. Calls add up.
    ///
    /// A host refuses a change that may alter stored data, and prints its entry. An entry names one change. Delete it after the deploy.
    #[must_use]
    pub fn accept_changes(mut self, entries: &[&str]) -> Self {
        self.accepted.add(entries);
        self
    }

    /// The differences from the schemas and facts in a text, of which a kind's oldest comes first. `None` if the text is malformed.
    #[doc(hidden)]
    #[must_use]
    pub fn schema_differences(&self, stored: &str) -> Option<Vec<SchemaDifference>> {
        let stored = SchemaNode::parse(stored)?;
        let mut differences = compare_schemas(&stored, &self.schema(), &self.accepted);
        differences.extend(self.lax_differences_from(&stored));
        Some(differences)
    }

    /// The schema of each kind, and then the facts of each.
    pub(crate) fn schema(&self) -> Vec<SchemaNode> {
        let (mut schemas, mut all_facts) = (Vec::new(), Vec::new());
        for (kind, messages) in &self.message_types {
            let declared = DeclaredKind::find(&self.settings, kind).expect("each kind is declared");
            let mut facts = KindFacts { code: declared.code(), ..KindFacts::default() };
            let mut schema = declared.schema(&mut facts.fields);
            // Any message counts, because a send, a reminder or a workflow may keep it.
            for call in messages.iter().chain(self.workflows(kind).definitions.values().map(|it| &it.types)) {
                let name = format!("message {}", SchemaNode::escaped(call.id));
                let message = trace_value(&name, call.message.trace);
                facts.fields.examine(&name, &message, call.message.rewriter, None);
                facts.answers.push(trace_value(&format!("{name}/answer"), call.answer_trace));
                schema.parts.push(message);
            }
            self.add_derived(kind, &mut schema.parts);
            all_facts.push(facts.into_tree(&schema));
            schemas.push(schema);
        }
        schemas.extend(all_facts);
        schemas
    }

    /// Adds the indexes and declared unique values of a kind, each with the hash of its method.
    fn add_derived(&self, kind: &str, parts: &mut Vec<SchemaNode>) {
        let mut add = |role: &str, name: &str, source: u64| {
            let name = format!("{role} {}", SchemaNode::escaped(name));
            parts.push(SchemaNode::new(&name, &format!("method {source:016x}"), Vec::new()));
        };
        for index in self.indexes(kind) {
            add("index", index.name, index.source);
        }
        for unique in UniqueDefinition::all(&self.settings) {
            if unique.method.is_some() && unique.owner_kind == kind {
                add("unique", unique.name, unique.source);
            }
        }
    }

    pub(crate) fn with_collections(
        mut self,
        kind: &str,
        collections: Vec<Option<CollectionDefinition>>,
    ) -> Self {
        for CollectionDefinition { label, name, .. } in collections.iter().flatten() {
            if collections.iter().flatten().any(|it| it.name == *name && it.label != *label) {
                self.mistake.get_or_insert(format!(
                    "two collections of the kind {kind:?} are stored as {name:?}: give the new one another name"
                ));
            }
        }
        if let Some(mistake) = DeclaredKind::set_collections(&mut self.settings, kind, collections) {
            self.mistake.get_or_insert(mistake);
        }
        self
    }
}
