//! Finds out whose directory a node starts on, and which cluster it belongs to, before the node opens a link.

use std::io;

use synod_actors::links::{FormatLevel, MIGRATION_ADVICE, Origin};
use synod_cluster::members::{
    check_owner, check_stopped, has_base_level, read_identity, write_base_level, write_owner,
};
use synod_cluster::node::KV;
use synod_protocols::raft::{Raft, Restoration};
use synod_protocols::{LogIndex, Protocol};
use synod_storage::{Disk, Store};
use synod_transport::PeerName;
use synod_wire::address::{MachineId, stable_hash};

/// Reads the origin, and writes the node's name and the base level into a new directory. Blocking.
///
/// # Errors
/// The directory is another node's, the node has stopped on it for good, it needs a migration, or it cannot be read.
pub(super) fn read(disk: &dyn Disk, store: &Store, node: &PeerName) -> io::Result<Origin> {
    let has_owner = check_owner(disk, node)?;
    let level = check_stopped(disk)?;
    let origin = of_first_map(store);
    // The first map of an earlier version may be another node's. The cluster checks that, and writes the name then.
    if !has_owner
        && !origin.has_entries
        && let Err(error) = write_owner(disk, node)
    {
        tracing::warn!(%node, %error, "cannot write the node's name into its directory");
    }
    // A recovery leaves this file as it was if it is interrupted, or done by an earlier version.
    let identity = read_identity(disk)?.filter(|identity| !identity.is_earlier_than(origin.last_index));
    let level = identity.as_ref().map_or(level, |identity| identity.level.max(level));
    let is_unused = store.log().recoverable().is_empty();
    let has_started = has_base_level(disk)?;
    // A backup of any release begins at the base level, also if an earlier release has restored it.
    let is_restored = origin.backup != 0 && !origin.has_entries;
    let is_current = level >= FormatLevel::BASE
        || match &identity {
            // A restored node has its identity before it has read its level from the first map.
            Some(identity) => has_started && identity.backup != 0 && level == FormatLevel::ZERO,
            None => has_started || is_unused || is_restored,
        };
    if !is_current && identity.is_some() {
        return Err(io::Error::other(MIGRATION_ADVICE));
    }
    if is_current && !has_started {
        // A directory with a level can do without the file, for example while its disk is full.
        write_base_level(disk)
            .or_else(|error| if level >= FormatLevel::BASE { Ok(()) } else { Err(error) })?;
    }
    // Without an identity, only the program shows whether the level matters: a node without a cluster and entities has none.
    let needs_migration = !is_current;
    // Hosts without a cluster take each other's level, so announcing the base could finish another host's upgrade.
    let level = if identity.is_none() && level <= FormatLevel::BASE { FormatLevel::ZERO } else { level };
    Ok(Origin { identity, level, is_unused, needs_migration, ..origin })
}

/// What the log and the snapshot of the first map tell.
fn of_first_map(store: &Store) -> Origin {
    let machine = MachineId::of(Raft::NAME, KV);
    let snapshot = store.snapshots().newest(machine);
    let covered = snapshot.as_ref().map_or(LogIndex::ZERO, |meta| meta.index);
    let last_index = store.last_found(machine).max(covered);
    let restored =
        snapshot.filter(|meta| Restoration::parts(LogIndex(meta.index.0.saturating_sub(1)), meta.index));
    let start = restored.as_ref().map_or(LogIndex::ZERO, |meta| meta.index);
    let backup = restored.map_or(0, |meta| {
        let numbers = [meta.index.0, meta.term.0, meta.time.0].map(u64::to_le_bytes);
        stable_hash(&[numbers.as_flattened(), &meta.configuration].concat())
    });
    Origin { last_index, has_entries: last_index > start, backup, ..Origin::default() }
}
