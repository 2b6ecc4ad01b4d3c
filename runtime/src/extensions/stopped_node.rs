//! The operations on the directory of a node that does not run.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;

use easy_ext::ext;
use synod_cluster::StateMachine;
use synod_cluster::node::NodeConfig;
use synod_storage::BackupReader;
use synod_transport::PeerName;

use crate::backup::offline::{Remains, RestoreOptions};
use crate::start::migrate::migrate_all_stopped;
use crate::start::offline::{back_up, begin_restore, restore, restore_cluster, service_of_group};
use crate::start::recovery::{recover, recover_registers, remains};
use crate::start::{Migration, RestingBackup, RestingFault, Restored};

/// Backs up, restores, recovers or migrates the directory that a [`NodeConfig`] names. The prelude imports it.
#[ext(StoppedNode)]
impl NodeConfig {
    /// Lets this node start on a directory from before a finished upgrade to 0.4.0, as the command `migrate` does. Blocks.
    ///
    /// **Stop all nodes of the cluster first, and copy their directories.** Only the copies let you go back.
    ///
    /// # Errors
    /// [`RestingFault`] if the node runs, or the directory is another node's or cannot be written. Nothing changed then.
    pub fn migrate_all_stopped(&self) -> Result<Migration, RestingFault> {
        migrate_all_stopped(self)
    }

    /// Writes the state of a service that this node, which does not run, has in its directory to a file that must not be relied on before
    /// this has returned. `initial` is the service's state before its first command.
    ///
    /// # Errors
    /// [`RestingFault`]; the node's data is as it was.
    pub async fn back_up<S: StateMachine>(
        &self,
        service: &str,
        initial: S,
        file: &Path,
    ) -> Result<RestingBackup, RestingFault> {
        back_up(self, service, initial, file).await
    }

    /// The service that runs a group, as this node, which does not run, knows the cluster's list of groups; `None` when the group is not in it.
    ///
    /// # Errors
    /// [`RestingFault`]; the node's data is as it was.
    pub async fn service_of_group(&self, name: &str) -> Result<Option<String>, RestingFault> {
        service_of_group(self, name).await
    }

    /// Checks that this node's directory has no data, and marks it. The node then refuses to start until a restore is [kept](Restored::keep).
    ///
    /// # Errors
    /// [`RestingFault`] if the directory has data, cannot be written, or is in use by another restore.
    pub fn begin_restore(&self) -> Result<(), RestingFault> {
        begin_restore(self)
    }

    /// Makes a directory by which this node starts as a member of a new group that runs `service` with the backup's state: `members.voters` vote, or this node and its
    /// peers if nobody is named.
    ///
    /// # Errors
    /// [`RestingFault`]; only the mark of [`NodeConfig::begin_restore`] is left.
    pub async fn restore<R: Read + Send + 'static>(
        &self,
        service: &str,
        backup: BackupReader<R>,
    ) -> Result<Restored, RestingFault> {
        restore(self, service, backup).await
    }

    /// Makes this node's directory from a backup of a whole cluster, or of one map. `path` names it in errors. Blocks while it reads.
    ///
    /// The voters are those of [`NodeConfig::restore`]. A node with `join` and without voters gets the parts of its services, and no map.
    ///
    /// # Errors
    /// [`RestingFault`]; only the mark of [`NodeConfig::begin_restore`] is left.
    pub async fn restore_cluster(
        &self,
        backup: &mut dyn Read,
        path: &Path,
        options: &RestoreOptions,
    ) -> Result<Restored, RestingFault> {
        restore_cluster(self, backup, path, options).await
    }

    /// What this node, which does not run, has of the cluster's maps, and what [`NodeConfig::recover`] makes of them. Without names in `lost`, all
    /// other voters of the first map are lost.
    ///
    /// # Errors
    /// [`RestingFault`]; the node's data is as it was.
    pub async fn remains(&self, lost: &BTreeSet<PeerName>) -> Result<Remains, RestingFault> {
        remains(self, lost).await
    }

    /// Makes this node, which does not run, the only voter of the maps that lost their majority. What the lost nodes acknowledged and this one does
    /// not have is gone.
    ///
    /// # Errors
    /// [`RestingFault`]; call it again to go on.
    pub async fn recover(&self, remains: &Remains) -> Result<(), RestingFault> {
        recover(self, remains).await
    }

    /// Makes this node, which does not run, the only member of a store of registers that lost its majority. Changes that this node never
    /// received are gone. All registers get versions beyond theirs.
    ///
    /// # Errors
    /// [`RestingFault`]; call it again to go on.
    pub async fn recover_registers(&self, name: &str) -> Result<(), RestingFault> {
        recover_registers(self, name).await
    }
}
