//! Nodes as an operator starts and kills them. Each runs what `synod-app` runs, and one replicated service of its own.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::internal::storage::SimDisk;
use synod::node::{Group, Groups, LogOptions, NodeBuilder, NodeOperations, RaftConfig};
use synod::protocols::prng::Prng;
use synod::services::entities::{EntityOptions, Kinds, NodeEntities};
use synod::services::kv::{Kv, KvLimits};
use synod::services::members::Cluster;
use synod::services::registers::Registers;
use synod::sim::Simulation;
use synod::transport::PeerName;
use tokio::time::{Instant, sleep};

use crate::entities::ledger::{Ledger, Ledgers};
use crate::operator::clients::History;
use crate::operator::program::declare;
use crate::sim_nodes::{PORT, named};

pub(super) type Name = &'static str;

pub(super) const NAMES: [Name; 5] = ["a", "b", "c", "d", "e"];
pub(super) const FOUNDERS: [Name; 3] = ["a", "b", "c"];
pub(super) const STORE: &str = "default";
/// The deadline of every wait. The slowest step, the removal of a dead node, takes a fifth of it.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

/// How the cluster begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// a, b and c found the first map. c, d and e found the group, the shards and the service. a and b host no entities.
    Split,
    /// a founds everything alone. All nodes host entities.
    Grown,
    /// All nodes run the same `program`, and have only what the cluster repairs by itself. The test writes their files.
    Uniform,
}

/// What a node starts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    Own,
    /// An empty one for good.
    Lost,
    /// An empty one for this start.
    Unmounted,
    /// That of a node that does not run.
    Of(Name),
}

/// What a node's file says about members. Without founders the node joins.
#[derive(Clone, Debug, Default)]
pub(super) struct File {
    pub(super) founders: Vec<Name>,
    pub(super) founds_with_majority: bool,
}

#[derive(Clone)]
pub(super) struct Member {
    pub(super) node: Node,
    pub(super) cluster: Cluster,
    pub(super) registers: Registers,
    pub(super) groups: Groups,
    pub(super) service: Option<Kv>,
}

pub(super) struct Fleet {
    pub(super) simulation: Simulation,
    pub(super) layout: Layout,
    pub(super) port: Cell<u16>,
    /// The nodes that listen on the next port.
    pub(super) moved: RefCell<Vec<Name>>,
    pub(super) repair_delay: Cell<Duration>,
    /// The disks of a uniform cluster, which can fill.
    pub(super) volumes: RefCell<BTreeMap<Name, SimDisk>>,
    /// The nodes that are meant to be in the cluster.
    pub(super) files: RefCell<BTreeMap<Name, File>>,
    pub(super) history: RefCell<History>,
    /// A node of another cluster, which clients do not use.
    pub(super) stray: Cell<Option<Name>>,
    /// The processes whose start has ended.
    started: Rc<RefCell<BTreeMap<Name, Result<Member, String>>>>,
    rng: RefCell<Prng>,
}

impl Layout {
    /// The founders of the group and the service.
    pub(super) const fn founders(self) -> &'static [Name] {
        match self {
            Self::Split => &["c", "d", "e"],
            Self::Grown => &["a"],
            Self::Uniform => &[],
        }
    }

    pub(super) fn hosts(self, name: Name) -> bool {
        self != Self::Split || self.founders().contains(&name)
    }
}

impl File {
    pub(super) fn founding(founders: &[Name]) -> Self {
        Self { founders: founders.to_vec(), ..Self::default() }
    }

    /// The files of a cluster that a, b and c found.
    pub(super) fn of_all() -> BTreeMap<Name, Self> {
        let file = |name| if FOUNDERS.contains(&name) { Self::founding(&FOUNDERS) } else { Self::default() };
        NAMES.map(|name| (name, file(name))).into()
    }
}

impl Fleet {
    /// No node runs yet.
    pub(super) fn new(simulation: Simulation, layout: Layout) -> Self {
        let files = match layout {
            Layout::Split => File::of_all(),
            Layout::Grown => [("a", File::founding(&["a"]))].into(),
            Layout::Uniform => BTreeMap::new(),
        };
        Self {
            rng: RefCell::new(Prng::fork(simulation.seed(), 8)),
            simulation,
            layout,
            port: Cell::new(PORT),
            moved: RefCell::default(),
            repair_delay: Cell::new(Duration::from_secs(600)),
            volumes: RefCell::default(),
            files: RefCell::new(files),
            history: RefCell::default(),
            stray: Cell::new(None),
            started: Rc::default(),
        }
    }

    pub(super) fn names(&self) -> Vec<Name> {
        self.files.borrow().keys().copied().collect()
    }

    /// So many of `from` in random order, or all.
    pub(super) fn draw<T>(&self, count: usize, from: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut drawn: Vec<_> = from.into_iter().map(|it| (self.rng.borrow_mut().next_u64(), it)).collect();
        drawn.sort_by_key(|(rank, _)| *rank);
        drawn.into_iter().take(count).map(|(_, it)| it).collect()
    }

    pub(super) fn pick<T>(&self, from: impl IntoIterator<Item = T>) -> T {
        self.draw(1, from).pop().expect("there is a choice")
    }

    pub(super) fn kill(&self, names: &[Name]) {
        for name in names {
            self.started.borrow_mut().remove(name);
            self.simulation.kill(&named(name));
        }
    }

    /// Stops a node as SIGTERM does.
    pub(super) async fn stop(&self, name: Name) {
        self.member(name).await.node.shutdown(Duration::from_secs(5)).await;
        self.kill(&[name]);
    }

    /// Kills these nodes, and starts them with the addresses of all others.
    pub(super) fn restart(&self, names: &[Name], disk: Disk) {
        self.kill(names);
        names.iter().for_each(|name| self.start(name, disk, &self.names()));
    }

    /// Starts a process in place of the one that runs. Its file has the addresses of `join`.
    pub(super) fn start(&self, name: Name, disk: Disk, join: &[Name]) {
        self.kill(&[name]);
        if disk == Disk::Lost {
            self.simulation.replace_disk(&named(name));
        }
        let other_disk = match disk {
            Disk::Own if self.layout == Layout::Uniform => {
                let mut volumes = self.volumes.borrow_mut();
                let volume = volumes.entry(name).or_default();
                *volume = volume.crash(self.simulation.seed());
                Some(Arc::new(volume.clone()) as _)
            }
            Disk::Own | Disk::Lost => None,
            Disk::Unmounted => Some(Arc::new(SimDisk::default()) as _),
            Disk::Of(other) => self.simulation.boot(&named(other)).disk,
        };
        let (file, repair_delay) = (self.files.borrow()[name].clone(), self.repair_delay.get());
        let port = |name: Name| self.port.get() + u16::from(self.moved.borrow().contains(&name));
        let join = join.iter().filter(|other| **other != name);
        let builder =
            Node::builder("test", name).log(LogOptions::sim()).bind(([0, 0, 0, 0], port(name)).into());
        let builder = builder.join(join.map(|other| self.simulation.endpoint(&named(other), port(other))));
        let builder = builder.raft(self.timing());
        let (layout, started) = (self.layout, self.started.clone());
        self.simulation.start(&named(name), |mut env| async move {
            env.disk = other_disk.or(env.disk);
            let member = run(builder.env(env), name, file, layout).await;
            member.iter().for_each(|it| it.cluster.set_repair_delay(repair_delay));
            started.borrow_mut().insert(name, member.map_err(|error| error.to_string()));
        });
    }

    /// Heartbeats take most of a simulation's time, so few seeds of uniform clusters have the default rate.
    fn timing(&self) -> RaftConfig {
        if self.layout != Layout::Uniform || self.simulation.seed() % 41 == 40 {
            return RaftConfig::default();
        }
        let heartbeat = Duration::from_millis(300);
        RaftConfig { heartbeat, election_timeout: 3 * heartbeat, ..RaftConfig::default() }
    }

    /// Waits for the end of a node's start.
    pub(super) async fn started(&self, name: Name) -> Result<Member, String> {
        let until = Instant::now() + TIMEOUT;
        loop {
            if let Some(started) = self.started.borrow().get(name) {
                return started.clone();
            }
            assert!(Instant::now() < until, "the start of {name} does not end");
            sleep(Duration::from_millis(20)).await;
        }
    }

    pub(super) async fn member(&self, name: Name) -> Member {
        self.started(name).await.unwrap_or_else(|error| panic!("{name} did not start: {error}"))
    }

    /// The nodes of the cluster that have started.
    pub(super) fn running(&self) -> BTreeMap<Name, Member> {
        let started = self.started.borrow();
        let own = started.iter().filter(|(name, _)| Some(**name) != self.stray.get());
        own.filter_map(|(name, member)| Some((*name, member.clone().ok()?))).collect()
    }

    /// All nodes of the cluster but these.
    pub(super) fn others(&self, than: &[Name]) -> Vec<Name> {
        self.names().into_iter().filter(|name| !than.contains(name)).collect()
    }
}

/// The program of a node.
async fn run(builder: NodeBuilder, name: Name, file: File, layout: Layout) -> Result<Member, Box<dyn Error>> {
    let node =
        if file.founds_with_majority { builder.found_with_majority() } else { builder }.start().await?;
    let cluster = if file.founders.is_empty() {
        Cluster::join(&node).await?
    } else {
        Cluster::found(&node, &file.founders).await?
    };
    let founders: BTreeSet<&str> = cluster.founders().voters.iter().map(PeerName::as_str).collect();
    let registers = node.registers(STORE, &founders).await?;
    cluster.entrust(&registers);
    let groups = Groups::start(&node, cluster.map().clone(), [], KvLimits::default());
    let (shards, kinds) =
        if layout == Layout::Uniform { (3, declare(&node)?) } else { (2, Kinds::default()) };
    let options = EntityOptions { shards, ..EntityOptions::default() };
    let hosts = if layout == Layout::Split { layout.founders().iter().copied().collect() } else { founders };
    if layout.hosts(name) {
        node.host_entities(hosts, kinds.with::<Ledger, Ledgers>("ledger"), options).await?;
    } else {
        node.reach_entities(hosts, &options)?;
    }
    let others = NAMES.into_iter().filter(|other| !layout.founders().contains(other));
    let service = match layout.founders() {
        [] => None,
        founders => Some(node.kv_by("stock", &Group::of(founders).others(others)).await?),
    };
    Ok(Member { node, cluster, registers, groups, service })
}
