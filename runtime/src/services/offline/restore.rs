//! Putting a state on the disk of one member of a new group.
//!
//! The state is not understood here, only carried: sessions and leases go along with it.

use std::collections::BTreeSet;
use std::io::{self, Read};

use synod_protocols::log::Position;
use synod_protocols::raft::{Raft, Restoration};
use synod_protocols::{NodeId, Protocol};
use tokio::sync::oneshot;

use crate::address::MachineId;
use crate::driver::encode_records;
use crate::services::offline::error::OfflineFault;
use crate::storage::{BackupReader, Store, Write};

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
    let copy = move |out: &mut dyn io::Write| {
        while let Some(chunk) = backup.next_chunk().map_err(io::Error::other)? {
            out.write_all(&chunk)?;
        }
        Ok(())
    };
    put(store, machine, restoration, copy).await
}

/// Puts the state that `copy` writes in place of what the disk has of a machine. If it is interrupted, the disk has the one or the other.
pub(super) async fn put(
    store: &Store,
    machine: MachineId,
    Restoration { meta, cells }: Restoration,
    copy: impl FnOnce(&mut dyn io::Write) -> io::Result<()> + Send + 'static,
) -> Result<(), OfflineFault> {
    // First: no snapshot is of a later term than the disk knows.
    write(store, machine, encode_records::<Raft>(&cells.into()).map_err(OfflineFault::Record)?).await?;
    let (sender, taken) = oneshot::channel();
    // Whoever dropped the future does not want to know.
    store.snapshots().take(machine, meta, copy, move |result| drop(sender.send(result)));
    let (meta, _) = taken.await.map_err(|_| OfflineFault::Stopped)??;
    write(store, machine, vec![Write::Compact { upto: meta.index }]).await
}

async fn write(store: &Store, machine: MachineId, writes: Vec<Write>) -> Result<(), OfflineFault> {
    let (sender, written) = oneshot::channel();
    store.log().write(vec![(machine, writes)], move |result| drop(sender.send(result)));
    Ok(written.await.map_err(|_| OfflineFault::Stopped)??)
}
