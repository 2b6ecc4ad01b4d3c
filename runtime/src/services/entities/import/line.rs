//! Reads one line of an import with the program's types. The check of a file and the entity's host share it.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::{Bytes, BytesMut};
use serde_json::Value;

use crate::services::entities::collections::stored_form::{KEY_BYTES_MAX, row_key};
use crate::services::entities::entity::EVENT_BYTES_MAX;
use crate::services::entities::import::exact_value::{read_exactly, written_for};
use crate::services::entities::import::json_text::{literal_of, without_literals};
use crate::services::entities::import::postgres::iso_time;
use crate::services::entities::import::spelling::converted;
use crate::services::entities::keys::json::key_from_json;
use crate::services::entities::kinds::unique_definition::UniqueDefinition;
use crate::services::entities::name::{checked_name, kind_of};
use crate::services::entities::repetition::equivalence::is_same_value;
use crate::services::entities::settings::EntitySettings;
use crate::services::entities::state_version::{StateVersion, VersionTypes};
use crate::services::entities::stored_schema::declared::{CollectionDefinition, DeclaredKind};
use crate::wire::{ProgramValue, StoredJson, in_order_of, is_alike, widen_header};

/// No event number may be larger, so that counting on never overflows.
const EVENT_NUMBER_MAX: u64 = u64::MAX / 2;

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
        written_for(self.json, encoded)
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

pub(super) fn entity_of_line(line: &Value) -> Result<String, String> {
    let kind = line["kind"].as_str().ok_or("it needs the field \"kind\", with a text")?;
    match &line["id"] {
        Value::String(id) => checked_name(kind, id),
        Value::Number(id) if !id.is_f64() => checked_name(kind, &id.to_string()),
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

/// Leaves the value in `line` in the spelling that its type has read.
pub(super) fn read_line<'a>(
    settings: &'a EntitySettings,
    entity: &str,
    line: &mut Value,
) -> Result<(LineTarget<'a>, LineValue), String> {
    let (kind, is_row) = (declared_kind(settings, kind_of(entity))?, line.get("collection").is_some());
    let fields: &[&str] =
        if is_row { &["kind", "id", "collection", "key", "value"] } else { &["kind", "id", "state"] };
    if let Some(missing) = fields.iter().find(|name| line.get(**name).is_none()) {
        return Err(format!("it needs the field {missing:?}"));
    }
    let optional: &[&str] = if is_row { &["omitted"] } else { &["event_number", "omitted", "shares"] };
    let is_known = |name: &str| fields.contains(&name) || optional.contains(&name);
    if let Some(other) = line.as_object().and_then(|it| it.keys().find(|name| !is_known(name))) {
        return Err(format!("it has the unknown field {other:?}"));
    }
    if line.get("event_number").is_some() && event_number(line).is_none() {
        return Err(format!("event_number: write an integer from 0 to {EVENT_NUMBER_MAX}"));
    }
    let read = || if is_row { read_row(settings, kind, entity, line) } else { read_state(kind, line) };
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err("the code of its type panicked".to_owned()))
}

pub(super) fn event_number(line: &Value) -> Option<u64> {
    line["event_number"].as_u64().filter(|it| *it <= EVENT_NUMBER_MAX)
}

fn read_state<'a>(kind: &'a DeclaredKind, line: &mut Value) -> Result<(LineTarget<'a>, LineValue), String> {
    let (version, types) = kind.present_version();
    let encoded = read_exactly(types.json, "state", &mut line["state"], types.removed)?;
    Ok((LineTarget::State(types), LineValue::new("state", types.json, encoded, version)?))
}

fn read_row<'a>(
    settings: &EntitySettings,
    kind: &'a DeclaredKind,
    entity: &str,
    line: &mut Value,
) -> Result<(LineTarget<'a>, LineValue), String> {
    let name = line["collection"].as_str().unwrap_or_default().to_owned();
    let conversions = DeclaredKind::conversions_of(settings, kind_of(entity));
    if let Some(step) = conversions.iter().find(|it| it.source.name == name) {
        return Err(format!(
            "the collection {name:?} is now {:?}: export with this program",
            step.target.name
        ));
    }
    let read = |collection: &'a CollectionDefinition| -> Result<(LineTarget<'a>, LineValue, Value), String> {
        let (key, mut given) = (key_of_line(collection, entity, line)?, line["value"].clone());
        let encoded = read_exactly(collection.json, "value", &mut given, kind.removed_names())?;
        let value = LineValue::new("value", collection.json, encoded, collection.rows.len())?;
        Ok((LineTarget::Row(collection, key), value, given))
    };
    // Several constants may share a name, each for some of the rows. One that needs no other spelling has precedence.
    let mut found = Vec::from_iter(kind.definitions_of(&name).map(read));
    if let Some(at) = found.iter().position(|it| it.as_ref().is_ok_and(|it| it.2 == line["value"])) {
        found.swap(0, at);
    }
    let found = found.into_iter().reduce(Result::or);
    let (target, value, given) =
        found.unwrap_or_else(|| Err(format!("its kind declares no collection {name:?}")))?;
    line["value"] = given;
    Ok((target, value))
}

/// The whole key of its row.
pub(super) fn key_of_line(
    collection: &CollectionDefinition,
    entity: &str,
    line: &Value,
) -> Result<Bytes, String> {
    let read = |key: &Value| key_from_json(key).and_then(|key| (collection.normal_key)(&key));
    // A key of any type can be given as a text, which keeps its digits.
    let given = converted(&line["key"], |it| literal_of(it).map(Value::from));
    let given = given.as_ref().unwrap_or(&line["key"]);
    let key = read(given)
        .or_else(|error| converted(given, iso_time).and_then(|it| read(&it).ok()).ok_or(error))
        .or_else(|error| read(&without_literals(&line["key"])).or(Err(error)))
        .map_err(|error| format!("key: {error}"))?;
    if key.len() > KEY_BYTES_MAX {
        return Err("key: it has more than 1,024 bytes".to_owned());
    }
    Ok(row_key(entity, collection.name, &key))
}
