//! The log's own record, which names the log that it replaces.
//!
//! A cell like those of the machines, under a name that no machine has, so that it is moved and found again as they are.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use synod_protocols::StoreId;
use synod_wire::address::MachineId;

use crate::log::engine::Engine;
use crate::log::index::Index;
use crate::log::record::LogRecordKind;
use crate::log::slot::RecordSlot;

/// The log itself, as the owner of records.
pub(crate) const OWN: MachineId = MachineId(0);
/// The cell that names the log in whose place this one is; zero when that name could not be read.
const REPLACED: u64 = 0;

/// Appends the origin of a log that replaces another one.
pub(crate) fn write_origin(engine: &mut Engine, replaced: StoreId) -> io::Result<()> {
    engine.append(LogRecordKind::Cell, OWN, REPLACED, &replaced.0.to_le_bytes())
}

/// The log in whose place this one is, if it is in the place of one.
pub(crate) fn origin(index: &Index, bodies: &BTreeMap<RecordSlot, Bytes>) -> Option<StoreId> {
    let slot = index.machine(OWN)?.cells.get(REPLACED)?;
    let name = bodies.get(&slot)?.first_chunk()?;
    Some(StoreId(u64::from_le_bytes(*name)))
}
