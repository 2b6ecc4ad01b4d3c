//! Lets a node start on a directory of a release before the last one, or of an upgrade that was never finished.
//!
//! It converts no data, because the readers of all formats stay. It only raises the directory's format level.

use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use synod_actors::links::FormatLevel;
use synod_cluster::members::{
    STOPPED, check_owner, check_stopped, has_base_level, read_identity, write_level,
};
use synod_cluster::node::NodeConfig;
use synod_storage::{Disk, RealDisk};
use synod_transport::PeerName;

use crate::start::resting_fault::{RestingFault, refused};
use crate::start::restored::LOG;

/// What a migration has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Migration {
    /// The directory needed it. Releases before 0.4.0 do not start on it any more.
    Migrated,
    /// The directory opens as it is.
    Current,
    /// The directory has no data of a node, or does not exist.
    NoData,
}

/// Lets this node start on a directory from before a finished upgrade to 0.4.0, as the command `migrate` does.
pub(crate) fn migrate_all_stopped(config: &NodeConfig) -> Result<Migration, RestingFault> {
    if !config.directory.join(LOG).is_dir() {
        return Ok(Migration::NoData);
    }
    let migrate_locked = |disk: RealDisk| {
        disk.lock()?;
        let migration =
            migrate(&disk, &config.node).and_then(|it| give_to_owner(&config.directory).map(|()| it));
        disk.unlock();
        migration
    };
    RealDisk::new(&config.directory).and_then(migrate_locked).map_err(refused("migrate", &config.directory))
}

/// The caller has locked the disk. Blocks.
pub(super) fn migrate(disk: &dyn Disk, node: &PeerName) -> io::Result<Migration> {
    check_owner(disk, node)?;
    if check_stopped(disk)? >= FormatLevel::BASE || has_base_level(disk)? && read_identity(disk)?.is_none() {
        return Ok(Migration::Current);
    }
    write_level(disk, FormatLevel::BASE)?;
    Ok(Migration::Migrated)
}

/// Gives the file with the level to the directory's owner. The node could not read a file that root has written.
fn give_to_owner(directory: &Path) -> io::Result<()> {
    let (owner, file) = (directory.metadata()?, directory.join(STOPPED));
    if file.metadata().is_ok_and(|written| written.uid() != owner.uid()) {
        chown(file, Some(owner.uid()), Some(owner.gid()))?;
    }
    Ok(())
}
