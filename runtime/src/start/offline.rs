//! The directories of nodes that do not run: a backup of one, and the directories of a new cluster made of a backup.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_macros::boxed;
use synod_protocols::raft::Raft;
use synod_protocols::small_code::CollectMap;
use synod_protocols::{NodeId, Protocol};
use synod_transport::PeerName;

use crate::address::{MachineId, node_id};
use crate::cluster::ClusterIdentity;
use crate::node::{KV, NodeConfig};
use crate::services::StateMachine;
use crate::services::groups::Listed;
use crate::services::kv::{Answer, Map, Query};
use crate::services::members::{
    belongs_to, check_owner, read_identity, remembered_members, write_base_level,
};
use crate::services::offline::{self, AtRest, OfflineFault, RestoreOptions, restore_parts, state_at_rest};
use crate::services::replicated::member_names;
use crate::services::stopped_replica::at_rest::query_at_rest;
use crate::start::production::entropy;
use crate::start::resting_fault::{RestingFault, refused};
use crate::start::restored::{LOG, Restored, claim, parent};
use crate::storage::{
    BackupHeader, BackupReader, DamagedLog, Disk, OpenStore, RealDisk, Store, ThreadWorker, write_backup,
};
use crate::telemetry::Metrics;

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

impl NodeConfig {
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
        let store = self.resting_store().await?;
        let at_rest = state_at_rest(&store, service, initial, Default::default()).await;
        let written = at_rest.map_err(|source| self.state(source)).and_then(|at_rest| {
            let may_lack_the_end = at_rest.may_lack_the_end(&store, node_id(&self.node));
            let names = self.known_names()?;
            // Directories of earlier versions lack their node's name.
            if let Some(owner) = at_rest.owner(&store).filter(|owner| *owner != node_id(&self.node)) {
                let owner = names.get(&owner).map_or_else(|| owner.to_string(), PeerName::to_string);
                return Err(refused("use", &self.directory)(io::Error::other(belongs_to(
                    &owner, &self.node,
                ))));
            }
            let AtRest { machine, meta, state } = at_rest;
            let header = BackupHeader {
                cluster: self.cluster.clone(),
                service: service.to_owned(),
                node: self.node.to_string(),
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

    /// The service that runs a group, as this node, which does not run, knows the cluster's list of groups; `None` when the group is not in it.
    ///
    /// # Errors
    /// [`RestingFault`]; the node's data is as it was.
    #[boxed]
    pub async fn service_of_group(&self, name: &str) -> Result<Option<String>, RestingFault> {
        let store = self.resting_store().await?;
        let answer = query_at_rest(&store, KV, Map::default(), Query::Get(Listed::key(name))).await;
        // What was only read need not be closed in order.
        let _ = store.close().await;
        match answer.map_err(|source| self.state(source))? {
            Answer::Value(Some(row)) => {
                Ok(Listed::read(name, &row.value, row.index).map(|group| group.service()))
            }
            Answer::Value(None) | Answer::Rows(_) | Answer::Several(_) | Answer::Count(_) => Ok(None),
        }
    }

    /// Checks that this node's directory has no data, and marks it. The node then refuses to start until a restore is [kept](Restored::keep).
    ///
    /// # Errors
    /// [`RestingFault`] if the directory has data, cannot be written, or is in use by another restore.
    pub fn begin_restore(&self) -> Result<(), RestingFault> {
        Restored::at(&self.directory).map(drop)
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
        let voters = self.restored_voters().iter().map(node_id).collect();
        self.restore_by(async |store| {
            offline::restore(store, service, voters, backup).await.map_err(|source| self.state(source))
        })
        .await
    }

    /// Makes this node's directory from a backup of a whole cluster, or of one map. `path` names it in errors. Blocks while it reads.
    ///
    /// The voters are those of [`NodeConfig::restore`]. A node with `join` and without voters gets the parts of its services, and no map.
    ///
    /// # Errors
    /// [`RestingFault`]; only the mark of [`NodeConfig::begin_restore`] is left.
    #[boxed(local)]
    pub async fn restore_cluster(
        &self,
        backup: &mut dyn Read,
        path: &Path,
        options: &RestoreOptions,
    ) -> Result<Restored, RestingFault> {
        let joins = !self.join.is_empty() && self.founders.voters.is_empty();
        let voters = if joins { Vec::new() } else { self.restored_voters() };
        let (mut rings, place) = (Vec::new(), (self.directory.as_path(), &self.node));
        let mut check = |identity: &ClusterIdentity| -> Result<(), String> {
            // An old directory that shows a later opening overrules the operator.
            if options.accepts_loss || stayed_closed(place, identity)? || options.stayed_closed {
                return Ok(());
            }
            Err("no old directory beside it shows that this backup has the last writes: give --stayed-closed if `synod writes open` has not run since this backup".to_owned())
        };
        let fill = async |store: &Store| {
            let restored =
                restore_parts(store, (&self.node, &voters), (backup, path), options, &mut check).await;
            rings = restored.map_err(|cause| refused("restore", &self.directory)(io::Error::other(cause)))?;
            check_floor(place, store).map_err(refused("restore", &self.directory))
        };
        let mut restored = self.restore_by(fill).await?;
        restored.ring_stores = rings;
        Ok(restored)
    }

    fn restored_voters(&self) -> Vec<PeerName> {
        match &*self.founders.voters {
            [] => self.peers.keys().chain([&self.node]).cloned().collect(),
            voters => voters.to_vec(),
        }
    }

    async fn restore_by(
        &self,
        fill: impl AsyncFnOnce(&Store) -> Result<(), RestingFault>,
    ) -> Result<Restored, RestingFault> {
        if !self.founders.witnesses.is_empty() {
            return Err(RestingFault::Witnesses);
        }
        let mut restored = Restored::at(&self.directory)?;
        let store = open(&restored.draft, DamagedLog::Refuse).await?;
        let put = fill(&store).await;
        let closed = store.close().await.map_err(|fault| self.state(fault.into()));
        put.and(closed)?;
        let marked = RealDisk::new(&restored.draft).and_then(|disk| write_base_level(&disk));
        marked.map_err(refused("restore", &self.directory))?;
        restored.claim = Some(claim(&restored.draft)?);
        Ok(restored)
    }

    /// The nodes that this node's file or directory names.
    fn known_names(&self) -> Result<BTreeMap<NodeId, PeerName>, RestingFault> {
        let disk = RealDisk::new(&self.directory).map_err(refused("use", &self.directory))?;
        let founders = self.founders.voters.iter().chain(&self.founders.witnesses);
        let told = self.peers.keys().chain(founders).chain([&self.node]).cloned();
        Ok(told.chain(remembered_members(&disk)).map(|name| (node_id(&name), name)).collect_map())
    }

    /// Whether the node has a directory, and neither that nor its file names another node.
    pub(super) fn has_run_alone(&self) -> bool {
        self.directory.join(LOG).is_dir() && self.known_names().is_ok_and(|names| names.len() == 1)
    }

    /// Sets a damaged log of this node aside, and keeps its records before the damage. The node must not run.
    ///
    /// # Errors
    /// [`RestingFault`]; the log is as it was, or set aside whole.
    #[doc(hidden)]
    #[boxed]
    pub async fn replace_damaged_log(&self) -> Result<(), RestingFault> {
        let store = self.open_resting(DamagedLog::Repair).await?;
        store.close().await.map_err(|fault| self.state(fault.into()))
    }

    /// What the node has in its directory, as long as it does not run. Refuses the directory of another node.
    pub(super) async fn resting_store(&self) -> Result<Store, RestingFault> {
        self.open_resting(DamagedLog::Refuse).await
    }

    async fn open_resting(&self, damaged: DamagedLog) -> Result<Store, RestingFault> {
        let directory = &self.directory;
        if !directory.join(LOG).is_dir() {
            return Err(RestingFault::Absent { directory: directory.clone() });
        }
        let owned = RealDisk::new(directory).and_then(|disk| check_owner(&disk, &self.node));
        owned.map_err(refused("use", directory))?;
        open(directory, damaged).await
    }

    pub(super) fn state(&self, source: OfflineFault) -> RestingFault {
        RestingFault::State { directory: self.directory.clone(), source }
    }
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
