//! Founds a shard from its section of a restored backup.

use std::collections::BTreeSet;
use std::io;

use synod_cluster::backup_parts::pending::PendingPart;
use synod_cluster::node::{BackupError, Node};
use synod_cluster::replicated::write_no_sessions;
use synod_cluster::stopped_replica::restore::{is_unused, put_running, restoration_of};
use synod_protocols::raft::Raft;
use synod_protocols::{NodeId, Protocol};
use synod_wire::address::MachineId;

use crate::naming::pool::PoolName;
use crate::operations::backup::export::read_head;

/// Puts the shard's state on the disk, unless its replica has begun before. After an error the replica must not found the shard.
pub(crate) async fn restore_shard(
    node: &Node,
    (pool, shard): (&PoolName, u32),
    voters: BTreeSet<NodeId>,
    pending: PendingPart,
) -> Result<(), BackupError> {
    let machine = MachineId::of(Raft::NAME, &pool.group(shard));
    let store = node.drivers().ok_or(BackupError::Elsewhere)?.store();
    if !is_unused(store, machine) {
        return Ok(());
    }
    let mut section = node.restored_section(&pool.backup_part(), shard, Some(pending)).await?;
    let read = store.with_restored(move |_| (read_head(&mut section), section)).await;
    let (head, mut section) = read.ok_or(BackupError::Elsewhere)?;
    let (position, time) = head.map_err(BackupError::of)?;
    let restoration = restoration_of(voters, position, time, section.header().floor);
    let copy = move |out: &mut dyn io::Write| {
        write_no_sessions(out)?;
        io::copy(&mut section, out).map(drop)
    };
    put_running(store, machine, restoration, copy).await.map_err(BackupError::of)
}
