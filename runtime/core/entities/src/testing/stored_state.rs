//! Makes a test entity from its stored bytes.

use synod_actors::entity_name::{EntityName, kind_of};

use crate::model::kinds::registry::{ErasedEntity, Kinds};
use crate::persistence::annotations::{count_in, counter_of};
use crate::persistence::journal::Journal;
use crate::persistence::record::EntityRecord;

/// The stored bytes of an entity cannot be read, or its state cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoredStateError(pub(super) String);

/// The entity, its record, and the number of events that its state replaced.
type LoadedEntity = (Box<dyn ErasedEntity>, Option<EntityRecord>, u64);

pub(super) fn load(
    kinds: &Kinds,
    journal: &Journal,
    name: &EntityName,
) -> Result<LoadedEntity, StoredStateError> {
    let find = |name: &str| journal.records().read(name).expect("nothing is on a disk");
    let (kind, record) = (kinds.find(kind_of(name)).expect("it is the one kind"), find(name));
    let entity = kind.wake(record.as_ref());
    let entity = entity.map_err(|reason| StoredStateError(format!("{name} cannot wake up: {reason}")))?;
    let saved = find(&counter_of(name)).as_ref().map_or(0, count_in);
    Ok((entity, record, saved))
}
