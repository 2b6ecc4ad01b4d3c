//! [`KindFacts`]: what a program knows of a kind beside its schema. One rule compares them: a fact that has changed is unchecked.
//!
//! They are a tree of their own, because release 0.3.0 refuses unknown parts of a schema, and recognises a roll-back by an equal one.

use crate::address::stable_hash;
use crate::services::entities::stored_schema::change::{FactChange, NewField};
use crate::wire::{DefaultConflict, FieldFacts, FieldWriting, LEFT_OUT, START, SchemaNode, VISITOR, WRITTEN};

pub(super) const FORM: &str = "facts";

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

    /// The path of each field with a changed fact, and that change.
    pub(super) fn changes(
        &self,
        stored: &Self,
        is_removed: &dyn Fn(&str) -> bool,
    ) -> Vec<(&str, FactChange)> {
        let mut all = Vec::new();
        for (path, fact) in self.fields.changed_since(&stored.fields) {
            let name = path.rsplit('/').next().unwrap_or_default();
            let [old, new] = [stored, self].map(|it| it.fields.word(path, fact).unwrap_or_default());
            let change = match fact {
                WRITTEN if !self.is_written_otherwise(stored, path) => continue,
                WRITTEN if self.is_never_written(path) && !is_removed(name) => FactChange::NotWritten,
                WRITTEN => FactChange::WrittenOtherwise,
                VISITOR => FactChange::OtherVisitor { old: old.to_owned(), new: new.to_owned() },
                // The line about its writing covers the values that it writes.
                _ if self.is_written_otherwise(stored, path) => continue,
                _ if old == LEFT_OUT || new == LEFT_OUT => FactChange::HiddenDefault,
                START => FactChange::OtherStart,
                _ => FactChange::OtherDefault,
            };
            all.push((path, change));
        }
        all
    }

    /// How a new field with a default can read otherwise than it was written.
    pub(super) fn risk_of_new(&self, path: &str) -> Option<NewField> {
        match self.fields.default_conflict(path) {
            Some(DefaultConflict::Varies) => Some(NewField::VaryingDefault),
            Some(DefaultConflict::Differs) => Some(NewField::TwoDefaults),
            None => self.is_never_written(path).then_some(NewField::NeverWritten),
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
}

/// The other trees are schemas.
pub(crate) fn is_facts(tree: &SchemaNode) -> bool {
    tree.form == FORM
}

/// It has a hash of the schema, because a kind has had several.
pub(super) fn name_of_facts(schema: &SchemaNode) -> String {
    format!("{} {:016x}", schema.name, stable_hash(schema.to_string().as_bytes()))
}
