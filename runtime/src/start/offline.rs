//! The directories of nodes that do not run: a backup of one, and the directories of a new cluster made of a backup.
//!
//! A directory is made beside its place and put there when it is whole and durable, so that an interruption leaves either nothing or all
//! of it. Where the place is there already, it may be a volume: the directory is made inside, and its parts are moved up.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_protocols::NodeId;
use synod_transport::PeerName;

use crate::address::node_id;
use crate::node::{KV, NodeConfig};
use crate::services::StateMachine;
use crate::services::groups::Listed;
use crate::services::kv::{Answer, Map, Query};
use crate::services::members::{belongs_to, check_owner, remembered_members};
use crate::services::offline::{self, AtRest, OfflineFault, query_at_rest, state_at_rest};
use crate::services::replicated::member_names;
use crate::start::production::entropy;
use crate::storage::{
    BackupFault, BackupHeader, BackupReader, DamagedLog, Disk, OpenError, OpenStore, RESTORING, RealDisk,
    Store, ThreadWorker, write_backup,
};
use crate::telemetry::Metrics;

/// The parts of a node's directory, of which the log is what makes it one.
const LOG: &str = "log";
const SNAPSHOTS: &str = "snapshots";

/// Why a node's directory gave no backup, or did not come to hold one.
#[derive(Debug, thiserror::Error)]
pub enum RestingFault {
    /// There is no node's data.
    #[error("{}: there is no data of a node", directory.display())]
    Absent {
        /// Where.
        directory: PathBuf,
    },
    /// The group that is to be restored would have witnesses; nothing was changed.
    #[error(
        "a group is restored without witnesses: leave members.witnesses out, and take them in when the others run (synod member add NODE --witness)"
    )]
    Witnesses,
    /// Something is there already; nothing was changed.
    #[error("{}: it is not empty, and a restore replaces nothing", directory.display())]
    Occupied {
        /// What would be replaced.
        directory: PathBuf,
    },
    /// The data cannot be opened: it is damaged, of a later version, or in use by a node that runs.
    #[error("{}: {source}", directory.display())]
    Open {
        /// Where.
        directory: PathBuf,
        /// What was wrong.
        source: OpenError,
    },
    /// The state cannot be read or written.
    #[error("{}: {source}", directory.display())]
    State {
        /// Where.
        directory: PathBuf,
        /// What was wrong.
        source: OfflineFault,
    },
    /// The backup cannot be written.
    #[error(transparent)]
    Backup(#[from] BackupFault),
    /// The operating system refused an operation.
    #[error("{}: cannot {deed} it: {source}", path.display())]
    Io {
        /// What was to be done.
        deed: &'static str,
        /// To what.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
}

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

/// A directory that is whole and not yet in its place. Dropped before it is kept, it leaves nothing.
#[derive(Debug)]
pub struct Restored {
    place: PathBuf,
    beside: PathBuf,
    /// Once it is whole: no other restore clears it away.
    claim: Option<RealDisk>,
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

    /// Whether a restore can make this node's directory: there is no data, and it can be written.
    ///
    /// # Errors
    /// [`RestingFault`]; nothing was changed.
    pub fn has_room_for_restore(&self) -> Result<(), RestingFault> {
        let room = Restored::beside(&self.directory)?;
        RealDisk::new(&room.beside).map_err(refused("use", &room.beside))?;
        Ok(())
    }

    /// Makes a directory by which this node starts as a member of a new group that runs `service` with the backup's state: `members.voters` vote, or this node and its
    /// peers if nobody is named.
    ///
    /// # Errors
    /// [`RestingFault`]; nothing is left.
    pub async fn restore<R: Read + Send + 'static>(
        &self,
        service: &str,
        backup: BackupReader<R>,
    ) -> Result<Restored, RestingFault> {
        if !self.founders.witnesses.is_empty() {
            return Err(RestingFault::Witnesses);
        }
        let mut restored = Restored::beside(&self.directory)?;
        let voters = match &*self.founders.voters {
            [] => self.peers.keys().chain([&self.node]).map(node_id).collect(),
            voters => voters.iter().map(node_id).collect(),
        };
        let store = open(&restored.beside).await?;
        let put =
            offline::restore(&store, service, voters, backup).await.map_err(|source| self.state(source));
        let closed = store.close().await.map_err(|fault| self.state(fault.into()));
        put.and(closed)?;
        restored.claim = Some(claim(&restored.beside)?);
        Ok(restored)
    }

    /// The nodes that this node's file or directory names.
    fn known_names(&self) -> Result<BTreeMap<NodeId, PeerName>, RestingFault> {
        let disk = RealDisk::new(&self.directory).map_err(refused("use", &self.directory))?;
        let founders = self.founders.voters.iter().chain(&self.founders.witnesses);
        let told = self.peers.keys().chain(founders).chain([&self.node]).cloned();
        Ok(told.chain(remembered_members(&disk)).map(|name| (node_id(&name), name)).collect())
    }

    /// What the node has in its directory, as long as it does not run. Refuses the directory of another node.
    pub(super) async fn resting_store(&self) -> Result<Store, RestingFault> {
        let directory = &self.directory;
        if !directory.join(LOG).is_dir() {
            return Err(RestingFault::Absent { directory: directory.clone() });
        }
        let owned = RealDisk::new(directory).and_then(|disk| check_owner(&disk, &self.node));
        owned.map_err(refused("use", directory))?;
        open(directory).await
    }

    pub(super) fn state(&self, source: OfflineFault) -> RestingFault {
        RestingFault::State { directory: self.directory.clone(), source }
    }
}

impl Restored {
    /// Room for a directory that is to be at `place`, where no data is. What an interrupted attempt has left goes.
    fn beside(place: &Path) -> Result<Self, RestingFault> {
        let beside = if is_vacant_directory(place)? {
            // It may be a volume: nothing can take its place, and what is made outside cannot be moved into it.
            place.join(RESTORING)
        } else {
            let mut name = place.file_name().unwrap_or_default().to_owned();
            name.push(".restoring");
            place.with_file_name(name)
        };
        if beside.exists() {
            // Another process may be restoring there.
            let claim = claim(&beside)?;
            if is_half_in_place(place) {
                let snapshots = place.join(SNAPSHOTS);
                fs::remove_dir_all(&snapshots).map_err(refused("remove", &snapshots))?;
            }
            fs::remove_dir_all(&beside).map_err(refused("remove", &beside))?;
            drop(claim);
        }
        Ok(Self { place: place.to_owned(), beside, claim: None })
    }

    fn is_inside(&self) -> bool {
        self.beside.parent() == Some(&self.place)
    }

    /// Puts the directory in its place, durably.
    ///
    /// # Errors
    /// [`RestingFault`]; nothing is in its place then.
    pub fn keep(self) -> Result<(), RestingFault> {
        is_vacant_directory(&self.place)?;
        if self.is_inside() {
            // No node begins beside what is left here unless it has a log, which therefore comes last.
            return self.move_in(SNAPSHOTS).and_then(|()| self.move_in(LOG)).inspect_err(|_| self.move_out());
        }
        fs::rename(&self.beside, &self.place).map_err(refused("make", &self.place))?;
        sync(parent(&self.place))
    }

    /// Puts one of the directories in its place, durably.
    fn move_in(&self, name: &str) -> Result<(), RestingFault> {
        let place = self.place.join(name);
        fs::rename(self.beside.join(name), &place).map_err(refused("make", &place))?;
        sync(&self.place)
    }

    /// Takes back what was put in place: the log first, without which the rest is nothing.
    fn move_out(&self) {
        for name in [LOG, SNAPSHOTS] {
            // What was not put in place cannot be taken back.
            let _ = fs::rename(self.place.join(name), self.beside.join(name));
        }
    }
}

impl Drop for Restored {
    fn drop(&mut self) {
        // It was kept, or never made.
        let _ = fs::remove_dir_all(&self.beside);
    }
}

/// Whether there is a directory, which then holds nothing but what belongs to a volume, or what an interrupted restore has left.
fn is_vacant_directory(place: &Path) -> Result<bool, RestingFault> {
    let mut entries = match fs::read_dir(place) {
        Ok(entries) => entries,
        // A link that leads nowhere is in the way.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !place.is_symlink() => return Ok(false),
        Err(error) => return Err(refused("read", place)(error)),
    };
    let (is_interrupted, is_half) = (place.join(RESTORING).is_dir(), is_half_in_place(place));
    entries.try_for_each(|entry| {
        let name = entry.map_err(refused("read", place))?.file_name();
        let name = name.to_string_lossy();
        let is_left = is_interrupted && name == RESTORING || is_half && name == SNAPSHOTS;
        if is_left || is_of_volume(&name) {
            Ok(())
        } else {
            Err(RestingFault::Occupied { directory: place.to_owned() })
        }
    })?;
    Ok(true)
}

/// Whether a restore was interrupted while it moved up what it had made: the snapshots went first, and a log never came.
fn is_half_in_place(place: &Path) -> bool {
    let restoring = place.join(RESTORING);
    restoring.is_dir()
        && !restoring.join(SNAPSHOTS).exists()
        && place.join(SNAPSHOTS).exists()
        && !place.join(LOG).exists()
}

/// Claims a directory in which a restore works.
fn claim(directory: &Path) -> Result<RealDisk, RestingFault> {
    let disk = RealDisk::new(directory).map_err(refused("use", directory))?;
    disk.lock().map_err(|source| RestingFault::Open {
        directory: directory.to_owned(),
        source: OpenError::Locked(source),
    })?;
    Ok(disk)
}

/// Whether a volume on which nothing was written yet may hold something of this name: of its file system, of the system that serves it, or of
/// a node that was refused.
fn is_of_volume(name: &str) -> bool {
    const NAMES: [&str; 16] = [
        "lost+found",
        ".snapshot",
        ".snapshots",
        ".zfs",
        "aquota.user",
        "aquota.group",
        "quota.user",
        "quota.group",
        ".autorelabel",
        "System Volume Information",
        "$RECYCLE.BIN",
        ".Trashes",
        ".fseventsd",
        ".Spotlight-V100",
        ".DS_Store",
        "LOCK",
    ];
    NAMES.contains(&name) || name.starts_with(".Trash-")
}

async fn open(directory: &Path) -> Result<Store, RestingFault> {
    let worker = |name: &str| ThreadWorker::start(name).map_err(refused("start a thread for", directory));
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new(directory).map_err(refused("use", directory))?);
    let request = OpenStore {
        options: disk.log_options(),
        disk,
        log_worker: Arc::new(worker("log")?),
        snapshot_worker: Arc::new(worker("snapshots")?),
        damaged: DamagedLog::Refuse,
        seed: entropy().map_err(refused("name the log of", directory))?,
        metrics: Metrics::default(),
    };
    let opened = Store::opened(request).await;
    let (store, _) =
        opened.map_err(|source| RestingFault::Open { directory: directory.to_owned(), source })?;
    Ok(store)
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn sync(directory: &Path) -> Result<(), RestingFault> {
    File::open(directory).and_then(|opened| opened.sync_all()).map_err(refused("sync", directory))
}

pub(super) fn refused(deed: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RestingFault {
    let path = path.to_owned();
    move |source| RestingFault::Io { deed, path, source }
}
