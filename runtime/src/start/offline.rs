//! The directories of nodes that do not run: a backup of one, and the directories of a new cluster made of a backup.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_actors::links::ClusterIdentity;
use synod_cluster::StateMachine;
use synod_cluster::groups::Listed;
use synod_cluster::kv::{Answer, Map, Query};
use synod_cluster::members::{belongs_to, check_owner, read_identity, remembered_members, write_base_level};
use synod_cluster::node::{KV, NodeConfig};
use synod_cluster::replicated::member_names;
use synod_cluster::stopped_replica::at_rest::{AtRest, query_at_rest, state_at_rest};
use synod_cluster::stopped_replica::error::OfflineFault;
use synod_cluster::stopped_replica::restore::restore as restore_replica;
use synod_macros::boxed;
use synod_protocols::raft::Raft;
use synod_protocols::small_code::CollectMap;
use synod_protocols::{NodeId, Protocol};
use synod_storage::{
    BackupHeader, BackupReader, DamagedLog, Disk, OpenStore, RealDisk, Store, ThreadWorker, write_backup,
};
use synod_telemetry::Metrics;
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id};

use crate::backup::offline::{RestoreOptions, restore_parts};
use crate::start::production::entropy;
use crate::start::resting_fault::{RestingFault, refused};
use crate::start::restored::{LOG, Restored, claim, parent};

/// A backup of a node that does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestingBackup {
    /// What it says of itself.
    pub header: BackupHeader,
    /// Its length in bytes.
    pub length: u64,
    /// Whether the node may have acknowledged more than it contains: its log was damaged, and the group has not taken it in since.
    pub may_lack_the_end: bool,
}

/// Writes the state of one service from a stopped node's directory to a backup file.
pub(crate) async fn back_up<S: StateMachine>(
    config: &NodeConfig,
    service: &str,
    initial: S,
    file: &Path,
) -> Result<RestingBackup, RestingFault> {
    let store = resting_store(config).await?;
    let at_rest = state_at_rest(&store, service, initial, Default::default()).await;
    let written = at_rest.map_err(|source| state_fault(config, source)).and_then(|at_rest| {
        let may_lack_the_end = at_rest.may_lack_the_end(&store, node_id(&config.node));
        let names = known_names(config)?;
        // Directories of earlier versions lack their node's name.
        if let Some(owner) = at_rest.owner(&store).filter(|owner| *owner != node_id(&config.node)) {
            let owner = names.get(&owner).map_or_else(|| owner.to_string(), PeerName::to_string);
            return Err(refused("use", &config.directory)(io::Error::other(belongs_to(
                &owner,
                &config.node,
            ))));
        }
        let AtRest { machine, meta, state } = at_rest;
        let header = BackupHeader {
            cluster: config.cluster.clone(),
            service: service.to_owned(),
            node: config.node.to_string(),
            program: env!("CARGO_PKG_VERSION").to_owned(),
            members: member_names(&meta.configuration, |member| names.get(&member).cloned()),
            machine,
            index: meta.index,
            term: meta.term,
            time: meta.time,
        };
        let parent = parent(file);
        let disk = RealDisk::new(parent).map_err(refused("use", parent))?;
        let name = file.strip_prefix(parent).unwrap_or(file);
        let length = write_backup(&disk, name, &header, meta, |out| state.write_to(out))?;
        Ok(RestingBackup { header, length, may_lack_the_end })
    });
    // What was only read need not be closed in order.
    let _ = store.close().await;
    written
}

/// The service that runs a group, by the list of groups in a stopped node's directory. `None` if the list lacks the group.
#[boxed]
pub(crate) async fn service_of_group(
    config: &NodeConfig,
    name: &str,
) -> Result<Option<String>, RestingFault> {
    let store = resting_store(config).await?;
    let answer = query_at_rest(&store, KV, Map::default(), Query::Get(Listed::key(name))).await;
    // What was only read need not be closed in order.
    let _ = store.close().await;
    match answer.map_err(|source| state_fault(config, source))? {
        Answer::Value(Some(row)) => {
            Ok(Listed::read(name, &row.value, row.index).map(|group| group.service()))
        }
        Answer::Value(None) | Answer::Rows(_) | Answer::Several(_) | Answer::Count(_) => Ok(None),
    }
}

/// Checks that this node's directory has no data, and marks it.
pub(crate) fn begin_restore(config: &NodeConfig) -> Result<(), RestingFault> {
    Restored::at(&config.directory).map(drop)
}

/// Makes a directory by which this node starts as a member of a new group that runs `service` with the backup's state.
pub(crate) async fn restore<R: Read + Send + 'static>(
    config: &NodeConfig,
    service: &str,
    backup: BackupReader<R>,
) -> Result<Restored, RestingFault> {
    let voters = restored_voters(config).iter().map(node_id).collect();
    restore_by(config, async |store| {
        restore_replica(store, service, voters, backup).await.map_err(|source| state_fault(config, source))
    })
    .await
}

/// Makes this node's directory from a backup of a whole cluster, or of one map.
#[boxed(local)]
pub(crate) async fn restore_cluster(
    config: &NodeConfig,
    backup: &mut dyn Read,
    path: &Path,
    options: &RestoreOptions,
) -> Result<Restored, RestingFault> {
    let joins = !config.join.is_empty() && config.founders.voters.is_empty();
    let voters = if joins { Vec::new() } else { restored_voters(config) };
    let (mut rings, place) = (Vec::new(), (config.directory.as_path(), &config.node));
    let mut check = |identity: &ClusterIdentity| -> Result<(), String> {
        // An old directory that shows a later opening overrules the operator.
        if options.accepts_loss || stayed_closed(place, identity)? || options.stayed_closed {
            return Ok(());
        }
        Err("no old directory beside it shows that this backup has the last writes: give --stayed-closed if `synod writes open` has not run since this backup".to_owned())
    };
    let fill = async |store: &Store| {
        let restored =
            restore_parts(store, (&config.node, &voters), (backup, path), options, &mut check).await;
        rings = restored.map_err(|cause| refused("restore", &config.directory)(io::Error::other(cause)))?;
        check_floor(place, store).map_err(refused("restore", &config.directory))
    };
    let mut restored = restore_by(config, fill).await?;
    restored.ring_stores = rings;
    Ok(restored)
}

fn restored_voters(config: &NodeConfig) -> Vec<PeerName> {
    match &*config.founders.voters {
        [] => config.peers.keys().chain([&config.node]).cloned().collect(),
        voters => voters.to_vec(),
    }
}

async fn restore_by(
    config: &NodeConfig,
    fill: impl AsyncFnOnce(&Store) -> Result<(), RestingFault>,
) -> Result<Restored, RestingFault> {
    if !config.founders.witnesses.is_empty() {
        return Err(RestingFault::Witnesses);
    }
    let mut restored = Restored::at(&config.directory)?;
    let store = open(&restored.draft, DamagedLog::Refuse).await?;
    let put = fill(&store).await;
    let closed = store.close().await.map_err(|fault| state_fault(config, fault.into()));
    put.and(closed)?;
    let marked = RealDisk::new(&restored.draft).and_then(|disk| write_base_level(&disk));
    marked.map_err(refused("restore", &config.directory))?;
    restored.claim = Some(claim(&restored.draft)?);
    Ok(restored)
}

/// The nodes that this node's file or directory names.
fn known_names(config: &NodeConfig) -> Result<BTreeMap<NodeId, PeerName>, RestingFault> {
    let disk = RealDisk::new(&config.directory).map_err(refused("use", &config.directory))?;
    let founders = config.founders.voters.iter().chain(&config.founders.witnesses);
    let told = config.peers.keys().chain(founders).chain([&config.node]).cloned();
    Ok(told.chain(remembered_members(&disk)).map(|name| (node_id(&name), name)).collect_map())
}

/// Whether the node has a directory, and neither that nor its file names another node.
pub(super) fn has_run_alone(config: &NodeConfig) -> bool {
    config.directory.join(LOG).is_dir() && known_names(config).is_ok_and(|names| names.len() == 1)
}

/// Sets a damaged log of this node aside, and keeps its records before the damage. The node must not run.
///
/// # Errors
/// [`RestingFault`]; the log is as it was, or set aside whole.
#[boxed]
pub async fn replace_damaged_log(config: &NodeConfig) -> Result<(), RestingFault> {
    let store = open_resting(config, DamagedLog::Repair).await?;
    store.close().await.map_err(|fault| state_fault(config, fault.into()))
}

/// What the node has in its directory, as long as it does not run. Refuses the directory of another node.
pub(super) async fn resting_store(config: &NodeConfig) -> Result<Store, RestingFault> {
    open_resting(config, DamagedLog::Refuse).await
}

async fn open_resting(config: &NodeConfig, damaged: DamagedLog) -> Result<Store, RestingFault> {
    let directory = &config.directory;
    if !directory.join(LOG).is_dir() {
        return Err(RestingFault::Absent { directory: directory.clone() });
    }
    let owned = RealDisk::new(directory).and_then(|disk| check_owner(&disk, &config.node));
    owned.map_err(refused("use", directory))?;
    open(directory, damaged).await
}

pub(super) fn state_fault(config: &NodeConfig, source: OfflineFault) -> RestingFault {
    RestingFault::State { directory: config.directory.clone(), source }
}

/// Whether a directory beside `place` is of the backup's cluster, and has its closure. Fails if one has a later epoch, or is of a later restore.
fn stayed_closed((place, node): (&Path, &PeerName), backup: &ClusterIdentity) -> Result<bool, String> {
    let mut is_confirmed = false;
    for (old, stored) in old_directories(place) {
        if stored.number != backup.number && !stored.predecessors.contains(&backup.number) {
            // A restored cluster does not record its origin. Indexes and time rise from each cluster to the next.
            let is_later = stored.is_later_than(backup.index) && stored.since_ms > backup.since_ms;
            if is_later && may_belong_to(&old, node) {
                return Err(format!(
                    "{} shows that this node has run in a cluster that was restored after this backup's: take a new backup there after `synod writes close`, or give --accept-loss",
                    old.display()
                ));
            }
            continue;
        }
        if stored.closure > backup.closure {
            return Err(format!(
                "{} shows that the cluster was opened for writes after this backup: take a new one after `synod writes close`, or give --accept-loss",
                old.display()
            ));
        }
        is_confirmed |= stored.closure == backup.closure;
    }
    Ok(is_confirmed)
}

/// Fails if an old directory of the node shows that another cluster has used the indexes at which the restored first map begins.
fn check_floor((place, node): (&Path, &PeerName), restored: &Store) -> io::Result<()> {
    // A node without a vote has no first map.
    let Some(start) = restored.snapshots().newest(MachineId::of(Raft::NAME, KV)) else { return Ok(()) };
    let own = old_directories(place).into_iter().filter(|(old, _)| may_belong_to(old, node));
    match own.max_by_key(|(_, stored)| stored.index) {
        Some((old, stored)) if stored.index >= start.index => Err(io::Error::other(format!(
            "{} shows a restore or recovery since this backup, so fencing tokens and unique ids would repeat: give --floor {} on all machines",
            old.display(),
            stored.index.0
        ))),
        Some(_) | None => Ok(()),
    }
}

/// The directories of nodes beside `place`, each with the identity of its cluster.
fn old_directories(place: &Path) -> Vec<(PathBuf, ClusterIdentity)> {
    let paths = fs::read_dir(parent(place)).into_iter().flatten().flatten().map(|entry| entry.path());
    let identified = |old: PathBuf| {
        // It may belong to another program.
        let identity = RealDisk::new(&old).and_then(|disk| read_identity(&disk)).ok()??;
        Some((old, identity))
    };
    paths.filter(|old| old.join(LOG).is_dir()).filter_map(identified).collect()
}

fn may_belong_to(directory: &Path, node: &PeerName) -> bool {
    RealDisk::new(directory).and_then(|disk| check_owner(&disk, node)).is_ok()
}

async fn open(directory: &Path, damaged: DamagedLog) -> Result<Store, RestingFault> {
    let worker = |name: &str| ThreadWorker::start(name).map_err(refused("start a thread for", directory));
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new(directory).map_err(refused("use", directory))?);
    let request = OpenStore {
        options: disk.log_options(),
        disk,
        log_worker: Arc::new(worker("log")?),
        snapshot_worker: Arc::new(worker("snapshots")?),
        damaged,
        seed: entropy().map_err(refused("name the log of", directory))?,
        metrics: Metrics::default(),
    };
    let opened = Store::opened(request).await;
    let (store, _) =
        opened.map_err(|source| RestingFault::Open { directory: directory.to_owned(), source })?;
    Ok(store)
}
