//! Compares a program with all stored schemas, and decides which of their differences count. It does no I/O.

use crate::services::entities::stored_schema::change::{Change, Difference, LackingField};
use crate::services::entities::stored_schema::difference::DifferenceClass::{Misreads, Refuses};
use crate::services::entities::stored_schema::difference::{DifferenceClass, SchemaDifference};
use crate::services::entities::stored_schema::kind_facts::is_facts;
use crate::services::entities::stored_schema::role::{Owner, Place, Role};
use crate::services::entities::stored_schema::type_changes::changes_between;
use crate::services::entities::stored_schema::wording::text_of;
use crate::wire::SchemaNode;

/// `program` has one schema for each kind or state machine. `stored` may have several, the oldest first. Both may have the facts of their schemas too.
///
/// Against all but a kind's newest schema, and one that is equal to the program's, only breaking differences count.
pub(crate) fn compare_schemas(stored: &[SchemaNode], program: &[SchemaNode]) -> Vec<SchemaDifference> {
    let mut found = Vec::new();
    for own in program.iter().filter(|it| !is_facts(it)) {
        // A roll-back always starts. Each later program was accepted against this one, so it can only fail to decode.
        let worst = if stored.contains(own) { Refuses } else { Misreads };
        for (age, old) in stored.iter().rev().filter(|it| it.name == own.name).enumerate() {
            for difference in changes_between((stored, old), (program, own)) {
                let Some(class) = difference.class() else { continue };
                // Only calls fail for another reply, and only while both programs run.
                let is_lasting = class == Misreads || (class == Refuses && difference.place != Place::Call);
                if age == 0 || old == own || is_lasting {
                    found.push(described(own, &difference, class.min(worst)));
                }
            }
        }
        if stored.iter().all(|it| it.name != own.name) {
            found.push(of_whole(own, new_schema(own)));
        }
    }
    for old in stored.iter().filter(|old| !is_facts(old) && program.iter().all(|own| own.name != old.name)) {
        found.push(of_whole(old, lacking_schema(old)));
    }
    distinct(found)
}

/// All differences between two schemas of a kind. `facts` has the facts of both.
pub(super) fn compare_two(facts: &[SchemaNode], old: &SchemaNode, new: &SchemaNode) -> Vec<SchemaDifference> {
    let differences = changes_between((facts, old), (facts, new));
    distinct(differences.iter().filter_map(|it| Some(described(new, it, it.class()?))).collect())
}

/// Whether the state of a `later` schema has a field that a program with the stored schema `own` neither knows nor drops on purpose.
pub(super) fn has_later_field(own: &SchemaNode, later: &SchemaNode) -> bool {
    let differences = changes_between((std::slice::from_ref(own), later), (&[], own));
    let mut kept = differences.iter().filter(|it| it.change == Change::LackingField(LackingField::Kept));
    kept.any(|it| Role::of(&it.path) == Role::State)
}

fn new_schema(own: &SchemaNode) -> Change {
    match Owner::of(own) {
        Owner::Kind => Change::NewKind,
        Owner::Machine => Change::NewMachine,
    }
}

fn lacking_schema(old: &SchemaNode) -> Change {
    match Owner::of(old) {
        Owner::Kind if old.name.ends_with(".jobs") => Change::LackingJobs,
        Owner::Kind => Change::LackingKind { name: old.name.clone() },
        Owner::Machine => Change::LackingMachine,
    }
}

/// A change of a whole kind or state machine.
fn of_whole(schema: &SchemaNode, change: Change) -> SchemaDifference {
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
