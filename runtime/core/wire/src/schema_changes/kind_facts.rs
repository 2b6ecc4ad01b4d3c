//! [`KindFacts`]: what a program knows of a kind beside its schema.
//!
//! They are a tree of their own, because release 0.3.0 refuses unknown parts of a schema, and recognises a roll-back by an equal one.

use crate::address::stable_hash;
use crate::fingerprint::field_facts::{
    DefaultConflict, FieldFacts, FieldWriting, LEFT_OUT, START, VARIES, VISITOR, WRITTEN,
};
use crate::fingerprint::schema_node::SchemaNode;
use crate::schema_changes::change::{Difference, FactChange, NewField, SchemaChange};
use crate::schema_changes::role::{Place, Role};

pub const FORM: &str = "facts";
const CODE: &str = "code";

#[derive(Default)]
pub struct KindFacts {
    /// Their paths begin inside the kind.
    pub fields: FieldFacts,
    /// The type of each method's answer. Its name is its path.
    pub answers: Vec<SchemaNode>,
    /// The hashes of `apply` for each version of the state. The parts of one are its arms.
    pub code: Vec<SchemaNode>,
}

impl KindFacts {
    /// The newest that belong to a schema. They are empty if its programs have recorded none.
    pub fn find(trees: &[SchemaNode], schema: &SchemaNode) -> Self {
        let name = name_of_facts(schema);
        trees.iter().rfind(|it| it.name == name).map(Self::of_tree).unwrap_or_default()
    }

    pub(super) fn of_tree(tree: &SchemaNode) -> Self {
        let lines = |part: &str| tree.part(part).map(|it| &it.parts[..]).unwrap_or_default();
        Self {
            fields: FieldFacts::of_lines(lines("fields")),
            answers: lines("answers").to_vec(),
            code: lines(CODE).to_vec(),
        }
    }

    /// Adds the visitors of a schema that was just traced.
    pub fn into_tree(mut self, schema: &SchemaNode) -> SchemaNode {
        for part in schema.parts.iter().chain(&self.answers) {
            self.fields.add_visitors(&part.name, part);
        }
        let fields = SchemaNode::new("fields", FORM, self.fields.to_lines());
        let answers = SchemaNode::new("answers", "types", self.answers);
        let mut parts = vec![fields, answers];
        if !self.code.is_empty() {
            parts.push(SchemaNode::new(CODE, "hashes", self.code));
        }
        SchemaNode::new(&name_of_facts(schema), FORM, parts)
    }

    /// Each changed fact of a field, with its old and new word. `schema` is that of these facts.
    pub(super) fn changes(&self, stored: &Self, schema: &SchemaNode) -> Vec<(Difference, String)> {
        let is_removed = |name: &str| schema.part("removed").is_some_and(|it| it.part(name).is_some());
        let mut all = Vec::new();
        for (path, fact) in self.fields.changed_since(&stored.fields) {
            let name = path.rsplit('/').next().unwrap_or_default();
            let [old, new] = [stored, self].map(|it| it.fields.word(path, fact).unwrap_or_default());
            let change = match fact {
                WRITTEN if !self.is_written_otherwise(stored, path) => continue,
                WRITTEN if self.is_never_written(path) && !is_removed(name) => FactChange::NotWritten,
                WRITTEN if self.is_never_written(path) => FactChange::Dropped,
                WRITTEN => FactChange::WrittenOtherwise,
                VISITOR => FactChange::OtherVisitor { old: old.to_owned(), new: new.to_owned() },
                // The line about its writing covers the values that it writes.
                _ if self.is_written_otherwise(stored, path) => continue,
                _ if old == LEFT_OUT || new == LEFT_OUT => FactChange::HiddenDefault,
                START => FactChange::OtherStart,
                _ if old == VARIES || new == VARIES => FactChange::VaryingDefault,
                _ => FactChange::OtherDefault,
            };
            let difference = Difference {
                path: path.to_owned(),
                place: place_of(path),
                change: SchemaChange::Fact(change),
            };
            all.push((difference, format!("{fact}={old}>{new} ")));
        }
        all
    }

    /// Whether no fact of a field has changed in a way that may alter stored values.
    pub(super) fn keeps_fields_of(&self, stored: &Self, schema: &SchemaNode) -> bool {
        self.changes(stored, schema).iter().all(|(it, _)| !it.may_alter())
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
pub fn is_facts(tree: &SchemaNode) -> bool {
    tree.form == FORM
}

/// It has a hash of the schema, because a kind has had several.
pub fn name_of_facts(schema: &SchemaNode) -> String {
    format!("{} {:016x}", schema.name, stable_hash(schema.to_string().as_bytes()))
}

/// The facts of an answer are below those of its message.
fn place_of(path: &str) -> Place {
    match Role::of(path) {
        Role::Message if path.split('/').nth(1) == Some("answer") => Place::Answer,
        role => role.place(),
    }
}
