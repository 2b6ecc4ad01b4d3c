//! Converts the rows of a backup without storing them, and finds two rows of an entity that get one key.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use synod_actors::entity_name::kind_of;

use crate::model::collections::conversion::{SAME_KEY, converted_row};
use crate::model::collections::stored_form::row_key;
use crate::model::entity::EntityTurn;
use crate::model::kinds::registry::Kinds;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::operations::backup::walk::BackupRow;

/// Maximum number of kept keys. An entity's further keys are compared only with these.
const KEYS_MAX: usize = 4_000_000;

/// The keys of the latest entity. A backup has an entity's rows side by side.
#[derive(Default)]
pub(super) struct TrialConversion {
    entity: String,
    key_hashes: BTreeSet<u64>,
}

impl TrialConversion {
    /// Runs the conversions that a row awaits.
    pub(super) fn convert(&mut self, kinds: &Kinds, row: BackupRow<'_>) -> Result<(), String> {
        let BackupRow { entity, mut collection, key, value } = row;
        let steps = DeclaredKind::conversions_of(&kinds.settings, kind_of(entity));
        if steps.is_empty() {
            return Ok(());
        }
        if self.entity != entity {
            *self = Self { entity: entity.to_owned(), key_hashes: BTreeSet::new() };
        }
        let mut row = (row_key(entity, collection, key), Bytes::copy_from_slice(value));
        // The entity may be partly converted.
        if steps.iter().any(|step| step.target.name == collection) {
            self.add_key(collection, &row.0)?;
        }
        for step in steps {
            if step.source.name == collection {
                let mut turn = EntityTurn::new(entity.into(), UNIX_EPOCH, kinds.settings.clone());
                row =
                    converted_row(&mut turn, step, &row).map_err(|(_, reason)| reason.unwrap_or_default())?;
                collection = step.target.name;
                self.add_key(collection, &row.0)?;
            }
        }
        Ok(())
    }

    fn add_key(&mut self, collection: &str, key: &[u8]) -> Result<(), String> {
        let mut hasher = DefaultHasher::new();
        hasher.write(key);
        let hash = hasher.finish();
        let has_room = self.key_hashes.len() < KEYS_MAX;
        let is_new = if has_room { self.key_hashes.insert(hash) } else { !self.key_hashes.contains(&hash) };
        if is_new { Ok(()) } else { Err(format!("the collection {collection:?}: its conversion {SAME_KEY}")) }
    }
}
