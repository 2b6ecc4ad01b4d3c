//! Reads one line of an import with the program's types. The check of a file and the entity's host share it.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::{Bytes, BytesMut};
use serde_json::Value;

use crate::services::entities::collections::stored_form::{KEY_BYTES_MAX, row_key};
use crate::services::entities::entity::EVENT_BYTES_MAX;
use crate::services::entities::keys::encoding::KeyOrder;
use crate::services::entities::keys::json::key_from_json;
use crate::services::entities::kinds::unique_definition::UniqueDefinition;
use crate::services::entities::name::{checked_name, kind_of};
use crate::services::entities::repetition::equivalence::is_same_value;
use crate::services::entities::settings::EntitySettings;
use crate::services::entities::state_version::{StateVersion, VersionTypes};
use crate::services::entities::stored_schema::declared::{CollectionDefinition, DeclaredKind};
use crate::services::entities::strict::is_strict;
use crate::wire::{ProgramValue, StoredJson, in_order_of, is_alike, widen_header};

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

pub(super) fn parse_line(text: &str) -> Result<Value, String> {
    serde_json::from_str(text)
        .map_err(|error| format!("it is no JSON: {error}").replace(" at line 1 column", " at column"))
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
    DeclaredKind::find(settings, kind).ok_or_else(|| format!("this program has no kind {kind:?}"))
}

pub(super) fn read_line<'a>(
    settings: &'a EntitySettings,
    entity: &str,
    line: &Value,
) -> Result<(LineTarget<'a>, LineValue), String> {
    let (kind, is_row) = (declared_kind(settings, kind_of(entity))?, line.get("collection").is_some());
    let fields: &[&str] =
        if is_row { &["kind", "id", "collection", "key", "value"] } else { &["kind", "id", "state"] };
    if let Some(missing) = fields.iter().find(|name| line.get(**name).is_none()) {
        return Err(format!("it needs the field {missing:?}"));
    }
    if let Some(other) =
        line.as_object().and_then(|it| it.keys().find(|name| !fields.contains(&name.as_str())))
    {
        return Err(format!("it has the unknown field {other:?}"));
    }
    let read = || if is_row { read_row(settings, kind, entity, line) } else { read_state(kind, line) };
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err("the code of its type panicked".to_owned()))
}

fn read_state<'a>(kind: &'a DeclaredKind, line: &Value) -> Result<(LineTarget<'a>, LineValue), String> {
    let (version, types) = kind.present_version();
    let encoded = types.json.read("state", &line["state"], types.removed)?;
    Ok((LineTarget::State(types), LineValue::new("state", types.json, encoded, version)?))
}

fn read_row<'a>(
    settings: &EntitySettings,
    kind: &'a DeclaredKind,
    entity: &str,
    line: &Value,
) -> Result<(LineTarget<'a>, LineValue), String> {
    let name = line["collection"].as_str().unwrap_or_default();
    let conversions = DeclaredKind::conversions_of(settings, kind_of(entity));
    if let Some(step) = conversions.iter().find(|it| it.source.name == name) {
        return Err(format!(
            "the collection {name:?} is now {:?}: export with this program",
            step.target.name
        ));
    }
    let read = |collection: &'a CollectionDefinition| -> Result<(LineTarget<'a>, LineValue), String> {
        let key = key_of_line(settings, collection, entity, line)?;
        let encoded = collection.json.read("value", &line["value"], kind.removed_names())?;
        let value = LineValue::new("value", collection.json, encoded, collection.rows.len())?;
        Ok((LineTarget::Row(collection, key), value))
    };
    // Several constants may share a name, each for some of the rows.
    let found = kind.definitions_of(name).map(read).reduce(Result::or);
    found.unwrap_or_else(|| Err(format!("its kind declares no collection {name:?}")))
}

/// The whole key of its row.
pub(super) fn key_of_line(
    settings: &EntitySettings,
    collection: &CollectionDefinition,
    entity: &str,
    line: &Value,
) -> Result<Bytes, String> {
    let order = if is_strict(settings, entity) { KeyOrder::Checked } else { KeyOrder::Unchecked };
    let key = key_from_json(&line["key"]).and_then(|key| (collection.normal_key)(&key, order));
    let key = key.map_err(|error| format!("key: {error}"))?;
    if key.len() > KEY_BYTES_MAX {
        return Err("key: it has more than 1,024 bytes".to_owned());
    }
    Ok(row_key(entity, collection.name, &key))
}
