//! Finds the changes between two schemas of one kind or state machine. It does no I/O.
//!
//! State machines have the rules of kinds, and one more: outside their state, fields are encoded by position.

use crate::fingerprint::schema_node::{FieldPresence, SchemaNode, UNCHECKED};
use crate::schema_changes::change::{Difference, LackingField, NewField, Readability, SchemaChange};
use crate::schema_changes::difference::DifferenceClass;
use crate::schema_changes::key_comparison::compare_keys;
use crate::schema_changes::kind_facts::KindFacts;
use crate::schema_changes::role::{OPEN_KIND, Owner, Place, Role};

/// Each schema comes after the trees that have its facts. Those of the stored one also have the kind's other schemas.
pub(super) fn changes_between(
    (known, stored): (&[SchemaNode], &SchemaNode),
    (program, own): (&[SchemaNode], &SchemaNode),
) -> Vec<Difference> {
    let (stored_facts, own_facts) = (KindFacts::find(known, stored), KindFacts::find(program, own));
    let versions = known.iter().filter(|it| it.name == own.name).chain([stored, own]);
    let mut comparison = SchemaComparison {
        owner: Owner::of(own),
        removed: own.part("removed"),
        ever_removed: versions.filter_map(|it| it.part("removed")).collect(),
        stored_facts: &stored_facts,
        own_facts: &own_facts,
        is_roll_back: known.contains(own),
        found: Vec::new(),
    };
    comparison.members(&Position::ROOT, stored, own);
    comparison.facts(own);
    comparison.found
}

struct SchemaComparison<'a> {
    owner: Owner,
    /// Its parts are the names in the program's `REMOVED`.
    removed: Option<&'a SchemaNode>,
    /// The `REMOVED` of each schema that the kind has had.
    ever_removed: Vec<&'a SchemaNode>,
    stored_facts: &'a KindFacts,
    own_facts: &'a KindFacts,
    is_roll_back: bool,
    found: Vec<Difference>,
}

/// A part of a schema, and what surrounds it.
#[derive(Clone)]
struct Position<'a> {
    /// It begins inside the kind or the state machine.
    path: String,
    place: Place,
    /// Inside an event, the state to which it is applied.
    state_of_event: Option<&'a SchemaNode>,
    /// A row that is converted cannot keep the fields that its type lacks.
    is_converted: bool,
    /// A host cannot tell an edited element of a list or tuple from a new one, so it cannot keep its unknown fields.
    is_in_list: bool,
}

impl<'a> Position<'a> {
    const ROOT: Self = Self {
        path: String::new(),
        place: Place::Entity,
        state_of_event: None,
        is_converted: false,
        is_in_list: false,
    };

    /// Whether its fields are the parameters of a method.
    fn is_whole_message(&self) -> bool {
        self.place == Place::Message && !self.path.contains('/')
    }

    fn child(&self, name: &str) -> Self {
        let path = if self.path.is_empty() { name.to_owned() } else { format!("{}/{name}", self.path) };
        Self { path, ..*self }
    }

    /// The position of a part of `own`, which is a kind, a collection or a state machine.
    fn member(&self, own: &'a SchemaNode, part: &SchemaNode) -> Self {
        let role = Role::of(&part.name);
        let mut member = Self { place: role.place(), ..self.child(&part.name) };
        match role {
            Role::Event(version) => member.state_of_event = own.part(&format!("state{version}")),
            Role::Collection(name) => {
                member.is_converted = own.parts.iter().flat_map(sources_of).any(|it| it == name)
            }
            Role::Row => member.is_converted |= has_later_row(own, part),
            _ => {}
        }
        member
    }
}

impl<'a> SchemaComparison<'a> {
    fn add(&mut self, at: &Position<'_>, change: SchemaChange) {
        let difference = Difference { path: at.path.clone(), place: at.place, change };
        if !self.found.contains(&difference) {
            self.found.push(difference);
        }
    }

    fn facts(&mut self, schema: &SchemaNode) {
        let (stored, own) = (self.stored_facts, self.own_facts);
        self.found.extend(own.changes(stored, schema).into_iter().map(|(it, _)| it));
        for new in &own.answers {
            if let Some(old) = stored.answers.iter().find(|old| old.name == new.name && *old != new) {
                self.value(&Position { place: Place::Answer, ..Position::ROOT.child(&new.name) }, old, new);
            }
        }
    }

    /// The parts of a kind, a collection or a state machine.
    fn members(&mut self, outer: &Position<'a>, stored: &SchemaNode, own: &'a SchemaNode) {
        for part in own.parts.iter().chain(lacking(stored, own)) {
            let at = &outer.member(own, part);
            match (Role::of(&part.name), stored.part(&part.name), own.part(&part.name)) {
                (Role::Removed | Role::Source(_), ..) => {}
                (_, None, _) | (_, _, None) if self.owner == Owner::Machine => {
                    self.add(outer, SchemaChange::OtherTrait)
                }
                // Hosts compute indexes and unique values from the states, so no change of them misreads.
                (Role::Index | Role::Unique(_), old, new) if old == new => {}
                (Role::Index, None, _) => self.add(at, SchemaChange::NewIndex),
                (Role::Index, _, None) => self.add(at, SchemaChange::RemovedIndex),
                (Role::Index, ..) => self.add(at, SchemaChange::ChangedIndex),
                (Role::Unique(_), None, _) => self.add(at, SchemaChange::NewUnique),
                (Role::Unique(_), _, None) => self.add(at, SchemaChange::RemovedUnique),
                (Role::Unique(_), ..) => self.add(at, SchemaChange::ChangedUnique),
                (Role::Message, None, _) => self.add(at, SchemaChange::NewMessage),
                (Role::Message, _, None) => self.add(at, SchemaChange::LackingMessage),
                (Role::Collection(_), None, _) => self.add(at, new_collection(stored, part)),
                (Role::Collection(name), _, None) => self.add(at, self.lacking_collection(name, part, own)),
                (Role::Collection(_), Some(old), Some(new))
                    if keeps_apart(stored, old, new) || keeps_apart(own, new, old) =>
                {
                    self.add(at, SchemaChange::PartlyConverted);
                }
                (Role::Collection(_), Some(old), Some(new)) => self.members(at, old, new),
                (Role::Key, Some(old), Some(new)) => {
                    if let Some((class, text)) = compare_keys(old, new) {
                        self.add(at, SchemaChange::Key { class, text });
                    }
                }
                (_, None, _) => self.add(at, SchemaChange::NewPart),
                (_, _, None) => self.add(at, SchemaChange::LackingPart),
                (_, Some(old), Some(new)) => self.value(at, old, new),
            }
        }
    }

    fn lacking_collection(&self, name: &str, collection: &SchemaNode, kind: &SchemaNode) -> SchemaChange {
        match (has_source(kind, collection), self.is_removed(name)) {
            (true, true) => SchemaChange::RemovedTarget,
            (true, false) => SchemaChange::LackingTarget,
            (false, true) => SchemaChange::RemovedCollection,
            (false, false) => SchemaChange::LackingCollection { name: name.to_owned() },
        }
    }

    fn value(&mut self, at: &Position<'_>, stored: &SchemaNode, own: &SchemaNode) {
        let retyped =
            |reading| SchemaChange::Retyped { old: stored.form.clone(), new: own.form.clone(), reading };
        match ((stored.base(), &stored.parts[..]), (own.base(), &own.parts[..])) {
            // The field of a `#[caller]` never changes.
            _ if own.name == "@caller" => {}
            ((UNCHECKED, _), _) | (_, (UNCHECKED, _)) => self.add(at, SchemaChange::Untraceable),
            (("struct", _), ("struct", _)) | (("tuple", _), ("tuple", _))
                if matches!(at.place, Place::Command | Place::Call) =>
            {
                self.fields_by_position(at, stored, own);
            }
            _ if stored.form != own.form && (stored.is_custom() || own.is_custom()) => {
                self.add(at, retyped(Readability::Unknown));
            }
            (("f32", _), ("f64", _)) => self.add(at, SchemaChange::WiderFloat),
            (("struct", _), ("struct", _)) => self.fields(at, stored, own),
            (("enum", _), ("enum", _)) => self.variants(at, stored, own),
            ((_, old), (_, new)) if stored.form == own.form && old.len() == new.len() => {
                let is_in_list = at.is_in_list || matches!(own.base(), "list" | "tuple");
                for (old, new) in old.iter().zip(new) {
                    self.value(&Position { is_in_list, ..at.child(&new.name) }, old, new);
                }
            }
            (_, ("option", [content])) => {
                self.add(at, retyped(Readability::All));
                self.value(at, stored, content);
            }
            (("option", [content]), _) => {
                self.add(at, retyped(Readability::Some));
                self.value(at, content, own);
            }
            _ => self.add(at, retyped(reading_of_new_form(stored, own))),
        }
    }

    fn fields_by_position(&mut self, outer: &Position<'_>, stored: &SchemaNode, own: &SchemaNode) {
        let mut pairs = stored.parts.iter().zip(&own.parts);
        let are_in_place = pairs.all(|(old, new)| old.name.split('|').any(|it| new.has_name(it)));
        let [old, new] =
            [stored, own].map(|node| Vec::from_iter(node.parts.iter().map(|it| it.name.as_str())).join(", "));
        if !are_in_place {
            self.add(outer, SchemaChange::MovedFields { old, new });
        } else if stored.parts.len() != own.parts.len() {
            self.add(outer, SchemaChange::OtherFieldCount { old, new });
        }
        for new in &own.parts {
            if let Some(old) = stored.part(&new.name) {
                self.named(&outer.child(&new.name), old, new);
            }
        }
    }

    fn variants(&mut self, outer: &Position<'_>, stored: &SchemaNode, own: &SchemaNode) {
        for part in own.parts.iter().chain(lacking(stored, own)) {
            let at = &outer.child(&part.name);
            match (stored.part(&part.name), own.part(&part.name)) {
                (Some(old), Some(new)) => self.named(at, old, new),
                (None, _) => self.add(at, SchemaChange::NewPart),
                (_, None) => self.add(at, SchemaChange::LackingPart),
            }
        }
    }

    fn fields(&mut self, outer: &Position<'_>, stored: &SchemaNode, own: &SchemaNode) {
        for part in own.parts.iter().chain(lacking(stored, own)) {
            let at = &outer.child(&part.name);
            match (stored.part(&part.name), own.part(&part.name)) {
                (Some(old), Some(new)) => self.named(at, old, new),
                (None, _) => self.new_field(outer, part, stored, own),
                _ if is_exact(own) => self.add(at, SchemaChange::LackingField(LackingField::Denied)),
                _ if at.is_converted && !self.is_removed(&part.name) => {
                    self.add(at, SchemaChange::LackingField(LackingField::InConvertedRow));
                }
                _ => self.lacking_field(outer, part, own),
            }
        }
    }

    fn lacking_field(&mut self, outer: &Position<'_>, field: &SchemaNode, own: &SchemaNode) {
        let at = &outer.child(&field.name);
        let is_listed = self.is_removed(&field.name);
        let is_harmless = self.is_roll_back || matches!(at.place, Place::Message | Place::Answer);
        if field.presence != FieldPresence::Default {
            self.add(at, SchemaChange::LackingField(LackingField::WithoutDefault));
        }
        let lacking = match self.mistaken_for(self.stored_facts, outer, field, own) {
            Some(other) if !is_listed => LackingField::BesideLeftOut { other },
            _ if !is_listed && !is_harmless => LackingField::Unlisted,
            _ if !is_listed && !self.is_roll_back && outer.is_whole_message() => {
                LackingField::UnlistedParameter
            }
            _ if field.presence != FieldPresence::Default => return,
            _ if is_listed => LackingField::Listed,
            _ if at.place == Place::Entity => LackingField::Kept,
            _ => LackingField::Ignored,
        };
        self.add(at, SchemaChange::LackingField(lacking));
    }

    /// A field or variant that both have.
    fn named(&mut self, at: &Position<'_>, stored: &SchemaNode, own: &SchemaNode) {
        if stored.name.split('|').any(|name| !own.has_name(name)) {
            self.add(at, SchemaChange::LackingAlias { names: stored.name.clone() });
        } else if own.name.split('|').any(|name| !stored.has_name(name)) {
            self.add(at, SchemaChange::NewAlias);
        }
        if stored.presence == FieldPresence::Default && own.presence != FieldPresence::Default {
            self.add(at, SchemaChange::LostDefault);
        }
        self.value(at, stored, own);
    }

    fn new_field(&mut self, outer: &Position<'_>, field: &SchemaNode, stored: &SchemaNode, own: &SchemaNode) {
        let at = &outer.child(&field.name);
        let mut is_suspect = false;
        for old in lacking(stored, own) {
            if try_reading(old, field).iter().all(SchemaChange::decodes) && !self.is_removed(&old.name) {
                return self.add(at, SchemaChange::NewField(NewField::Renamed { stored: old.name.clone() }));
            }
            // After a roll-back, the earlier program may make that mistake in the other direction.
            is_suspect |= may_read(old, field) || may_read(field, old);
        }
        let change = match field.presence {
            FieldPresence::Required => SchemaChange::NewField(NewField::WithoutDefault),
            FieldPresence::Unknown => SchemaChange::NewField(NewField::WithUnknownDefault),
            FieldPresence::Default if is_suspect => SchemaChange::NewField(NewField::MaybeRenamed),
            FieldPresence::Default if is_exact(stored) => SchemaChange::NewPart,
            FieldPresence::Default => return self.new_field_with_default(outer, field, stored),
        };
        self.add(at, change);
    }

    fn new_field_with_default(&mut self, outer: &Position<'_>, field: &SchemaNode, stored: &SchemaNode) {
        let at = &outer.child(&field.name);
        let mut other = self.mistaken_for(self.own_facts, outer, field, stored);
        // The earlier program keeps the new field in a row that it writes.
        if other.is_none() && at.place == Place::Row {
            other = self.mistaken_for(self.stored_facts, outer, field, stored);
        }
        let mut findings = Vec::from_iter(other.map(|other| NewField::BesideLeftOut { other }));
        findings.extend(self.risk_of_new(at, field));
        if findings.is_empty() {
            findings.push(NewField::WithDefault);
        }
        for finding in findings {
            self.add(at, SchemaChange::NewField(finding));
        }
    }

    /// How a new field can lose its value although it has a default.
    fn risk_of_new(&self, at: &Position<'_>, field: &SchemaNode) -> Option<NewField> {
        match at.place {
            Place::Answer | Place::Command | Place::Call => None,
            Place::Message => Some(NewField::InMessage),
            _ if self.ever_removed.iter().any(|names| names.part(&field.name).is_some()) => {
                Some(NewField::ReusedName)
            }
            _ if at.state_of_event.is_some_and(|it| has_field(it, &field.name)) => {
                Some(NewField::InStateAndEvent)
            }
            Place::Row if at.is_in_list => Some(NewField::InListOfRow),
            Place::Entity | Place::Row => self.own_facts.risk_of_new(&at.path),
        }
    }

    /// A field of the struct `reader` that the writer may leave out. A host then takes `unknown` for its other name, and refuses the value.
    fn mistaken_for(
        &self,
        writer: &KindFacts,
        outer: &Position<'_>,
        unknown: &SchemaNode,
        reader: &SchemaNode,
    ) -> Option<String> {
        // The replica of a state machine suspects no renames.
        if self.owner == Owner::Machine {
            return None;
        }
        let mut left_out = reader.parts.iter().filter(|it| writer.may_leave_out(&outer.child(&it.name).path));
        let taker = left_out.find(|field| may_read(unknown, field))?;
        Some(taker.name.clone())
    }

    fn is_removed(&self, name: &str) -> bool {
        self.removed.is_some_and(|names| names.part(name).is_some())
    }
}

fn new_collection(stored_kind: &SchemaNode, collection: &SchemaNode) -> SchemaChange {
    if sources_of(collection).next().is_some() {
        SchemaChange::ConvertedCollection
    } else if stored_kind.form == OPEN_KIND {
        SchemaChange::DeclaredCollection
    } else {
        SchemaChange::NewPart
    }
}

/// Whether one field's type may decode a value of another.
fn may_read(written: &SchemaNode, reader: &SchemaNode) -> bool {
    try_reading(written, reader).iter().all(|it| it.class() != DifferenceClass::Misreads)
}

/// The changes from the type of one field to that of another.
fn try_reading(written: &SchemaNode, reader: &SchemaNode) -> Vec<SchemaChange> {
    let no_facts = KindFacts::default();
    let mut trial = SchemaComparison {
        owner: Owner::Kind,
        removed: None,
        ever_removed: Vec::new(),
        stored_facts: &no_facts,
        own_facts: &no_facts,
        is_roll_back: false,
        found: Vec::new(),
    };
    trial.value(&Position::ROOT, written, reader);
    trial.found.into_iter().map(|it| it.change).collect()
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
    collection.parts.iter().filter_map(|part| match Role::of(&part.name) {
        Role::Source(name) => Some(name),
        _ => None,
    })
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
    collection
        .parts
        .iter()
        .rfind(|it| Role::of(&it.name) == Role::Row)
        .is_some_and(|last| last.name != row.name)
}

/// Follows the decoder, which also reads a struct from a list, a variant from its number, and a map's numeric key from a text.
fn reading_of_new_form(stored: &SchemaNode, own: &SchemaNode) -> Readability {
    const KNOWN: [&str; 12] =
        ["bool", "integer", "f32", "f64", "char", "text", "empty", "struct", "enum", "list", "tuple", "map"];
    let [old, new] = [stored, own].map(|node| if node.integer().is_some() { "integer" } else { node.base() });
    let has_empty_variant = |node: &SchemaNode| node.parts.iter().any(|variant| variant.form == "empty");
    match (old, new) {
        ("integer", "integer") if own.is_narrower_than(stored) => Readability::Some,
        // A number of 128 bits is stored as bytes.
        _ if stored.form.ends_with("128") => Readability::Unknown,
        ("integer", "integer" | "f64") | ("char", "text") => Readability::All,
        ("text", "char") => Readability::Some,
        ("text", "integer" | "bool") if own.name == "key" => Readability::Unknown,
        ("integer" | "text" | "char", "enum") if has_empty_variant(own) => Readability::Unknown,
        ("enum", "text") if has_empty_variant(stored) => Readability::Unknown,
        ("tuple", "tuple") if own.parts.len() < stored.parts.len() => Readability::Wrong,
        ("integer" | "f64", "f32")
        | ("list" | "tuple", "list" | "tuple" | "struct")
        | ("struct" | "enum", "map")
        | ("map", "struct" | "enum") => Readability::Unknown,
        _ if KNOWN.contains(&old) && KNOWN.contains(&new) => Readability::Wrong,
        _ => Readability::Unknown,
    }
}
