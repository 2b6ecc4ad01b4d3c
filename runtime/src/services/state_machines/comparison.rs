//! Compares the schema of a state machine with stored ones. It does no I/O.
//!
//! The rules of entities apply, and one more: outside the state, fields are encoded by position. Variants are always encoded by name.

use crate::services::entities::DifferenceClass::{Misreads, OneWay, Refuses, Unchecked};
use crate::services::entities::{DifferenceClass, SchemaDifference, compare_among};
use crate::services::state_machines::types::{COMMAND, REMOVED, STATE};
use crate::wire::SchemaNode;

const OTHER_TRAIT: &str = "only one program implements SerdeStateMachine: test that each reads the other's snapshots, queries and answers";
/// What the advice for entities says, and what stands in its place.
const REWORDINGS: [(&str, &str); 3] = [
    ("the entities", "the values"),
    ("Entity::", ""),
    (", or convert it by STATE_VERSION or Collection::with_earlier", ""),
];

/// `stored` has the oldest first, and may have those of other machines. Against all but the newest, only breaking differences count.
pub(super) fn compare_machine(stored: &[SchemaNode], own: &SchemaNode) -> Vec<SchemaDifference> {
    // A roll-back always starts, because each later program was accepted against this one.
    let worst = if stored.contains(own) { Refuses } else { Misreads };
    let mut found = Vec::new();
    for (age, old) in stored.iter().rev().filter(|it| it.name == own.name).enumerate() {
        for mut difference in compare_pair(stored, old.clone(), own.clone()) {
            let counts = age == 0 || outlasts_deploy(&difference);
            difference.class = difference.class.min(worst);
            if counts && !found.contains(&difference) {
                found.push(difference);
            }
        }
    }
    if stored.iter().all(|it| it.name != own.name) {
        found.push(difference(OneWay, &own.name, "it has no stored schema, so nothing is compared"));
    }
    found
}

pub(super) fn difference(class: DifferenceClass, path: &str, text: &str) -> SchemaDifference {
    SchemaDifference { class, path: path.to_owned(), text: text.to_owned() }
}

/// Whether it is in this part of a schema, such as the state.
pub(super) fn is_in(difference: &SchemaDifference, part: &str) -> bool {
    difference.path.split('/').nth(1) == Some(part)
}

/// Only commands and states are kept for long. An unreadable reply, query or answer fails a call while two programs run.
fn outlasts_deploy(difference: &SchemaDifference) -> bool {
    difference.class == Misreads || (difference.class == Refuses && is_kept(difference))
}

fn is_kept(difference: &SchemaDifference) -> bool {
    is_in(difference, COMMAND) || is_in(difference, STATE)
}

fn compare_pair(known: &[SchemaNode], mut stored: SchemaNode, mut own: SchemaNode) -> Vec<SchemaDifference> {
    let mut found = Vec::new();
    if stored.part(STATE).is_some() != own.part(STATE).is_some() {
        found.push(difference(Unchecked, &own.name, OTHER_TRAIT));
        keep_common_parts(&mut stored, &mut own);
    }
    for new in own.parts.iter_mut().filter(|it| it.name != STATE && it.name != REMOVED) {
        let Some(old) = stored.parts.iter_mut().find(|it| it.name == new.name) else { continue };
        // A replica stops at a command that it cannot read, so one of the two programs would lose all its replicas.
        let other_length = if new.name == COMMAND { Misreads } else { Refuses };
        let path = format!("{}/{}", own.name, new.name);
        PositionComparison { other_length, found: &mut found }.value(&path, old, new);
    }
    for mut difference in compare_among(known, &stored, &own) {
        // A value of another type fails to decode, which costs only a call.
        if !is_kept(&difference) {
            difference.class = difference.class.min(Refuses);
        }
        for (of_entities, of_machines) in REWORDINGS {
            difference.text = difference.text.replace(of_entities, of_machines);
        }
        found.push(difference);
    }
    found
}

/// Finds the structs and tuples whose fields differ. It removes the fields that only one has, so that they are reported once.
struct PositionComparison<'a> {
    /// The class of fields that were added or removed at the end.
    other_length: DifferenceClass,
    found: &'a mut Vec<SchemaDifference>,
}

impl PositionComparison<'_> {
    fn value(&mut self, path: &str, stored: &mut SchemaNode, own: &mut SchemaNode) {
        match (stored.base(), own.base()) {
            ("struct", "struct") | ("tuple", "tuple") => self.fields(path, stored, own),
            ("option", "option") => {}
            ("option", _) => return stored.parts.iter_mut().for_each(|it| self.value(path, it, own)),
            (_, "option") => return own.parts.iter_mut().for_each(|it| self.value(path, stored, it)),
            _ => {}
        }
        for new in &mut own.parts {
            if let Some(old) = stored.parts.iter_mut().find(|old| is_same_part(old, new)) {
                self.value(&format!("{path}/{}", new.name), old, new);
            }
        }
    }

    fn fields(&mut self, path: &str, stored: &mut SchemaNode, own: &mut SchemaNode) {
        let are_in_place = stored.parts.iter().zip(&own.parts).all(|(old, new)| is_same_part(old, new));
        if are_in_place && stored.parts.len() == own.parts.len() {
            return;
        }
        let class = if are_in_place { self.other_length } else { Misreads };
        let [old, new] = [&*stored, &*own]
            .map(|node| Vec::from_iter(node.parts.iter().map(|it| it.name.as_str())).join(", "));
        let text = format!(
            "its fields are encoded by position as ({old}), and this program has ({new}): write them as they were, and put the change into a new variant"
        );
        self.found.push(difference(class, path, &text));
        keep_common_parts(stored, own);
    }
}

fn is_same_part(stored: &SchemaNode, own: &SchemaNode) -> bool {
    stored.name.split('|').any(|name| own.has_name(name))
}

fn keep_common_parts(stored: &mut SchemaNode, own: &mut SchemaNode) {
    stored.parts.retain(|it| own.part(&it.name).is_some());
    own.parts.retain(|it| stored.part(&it.name).is_some());
}
