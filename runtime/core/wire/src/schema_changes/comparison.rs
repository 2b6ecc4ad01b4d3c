//! Compares a program with all stored schemas, and decides which of their differences count. It does no I/O.

use std::collections::BTreeSet;

use crate::fingerprint::schema_node::SchemaNode;
use crate::schema_changes::accepted_changes::{AcceptedChanges, ChangeEntry};
use crate::schema_changes::alterations::{Alteration, alterations};
use crate::schema_changes::change::{Difference, LackingField, SchemaChange};
use crate::schema_changes::difference::DifferenceClass::{Accepted, Alters, Misreads, Refuses};
use crate::schema_changes::difference::{DifferenceClass, SchemaDifference};
use crate::schema_changes::kind_facts::is_facts;
use crate::schema_changes::role::{Owner, Place, Role};
use crate::schema_changes::type_changes::changes_between;
use crate::schema_changes::wording::text_of;

/// `program` has one schema for each kind or state machine. `stored` may have several, the oldest first. Both may have the facts of their schemas too.
///
/// Against all but a kind's newest schema, and one that is equal to the program's, only breaking differences count.
pub fn compare_schemas(
    stored: &[SchemaNode],
    program: &[SchemaNode],
    accepted: &AcceptedChanges,
) -> Vec<SchemaDifference> {
    let mut found = Vec::new();
    for own in program.iter().filter(|it| !is_facts(it)) {
        found.extend(compare_types(stored, program, own));
        for Alteration { difference, words, is_roll_back } in alterations(stored, program, own) {
            let class = difference.change.class();
            let difference = described(own, &difference, class);
            found.push(if is_roll_back { difference } else { guarded(difference, &words, accepted) });
        }
        if stored.iter().all(|it| it.name != own.name) {
            found.push(of_whole(own, new_schema(own)));
        }
    }
    let new_kinds = only_in(program, stored).filter(|it| is_renamable(it, program));
    let new_kinds =
        Vec::from_iter(BTreeSet::from_iter(new_kinds.map(|it| format!("{:?}", it.name)))).join(", ");
    for old in only_in(stored, program) {
        if is_renamable(old, stored) && !new_kinds.is_empty() {
            let change = SchemaChange::ReplacedKind { name: old.name.clone(), new: new_kinds.clone() };
            found.push(guarded(of_whole(old, change), &new_kinds, accepted));
        } else {
            found.push(of_whole(old, lacking_schema(old)));
        }
    }
    distinct(found)
}

/// All differences between two schemas of a kind. `facts` has the facts of both.
pub fn compare_two(facts: &[SchemaNode], old: &SchemaNode, new: &SchemaNode) -> Vec<SchemaDifference> {
    let differences = changes_between((facts, old), (facts, new));
    distinct(differences.iter().filter_map(|it| Some(described(new, it, it.class()?))).collect())
}

/// Whether the state of a `later` schema has a field that a program with the stored schema `own` neither knows nor drops on purpose.
pub fn has_later_field(own: &SchemaNode, later: &SchemaNode) -> bool {
    let differences = changes_between((std::slice::from_ref(own), later), (&[], own));
    let mut kept =
        differences.iter().filter(|it| it.change == SchemaChange::LackingField(LackingField::Kept));
    kept.any(|it| Role::of(&it.path) == Role::State)
}

/// The differences from each stored schema of the kind, except those that `alterations` finds.
fn compare_types(stored: &[SchemaNode], program: &[SchemaNode], own: &SchemaNode) -> Vec<SchemaDifference> {
    let mut found = Vec::new();
    // A roll-back always starts. Each later program was accepted against this one, so it can only fail to decode.
    let worst = if stored.contains(own) { Refuses } else { Misreads };
    for (age, old) in stored.iter().rev().filter(|it| it.name == own.name).enumerate() {
        for difference in changes_between((stored, old), (program, own)) {
            let Some(class) = difference.class().filter(|_| !difference.may_alter()) else { continue };
            // Only calls fail for another reply, and only while both programs run.
            let is_lasting = class == Misreads || (class == Refuses && difference.place != Place::Call);
            if age == 0 || old == own || is_lasting {
                found.push(described(own, &difference, class.min(worst)));
            }
        }
    }
    found
}

/// A change that may alter stored data stops a host, unless the program accepts it. `words` tell it from other changes of its path.
fn guarded(difference: SchemaDifference, words: &str, accepted: &AcceptedChanges) -> SchemaDifference {
    let entry = ChangeEntry::new(&difference.path, words);
    if accepted.contains(&entry) {
        let text = format!("this program accepts the change. You can delete \"{entry}\" after the deploy");
        return SchemaDifference { class: Accepted, text, ..difference };
    }
    let text = format!("{}. {}", difference.text, entry.advice());
    SchemaDifference { class: Alters, text, ..difference }
}

/// The schemas in `trees` whose kind or state machine `others` lacks.
fn only_in<'a>(trees: &'a [SchemaNode], others: &'a [SchemaNode]) -> impl Iterator<Item = &'a SchemaNode> {
    trees.iter().filter(move |it| !is_facts(it) && others.iter().all(|other| other.name != it.name))
}

/// Whether a program names this kind itself. The kinds of jobs and of declared unique values come and go with a kind in `trees`.
fn is_renamable(schema: &SchemaNode, trees: &[SchemaNode]) -> bool {
    let mut parts = trees.iter().flat_map(|it| &it.parts);
    let is_derived = is_of_jobs(schema) || parts.any(|it| Role::of(&it.name) == Role::Unique(&schema.name));
    Owner::of(schema) == Owner::Kind && !is_derived
}

fn is_of_jobs(schema: &SchemaNode) -> bool {
    schema.name.ends_with(".jobs")
}

fn new_schema(own: &SchemaNode) -> SchemaChange {
    match Owner::of(own) {
        Owner::Kind => SchemaChange::NewKind,
        Owner::Machine => SchemaChange::NewMachine,
    }
}

fn lacking_schema(old: &SchemaNode) -> SchemaChange {
    match Owner::of(old) {
        Owner::Kind if is_of_jobs(old) => SchemaChange::LackingJobs,
        Owner::Kind => SchemaChange::LackingKind { name: old.name.clone() },
        Owner::Machine => SchemaChange::LackingMachine,
    }
}

/// A change of a whole kind or state machine.
fn of_whole(schema: &SchemaNode, change: SchemaChange) -> SchemaDifference {
    let class = change.class();
    described(schema, &Difference { path: String::new(), place: Place::Entity, change }, class)
}

fn described(schema: &SchemaNode, difference: &Difference, class: DifferenceClass) -> SchemaDifference {
    let path = match difference.path.as_str() {
        "" => schema.name.clone(),
        inside => format!("{}/{inside}", schema.name),
    };
    SchemaDifference { class, path, text: text_of(difference, Owner::of(schema)) }
}

/// Several stored schemas may differ from the program in the same way.
fn distinct(differences: Vec<SchemaDifference>) -> Vec<SchemaDifference> {
    let mut all = Vec::new();
    for difference in differences {
        if !all.contains(&difference) {
            all.push(difference);
        }
    }
    all
}
