//! Finds where a kind could have relied on the lax rules, which releases up to 0.4.0 applied to a kind without `strict`.
//!
//! Those releases stored nothing about the word. So such a kind has to have it once, and then `checked_kinds` remembers that.

use std::sync::Arc;

use serde_json::Value;
use synod_wire::schema_changes::difference::{DifferenceClass, SchemaDifference};
use synod_wire::{FieldPresence, JsonDirection, JsonForm, SchemaBuilder, SchemaNode, trace_value};

use crate::model::kinds::kind_types::CallTypes;
use crate::model::kinds::registry::Kinds;
use crate::model::stored_schema::checked_kinds::mark_of;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::model::workflow_steps::history::{LaxStarts, UnobservedStarts};

const ERRORS: &str = "a method that returns Err changes nothing, so call keep_changes_on_error() where it has to; \
    `?` on its refused transaction applies your From for HttpError";
const WORKFLOWS: &str = "in a new workflow, a step after a cancel does not run, so refund or clean up with flow.without_cancel(); \
    a `change` that returns Err changes nothing, unless it calls keep_changes_on_error()";
const COLLECTIONS: &str = "name in `collections(…)` each collection that code outside its impl block uses";
const KEYS: &str = "a key that would sort wrongly is refused, so write each collection and index in a test";
const PARAMETERS: &str =
    "a message with the old name of a parameter is refused, even if the new one has a default";
const LIVE_JSON: &str =
    "LiveEvents sends bytes, UUIDs and addresses in their usual JSON, and never as \"0x…\"";

impl Kinds {
    /// Says that you have checked a kind that release 0.4.0 or an earlier one stored, as the option `strict` of `#[entity]` does.
    ///
    /// It changes no behaviour. A host asks for it if the kind could have relied on the lax rules of those releases. Add the kind first.
    #[must_use]
    pub fn strict(mut self, kind: &str) -> Self {
        if self.find(kind).is_none() {
            self.mistake.get_or_insert(format!("no kind of entities is called {kind:?}"));
        }
        self.checked.push(kind.to_owned());
        self
    }

    /// Workflows begin as they did in a lax kind of release 0.4.0. For tests of the runs that it stored.
    #[doc(hidden)]
    #[must_use]
    pub fn with_lax_workflow_starts(self) -> Self {
        self.with_settings(Arc::new(LaxStarts))
    }

    /// Workflows begin as they did in release 0.2.0. For tests of the runs that it stored.
    #[doc(hidden)]
    #[must_use]
    pub fn with_unobserved_workflow_starts(self) -> Self {
        self.with_lax_workflow_starts().with_settings(Arc::new(UnobservedStarts))
    }

    /// What to check and write, for each kind that lacks `strict` and would need it if an earlier release had stored it.
    pub(crate) fn lax_differences(&self) -> Vec<SchemaDifference> {
        let unchecked = self.names().filter(|kind| self.checked.iter().all(|it| it != kind));
        unchecked.filter_map(|kind| self.lax_difference(kind)).collect()
    }

    /// Those of the kinds that have a schema among these trees, and no mark.
    pub(crate) fn lax_differences_from(&self, stored: &[SchemaNode]) -> Vec<SchemaDifference> {
        let is_unmarked =
            |kind: &str| stored.iter().any(|it| it.name == kind) && !stored.contains(&mark_of(kind));
        let mut all = self.lax_differences();
        all.retain(|it| is_unmarked(&it.path));
        all
    }

    fn lax_difference(&self, kind: &str) -> Option<SchemaDifference> {
        let messages = self.message_types.lookup(kind)?;
        let may_have_rows = DeclaredKind::find(&self.settings, kind)?.may_use_collections();
        let changes = [
            (messages.iter().any(|it| it.answer.is_result(JsonForm::Strict)), ERRORS),
            (!self.workflows(kind).definitions.is_empty(), WORKFLOWS),
            (self.passing_live.iter().any(|it| it == kind), COLLECTIONS),
            (may_have_rows || !self.indexes(kind).is_empty(), KEYS),
            (messages.iter().any(|it| has_default(&trace_value("message", it.message.trace))), PARAMETERS),
            (has_two_json_forms(messages), LIVE_JSON),
        ];
        let advice = Vec::from_iter(changes.iter().filter(|(applies, _)| *applies).map(|(_, text)| *text));
        if advice.is_empty() {
            return None;
        }
        let text = format!(
            "an earlier release stored it, and now the strict rules always apply. \
             Check the following, and then write `strict` in its #[entity], or call Kinds::strict: {}",
            advice.join("; ")
        );
        Some(SchemaDifference { class: DifferenceClass::LaxRules, path: kind.to_owned(), text })
    }
}

/// Why a host does not start, if there are differences.
pub(crate) fn refuse_lax<'a>(differences: impl Iterator<Item = &'a SchemaDifference>) -> Result<(), String> {
    let texts = Vec::from_iter(differences.map(|it| format!("the kind {:?}: {}", it.path, it.text)));
    if texts.is_empty() { Ok(()) } else { Err(texts.join("\n")) }
}

fn has_default(node: &SchemaNode) -> bool {
    node.presence != FieldPresence::Required || node.parts.iter().any(has_default)
}

/// Whether the JSON of an answer may depend on its form.
fn has_two_json_forms(messages: &[CallTypes]) -> bool {
    let schemas_in = |form| {
        let mut builder = SchemaBuilder::new(JsonDirection::Answer, form);
        let mut schemas: Vec<Value> =
            messages.iter().map(|it| builder.schema((it.answer.json_type)())).collect();
        schemas.push(builder.take_types());
        (!builder.has_unknown_type).then_some(schemas)
    };
    let readable = schemas_in(JsonForm::Strict);
    readable.is_none() || readable != schemas_in(JsonForm::Loose)
}
