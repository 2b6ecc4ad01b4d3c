//! [`KindFacts`]: what a program knows of a kind beside its schema. One rule compares them: a fact that has changed is unchecked.
//!
//! They are a tree of their own, because release 0.3.0 refuses unknown parts of a schema, and recognises a roll-back by an equal one.

use crate::address::stable_hash;
use crate::services::entities::stored_schema::difference::DifferenceClass;
use crate::wire::{DefaultConflict, FieldFacts, FieldWriting, LEFT_OUT, START, SchemaNode, VISITOR, WRITTEN};

pub(super) const FORM: &str = "facts";
const NOT_WRITTEN: &str =
    "this program no longer writes it, and would lose its values: write it, or list it in Entity::REMOVED";
const WRITTEN_OTHERWISE: &str =
    "this program writes it otherwise, or leaves it out: test that each program reads what the other writes";
const OTHER_START: &str = "its value in Default has changed, which changes stored entities that lack their starting state: keep the old Default in an earlier STATE_VERSION";
const OTHER_DEFAULT: &str = "its default for serde has changed, which changes stored values that lack the field: keep the old default";
const HIDDEN_DEFAULT: &str =
    "one program leaves its default out, so the two cannot be compared: make sure that it is the same";
const NEW_NOT_WRITTEN: &str = "it is new, and is never written, so its value does not last";
const NEW_DIFFERS: &str = "it is new, and serde gives it another value than Default does, so old entities get either: make both the same";
const NEW_VARIES: &str = "it is new, and its default varies, so an old value reads differently each time: give it a constant default, such as None";

#[derive(Default)]
pub(crate) struct KindFacts {
    /// Their paths begin inside the kind.
    pub(crate) fields: FieldFacts,
    /// The type of each method's answer. Its name is its path.
    pub(crate) answers: Vec<SchemaNode>,
}

impl KindFacts {
    /// Those that belong to a schema. They are empty if its program has recorded none.
    pub(super) fn find(trees: &[SchemaNode], schema: &SchemaNode) -> Self {
        let name = name_of_facts(schema);
        let tree = trees.iter().rfind(|it| it.name == name);
        let lines =
            |part: &str| tree.and_then(|it| it.part(part)).map(|it| &it.parts[..]).unwrap_or_default();
        Self { fields: FieldFacts::of_lines(lines("fields")), answers: lines("answers").to_vec() }
    }

    /// Adds the visitors of a schema that was just traced.
    pub(crate) fn into_tree(mut self, schema: &SchemaNode) -> SchemaNode {
        for part in schema.parts.iter().chain(&self.answers) {
            self.fields.add_visitors(&part.name, part);
        }
        let fields = SchemaNode::new("fields", FORM, self.fields.to_lines());
        let answers = SchemaNode::new("answers", "types", self.answers);
        SchemaNode::new(&name_of_facts(schema), FORM, vec![fields, answers])
    }

    /// The class, path and text of each changed fact of a field.
    pub(super) fn changes(
        &self,
        stored: &Self,
        is_removed: &dyn Fn(&str) -> bool,
    ) -> Vec<(DifferenceClass, &str, String)> {
        let mut all = Vec::new();
        for (path, fact) in self.fields.changed_since(&stored.fields) {
            let name = path.rsplit('/').next().unwrap_or_default();
            let (class, text) = match fact {
                WRITTEN if !self.is_written_otherwise(stored, path) => continue,
                WRITTEN if self.is_never_written(path) && !is_removed(name) => {
                    (DifferenceClass::Refuses, NOT_WRITTEN.to_owned())
                }
                WRITTEN => (DifferenceClass::Unchecked, WRITTEN_OTHERWISE.to_owned()),
                VISITOR => (DifferenceClass::Unchecked, self.other_visitor(stored, path)),
                // The line about its writing covers the values that it writes.
                _ if self.is_written_otherwise(stored, path) => continue,
                _ if [self, stored].iter().any(|it| it.fields.word(path, fact) == Some(LEFT_OUT)) => {
                    (DifferenceClass::Unchecked, HIDDEN_DEFAULT.to_owned())
                }
                START => (DifferenceClass::Unchecked, OTHER_START.to_owned()),
                _ => (DifferenceClass::Unchecked, OTHER_DEFAULT.to_owned()),
            };
            all.push((class, path, text));
        }
        all
    }

    /// How a new field with a default can read otherwise than it was written.
    pub(super) fn risk_of_new(&self, path: &str) -> Option<&'static str> {
        match self.fields.default_conflict(path) {
            Some(DefaultConflict::Varies) => Some(NEW_VARIES),
            Some(DefaultConflict::Differs) => Some(NEW_DIFFERS),
            None => self.is_never_written(path).then_some(NEW_NOT_WRITTEN),
        }
    }

    pub(super) fn may_leave_out(&self, path: &str) -> bool {
        self.fields.writing(path).is_some_and(FieldWriting::may_leave_out)
    }

    fn is_never_written(&self, path: &str) -> bool {
        self.fields.writing(path) == Some(FieldWriting::Never)
    }

    /// Readers know a field that was sometimes left out, so it does no harm to write it always.
    fn is_written_otherwise(&self, stored: &Self, path: &str) -> bool {
        let Some((old, new)) = stored.fields.writing(path).zip(self.fields.writing(path)) else {
            return false;
        };
        let is_now_complete = old.may_leave_out() && old != FieldWriting::Never && !new.may_leave_out();
        old != new && !is_now_complete
    }

    fn other_visitor(&self, stored: &Self, path: &str) -> String {
        let [old, new] = [stored, self].map(|it| it.fields.word(path, VISITOR).unwrap_or_default());
        format!(
            "{old} has read it, and this program has {new}: make sure that the stored values keep their meaning"
        )
    }
}

/// The other trees are schemas.
pub(crate) fn is_facts(tree: &SchemaNode) -> bool {
    tree.form == FORM
}

/// It has a hash of the schema, because a kind has had several.
pub(super) fn name_of_facts(schema: &SchemaNode) -> String {
    format!("{} {:016x}", schema.name, stable_hash(schema.to_string().as_bytes()))
}
