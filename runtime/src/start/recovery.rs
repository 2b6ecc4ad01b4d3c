//! A node that outlived the majority of its cluster's core, made the only voter while it does not run.

use std::collections::BTreeSet;
use std::sync::Arc;

use synod_actors::env::Clock;
use synod_actors::links::ClusterIdentity;
use synod_cluster::members::{read_identity, write_identity};
use synod_cluster::node::NodeConfig;
use synod_cluster::stopped_replica::error::OfflineFault;
use synod_macros::boxed;
use synod_storage::{Keys, KeysOptions, OpenKeys, RealDisk, ThreadWorker};
use synod_telemetry::Metrics;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::sync::oneshot;

use crate::backup::offline;
use crate::backup::offline::Remains;
use crate::start::offline::{resting_store, state_fault};
use crate::start::production::{SystemClock, entropy};
use crate::start::resting_fault::{RestingFault, refused};

/// What this node, which does not run, has of the cluster's maps, and what `NodeConfig::recover` makes of them.
#[boxed]
pub(crate) async fn remains(config: &NodeConfig, lost: &BTreeSet<PeerName>) -> Result<Remains, RestingFault> {
    let store = resting_store(config).await?;
    let told = config.peers.keys().chain(&config.founders.voters).chain(&config.founders.witnesses).cloned();
    let lost = (!lost.is_empty()).then(|| lost.iter().map(node_id).collect());
    let remains = offline::survey(&store, &config.node, told, lost).await;
    // What was only read need not be closed in order.
    let _ = store.close().await;
    remains.map_err(|source| state_fault(config, source))
}

/// Makes this node, which does not run, the only voter of the maps that lost their majority.
#[boxed]
pub(crate) async fn recover(config: &NodeConfig, remains: &Remains) -> Result<(), RestingFault> {
    let store = resting_store(config).await?;
    let recovered = async {
        let unusable = || refused("use", &config.directory);
        let disk = RealDisk::new(&config.directory).map_err(unusable())?;
        let since_ms = u64::try_from(SystemClock::default().wall().as_millis()).unwrap_or(u64::MAX);
        let identity = ClusterIdentity {
            number: entropy().map_err(unusable())?,
            since_ms,
            ..ClusterIdentity::default()
        };
        let identities = (identity, read_identity(&disk).map_err(unusable())?);
        let successor = offline::recover(&store, &config.node, remains, identities).await;
        // After a crash here, the node reads the identity from its first map.
        write_identity(&disk, &successor.map_err(|source| state_fault(config, source))?).map_err(unusable())
    };
    let recovered = recovered.await;
    recovered.and(store.close().await.map_err(|fault| state_fault(config, fault.into())))
}

/// Makes this node, which does not run, the only member of a store of registers that lost its majority.
#[boxed]
pub(crate) async fn recover_registers(config: &NodeConfig, name: &str) -> Result<(), RestingFault> {
    // The open log holds the lock of the directory.
    let store = resting_store(config).await?;
    let recovered = async {
        let keys = resting_keys(config)?;
        let recovered = offline::recover_registers(&keys, name, node_id(&config.node)).await;
        let (sender, closed) = oneshot::channel();
        keys.close(move |result| drop(sender.send(result)));
        let closed = closed.await.map_or(Err(OfflineFault::Stopped), |closed| Ok(closed?));
        recovered.and(closed).map_err(|source| state_fault(config, source))
    };
    let recovered = recovered.await;
    recovered.and(store.close().await.map_err(|fault| state_fault(config, fault.into())))
}

/// The keyed store of this node, whose directory the caller has locked. Damage is treated as at a start.
fn resting_keys(config: &NodeConfig) -> Result<Keys, RestingFault> {
    let directory = &config.directory;
    let worker = Arc::new(ThreadWorker::start("keys").map_err(refused("start a thread for", directory))?);
    let request = OpenKeys {
        disk: Arc::new(RealDisk::new(directory).map_err(refused("use", directory))?),
        writer: worker.clone(),
        reader: worker,
        options: KeysOptions::default(),
        damaged: config.damaged_log,
        seed: entropy().map_err(refused("name the keyed store of", directory))?,
        metrics: Metrics::default(),
    };
    let opened = Keys::open(request);
    Ok(opened.map_err(|source| RestingFault::Open { directory: directory.clone(), source })?.0)
}
