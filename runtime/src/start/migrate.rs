//! Lets a node start on a directory of a release before the last one, or of an upgrade that was never finished.
//!
//! It converts no data, because the readers of all formats stay. It only raises the directory's format level.

use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use synod_transport::PeerName;

use crate::cluster::FormatLevel;
use crate::node::NodeConfig;
use crate::services::members::{
    STOPPED, check_owner, check_stopped, has_base_level, read_identity, write_level,
};
use crate::start::resting_fault::{RestingFault, refused};
use crate::start::restored::LOG;
use crate::storage::{Disk, RealDisk};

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

impl NodeConfig {
    /// Lets this node start on a directory from before a finished upgrade to 0.4.0, as the command `migrate` does. Blocks.
    ///
    /// **Stop all nodes of the cluster first, and copy their directories.** Only the copies let you go back.
    ///
    /// # Errors
    /// [`RestingFault`] if the node runs, or the directory is another node's or cannot be written. Nothing changed then.
    pub fn migrate_all_stopped(&self) -> Result<Migration, RestingFault> {
        if !self.directory.join(LOG).is_dir() {
            return Ok(Migration::NoData);
        }
        let migrate_locked = |disk: RealDisk| {
            disk.lock()?;
            let migration =
                migrate(&disk, &self.node).and_then(|it| give_to_owner(&self.directory).map(|()| it));
            disk.unlock();
            migration
        };
        RealDisk::new(&self.directory).and_then(migrate_locked).map_err(refused("migrate", &self.directory))
    }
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
