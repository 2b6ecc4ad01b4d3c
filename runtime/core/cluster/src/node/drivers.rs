//! The drivers of a node, one for each protocol it runs, begun when the first machine of the protocol is hosted.

use std::any::Any;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::env::Spawner;
use synod_protocols::Protocol;
use synod_protocols::liveness::{Config, Liveness};
use synod_protocols::raft::Raft;
use synod_protocols::vec_map::VecMap;
use synod_storage::{
    DamagedLog, Disk, Keys, KeysOptions, Log, LogOptions, OpenError, OpenKeys, OpenReport, OpenStore,
    SetAside, SimDisk, Store, StoreFailure, WriteFault, damaged_files,
};
use synod_telemetry::Metrics;
use synod_wire::address::{ProtocolId, node_id};
use tokio::sync::{OnceCell, oneshot};

use crate::driver::input_queues::DriverThreads;
use crate::driver::{Context, CreateError, Driver, DriverHandle, DriverMeters, Limits, Throttle, Vigil};
use crate::node::config::RaftConfig;
use crate::node::liveness::NodeLiveness;

/// The drivers, and the store they share.
pub struct Drivers {
    store: Store,
    disk: Arc<dyn Disk>,
    damaged: DamagedLog,
    /// Records by key, opened for the first protocol that keeps some.
    keys: OnceCell<Keys>,
    /// Where damaged logs are kept, relative to the node's directory.
    set_aside: Vec<PathBuf>,
    pub(super) is_disk_new: bool,
    meters: DriverMeters,
    /// How soon the silence of a peer is to be noticed: as soon as by the groups that rely on it.
    pace: RaftConfig,
    throttle: Throttle,
    /// How many drivers share the groups of Raft.
    raft_drivers: usize,
    pairs: OnceLock<Arc<NodeLiveness>>,
    running: Mutex<VecMap<ProtocolId, Arc<dyn AnyDriver>>>,
}

/// A node's disk, with the store that was opened on it.
pub struct OpenedDisk {
    pub(crate) store: Store,
    pub(crate) disk: Arc<dyn Disk>,
    /// What is done about damage.
    pub(crate) damaged: DamagedLog,
    /// Where damaged logs are kept, relative to the node's directory.
    pub(crate) set_aside: Vec<PathBuf>,
    /// Whether this start has created the log.
    pub(crate) is_new: bool,
}

impl OpenedDisk {
    pub fn new(store: Store, disk: Arc<dyn Disk>, damaged: DamagedLog, report: OpenReport) -> Self {
        let is_new = report.created || report.replaced.is_some();
        Self { store, disk, damaged, set_aside: report.set_aside, is_new }
    }
}

/// Why a node cannot keep records by key.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeysError {
    /// The operating system gives no thread.
    #[error("no thread for the records by key: {0}")]
    Threads(#[from] std::io::Error),
    /// They cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
}

/// A driver without its type.
trait AnyDriver: Any + Send + Sync {
    fn as_any(&self) -> &dyn Any;
    fn shutdown(&self) -> BoxFuture<'static, ()>;
}

impl<P: Protocol> AnyDriver for DriverHandle<P> {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn shutdown(&self) -> BoxFuture<'static, ()> {
        let handle = self.clone();
        Box::pin(async move { Self::shutdown(&handle).await })
    }
}

impl Drivers {
    /// No drivers yet, for machines that keep their records in `store`.
    pub fn new(opened: OpenedDisk, metrics: &Metrics, pace: RaftConfig) -> Self {
        let OpenedDisk { store, disk, damaged, set_aside, is_new } = opened;
        let meters = DriverMeters::new(metrics);
        let throttle = Throttle::new(pace.snapshot_rate);
        Self {
            store,
            disk,
            damaged,
            keys: OnceCell::new(),
            set_aside,
            is_disk_new: is_new,
            meters,
            pace,
            throttle,
            raft_drivers: 1,
            pairs: OnceLock::new(),
            running: Mutex::default(),
        }
    }

    pub fn with_raft_drivers(self, raft_drivers: usize) -> Self {
        Self { raft_drivers, ..self }
    }

    /// No drivers yet, for machines that keep nothing (`NoRecord`): their store is in memory, and stays empty.
    ///
    /// # Errors
    /// [`CreateError::Stopped`] when the operating system gives no thread, or the node has ended.
    pub(crate) async fn without_directory(
        system: &ActorSystem,
        pace: RaftConfig,
    ) -> Result<Self, CreateError> {
        let (env, metrics) = (system.env(), system.metrics());
        let worker = env.spawner.worker("memory").map_err(|error| {
            tracing::error!(node = %system.name(), %error, "no thread for the store in memory");
            CreateError::Stopped
        })?;
        let (disk, damaged): (Arc<dyn Disk>, _) = (Arc::new(SimDisk::default()), DamagedLog::Refuse);
        let request = OpenStore {
            disk: disk.clone(),
            log_worker: worker.clone(),
            snapshot_worker: worker,
            options: LogOptions { segment_bytes: 4096, kept_for_cells: 1024, zeros_ahead: 0 },
            damaged,
            seed: env.seed,
            metrics: metrics.clone(),
        };
        let (store, _) = Store::opened(request).await.map_err(|_ended| CreateError::Stopped)?;
        Ok(Self::new(OpenedDisk { store, disk, damaged, set_aside: Vec::new(), is_new: true }, metrics, pace))
    }

    /// The driver of a protocol, begun if this is the first time it is asked for.
    ///
    /// # Panics
    /// When two protocols share a name.
    pub(crate) fn of<P: Protocol>(&self, system: &ActorSystem) -> DriverHandle<P> {
        self.start::<P>(system, Some(self.pairs(system)))
    }

    /// What watches the nodes of peers: begun with the first driver, so that a node answers its peers as soon as it has machines.
    fn pairs(&self, system: &ActorSystem) -> Arc<NodeLiveness> {
        let begin = || {
            let RaftConfig { election_timeout: timeout, heartbeat, .. } = self.pace;
            // Half as often as a leader where there is time for three beats: links repeat what is lost, and each beat wakes two nodes that may
            // have nothing else to do.
            let interval = (2 * heartbeat).min(timeout / 3).max(heartbeat);
            let config = Config { id: node_id(system.name()), interval, timeout };
            Arc::new(NodeLiveness::start(self.start::<Liveness>(system, None), config, system.courier()))
        };
        self.pairs.get_or_init(begin).clone()
    }

    /// Never inlined, so that other crates link the drivers that this one has compiled, also in a release.
    #[inline(never)]
    fn start<P: Protocol>(&self, system: &ActorSystem, vigil: Option<Arc<NodeLiveness>>) -> DriverHandle<P> {
        let id = ProtocolId::of(P::NAME);
        let mut running = self.running.lock();
        let driver = running.entry(id, || {
            let env = system.env();
            let context = Context {
                seed: env.seed,
                clock: env.clock.clone(),
                spawner: env.spawner.clone(),
                place: id.0 as usize,
                courier: system.courier(),
                store: self.store.clone(),
                keys: self.keys.get().filter(|_| P::KEEPS_KEYS).cloned(),
                meters: self.meters.clone(),
                limits: Limits::default(),
                throttle: self.throttle.clone(),
                vigil: vigil.map(|pairs| pairs as Arc<dyn Vigil>),
            };
            Arc::new(Driver::<P>::start_several(context, self.threads_of(P::NAME, &*env.spawner)))
        });
        let driver = driver.as_any().downcast_ref::<DriverHandle<P>>();
        driver.expect("protocols with different names are different types").clone()
    }

    /// Raft and its heartbeats share the thread of the links. Other protocols join them only together with the program's code.
    fn threads_of(&self, protocol: &str, spawner: &dyn Spawner) -> DriverThreads {
        let count = if protocol == Raft::NAME { self.raft_drivers } else { 1 };
        match protocol {
            _ if !spawner.has_thread_by_links() => DriverThreads::Actors(count),
            _ if spawner.runs_program_by_links() => DriverThreads::Links(count),
            Raft::NAME => DriverThreads::LinksWithoutProgram(count),
            Liveness::NAME => DriverThreads::Links(count),
            _ => DriverThreads::Actors(count),
        }
    }

    /// Where damaged logs are kept, relative to the node's directory.
    pub(crate) fn set_aside(&self) -> impl Iterator<Item = &Path> {
        self.set_aside.iter().map(PathBuf::as_path)
    }

    /// The files and folders `*.damaged-N` that the disk has now. `None` after the node's end.
    pub async fn damaged_files(&self) -> Option<std::io::Result<Vec<PathBuf>>> {
        let disk = self.disk.clone();
        let (done, listed) = oneshot::channel();
        self.store.snapshots().submit(move || drop(done.send(damaged_files(&*disk))));
        listed.await.ok()
    }

    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// The log that all machines share.
    pub(crate) fn log(&self) -> &Log {
        self.store.log()
    }

    /// Waits for the writes in progress, and syncs one more. `None` if the log has ended.
    pub fn probe_disk(&self) -> impl Future<Output = Option<std::io::Result<()>>> + Send + use<> {
        let (log, keys) = (self.log().clone(), self.keys.get().cloned());
        async move {
            if let Some(keys) = keys {
                // Any job on the writer's thread will do.
                keys.oldest_segment().await;
            }
            log.probe_disk().await
        }
    }

    /// Completes when the log has failed for good, or a replica has, or a driver.
    pub(crate) fn failed(&self) -> impl Future<Output = StoreFailure> + Send + use<> {
        self.store.failed()
    }

    /// Lets [`Drivers::failed`] complete, because the node met another cluster.
    pub(crate) fn evict(&self, reason: &str) {
        let (name, reason) = ("this node".to_owned(), format!("has stopped, because {reason}"));
        self.store.give_up(StoreFailure::Replica { name, reason });
    }

    /// Ends every driver after its writes are durable.
    pub(crate) async fn shutdown(&self) {
        let running: Vec<_> = self.running.lock().values().cloned().collect();
        for driver in running {
            driver.shutdown().await;
        }
    }

    /// The store of records by key, opened if this is the first time it is asked for.
    ///
    /// # Errors
    /// [`KeysError`]; nothing was opened.
    pub(crate) async fn keys(&self, system: &ActorSystem) -> Result<&Keys, KeysError> {
        self.keys.get_or_try_init(|| self.open_keys(system)).await
    }

    async fn open_keys(&self, system: &ActorSystem) -> Result<Keys, KeysError> {
        let (env, metrics) = (system.env(), system.metrics().clone());
        let (writer, reader) = (env.spawner.worker("keys")?, env.spawner.worker("key-reads")?);
        let (disk, damaged, seed) = (self.disk.clone(), self.damaged, env.seed);
        let (done, opened) = oneshot::channel();
        let request = OpenKeys {
            disk,
            writer: writer.clone(),
            reader,
            options: KeysOptions::default(),
            damaged,
            seed,
            metrics,
        };
        // Who asked may have lost interest.
        writer.submit(Box::new(move || drop(done.send(Keys::open(request)))));
        let (keys, report) = opened.await.unwrap_or(Err(OpenError::Stopped))?;
        if let Some(SetAside { directory, reason }) = &report.replaced {
            let (node, kept) = (system.name(), directory.display());
            tracing::warn!(%node, reason, %kept, "the records by key were damaged and are set aside whole");
        }
        let (store, failed) = (self.store.clone(), keys.failed());
        let watch = async move { store.give_up(StoreFailure::Log(failed.await)) };
        if env.spawner.has_threads() {
            // The caller's runtime may have no local tasks, and may end before the node.
            system.core.run(0, watch);
        } else {
            synod_actors::env::spawn_boxed(watch);
        }
        Ok(keys)
    }

    /// Closes the log and gives the disk back.
    pub async fn close(&self) -> Result<(), WriteFault> {
        if let Some(keys) = self.keys.get() {
            let (done, closed) = oneshot::channel();
            // The log is closed in any case.
            keys.close(|result| drop(done.send(result)));
            if let Ok(Err(fault)) = closed.await {
                tracing::warn!(%fault, "the records by key could not be closed in order");
            }
        }
        self.store.close().await
    }
}
