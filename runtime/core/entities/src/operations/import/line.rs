//! Reads one line of an import with the program's types. The check of a file and the entity's host share it.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::{Bytes, BytesMut};
use serde_json::Value;
use synod_actors::entity_name::{checked_name, kind_of};
use synod_wire::{Input, ProgramValue, StoredJson, in_order_of, is_alike, iso_time, widen_header};

use crate::model::collections::stored_form::{KEY_BYTES_MAX, row_key};
use crate::model::entity::EVENT_BYTES_MAX;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::repetition::equivalence::is_same_value;
use crate::model::settings::EntitySettings;
use crate::model::state_version::{StateVersion, VersionTypes};
use crate::model::stored_schema::declared::{CollectionDefinition, DeclaredKind};
use crate::naming::keys::json::key_from_json;

/// No event number may be larger, so that counting on never overflows.
const EVENT_NUMBER_MAX: u64 = u64::MAX / 2;

/// Gives another text for a part of a key, if it has one.
type KeySpelling = fn(&Input<'_>) -> Option<String>;

/// Where the value of a line goes.
pub(super) enum LineTarget<'a> {
    State(&'a VersionTypes),
    /// With its whole key.
    Row(&'a CollectionDefinition, Bytes),
}

pub(super) struct LineValue {
    /// As it reads back from `encoded`.
    pub(super) typed: Box<dyn ProgramValue>,
    pub(super) encoded: Bytes,
    version: u8,
    json: StoredJson,
}

impl LineValue {
    pub(super) fn stored(&self) -> Bytes {
        let mut bytes = BytesMut::from(&self.encoded[..]);
        widen_header(&mut bytes);
        StateVersion::<()> { number: self.version, previous: None }.tagged(bytes.freeze())
    }

    /// Whether the type has written `encoded` for the same value. Fingerprints alone take `None` for an empty list.
    pub(super) fn equals(&self, encoded: &[u8]) -> bool {
        is_alike(&self.encoded, encoded) && is_same_value(&self.encoded, encoded, self.json.rewriter)
    }

    /// The JSON of the same type's `encoded`, or null.
    pub(super) fn json_of(&self, encoded: &[u8]) -> Value {
        self.json.decoded(encoded).and_then(|it| StoredJson::write(&*it)).unwrap_or_default().0
    }

    /// JSON has sorted its maps, but a type such as `IndexMap` keeps an order.
    pub(super) fn ordered_like(self, present: &[u8]) -> Result<Self, String> {
        Self::new("value", self.json, in_order_of(&self.encoded, present), self.version.into())
    }

    fn new(name: &str, json: StoredJson, encoded: Bytes, version: usize) -> Result<Self, String> {
        if encoded.len() > EVENT_BYTES_MAX {
            return Err(format!("{name}: it takes {} bytes, and the maximum is 1 MiB", encoded.len()));
        }
        let typed = json.decoded(&encoded).ok_or_else(|| format!("{name}: it does not read back"))?;
        Ok(Self { typed, encoded, version: version as u8, json })
    }
}

pub(super) fn entity_of_line(line: &Input<'_>) -> Result<String, String> {
    let kind = line["kind"].as_str().ok_or("it needs the field \"kind\", with a text")?;
    match &line["id"] {
        Input::Text(id) => checked_name(kind, id),
        id if Input::integer(&id.to_json()).is_some() => checked_name(kind, &id.to_json()),
        _ => Err("it needs the field \"id\", with a text or an integer".to_owned()),
    }
}

pub(super) fn declared_kind<'a>(
    settings: &'a EntitySettings,
    kind: &str,
) -> Result<&'a DeclaredKind, String> {
    if UniqueDefinition::all(settings).iter().any(|it| it.name == kind && it.method.is_some()) {
        return Err(format!("the claims of {kind:?} follow from the states of their owners: leave them out"));
    }
    DeclaredKind::find(settings, kind)
        .ok_or_else(|| format!("this program has no kind {kind:?}, but {}", DeclaredKind::names(settings)))
}

/// Leaves the value in `line` in the forms that its type has read.
pub(super) fn read_line<'a>(
    settings: &'a EntitySettings,
    entity: &str,
    line: &mut Input<'_>,
) -> Result<(LineTarget<'a>, LineValue), String> {
    let (kind, is_row) = (declared_kind(settings, kind_of(entity))?, line.get("collection").is_some());
    let fields: &[&str] =
        if is_row { &["kind", "id", "collection", "key", "value"] } else { &["kind", "id", "state"] };
    if let Some(missing) = fields.iter().find(|name| line.get(name).is_none()) {
        return Err(format!("it needs the field {missing:?}"));
    }
    let optional: &[&str] = if is_row { &["omitted"] } else { &["event_number", "omitted", "shares"] };
    let is_known = |name: &str| fields.contains(&name) || optional.contains(&name);
    if let Some((other, _)) = line.fields().iter().find(|it| !is_known(&it.0)) {
        return Err(format!("it has the unknown field {other:?}"));
    }
    if line.get("event_number").is_some() && event_number(line).is_none() {
        return Err(format!("event_number: write an integer from 0 to {EVENT_NUMBER_MAX}"));
    }
    let read = || if is_row { read_row(settings, kind, entity, line) } else { read_state(kind, line) };
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err("the code of its type panicked".to_owned()))
}

pub(super) fn event_number(line: &Input<'_>) -> Option<u64> {
    line.get("event_number")?.to_json().parse::<u64>().ok().filter(|it| *it <= EVENT_NUMBER_MAX)
}

fn read_state<'a>(
    kind: &'a DeclaredKind,
    line: &mut Input<'_>,
) -> Result<(LineTarget<'a>, LineValue), String> {
    let (version, types) = kind.present_version();
    let encoded = types.json.read("state", line.get_mut("state").ok_or("it has no state")?, types.removed)?;
    Ok((LineTarget::State(types), LineValue::new("state", types.json, encoded, version)?))
}

fn read_row<'a>(
    settings: &EntitySettings,
    kind: &'a DeclaredKind,
    entity: &str,
    line: &mut Input<'_>,
) -> Result<(LineTarget<'a>, LineValue), String> {
    let name = line["collection"].as_str().unwrap_or_default().to_owned();
    let conversions = DeclaredKind::conversions_of(settings, kind_of(entity));
    if let Some(step) = conversions.iter().find(|it| it.source.name == name) {
        return Err(format!(
            "the collection {name:?} is now {:?}: export with this program",
            step.target.name
        ));
    }
    let read = |collection: &'a CollectionDefinition, line: &mut Input<'_>| -> Result<_, String> {
        let key = key_of_line(collection, entity, line)?;
        let given = line.get_mut("value").ok_or("it has no value")?;
        let encoded = collection.json.read("value", given, kind.removed_names())?;
        let value = LineValue::new("value", collection.json, encoded, collection.rows.len())?;
        Ok((LineTarget::Row(collection, key), value))
    };
    let definitions = Vec::from_iter(kind.definitions_of(&name));
    if let [only] = definitions[..] {
        return read(only, line);
    }
    // Several constants may share a name, each for some of the rows. One that takes JSON as it stands has precedence.
    let mut found = Vec::new();
    for collection in definitions {
        let mut copy = line.clone();
        found.push(read(collection, &mut copy).map(|row| (row, copy)));
    }
    let json = (!line["value"].has_cells()).then(|| line.to_json());
    if let Some(at) = found.iter().position(|it| it.as_ref().is_ok_and(|it| Some(it.1.to_json()) == json)) {
        found.swap(0, at);
    }
    let found = found.into_iter().reduce(Result::or);
    let (row, copy) = found.unwrap_or_else(|| Err(format!("its kind declares no collection {name:?}")))?;
    *line = copy;
    Ok(row)
}

/// The whole key of its row.
pub(super) fn key_of_line(
    collection: &CollectionDefinition,
    entity: &str,
    line: &Input<'_>,
) -> Result<Bytes, String> {
    let read = |respell: KeySpelling| {
        key_from_json(&key_json(&line["key"], respell)).and_then(|key| (collection.normal_key)(&key))
    };
    // A key of any type can be given as a text, which keeps its digits.
    let key = read(changed_digits)
        .or_else(|error| read(|it| iso_time(it.as_str()?)).or(Err(error)))
        .map_err(|error| format!("key: {error}"))?;
    if key.len() > KEY_BYTES_MAX {
        return Err("key: it has more than 1,024 bytes".to_owned());
    }
    Ok(row_key(entity, collection.name, &key))
}

/// The digits of a number that a float would write otherwise.
fn changed_digits(part: &Input<'_>) -> Option<String> {
    let Input::Digits(digits) = part else { return None };
    let rounded = part.to_value().to_string();
    (*digits != rounded).then(|| digits.to_string())
}

fn key_json(key: &Input<'_>, respell: KeySpelling) -> Value {
    match key {
        Input::List(parts) => parts.iter().map(|it| key_json(it, respell)).collect(),
        part => respell(part).map_or_else(|| part.to_value(), Value::String),
    }
}
