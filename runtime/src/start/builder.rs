//! Puts a node together: identity, addresses, directory, environment.
//!
//! Builds in one order: threads, log, network. What fails leaves nothing running.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_actors::actor::next_incarnation::next;
use synod_actors::actor::{ActorSystem, Callers, DeadLetterHook, Limits, Policy, Settings};
use synod_actors::env::{Env, NetworkError};
use synod_actors::inbound::SystemError;
use synod_actors::links::Origin;
use synod_cluster::node::{Drivers, KV, LinkConfig, Node, NodeConfig, OpenedDisk, RaftConfig};
use synod_macros::boxed;
use synod_protocols::Incarnation;
use synod_storage::{DamagedLog, LogOptions, OpenReport, OpenStore, OtherCopies, RealDisk, SetAside, Store};
use synod_telemetry::Metrics;
use synod_transport::{Address, Identity, PeerName, Role, check_endpoint};

use crate::start::error::StartError;
use crate::start::identity::{read_identity, reporting_expiry, watch_certificates};
use crate::start::link_thread::LinkThread;
use crate::start::migrate::migrate;
use crate::start::network::{QuicNetwork, check_identity};
use crate::start::offline::has_run_alone;
use crate::start::origin;
use crate::start::production::{Arbiters, SystemClock, entropy};
use crate::start::standard_services::start_all;

/// What a node is told before it starts.
#[must_use = "a builder does nothing until it is started"]
pub struct NodeBuilder {
    cluster: String,
    name: String,
    role: Role,
    bind: SocketAddr,
    peers: Vec<Address>,
    identity: Option<Identity>,
    directory: Option<PathBuf>,
    env: Option<Env>,
    places: Option<NonZeroUsize>,
    raft_drivers: Option<NonZeroUsize>,
    links: LinkThread,
    sessions: LinkConfig,
    raft: RaftConfig,
    open: BTreeSet<String>,
    log: Option<LogOptions>,
    damaged: DamagedLog,
    /// What the node's directory says of other members. Only a node with a configuration file looks there.
    copies: OtherCopies,
    /// The parts of the origin that are settings.
    pub(super) origin: Origin,
    migrates: bool,
    limits: Limits,
    policy: Policy,
    dead_letters: DeadLetterHook,
}

/// Starts a node as its configuration says.
#[boxed]
pub(crate) async fn start_from_config(config: &NodeConfig) -> Result<Node, StartError> {
    NodeBuilder::from_config(config)?.start().await
}

impl NodeBuilder {
    pub(crate) fn new(cluster: &str, name: &str, role: Role) -> Self {
        Self {
            cluster: cluster.into(),
            name: name.into(),
            role,
            bind: SocketAddr::from(([127, 0, 0, 1], 0)),
            peers: Vec::new(),
            identity: None,
            directory: None,
            env: None,
            places: None,
            raft_drivers: None,
            links: LinkThread::default(),
            sessions: LinkConfig::default(),
            raft: RaftConfig::default(),
            open: BTreeSet::new(),
            log: None,
            damaged: DamagedLog::Repair,
            copies: OtherCopies::Possible,
            origin: Origin::default(),
            migrates: false,
            limits: Limits::default(),
            policy: Policy::default(),
            dead_letters: DeadLetterHook::default(),
        }
    }

    /// A node as its configuration file describes it.
    ///
    /// # Errors
    /// [`StartError::Identity`] names the file of the credential and what is wrong with it, [`StartError::Unacceptable`] why no
    /// peer would take it.
    pub fn from_config(config: &NodeConfig) -> Result<Self, StartError> {
        let mut builder = Self::new(&config.cluster, config.node.as_str(), Role::Member)
            .bind(config.quic)
            .tls(read_identity(&config.tls)?)
            .directory(&config.directory)
            .damaged_log(config.damaged_log)
            .raft(config.raft)
            .link_sessions(config.link);
        if config.join.is_empty() && has_run_alone(config) {
            builder.copies = OtherCopies::None;
        }
        if config.kv.clients {
            builder = builder.open_to_clients(KV);
        }
        for (name, endpoint) in &config.peers {
            builder.peers.push(Address { endpoint: endpoint.clone(), name: Some(name.clone()) });
        }
        Ok(builder.join(config.join.iter().cloned()))
    }

    /// Where peers reach the node; by default a free port of the loopback interface.
    pub fn bind(mut self, address: SocketAddr) -> Self {
        self.bind = address;
        self
    }

    /// The node's identity, whose certificate has to bear its name, its role and the cluster's.
    pub fn tls(mut self, identity: Identity) -> Self {
        self.identity = Some(identity);
        self
    }

    /// Peers of whom only the endpoint is known, `host:port`. The node that answers there has to be a member of the cluster. A name that leads to
    /// several addresses means all members behind it. With [`Cluster::join`] one address is enough. Without it, name all other nodes: two that do
    /// not know each other have no link. [`NodeBuilder::start`] refuses what is no endpoint.
    ///
    /// [`Cluster::join`]: synod_cluster::members::Cluster::join
    pub fn join<E: Into<String>>(mut self, endpoints: impl IntoIterator<Item = E>) -> Self {
        self.peers
            .extend(endpoints.into_iter().map(|endpoint| Address { endpoint: endpoint.into(), name: None }));
        self
    }

    /// A peer that is known by name; whoever answers at the endpoint has to be that one.
    ///
    /// # Errors
    /// [`StartError::Name`], and [`StartError::System`] for what is no endpoint.
    pub fn peer(mut self, name: &str, endpoint: impl Into<String>) -> Result<Self, StartError> {
        let name = PeerName::new(name).ok_or_else(|| StartError::Name(name.into()))?;
        let endpoint = endpoint.into();
        check_peer(&endpoint)?;
        self.peers.push(Address { endpoint, name: Some(name) });
        Ok(self)
    }

    /// Where the node keeps its log and snapshots. Without one it can host actors and no replicated service.
    pub fn directory(mut self, directory: impl Into<PathBuf>) -> Self {
        self.directory = Some(directory.into());
        self
    }

    /// How links outlive their connections.
    pub fn link_sessions(mut self, sessions: LinkConfig) -> Self {
        self.sessions = sessions;
        self
    }

    /// Another world than the operating system's, for simulation; identity and directory are not used then.
    pub fn env(mut self, env: Env) -> Self {
        self.env = Some(env);
        self
    }

    /// How many threads run actors; by default as many as there are cores.
    pub fn places(mut self, places: NonZeroUsize) -> Self {
        self.places = Some(places);
        self
    }

    /// On how many of those threads the groups of Raft run, such as shards: 64 at most. By default one for every four threads, and
    /// one with [`LinkThread::WithProtocols`]. Nodes may differ in this, and it may change at a restart.
    pub fn raft_drivers(mut self, drivers: NonZeroUsize) -> Self {
        self.raft_drivers = Some(drivers);
        self
    }

    /// Which thread carries the links. Default [`LinkThread::Shared`].
    pub fn link_thread(mut self, links: LinkThread) -> Self {
        self.links = links;
        self
    }

    /// Timing and sizes of consensus.
    pub fn raft(mut self, raft: RaftConfig) -> Self {
        self.raft = raft;
        self
    }

    /// Lets the cluster's clients use the replicated service of this name; without this, members only do.
    pub fn open_to_clients(mut self, service: impl Into<String>) -> Self {
        self.open.insert(service.into());
        self
    }

    /// Lets these and no other peers call the interface of this name on this node's actors; without this, all members may, and the clients
    /// that the actor admits. Give all nodes the same: a request to a replicated service ends at the first node that refuses it.
    pub fn callers(mut self, interface: impl Into<String>, callers: Callers) -> Self {
        self.policy.set(interface, callers);
        self
    }

    /// How the log is laid out. By default as suits the disk: a simulated one gets small segments.
    pub fn log(mut self, log: LogOptions) -> Self {
        self.log = Some(log);
        self
    }

    /// What the node does when its log is found damaged; by default it repairs.
    pub fn damaged_log(mut self, damaged: DamagedLog) -> Self {
        self.damaged = damaged;
        self
    }

    /// Lets a majority of the founders found the cluster while the others do not answer. By default they wait for all.
    ///
    /// Use it for the first start only. Two founders that lose their disks while the third is down would found a second, empty cluster.
    pub fn found_with_majority(mut self) -> Self {
        self.origin.founds_with_majority = true;
        self
    }

    /// Lets the node start on a directory from before a finished upgrade to 0.4.0, as the command `migrate` does.
    ///
    /// **Stop all nodes of the cluster first, and copy their directories.** Only the copies let you go back.
    pub fn migrate_all_stopped(mut self) -> Self {
        self.migrates = true;
        self
    }

    /// Bounds and waits of the actor system.
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Who hears of messages that could not be delivered.
    pub fn dead_letters(mut self, hook: DeadLetterHook) -> Self {
        self.dead_letters = hook;
        self
    }

    /// Starts the node. Call it in any tokio runtime with timers. Outside an actix system, the node starts one of its own.
    ///
    /// # Errors
    /// [`StartError`] says what was missing or refused; nothing runs then.
    #[boxed]
    pub async fn start(mut self) -> Result<Node, StartError> {
        let name = PeerName::new(&self.name).ok_or_else(|| StartError::Name(self.name.clone()))?;
        if PeerName::new(&self.cluster).is_none() {
            return Err(StartError::Name(self.cluster));
        }
        self.peers.iter().try_for_each(|peer| check_peer(&peer.endpoint))?;
        let metrics = Metrics::default();
        let env = match self.env.take() {
            Some(env) => env,
            None => self.production(&name, &metrics)?,
        };
        let drivers = self.open(&env, &metrics).await?;
        let origin = self.origin(&env, drivers.as_ref(), &name).await?;
        let incarnation = next(&env, Incarnation(0)).await.map_err(StartError::Threads)?;
        let settings = Settings {
            cluster: self.cluster,
            name,
            role: self.role,
            incarnation,
            env,
            bind: self.bind,
            peers: self.peers,
            metrics,
            limits: self.limits,
            policy: self.policy,
            dead_letters: self.dead_letters,
        };
        let directory = self.directory.unwrap_or_default();
        let system = ActorSystem::start_from(settings, origin)?;
        if self.role == Role::Member {
            system.open_bonds().await.map_err(StartError::Bonds)?;
        }
        let node = Node::new(system, drivers, directory, self.raft);
        start_all(&node, self.open).await;
        Ok(reporting_expiry(node))
    }

    fn production(&mut self, name: &PeerName, metrics: &Metrics) -> Result<Env, StartError> {
        let identity = self.identity.take().ok_or(StartError::NoIdentity)?;
        // Before anything is written to the directory, which may be another node's.
        check_identity(&identity, (name, self.role, &self.cluster)).map_err(SystemError::from)?;
        let disk = match &self.directory {
            None => None,
            // It would be the working directory, wherever the program was started.
            Some(directory) if directory.as_os_str().is_empty() => {
                let source = io::Error::new(io::ErrorKind::InvalidInput, "its path is empty");
                return Err(StartError::Directory { directory: directory.clone(), source });
            }
            Some(directory) => Some(
                RealDisk::new(directory)
                    .map_err(|source| StartError::Directory { directory: directory.clone(), source })?,
            ),
        };
        // Such a node has no Raft.
        if disk.is_none() && self.links == LinkThread::Shared {
            self.links = LinkThread::Own;
        }
        let clock = Arc::new(SystemClock::default());
        let spawner = Arc::new(Arbiters::start(self.places, self.links).map_err(StartError::Threads)?);
        watch_certificates(&identity, metrics, clock.clone(), &*spawner);
        Ok(Env {
            clock,
            spawner,
            seed: entropy().map_err(StartError::Threads)?,
            network: Arc::new(QuicNetwork::new(identity, self.links.for_this_thread(), self.sessions)),
            disk: disk.map(|disk| Arc::new(disk) as _),
        })
    }

    async fn open(&self, env: &Env, metrics: &Metrics) -> Result<Option<Drivers>, StartError> {
        let Some(disk) = env.disk.clone() else { return Ok(None) };
        let worker = |name: &str| env.spawner.worker(name).map_err(StartError::Threads);
        let request = OpenStore {
            options: self.log.clone().unwrap_or_else(|| disk.log_options()),
            disk: disk.clone(),
            log_worker: worker("log")?,
            snapshot_worker: worker("snapshots")?,
            damaged: self.damaged,
            seed: env.seed,
            metrics: metrics.clone(),
        };
        let directory = self.directory.clone().unwrap_or_default();
        let copies = if self.peers.is_empty() { self.copies } else { OtherCopies::Possible };
        let opened = Store::opened_with(request, copies).await;
        let (store, report) =
            opened.map_err(|source| StartError::Store { directory: directory.clone(), source })?;
        store.snapshots().set_transfer_worker(worker("transfers")?);
        self.tell(&directory, &store, &report);
        let drivers = Drivers::new(OpenedDisk::new(store, disk, self.damaged, report), metrics, self.raft);
        let usual =
            if self.links == LinkThread::WithProtocols { 1 } else { (env.spawner.places() / 4).max(1) };
        Ok(Some(drivers.with_raft_drivers(self.raft_drivers.map_or(usual, NonZeroUsize::get))))
    }

    async fn origin(
        &self,
        env: &Env,
        drivers: Option<&Drivers>,
        name: &PeerName,
    ) -> Result<Origin, StartError> {
        let Some(drivers) = drivers else { return Ok(self.origin.clone()) };
        let (store, name, migrates) = (drivers.store().clone(), name.clone(), self.migrates);
        let read = env.on_disk("identity", move |disk| {
            if migrates {
                migrate(disk, &name)?;
            }
            origin::read(disk, &store, &name)
        });
        match read.await {
            Ok(found) => {
                let Origin { founds_with_majority, founds_unfinished, hidden_capabilities, .. } = self.origin;
                Ok(Origin {
                    founds_with_majority,
                    founds_unfinished,
                    hidden_capabilities,
                    ..found.unwrap_or_default()
                })
            }
            Err(source) => {
                // This gives the directory back. Nothing was written to the log.
                let _ = drivers.close().await;
                Err(StartError::Directory { directory: self.directory.clone().unwrap_or_default(), source })
            }
        }
    }

    /// Says what was found on the disk.
    fn tell(&self, directory: &Path, store: &Store, report: &OpenReport) {
        if let Some(SetAside { directory: aside, reason }) = &report.replaced {
            let kept = directory.join(aside);
            tracing::warn!(node = self.name, reason, kept = %kept.display(), "the log was damaged and is set aside whole");
        }
        for aside in &report.snapshots_set_aside {
            let kept = directory.join(aside);
            tracing::warn!(node = self.name, kept = %kept.display(), "a snapshot was damaged and is set aside");
        }
        if let Some(lost) = store.log().replaces() {
            let store = store.log().store_id();
            tracing::warn!(
                node = self.name, %lost, %store,
                "this log replaces a damaged one: this node does not vote with it until a leader has taken it in anew"
            );
        }
        tracing::info!(
            node = self.name,
            records = report.records,
            torn_bytes = report.torn_bytes,
            created = report.created,
            "the log is open"
        );
    }
}

/// Refuses the address of a peer that is no `host:port`.
fn check_peer(endpoint: &str) -> Result<(), SystemError> {
    let unusable = |error| NetworkError::Unusable(format!("the address of a peer: {error}"));
    Ok(check_endpoint(endpoint).map_err(unusable)?)
}
