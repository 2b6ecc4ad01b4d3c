//! Putting a state on the disk of one member of a new group.
//!
//! The state is not understood here, only carried: sessions and leases go along with it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::Path;

use synod_protocols::log::Position;
use synod_protocols::raft::{Raft, Restoration};
use synod_protocols::{LogIndex, LogTime, NodeId, Protocol};
use synod_storage::{BackupHeader, BackupReader, ReadBack, RecoveredLog, RestoredPart, Store, Write};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::driver::encode_records;
use crate::stopped_replica::error::OfflineFault;

/// Puts the state on an empty disk, as that of `service`, whatever its name was. All members of the group get the same, and none starts before all have it.
///
/// # Errors
/// [`OfflineFault`]; the disk must not be used then.
pub async fn restore<R: Read + Send + 'static>(
    store: &Store,
    service: &str,
    voters: BTreeSet<NodeId>,
    mut backup: BackupReader<R>,
) -> Result<(), OfflineFault> {
    let header = backup.header();
    let machine = MachineId::of(Raft::NAME, service);
    let position = Position { term: header.term, index: header.index };
    let restoration = Restoration::new(voters, position, header.time);
    put(store, machine, restoration, move |out| io::copy(&mut backup, out).map(drop)).await
}

/// The same for a part of a restored backup, also on a node that runs.
pub async fn restore_state(
    store: &Store,
    service: &str,
    voters: BTreeSet<NodeId>,
    part: RestoredPart,
) -> Result<(), OfflineFault> {
    let floor = part.header().floor;
    let mut state = store.with_restored(|_| open_state(part)).await.ok_or(OfflineFault::Stopped)??;
    let BackupHeader { term, index, time, .. } = *state.header();
    let restoration = restoration_of(voters, Position { term, index }, time, floor);
    let copy = move |out: &mut dyn io::Write| io::copy(&mut state, out).map(drop);
    put_running(store, MachineId::of(Raft::NAME, service), restoration, copy).await
}

/// Reads the header of a part that holds a replicated state. Blocks.
pub fn open_state(part: RestoredPart) -> Result<BackupReader<RestoredPart>, OfflineFault> {
    BackupReader::open(part, Path::new("the backup")).map_err(|fault| OfflineFault::Record(fault.to_string()))
}

/// The beginning of a restored group whose indexes lie above `floor` too.
pub fn restoration_of(voters: BTreeSet<NodeId>, at: Position, time: LogTime, floor: u64) -> Restoration {
    Restoration::new(voters, Position { index: at.index.max(LogIndex(floor)), ..at }, time)
}

/// Whether a machine that has not started never had a state on this disk. A log that replaces a damaged one cannot tell.
pub fn is_unused(store: &Store, machine: MachineId) -> bool {
    store.snapshots().newest(machine).is_none()
        && store.last_found(machine) == LogIndex::ZERO
        && !store.has_removed(machine)
        && store.log().replaces().is_none()
}

/// As [`put`], for a machine that starts before the store is opened again.
pub async fn put_running(
    store: &Store,
    machine: MachineId,
    restoration: Restoration,
    copy: impl FnOnce(&mut dyn io::Write) -> io::Result<()> + Send + 'static,
) -> Result<(), OfflineFault> {
    let writes = encode_records::<Raft>(&restoration.cells.clone().into()).map_err(OfflineFault::Record)?;
    let cell = |write| if let Write::Cell { key, body } = write { Some((key, body)) } else { None };
    let cells: BTreeMap<u64, _> = writes.into_iter().filter_map(cell).collect();
    let index = restoration.meta.index;
    put(store, machine, restoration, copy).await?;
    store.log().add_recovered(
        machine,
        RecoveredLog { cells: cells.into_iter().collect(), compacted: index, last: index },
    );
    Ok(())
}

/// Puts the state that `copy` writes in place of what the disk has of a machine. If it is interrupted, the disk has the one or the other.
pub async fn put(
    store: &Store,
    machine: MachineId,
    Restoration { meta, cells }: Restoration,
    copy: impl FnOnce(&mut dyn io::Write) -> io::Result<()> + Send + 'static,
) -> Result<(), OfflineFault> {
    // First: no snapshot is of a later term than the disk knows.
    write(store, machine, encode_records::<Raft>(&cells.into()).map_err(OfflineFault::Record)?).await?;
    let (sender, taken) = oneshot::channel();
    // It may replace the last copy.
    let verify: ReadBack = Box::new(|_| Ok(Box::new(|| ())));
    // Whoever dropped the future does not want to know.
    store
        .snapshots()
        .take_checked(machine, meta, copy, Some(verify), move |result| drop(sender.send(result)));
    let (meta, _) = taken.await.map_err(|_| OfflineFault::Stopped)??;
    write(store, machine, vec![Write::Compact { upto: meta.index }]).await
}

async fn write(store: &Store, machine: MachineId, writes: Vec<Write>) -> Result<(), OfflineFault> {
    let (sender, written) = oneshot::channel();
    store.log().write(vec![(machine, writes)], move |result| drop(sender.send(result)));
    Ok(written.await.map_err(|_| OfflineFault::Stopped)??)
}
