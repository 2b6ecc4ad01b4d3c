//! The methods of a node that need all layers.

use easy_ext::ext;
use synod_cluster::node::{BackupError, Node, NodeConfig};
use synod_transport::{Identity, RenewError, Role};

use crate::backup::{ClusterBackup, ClusterBackupOptions, backup_all};
use crate::health::{Verdict, verdict};
use crate::start::builder::start_from_config;
use crate::start::identity::renew_identity;
use crate::start::{NodeBuilder, StartError};

/// Starts a [`Node`], and judges or backs up its cluster. The prelude imports it.
#[ext(NodeOperations)]
impl Node {
    /// A builder for the node `name` of `cluster`.
    pub fn builder(cluster: &str, name: &str) -> NodeBuilder {
        NodeBuilder::new(cluster, name, Role::Member)
    }

    /// A client of `cluster`: an identity that calls actors, and neither votes nor hosts.
    pub fn client(cluster: &str, name: &str) -> NodeBuilder {
        NodeBuilder::new(cluster, name, Role::Client)
    }

    /// Starts a node as its configuration says. Call it in any tokio runtime with timers.
    ///
    /// # Errors
    /// [`StartError`]; nothing runs then.
    pub async fn start(config: &NodeConfig) -> Result<Node, StartError> {
        start_from_config(config).await
    }

    /// Lets another certificate of this node, or other trusted authorities, take the place of those before, without losing a message:
    /// handshakes that begin afterwards use them, links go on. A connection to a peer whose certificate is refused under them is ended,
    /// and its link goes on over another one if the peer has an acceptable certificate by then.
    ///
    /// # Errors
    /// [`RenewError`] says what is wrong with the identity; everything stays as it was.
    pub fn renew_identity(&self, identity: &Identity) -> Result<(), RenewError> {
        renew_identity(self, identity)
    }

    /// Asks all members for their facts now, and judges them. It needs no majority, and takes at most three seconds.
    pub async fn verdict(&self) -> Verdict {
        verdict(self).await
    }

    /// Begins a backup of the whole cluster. It contains everything that was acknowledged before this call. Any member can take one.
    ///
    /// Entities and the messages between them are of one consistent cut, and [usually of one moment](synod_storage::ArchiveContents::is_moment).
    /// Each map, service and store of registers is consistent by itself.
    ///
    /// # Errors
    /// [`BackupError`] if the node is no member of a cluster, or the first map or all members of a service do not answer.
    pub async fn backup_all(&self, options: ClusterBackupOptions) -> Result<ClusterBackup, BackupError> {
        backup_all(self, options).await
    }
}
