//! A node that outlived the majority of its cluster's core, made the only voter while it does not run.

use std::collections::BTreeSet;
use std::sync::Arc;

use synod_macros::boxed;
use synod_transport::PeerName;
use tokio::sync::oneshot;

use crate::address::node_id;
use crate::cluster::ClusterIdentity;
use crate::env::Clock;
use crate::node::NodeConfig;
use crate::services::members::{read_identity, write_identity};
use crate::services::offline::{self, OfflineFault, Remains};
use crate::start::production::{SystemClock, entropy};
use crate::start::resting_fault::{RestingFault, refused};
use crate::storage::{Keys, KeysOptions, OpenKeys, RealDisk, ThreadWorker};
use crate::telemetry::Metrics;

impl NodeConfig {
    /// What this node, which does not run, has of the cluster's maps, and what [`NodeConfig::recover`] makes of them. Without names in `lost`, all
    /// other voters of the first map are lost.
    ///
    /// # Errors
    /// [`RestingFault`]; the node's data is as it was.
    #[boxed]
    pub async fn remains(&self, lost: &BTreeSet<PeerName>) -> Result<Remains, RestingFault> {
        let store = self.resting_store().await?;
        let told = self.peers.keys().chain(&self.founders.voters).chain(&self.founders.witnesses).cloned();
        let lost = (!lost.is_empty()).then(|| lost.iter().map(node_id).collect());
        let remains = offline::survey(&store, &self.node, told, lost).await;
        // What was only read need not be closed in order.
        let _ = store.close().await;
        remains.map_err(|source| self.state(source))
    }

    /// Makes this node, which does not run, the only voter of the maps that lost their majority. What the lost nodes acknowledged and this one does
    /// not have is gone.
    ///
    /// # Errors
    /// [`RestingFault`]; call it again to go on.
    #[boxed]
    pub async fn recover(&self, remains: &Remains) -> Result<(), RestingFault> {
        let store = self.resting_store().await?;
        let recovered = async {
            let unusable = || refused("use", &self.directory);
            let disk = RealDisk::new(&self.directory).map_err(unusable())?;
            let since_ms = u64::try_from(SystemClock::default().wall().as_millis()).unwrap_or(u64::MAX);
            let identity = ClusterIdentity {
                number: entropy().map_err(unusable())?,
                since_ms,
                ..ClusterIdentity::default()
            };
            let identities = (identity, read_identity(&disk).map_err(unusable())?);
            let successor = offline::recover(&store, &self.node, remains, identities).await;
            // After a crash here, the node reads the identity from its first map.
            write_identity(&disk, &successor.map_err(|source| self.state(source))?).map_err(unusable())
        };
        let recovered = recovered.await;
        recovered.and(store.close().await.map_err(|fault| self.state(fault.into())))
    }

    /// Makes this node, which does not run, the only member of a store of registers that lost its majority. Changes that this node never
    /// received are gone. All registers get versions beyond theirs.
    ///
    /// # Errors
    /// [`RestingFault`]; call it again to go on.
    #[boxed]
    pub async fn recover_registers(&self, name: &str) -> Result<(), RestingFault> {
        // The open log holds the lock of the directory.
        let store = self.resting_store().await?;
        let recovered = async {
            let keys = self.resting_keys()?;
            let recovered = offline::recover_registers(&keys, name, node_id(&self.node)).await;
            let (sender, closed) = oneshot::channel();
            keys.close(move |result| drop(sender.send(result)));
            let closed = closed.await.map_or(Err(OfflineFault::Stopped), |closed| Ok(closed?));
            recovered.and(closed).map_err(|source| self.state(source))
        };
        let recovered = recovered.await;
        recovered.and(store.close().await.map_err(|fault| self.state(fault.into())))
    }

    /// The keyed store of this node, whose directory the caller has locked. Damage is treated as at a start.
    fn resting_keys(&self) -> Result<Keys, RestingFault> {
        let directory = &self.directory;
        let worker = Arc::new(ThreadWorker::start("keys").map_err(refused("start a thread for", directory))?);
        let request = OpenKeys {
            disk: Arc::new(RealDisk::new(directory).map_err(refused("use", directory))?),
            writer: worker.clone(),
            reader: worker,
            options: KeysOptions::default(),
            damaged: self.damaged_log,
            seed: entropy().map_err(refused("name the keyed store of", directory))?,
            metrics: Metrics::default(),
        };
        let opened = Keys::open(request);
        Ok(opened.map_err(|source| RestingFault::Open { directory: directory.clone(), source })?.0)
    }
}
