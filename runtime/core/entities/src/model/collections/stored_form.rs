//! The stored keys and values of a collection.
//!
//! A key is the entity, the collection's name, a zero byte and the encoded key. A value is stored as a state is.

use std::panic::resume_unwind;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;
use synod_wire::scope::DecodeGuard;
use synod_wire::{ExaminedType, ProgramValue, Rewriter, with_unknown_fields};

use crate::model::entity::{EVENT_BYTES_MAX, EntityTurn, stored_record};
use crate::model::rebuild::read;
use crate::model::state_version::{Rebuilt, StateVersion, untagged};
use crate::model::stored_schema::declared::{CollectionDefinition, DeclaredKind, ReadRowFn, RowConversion};
use crate::model::turn_failure::{TurnRefusal, Unhandled};
use crate::model::turn_rows::RowFault;
use crate::naming::keys::decoding::decode_key;
use crate::naming::keys::encoding::{KeyOrder, encode_key_in};
use crate::naming::keys::parts::KeyError;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::RowSpace;

/// Maximum size of an encoded key.
pub(crate) const KEY_BYTES_MAX: usize = 1_024;
const EARLIER_VERSIONS_MAX: usize = 15;

/// Reads a stored value that has this version, and may have these removed fields.
type ReadVersion<V> = fn(&[u8], u8, &[&str]) -> Rebuilt<V>;
type DescribeVersion = fn() -> ExaminedType;

pub(super) struct StoredForm<V> {
    /// Its name in the program, which differs after a rename.
    pub(super) label: &'static str,
    pub(super) name: &'static str,
    version: u8,
    key_order: KeyOrder,
    /// From version 1 on.
    earlier: [Option<ReadVersion<V>>; EARLIER_VERSIONS_MAX],
    earlier_types: [Option<DescribeVersion>; EARLIER_VERSIONS_MAX],
    pub(super) conversion: Option<RowConversion>,
}

impl<V> Clone for StoredForm<V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for StoredForm<V> {}

impl<V: Serialize + DeserializeOwned> StoredForm<V> {
    pub(super) const fn new(name: &'static str) -> Self {
        assert!(
            is_name(name.as_bytes()),
            "a collection's name has 1 to 63 letters, digits, dots, hyphens and underscores"
        );
        Self {
            label: name,
            name,
            version: 1,
            key_order: KeyOrder::Checked,
            earlier: [None; EARLIER_VERSIONS_MAX],
            earlier_types: [None; EARLIER_VERSIONS_MAX],
            conversion: None,
        }
    }

    /// For a conversion. It cannot read earlier versions. Its keys may sort wrongly, because it may be the source of the next one.
    pub(super) fn for_writing(collection: &CollectionDefinition) -> Self {
        Self {
            version: collection.rows.len() as u8,
            key_order: KeyOrder::Unchecked,
            ..Self::new(collection.name)
        }
    }

    /// Call it before each access.
    pub(super) fn check_conversion(&self, turn: &EntityTurn) {
        if self.conversion.is_some() {
            require_conversion(turn, self.name);
        }
    }

    pub(super) const fn with_earlier<P: Serialize + DeserializeOwned + Into<V>>(mut self) -> Self {
        assert!(
            self.version as usize <= EARLIER_VERSIONS_MAX,
            "a collection has at most 15 earlier versions"
        );
        self.earlier[self.version as usize - 1] = Some(|stored, version, removed| {
            read::<P>(stored, version, removed).map(|(value, unknown)| (value.into(), unknown))
        });
        self.earlier_types[self.version as usize - 1] = Some(ExaminedType::of::<P> as DescribeVersion);
        self.version += 1;
        self
    }

    /// The types of its values, the oldest first.
    pub(super) fn types(&self) -> Vec<ExaminedType> {
        self.earlier_types
            .iter()
            .flatten()
            .map(|describe| describe())
            .chain([ExaminedType::of::<V>()])
            .collect()
    }

    /// Checks that both read back. If the turn has read the row, it keeps the fields that this version does not know.
    pub(super) fn row<K: Serialize + DeserializeOwned>(
        &self,
        turn: &mut EntityTurn,
        key: &K,
        value: &V,
        removed: &[&str],
    ) -> Result<SortedRow, RowFault> {
        let key = encode_key_in(self.key_order, key).and_then(|key| decode_key::<K>(&key).map(|_| key));
        let key = checked_key(self.name, key)?;
        if key.len() > KEY_BYTES_MAX {
            return Err(fault(self.name, Cause::TooLarge, "a key has more than 1,024 bytes"));
        }
        let _bound = DecodeGuard::enter(&mut turn.node, None);
        let (mut value, _) = stored_record(value)
            .map_err(|cause| fault(self.name, cause, "a value has more than 1 MiB, or does not read back"))?;
        let key = row_key(&turn.name, self.name, &key);
        if let Some(stored) = turn.rows.partly_read(&key) {
            value = merged((self.name, self.version), stored, &value, removed, Rewriter::of::<V>())?;
        }
        let version = StateVersion::<()> { number: self.version, previous: None };
        Ok((key, version.tagged(value)))
    }

    /// `removed` are the fields that this version drops on purpose.
    pub(super) fn value(
        &self,
        turn: &EntityTurn,
        (key, stored): &SortedRow,
        removed: &[&str],
    ) -> Result<V, RowFault> {
        let mut node = turn.node.clone();
        let _bound = DecodeGuard::enter(&mut node, None);
        let (value, unknown) =
            self.decoded(stored, removed).map_err(|reason| unreadable(self.name, &reason))?;
        if unknown.is_some() {
            turn.rows.note_unknown(key.clone(), stored.clone());
        }
        Ok(value)
    }

    /// Reads rows outside a handler, and refuses those that it would refuse.
    pub(super) fn reader<K: DeserializeOwned + 'static>(self) -> Arc<ReadRowFn>
    where
        V: 'static,
    {
        Arc::new(move |key: &[u8], value: &[u8], removed: &[&str]| {
            decode_key::<K>(key).map_err(|error| format!("a key cannot be read: {error}"))?;
            let (value, unknown) =
                self.decoded(value, removed).map_err(|reason| format!("a row cannot be read: {reason}"))?;
            Ok((Box::new(value) as Box<dyn ProgramValue>, unknown))
        })
    }

    fn decoded(&self, stored: &[u8], removed: &[&str]) -> Rebuilt<V> {
        let version = untagged(stored).0;
        match self.earlier.get(usize::from(version).wrapping_sub(1)) {
            Some(Some(convert)) => convert(stored, version, removed),
            Some(None) | None => read(stored, self.version, removed),
        }
    }
}

/// Fails the turn unless its host converts rows into this collection. It would overlook the earlier rows.
pub(super) fn require_conversion(turn: &EntityTurn, collection: &str) {
    if !DeclaredKind::find(&turn.settings, kind_of(&turn.name)).is_some_and(|it| it.converts_into(collection))
    {
        let reason =
            "its kind does not convert it: give it a new name, and list it in `collections(…)` of #[entity]";
        turn.rows.fail(fault(collection, TurnRefusal::Unreadable, reason));
    }
}

pub(crate) fn row_key(entity: &str, collection: &str, key: &[u8]) -> Bytes {
    RowSpace::Collections.key_of(entity, &[collection.as_bytes(), &[0], key])
}

/// The collection and the encoded key.
pub(crate) fn split_row_key(row: &[u8]) -> Option<(&str, &[u8])> {
    let mut parts = RowSpace::Collections.split(row)?.1.splitn(2, |byte| *byte == 0);
    Some((std::str::from_utf8(parts.next()?).ok()?, parts.next()?))
}

pub(super) fn checked_key(collection: &str, key: Result<Vec<u8>, KeyError>) -> Result<Vec<u8>, RowFault> {
    key.map_err(|error| fault(collection, Cause::Encode, &format!("a key cannot be stored: {error}")))
}

pub(super) fn unreadable(collection: &str, reason: &str) -> RowFault {
    fault(collection, TurnRefusal::Unreadable, &format!("a row cannot be read: {reason}"))
}

/// Fails the turn, and leaves its handler without a panic message. It returns only to a destructor that runs while the handler is being left.
pub(super) fn abandon(turn: &EntityTurn, fault: RowFault) {
    turn.rows.fail(fault);
    if !std::thread::panicking() {
        resume_unwind(Box::new("a collection was not read"));
    }
}

pub(super) fn fault(collection: &str, why: impl Into<Unhandled>, reason: &str) -> RowFault {
    (why.into(), Some(format!("the collection {collection:?}: {reason}")))
}

/// A new value with the unknown fields of the stored one.
fn merged(
    (collection, version): (&str, u8),
    stored: &[u8],
    new: &[u8],
    removed: &[&str],
    rewriter: Rewriter,
) -> Result<Bytes, RowFault> {
    let same_type = Some(untagged(stored)).filter(|(found, _)| *found == version);
    let merged = same_type.and_then(|(_, stored)| with_unknown_fields(stored, new, removed, rewriter));
    merged.filter(|it| it.len() <= EVENT_BYTES_MAX).map(Bytes::from).ok_or_else(|| {
        let reason = "a row would lose a field that this program does not know: run the version that wrote it, or list the field in Entity::REMOVED";
        fault(collection, TurnRefusal::Unreadable, reason)
    })
}

const fn is_name(mut name: &[u8]) -> bool {
    let has_length = matches!(name.len(), 1..=63);
    while let [b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'_', rest @ ..] = name {
        name = rest;
    }
    has_length && name.is_empty()
}
