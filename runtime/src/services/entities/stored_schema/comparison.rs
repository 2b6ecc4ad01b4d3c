//! Compares the schema of a program with stored ones, and gives each difference its class. It does no I/O.
//!
//! State machines have the rules of kinds, and one more: outside their state, fields are encoded by position.

use crate::services::entities::stored_schema::declared::OPEN_KIND;
use crate::services::entities::stored_schema::difference::DifferenceClass::{
    LaxRules, Misreads, OneWay, Refuses, Safe, Unchecked,
};
use crate::services::entities::stored_schema::difference::{DifferenceClass, SchemaDifference};
use crate::services::entities::stored_schema::key_comparison::compare_keys;
use crate::services::entities::stored_schema::kind_facts::{KindFacts, is_facts};
use crate::wire::{FieldPresence, SchemaNode, UNCHECKED};

/// Begins the names of a state machine's schema and facts. The name of a kind has no space.
pub(crate) const MACHINE_SCHEMA: &str = "state machine ";
pub(crate) const UNDECLARED: &str = "this program does not declare it with App::state_machine, and a voter without it cannot run its data: keep its name";
const OTHER_TRAIT: &str = "only one program implements SerdeStateMachine: test that each reads the other's snapshots, queries and answers";
/// What the advice for kinds says, and what stands in its place for state machines.
const REWORDINGS: [(&str, &str); 4] = [
    ("the entities", "the values"),
    ("old entities", "old values"),
    ("Entity::", ""),
    (", or convert it by STATE_VERSION or Collection::with_earlier", ""),
];
const NEW: &str = "it is new: the earlier program refuses the entities that use it";
const LACKING: &str = "this program lacks it, and refuses the entities that have it";
const KEEP: &str = "this program lacks it, and refuses the entities that have it: keep it";
const NOT_LISTED: &str = "this program lacks it: list it in Entity::REMOVED, or hosts keep it, and cannot save a state that has it";
const KEPT: &str =
    "this program lacks it, and saves no state that has it: list it in Entity::REMOVED if this program stays";
const REUSED: &str = "it is new, and Entity::REMOVED has listed its name, so hosts may drop it or read an old value: choose another name";
const IN_STATE_AND_EVENT: &str = "it is new, and the state has it too, so an event of the earlier program may reset it: set it by an event of its own";
const IGNORED: &str =
    "it is new, and a host with the earlier program ignores its value: send it only once all hosts have it";
const IN_LIST_OF_ROW: &str = "it is new in an element of a list, and messages of the earlier program fail if they edit that element: do not roll back once such rows are written";
const ROUNDED: &str =
    "it is stored as f32, and this program has f64: the earlier program rounds the new values";
const OLD_MESSAGES: &str = "no caller, send, reminder or workflow may still have the old message";
const MIXED_ANSWERS: &str =
    "add a new method instead, unless each program reads the other's answers during the deploy";
const PARTLY_CONVERTED: &str = "only one program converts it, and the other uses its source too: keep converted_from, and add it only under a new name";
const MOVED: &str = "rows have moved into it from a collection that this program still uses: keep it with its converted_from, and do not list it in Entity::REMOVED";

/// `program` has one schema for each kind or state machine. `stored` may have several, the oldest first. Both may have the facts of their schemas too.
///
/// Against all but a kind's newest schema, and one that is equal to the program's, only breaking differences count.
pub(crate) fn compare_schemas(stored: &[SchemaNode], program: &[SchemaNode]) -> Vec<SchemaDifference> {
    let mut all = SchemaComparison::default();
    for own in program.iter().filter(|it| !is_facts(it)) {
        // A roll-back always starts. Each later program was accepted against this one, so it can only fail to decode.
        let worst = if stored.contains(own) { Refuses } else { Misreads };
        for (age, old) in stored.iter().rev().filter(|it| it.name == own.name).enumerate() {
            for mut it in compare_with_facts((stored, old), (program, own)) {
                // Only calls fail for another reply, and only while both programs run.
                let is_kept = ComparedPlace::of(inside_kind(&it.path)) != ComparedPlace::Call;
                if age == 0 || old == own || it.class == Misreads || (it.class == Refuses && is_kept) {
                    for (of_kinds, of_machines) in REWORDINGS.into_iter().filter(|_| is_machine(own)) {
                        it.text = it.text.replace(of_kinds, of_machines);
                    }
                    all.add(it.class.min(worst), &it.path, &it.text);
                }
            }
        }
        if stored.iter().all(|it| it.name != own.name) {
            let text = if is_machine(own) { "it has no stored schema, so nothing is compared" } else { NEW };
            all.add(OneWay, &own.name, text);
        }
    }
    for old in stored.iter().filter(|old| !is_facts(old) && program.iter().all(|own| own.name != old.name)) {
        let text = if is_machine(old) {
            UNDECLARED.to_owned()
        } else if old.name.ends_with(".jobs") {
            format!("{LACKING}: add Kinds::with_jobs")
        } else {
            format!("{LACKING}: keep it, or write `was = {:?}` in #[entity] if you renamed it", old.name)
        };
        all.add(Refuses, &old.name, &text);
    }
    all.found
}

/// Whether it is the schema of a state machine, or has its facts.
pub(crate) fn is_machine(tree: &SchemaNode) -> bool {
    tree.name.starts_with(MACHINE_SCHEMA)
}

/// Whether the state of a `later` schema has a field that a program with the stored schema `own` neither knows nor drops on purpose.
pub(super) fn has_later_field(own: &SchemaNode, later: &SchemaNode) -> bool {
    let differences = compare_with_facts((std::slice::from_ref(own), later), (&[], own));
    differences.iter().any(|it| it.text == KEPT && inside_kind(&it.path).starts_with("state"))
}

/// Each schema comes after the trees that have its facts. Those of the stored one also have the kind's other schemas.
pub(super) fn compare_with_facts(
    (known, stored): (&[SchemaNode], &SchemaNode),
    (program, own): (&[SchemaNode], &SchemaNode),
) -> Vec<SchemaDifference> {
    let (stored_facts, own_facts) = (KindFacts::find(known, stored), KindFacts::find(program, own));
    let versions = known.iter().filter(|it| it.name == own.name).chain([stored, own]);
    let mut comparison = SchemaComparison {
        removed: own.part("removed"),
        ever_removed: versions.filter_map(|it| it.part("removed")).collect(),
        stored_facts: Some(&stored_facts),
        own_facts: Some(&own_facts),
        is_roll_back: known.contains(own),
        ..SchemaComparison::default()
    };
    comparison.members(&own.name, stored, own);
    comparison.facts(&own.name, &stored_facts, &own_facts);
    comparison.found
}

#[derive(Default)]
struct SchemaComparison<'a> {
    /// Its parts are the names in `Entity::REMOVED`.
    removed: Option<&'a SchemaNode>,
    /// The same for each version of the kind.
    ever_removed: Vec<&'a SchemaNode>,
    stored_facts: Option<&'a KindFacts>,
    own_facts: Option<&'a KindFacts>,
    is_roll_back: bool,
    /// Whether it only asks if one type decodes the values of another.
    is_trial: bool,
    place: ComparedPlace,
    /// Inside an event, the state to which it is applied.
    state_of_event: Option<&'a SchemaNode>,
    /// Whether another collection is converted from the present one.
    is_in_source: bool,
    /// A row that is converted cannot keep the fields that its type lacks.
    is_in_converted_row: bool,
    /// A host cannot tell an edited element of a list or tuple from a new one, so it cannot keep its unknown fields.
    is_in_list: bool,
    found: Vec<SchemaDifference>,
}

/// Where the values of the present part are. No message or answer stops a host.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ComparedPlace {
    #[default]
    Entity,
    Row,
    Message,
    Answer,
    /// That of a state machine.
    Command,
    /// The reply, query or answer of a state machine.
    Call,
}

impl<'a> SchemaComparison<'a> {
    fn add(&mut self, class: DifferenceClass, path: &str, text: &str) {
        let fact = if text.starts_with(LACKING) {
            "this program lacks it"
        } else {
            text.split(": ").next().unwrap_or_default()
        };
        let (class, text) = match self.place {
            ComparedPlace::Answer if class == Safe => return,
            ComparedPlace::Answer => (Unchecked, format!("{fact}: {MIXED_ANSWERS}")),
            ComparedPlace::Message if class >= Refuses => (Unchecked, format!("{fact}: {OLD_MESSAGES}")),
            // A value of another type fails to decode, which costs only a call.
            ComparedPlace::Call => (class.min(Refuses), text.to_owned()),
            ComparedPlace::Entity | ComparedPlace::Row | ComparedPlace::Message | ComparedPlace::Command => {
                (class, text.to_owned())
            }
        };
        let difference = SchemaDifference { class, path: path.to_owned(), text };
        if !self.found.contains(&difference) {
            self.found.push(difference);
        }
    }

    fn facts(&mut self, kind: &str, stored: &KindFacts, own: &KindFacts) {
        for (class, path, text) in own.changes(stored, &|name| self.is_removed(name)) {
            self.place = ComparedPlace::of(path);
            self.add(class, &format!("{kind}/{path}"), &text);
        }
        self.place = ComparedPlace::Answer;
        self.is_in_converted_row = false;
        for new in &own.answers {
            if let Some(old) = stored.answers.iter().find(|old| old.name == new.name && *old != new) {
                self.value(&format!("{kind}/{}", new.name), old, new);
            }
        }
    }

    /// Both programs decode the part, but its value may not last.
    fn warn(&mut self, path: &str, text: &str) {
        self.add(if self.is_trial { Safe } else { Unchecked }, path, text);
    }

    /// The parts of a kind, a collection or a state machine.
    fn members(&mut self, outer: &str, stored: &SchemaNode, own: &'a SchemaNode) {
        for part in own.parts.iter().chain(lacking(stored, own)) {
            let path = format!("{outer}/{}", part.name);
            let (role, name) = part.name.split_once(' ').unwrap_or((part.name.as_str(), ""));
            if role == "collection" {
                self.is_in_source = own.parts.iter().any(|it| it.part(&format!("source {name}")).is_some());
            }
            self.is_in_converted_row = role == "row" && (self.is_in_source || has_later_row(own, part));
            self.place = ComparedPlace::of(inside_kind(&path));
            self.state_of_event =
                part.name.strip_prefix("event").and_then(|it| own.part(&format!("state{it}")));
            match (role, stored.part(&part.name), own.part(&part.name)) {
                ("removed" | "source", ..) => {}
                (_, None, _) | (_, _, None) if is_machine(own) => self.add(Unchecked, outer, OTHER_TRAIT),
                ("index" | "unique", old, new) => self.derived(&path, role, old, new),
                ("message", None, _) => {
                    self.add(OneWay, &path, "it is new: the earlier program does not handle it")
                }
                ("collection", None, Some(new)) if sources_of(new).next().is_some() => {
                    self.add(
                        OneWay,
                        &path,
                        "it is converted: the earlier program refuses the entities that use it",
                    );
                }
                ("collection", None, _) if stored.form == OPEN_KIND => {
                    self.add(
                        Unchecked,
                        &path,
                        "the earlier program does not declare it, and may refuse the entities that have rows in it",
                    );
                }
                (_, None, _) => self.add(OneWay, &path, NEW),
                ("message", _, None) => self.add(Refuses, &path, "this program lacks it"),
                ("collection", Some(old), None) if has_source(own, old) => {
                    self.add(if self.is_removed(name) { Misreads } else { Refuses }, &path, MOVED);
                }
                ("collection", _, None) if self.is_removed(name) => {
                    self.add(OneWay, &path, "it is removed: the earlier program would read outdated rows");
                }
                ("collection", _, None) => {
                    let others = "or name it in `collections(…)` or in Entity::REMOVED";
                    self.add(
                        Refuses,
                        &path,
                        &format!("{LACKING}: write .was({name:?}) if you renamed it, {others}"),
                    );
                }
                (_, _, None) => self.add(Refuses, &path, KEEP),
                ("collection", Some(old), Some(new))
                    if keeps_apart(stored, old, new) || keeps_apart(own, new, old) =>
                {
                    self.add(Misreads, &path, PARTLY_CONVERTED);
                }
                ("collection", Some(old), Some(new)) => self.members(&path, old, new),
                ("key", Some(old), Some(new)) => {
                    if let Some((class, text)) = compare_keys(old, new) {
                        self.add(class, &path, &text);
                    }
                }
                (_, Some(old), Some(new)) => self.value(&path, old, new),
            }
        }
    }

    /// An index or a unique value. Hosts compute both from the states, so no change of them misreads.
    fn derived(&mut self, path: &str, role: &str, stored: Option<&SchemaNode>, own: Option<&SchemaNode>) {
        let (class, text) = match (role, stored, own) {
            _ if stored == own => return,
            ("index", None, _) => (Safe, "it is new: it answers once the hosts have built it"),
            ("index", _, None) => (Safe, "it is removed: hosts delete its entries, and its queries fail"),
            ("index", ..) => (Safe, "it has changed: its queries fail until all hosts have built it again"),
            (_, None, _) => (OneWay, "it is new: hosts claim the stored values, and report duplicates"),
            (_, _, None) => (Unchecked, "it is removed: its claims no longer follow the states"),
            _ => (Safe, "it has changed: hosts claim the stored values again, and report duplicates"),
        };
        self.add(class, path, text);
    }

    fn value(&mut self, path: &str, stored: &SchemaNode, own: &SchemaNode) {
        match ((stored.base(), &stored.parts[..]), (own.base(), &own.parts[..])) {
            // The field of a `#[caller]` never changes.
            _ if own.name == "@caller" => {}
            ((UNCHECKED, _), _) | (_, (UNCHECKED, _)) => {
                self.add(Unchecked, path, "its type cannot be traced")
            }
            (("struct", _), ("struct", _)) | (("tuple", _), ("tuple", _))
                if matches!(self.place, ComparedPlace::Command | ComparedPlace::Call) =>
            {
                self.positions(path, stored, own)
            }
            _ if stored.form != own.form && (stored.is_custom() || own.is_custom()) => {
                self.retype(Unchecked, path, stored, own)
            }
            (("f32", _), ("f64", _)) => self.warn(path, ROUNDED),
            (("struct", _), ("struct", _)) => self.fields(path, stored, own),
            (("enum", _), ("enum", _)) => self.variants(path, stored, own),
            ((_, old), (_, new)) if stored.form == own.form && old.len() == new.len() => {
                let was_in_list = self.is_in_list;
                self.is_in_list |= matches!(own.base(), "list" | "tuple");
                for (old, new) in old.iter().zip(new) {
                    self.value(&format!("{path}/{}", new.name), old, new);
                }
                self.is_in_list = was_in_list;
            }
            (_, ("option", [content])) => {
                self.retype(OneWay, path, stored, own);
                self.value(path, stored, content);
            }
            (("option", [content]), _) => {
                self.retype(Refuses, path, stored, own);
                self.value(path, content, own);
            }
            _ => self.retype(class_of_new_form(stored, own), path, stored, own),
        }
    }

    /// Fields that are encoded by position.
    fn positions(&mut self, outer: &str, stored: &SchemaNode, own: &SchemaNode) {
        let are_in_place = stored
            .parts
            .iter()
            .zip(&own.parts)
            .all(|(old, new)| old.name.split('|').any(|it| new.has_name(it)));
        if !are_in_place || stored.parts.len() != own.parts.len() {
            // A replica stops at a command that it cannot read, so one of the two programs would lose all its replicas.
            let class = if are_in_place && self.place == ComparedPlace::Call { Refuses } else { Misreads };
            let [old, new] = [stored, own]
                .map(|node| Vec::from_iter(node.parts.iter().map(|it| it.name.as_str())).join(", "));
            let text = format!(
                "its fields are encoded by position as ({old}), and this program has ({new}): write them as they were, and put the change into a new variant"
            );
            self.found.push(SchemaDifference { class, path: outer.to_owned(), text });
        }
        for new in &own.parts {
            if let Some(old) = stored.part(&new.name) {
                self.named(&format!("{outer}/{}", new.name), old, new);
            }
        }
    }

    fn retype(&mut self, class: DifferenceClass, path: &str, stored: &SchemaNode, own: &SchemaNode) {
        let effect = match class {
            Safe | Unchecked => "test that it reads the stored values",
            OneWay => "the earlier program refuses a value that does not fit",
            Refuses => "it refuses a stored value that does not fit, so keep the type",
            LaxRules | Misreads => {
                "restore the type, or convert it by STATE_VERSION or Collection::with_earlier"
            }
        };
        let other = if stored.form == own.form { "another " } else { "" };
        self.add(
            class,
            path,
            &format!("it is stored as {}, and this program has {other}{}: {effect}", stored.form, own.form),
        );
    }

    fn variants(&mut self, outer: &str, stored: &SchemaNode, own: &SchemaNode) {
        for part in own.parts.iter().chain(lacking(stored, own)) {
            let path = format!("{outer}/{}", part.name);
            match (stored.part(&part.name), own.part(&part.name)) {
                (Some(old), Some(new)) => self.named(&path, old, new),
                (None, _) => self.add(OneWay, &path, NEW),
                (_, None) => self.add(Refuses, &path, KEEP),
            }
        }
    }

    fn fields(&mut self, outer: &str, stored: &SchemaNode, own: &SchemaNode) {
        for part in own.parts.iter().chain(lacking(stored, own)) {
            let path = format!("{outer}/{}", part.name);
            match (stored.part(&part.name), own.part(&part.name)) {
                (Some(old), Some(new)) => self.named(&path, old, new),
                (None, _) => self.new_field(outer, part, stored, own),
                _ if is_exact(own) => {
                    self.add(Refuses, &path, &format!("{KEEP}, or drop deny_unknown_fields"))
                }
                _ if self.is_in_converted_row && !self.is_removed(&part.name) => {
                    let text =
                        "the conversion would lose it: add it to the earlier type, or to Entity::REMOVED";
                    self.add(Refuses, &path, text);
                }
                _ => self.lacking_field(outer, part, own),
            }
        }
    }

    fn lacking_field(&mut self, outer: &str, field: &SchemaNode, own: &SchemaNode) {
        let path = &format!("{outer}/{}", field.name);
        let is_listed = self.is_removed(&field.name);
        let is_harmless =
            self.is_roll_back || matches!(self.place, ComparedPlace::Message | ComparedPlace::Answer);
        if field.presence != FieldPresence::Default {
            self.add(OneWay, path, "it is removed: the earlier program refuses a value without it");
        }
        match mistaken_for(self.stored_facts, outer, field, own) {
            Some(other) if !is_listed => {
                let text = format!("{LACKING} without {other:?}: keep it, or list it in Entity::REMOVED");
                self.add(Refuses, path, &text);
            }
            _ if !is_listed && !is_harmless => self.warn(path, NOT_LISTED),
            _ if field.presence != FieldPresence::Default => {}
            _ if is_listed => self.add(Safe, path, "it is removed, and its values are dropped"),
            _ if self.place == ComparedPlace::Entity => self.add(Safe, path, KEPT),
            _ => self.add(Safe, path, "this program lacks it, and ignores its values"),
        }
    }

    /// A field or variant that both have.
    fn named(&mut self, path: &str, stored: &SchemaNode, own: &SchemaNode) {
        if stored.name.split('|').any(|name| !own.has_name(name)) {
            self.add(Refuses, path, &format!("it may be stored as any of {}: keep the alias", stored.name));
        } else if own.name.split('|').any(|name| !stored.has_name(name)) {
            self.add(OneWay, path, "it has a new name, which the earlier program refuses");
        }
        if stored.presence == FieldPresence::Default && own.presence != FieldPresence::Default {
            self.add(Unchecked, path, "it had a default: all stored values need to have it");
        }
        self.value(path, stored, own);
    }

    fn new_field(&mut self, outer: &str, field: &SchemaNode, stored: &SchemaNode, own: &SchemaNode) {
        let path = &format!("{outer}/{}", field.name);
        let mut is_suspect = false;
        for old in lacking(stored, own) {
            let trial = try_reading(old, field);
            let takes_value = trial.iter().all(|it| matches!(it.class, Safe | OneWay));
            if takes_value && !self.is_removed(&old.name) {
                let name = &old.name;
                let text = format!(
                    "it is new, and may be the stored field {name:?}: write #[serde(rename = {name:?})], or list that in Entity::REMOVED"
                );
                return self.add(Misreads, path, &text);
            }
            is_suspect |= trial.iter().all(|it| it.class != Misreads);
            // After a roll-back, the earlier program may make that mistake.
            is_suspect |= try_reading(field, old).iter().all(|it| it.class != Misreads);
        }
        let (class, text) = match field.presence {
            FieldPresence::Required => (Misreads, "it is new, and has no default: write #[serde(default)]"),
            FieldPresence::Unknown => (Unchecked, "it is new: make sure that it has a default"),
            FieldPresence::Default if is_suspect => {
                (Unchecked, "it is new, and a host may take it for a renamed field")
            }
            FieldPresence::Default if is_exact(stored) => (OneWay, NEW),
            FieldPresence::Default => return self.new_field_with_default(outer, field, stored),
        };
        self.add(class, path, text);
    }

    fn new_field_with_default(&mut self, outer: &str, field: &SchemaNode, stored: &SchemaNode) {
        let path = &format!("{outer}/{}", field.name);
        // The earlier program keeps the new field in a row that it writes.
        let earlier_writer = self.stored_facts.filter(|_| self.place == ComparedPlace::Row);
        let other = [self.own_facts, earlier_writer]
            .into_iter()
            .find_map(|it| mistaken_for(it, outer, field, stored));
        if let Some(other) = other {
            let when = if self.place == ComparedPlace::Row { "an earlier" } else { "the same" };
            let text = format!(
                "it is new, and the earlier program refuses a value that has it without {other:?}: drop that field's skip_serializing_if in {when} deploy"
            );
            self.add(OneWay, path, &text);
        }
        match self.risk_of_new(path, field) {
            Some(risk) => self.warn(path, risk),
            None if other.is_none() => self.add(Safe, path, "it is new, and has a default"),
            None => {}
        }
    }

    /// How a new field can lose its value although it has a default.
    fn risk_of_new(&self, path: &str, field: &SchemaNode) -> Option<&'static str> {
        match self.place {
            ComparedPlace::Answer | ComparedPlace::Command | ComparedPlace::Call => None,
            ComparedPlace::Message => Some(IGNORED),
            _ if self.ever_removed.iter().any(|names| names.part(&field.name).is_some()) => Some(REUSED),
            _ if self.state_of_event.is_some_and(|it| has_field(it, &field.name)) => Some(IN_STATE_AND_EVENT),
            ComparedPlace::Row if self.is_in_list => Some(IN_LIST_OF_ROW),
            ComparedPlace::Entity | ComparedPlace::Row => self.own_facts?.risk_of_new(inside_kind(path)),
        }
    }

    fn is_removed(&self, name: &str) -> bool {
        self.removed.is_some_and(|names| names.part(name).is_some())
    }
}

impl ComparedPlace {
    /// That of a path inside a kind.
    fn of(path: &str) -> Self {
        match path.split([' ', '/']).next() {
            Some("command") => Self::Command,
            Some("reply" | "query" | "answer") => Self::Call,
            Some("collection") => Self::Row,
            Some("message") => Self::Message,
            Some(_) | None => Self::Entity,
        }
    }
}

fn inside_kind(path: &str) -> &str {
    path.split_once('/').map_or("", |(_, rest)| rest)
}

/// A field of the struct `reader` that the writer may leave out. A host then takes `unknown` for its other name, and refuses the value.
fn mistaken_for<'a>(
    writer: Option<&KindFacts>,
    outer: &str,
    unknown: &SchemaNode,
    reader: &'a SchemaNode,
) -> Option<&'a str> {
    // The replica of a state machine suspects no renames.
    let writer = writer.filter(|_| !outer.starts_with(MACHINE_SCHEMA))?;
    let outer = inside_kind(outer);
    let mut left_out = reader.parts.iter().filter(|it| writer.may_leave_out(&format!("{outer}/{}", it.name)));
    let taker = left_out.find(|field| try_reading(unknown, field).iter().all(|it| it.class != Misreads))?;
    Some(&taker.name)
}

/// The differences that keep one field's type from decoding the values of another.
fn try_reading(written: &SchemaNode, reader: &SchemaNode) -> Vec<SchemaDifference> {
    let mut trial = SchemaComparison { is_trial: true, ..SchemaComparison::default() };
    trial.value("", written, reader);
    trial.found
}

/// At any depth.
fn has_field(node: &SchemaNode, name: &str) -> bool {
    (node.base() == "struct" && node.part(name).is_some()) || node.parts.iter().any(|it| has_field(it, name))
}

/// The stored parts that the program does not have.
fn lacking<'a>(stored: &'a SchemaNode, own: &'a SchemaNode) -> impl Iterator<Item = &'a SchemaNode> {
    stored.parts.iter().filter(move |part| own.part(&part.name).is_none())
}

/// The names of the collections from which this one is converted.
fn sources_of(collection: &SchemaNode) -> impl Iterator<Item = &str> {
    collection.parts.iter().filter_map(|part| part.name.strip_prefix("source "))
}

fn has_source(kind: &SchemaNode, converted: &SchemaNode) -> bool {
    sources_of(converted).any(|name| kind.part(&format!("collection {name}")).is_some())
}

/// Whether a kind has a source of `converted`, and does not convert it into its own form of that collection.
fn keeps_apart(kind: &SchemaNode, collection: &SchemaNode, converted: &SchemaNode) -> bool {
    sources_of(converted).any(|source| {
        sources_of(collection).all(|it| it != source) && kind.part(&format!("collection {source}")).is_some()
    })
}

/// Whether a struct has `deny_unknown_fields`.
fn is_exact(node: &SchemaNode) -> bool {
    node.form.ends_with(" exact")
}

fn has_later_row(collection: &SchemaNode, row: &SchemaNode) -> bool {
    collection.parts.iter().rfind(|it| it.name.starts_with("row")).is_some_and(|last| last.name != row.name)
}

/// Follows the decoder, which also reads a struct from a list, a variant from its number, and a map's numeric key from a text.
fn class_of_new_form(stored: &SchemaNode, own: &SchemaNode) -> DifferenceClass {
    const KNOWN: [&str; 12] =
        ["bool", "integer", "f32", "f64", "char", "text", "empty", "struct", "enum", "list", "tuple", "map"];
    let [old, new] = [stored, own].map(|node| if node.integer().is_some() { "integer" } else { node.base() });
    let has_empty_variant = |node: &SchemaNode| node.parts.iter().any(|variant| variant.form == "empty");
    match (old, new) {
        ("integer", "integer") if own.is_narrower_than(stored) => Refuses,
        // A number of 128 bits is stored as bytes.
        _ if stored.form.ends_with("128") => Unchecked,
        ("integer", "integer" | "f64") | ("char", "text") => OneWay,
        ("text", "char") => Refuses,
        ("text", "integer" | "bool") if own.name == "key" => Unchecked,
        ("integer" | "text" | "char", "enum") if has_empty_variant(own) => Unchecked,
        ("enum", "text") if has_empty_variant(stored) => Unchecked,
        ("tuple", "tuple") if own.parts.len() < stored.parts.len() => Misreads,
        ("integer" | "f64", "f32")
        | ("list" | "tuple", "list" | "tuple" | "struct")
        | ("struct" | "enum", "map")
        | ("map", "struct" | "enum") => Unchecked,
        _ if KNOWN.contains(&old) && KNOWN.contains(&new) => Misreads,
        _ => Unchecked,
    }
}
