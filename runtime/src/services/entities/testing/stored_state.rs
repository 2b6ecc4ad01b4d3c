//! Makes a test entity from its stored bytes.

use synod_protocols::Timestamp;

use crate::services::entities::hosting::resident_entities::Resident;
use crate::services::entities::hosting::saving::Saving;
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::name::{EntityName, kind_of};
use crate::services::entities::persistence::annotations::{count_in, counter_of};
use crate::services::entities::persistence::journal::Journal;

/// The stored bytes of an entity cannot be read, or its state cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoredStateError(pub(super) String);

pub(super) fn wake(
    kinds: &Kinds,
    journal: &Journal,
    name: &EntityName,
) -> Result<Resident, StoredStateError> {
    let find = |name: &str| journal.records().read(name).expect("nothing is on a disk");
    let (kind, record) = (kinds.find(kind_of(name)).expect("it is the one kind"), find(name));
    let entity = kind.wake(record.as_ref());
    let entity = entity.map_err(|reason| StoredStateError(format!("{name} cannot wake up: {reason}")))?;
    let saved = find(&counter_of(name)).as_ref().map_or(0, count_in);
    let saving = Saving::new(&*entity, record.as_ref(), saved);
    Ok(Resident::new(name.clone(), entity, saving, Timestamp::ZERO))
}
