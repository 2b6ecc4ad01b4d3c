//! Nodes that host ledgers, which come and go, and one that only writes to them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::{Deref, Range};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::actor::Interface;
use synod::internal::entities::back_up_without_pause;
use synod::internal::storage::Disk;
use synod::internal::wire::schema_changes::accepted_changes::WaivedChanges;
use synod::node::{LogOptions, RaftConfig, RestoreOptions};
use synod::prelude::*;
use synod::protocols::shard::shard_of;
use synod::services::entities::{Entities, EntityOptions, Kinds};
use synod::services::members::Cluster;
use synod::sim::simulate;
use tokio::time::sleep;

use crate::entities::ledger::{Ledger, Ledgers};
use crate::entities::snapshot_disk::{PageCache, Troubled};
use crate::entities::transfers::{Purse, Purses};
use crate::sim_nodes::{BoxedTest, SimNodes, boxed, named};

pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];
pub(crate) const ALL: [&str; 4] = ["a", "b", "c", "writer"];
pub(crate) const HOSTS: [&str; 5] = ["a", "b", "c", "d", "e"];
pub(crate) const SHARDS: u32 = 4;
pub(crate) const AWAKE_MAX: usize = 120;
/// How long a message may take when nothing fails any more.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
/// It is above the seeds that `.ci/run` takes from the date.
pub(crate) const FIRST_RUN_SEED: u64 = 30_000_000_000_000;

#[derive(Clone)]
pub(crate) struct World {
    hosts: &'static [&'static str],
    /// The voters of the first map; none without a cluster.
    core: &'static [&'static str],
    log: LogOptions,
    pub(crate) shards: u32,
    /// What a host has besides ledgers and purses when it starts.
    kinds: Rc<RefCell<Kinds>>,
    on_start: Rc<RefCell<Option<StartHook>>>,
    /// Many tests replace a program by an unrelated one. From the second program on, hosts waive these changes.
    waived: Rc<Cell<Option<WaivedChanges>>>,
    /// How many programs the test has deployed.
    programs: Rc<Cell<usize>>,
    raft: RaftConfig,
    /// Whether the hosts pause their writes for a backup.
    can_pause: bool,
    nodes: SimNodes,
    disks: Rc<RefCell<BTreeMap<String, NodeDisk>>>,
}

type StartHook = Box<dyn Fn(&Node)>;
type NodeDisk = Arc<Troubled<Arc<dyn Disk>>>;

/// With a third of all seeds, hosts have no memory for entities: they read each record from the disk, and merge all the time.
pub(crate) const fn is_short_of_memory(seed: u64) -> bool {
    seed % 3 == 2
}

/// Half of the seeds of sweeps have a page cache. Scenarios have small seeds, and many of them are about waiting for the disk.
const fn page_cache_of(seed: u64) -> PageCache {
    if seed >= 1_000 && seed % 2 == 1 { PageCache::Half } else { PageCache::Empty }
}

/// With these seeds, small shards write runs.
pub(crate) const fn writes_runs(seed: u64) -> bool {
    seed / FIRST_RUN_SEED == 1
}

/// Adds one seed with runs and without memory for each seven, at least one.
pub(crate) fn with_run_seeds(seeds: Range<u64>) -> impl Iterator<Item = u64> {
    let sources = seeds.clone().step_by(7).filter(|seed| *seed < FIRST_RUN_SEED / 3);
    seeds.chain(sources.map(|seed| FIRST_RUN_SEED + 3 * seed + 2))
}

pub(crate) fn budgeted(kinds: Kinds, seed: u64) -> Kinds {
    let kinds = if writes_runs(seed) { kinds.with_runs_at_any_size() } else { kinds };
    if is_short_of_memory(seed) { kinds.with_memory_budget(0) } else { kinds }
}

pub(crate) fn run<T, F: Future<Output = T>>(seed: u64, test: impl FnOnce(World) -> F) -> T {
    run_boxed(Layout::Hosts(&NAMES, LogOptions::sim()), seed, boxed(test))
}

/// The same with these hosts of ledgers and logs like this.
pub(crate) fn run_on<T, F: Future<Output = T>>(
    hosts: &'static [&'static str],
    log: LogOptions,
    seed: u64,
    test: impl FnOnce(World) -> F,
) -> T {
    run_boxed(Layout::Hosts(hosts, log), seed, boxed(test))
}

/// The same with so many shards. The node `app` can start too.
pub(crate) fn run_sharded<T, F: Future<Output = T>>(
    shards: u32,
    seed: u64,
    test: impl FnOnce(World) -> F,
) -> T {
    run_boxed(Layout::Shards(shards), seed, boxed(test))
}

/// The same with further kinds, and a limit for entries of the log. The node `app` can start too.
pub(crate) fn run_with<T, F: Future<Output = T>>(
    kinds: Kinds,
    entry_bytes_max: usize,
    seed: u64,
    test: impl FnOnce(World) -> F,
) -> T {
    run_boxed(Layout::Kinds { kinds: Box::new(kinds), entry_bytes_max }, seed, boxed(test))
}

/// An id that begins with `name`, of an entity in this shard.
pub(crate) fn id_in(kind: &str, name: &str, shard: u32) -> String {
    let mut ids = (0..).map(|number| format!("{name} {number}"));
    ids.find(|id| shard_of(format!("{kind}/{id}").as_bytes(), SHARDS) == shard).expect("ids do not end")
}

/// The same as [`run`] in a cluster, where these nodes found the shards and further ones can join. The writer has no directory, unless it holds the first map.
pub(crate) fn run_cluster<T, F: Future<Output = T>>(
    hosts: &'static [&'static str],
    seed: u64,
    test: impl FnOnce(World) -> F,
) -> T {
    run_boxed(Layout::Cluster(hosts), seed, boxed(test))
}

/// The same with hosts that hold only their outboxes for a backup, as distant hosts do.
pub(crate) fn run_without_pause<T, F: Future<Output = T>>(
    hosts: &'static [&'static str],
    seed: u64,
    test: impl FnOnce(World) -> F,
) -> T {
    run_boxed(Layout::ClusterWithoutPause(hosts), seed, boxed(test))
}

/// The arguments of the `run` functions.
enum Layout {
    Hosts(&'static [&'static str], LogOptions),
    Shards(u32),
    Kinds { kinds: Box<Kinds>, entry_bytes_max: usize },
    Cluster(&'static [&'static str]),
    ClusterWithoutPause(&'static [&'static str]),
}

fn run_boxed<T>(layout: Layout, seed: u64, test: BoxedTest<'_, World, T>) -> T {
    let names = match layout {
        Layout::Hosts(..) => ALL.to_vec(),
        Layout::Shards(_) | Layout::Kinds { .. } => [&ALL[..], &["app"]].concat(),
        Layout::Cluster(_) | Layout::ClusterWithoutPause(_) => [&HOSTS[..], &["writer", "app"]].concat(),
    };
    simulate(seed, &names, |simulation| async { test(World::new(simulation, layout).await).await }).value
}

impl Deref for World {
    type Target = SimNodes;

    fn deref(&self) -> &SimNodes {
        &self.nodes
    }
}

impl World {
    /// Starts the first nodes. They take snapshots often.
    async fn new(simulation: Simulation, layout: Layout) -> Self {
        let raft = RaftConfig { snapshot_entries: 50, keep_entries: 10, ..RaftConfig::default() };
        let (log, kinds, nodes) = (LogOptions::sim(), Rc::default(), SimNodes::new(simulation));
        let can_pause = !matches!(layout, Layout::ClusterWithoutPause(_));
        let mut world = Self {
            hosts: &NAMES,
            core: &[],
            log,
            shards: SHARDS,
            kinds,
            on_start: Rc::default(),
            waived: Rc::new(Cell::new(Some(WaivedChanges::All))),
            programs: Rc::default(),
            raft,
            can_pause,
            nodes,
            disks: Rc::default(),
        };
        let mut first = ALL.to_vec();
        match layout {
            Layout::Hosts(hosts, log) => {
                (world.hosts, world.log) = (hosts, log);
                first.retain(|name| hosts.contains(name) || *name == "writer");
            }
            Layout::Shards(shards) => world.shards = shards,
            Layout::Kinds { kinds, entry_bytes_max } => {
                world.deploy(*kinds);
                world.log.segment_bytes = 17 << 20;
                world.raft.max_uncommitted_bytes = entry_bytes_max;
            }
            Layout::Cluster(hosts) | Layout::ClusterWithoutPause(hosts) if hosts == NAMES => {
                world.core = hosts
            }
            Layout::Cluster(hosts) | Layout::ClusterWithoutPause(hosts) => {
                (world.core, world.hosts) = (&["writer"], hosts);
                first = [world.core, hosts].concat();
            }
        }
        for name in first {
            world.start(name).await;
        }
        world
    }

    /// Hosts have these kinds from their next start on.
    pub(crate) fn deploy(&self, kinds: Kinds) {
        self.kinds.replace(kinds);
        self.programs.update(|count| count + 1);
    }

    /// From their next start on, hosts waive only these changes.
    pub(crate) fn waive(&self, waived: Option<WaivedChanges>) {
        self.waived.set(waived);
    }

    /// Each node gets this call from its next start on.
    pub(crate) fn on_start(&self, hook: impl Fn(&Node) + 'static) {
        self.on_start.replace(Some(Box::new(hook)));
    }

    /// Kills all hosts and starts them again, with other kinds if there are some.
    pub(crate) async fn restart(&self, kinds: Option<Kinds>) {
        self.hosts.iter().for_each(|name| self.kill(name));
        kinds.into_iter().for_each(|kinds| self.deploy(kinds));
        for name in self.hosts {
            self.start(name).await;
        }
    }

    /// Replaces the cluster by one that `hosts` found. The directories of `restored` are made from a backup, and the others are empty.
    pub(crate) async fn restore(
        &self,
        hosts: &'static [&'static str],
        restored: &[&str],
        backup: &[u8],
        options: &RestoreOptions,
    ) -> Self {
        self.restore_apart(hosts, hosts, restored, backup, options).await
    }

    /// The same with other founders for the first map than for the shards.
    pub(crate) async fn restore_apart(
        &self,
        core: &'static [&'static str],
        hosts: &'static [&'static str],
        restored: &[&str],
        backup: &[u8],
        options: &RestoreOptions,
    ) -> Self {
        for name in self.simulation.names() {
            self.erase_disk(name.as_str());
        }
        let world = Self { hosts, core, ..self.clone() };
        for name in restored {
            world.restore_disk(name, backup, options).await;
        }
        for name in core.iter().chain(hosts.iter().filter(|name| !core.contains(name))).chain(&["writer"]) {
            world.start(name).await;
        }
        world
    }

    /// Ends a node, and gives it a new disk that is made from a backup.
    pub(crate) async fn restore_disk(&self, name: &str, backup: &[u8], options: &RestoreOptions) {
        let (name, voters) = (named(name), Vec::from_iter(self.core.iter().copied().map(named)));
        self.simulation.kill(&name);
        self.simulation.replace_disk(&name);
        let env = self.simulation.boot(&name);
        synod::sim::restore(&env, (&name, &voters), backup, options).await.expect("it is restored");
        self.simulation.kill(&name);
    }

    /// Starts a node on the disk that it left.
    pub(crate) async fn start(&self, name: &str) {
        let (node, idle) = (self.boot(name).await, Duration::from_secs(2));
        let options = EntityOptions {
            shards: self.shards,
            idle,
            awake_max: AWAKE_MAX,
            memory_bytes: 0,
            moves_max: 2,
            weight: 100,
        };
        if self.core.contains(&name) {
            Cluster::found(&node, self.core).await.expect("the cluster is founded");
        } else if !self.core.is_empty() {
            Cluster::join(&node).await.expect("the node joins");
        }
        if self.hosts.contains(&name) || HOSTS.contains(&name) {
            let kinds =
                self.kinds.borrow().clone().with::<Ledger, Ledgers>("ledger").with::<Purse, Purses>("purse");
            let kinds = budgeted(kinds, self.simulation.seed());
            if let Some(waived) = self.waived.get().filter(|_| self.programs.get() > 1) {
                node.waive_changes(waived);
            }
            node.host_entities(self.hosts, kinds.open_to_clients("ledger"), options)
                .await
                .expect("entities are hosted");
        } else {
            node.reach_entities(self.hosts, &options).expect("entities are reached");
        }
        if let Some(hook) = &*self.on_start.borrow() {
            hook(&node);
        }
        self.insert(name, node);
    }

    /// A node without services.
    pub(crate) async fn boot(&self, name: &str) -> Node {
        let (mut env, known) = (self.env(name), if self.core.is_empty() { &ALL } else { self.core });
        env.disk.take_if(|_| name == "writer" && self.core == NAMES);
        if let Some(inner) = env.disk.take() {
            let free_bytes =
                self.disks.borrow().get(name).map(|it| it.free_bytes.clone()).unwrap_or_default();
            let (trouble, bytes_read, cache_drops) = Default::default();
            let page_cache = Arc::new(page_cache_of(self.simulation.seed()).into());
            let disk = Arc::new(Troubled { inner, trouble, bytes_read, cache_drops, page_cache, free_bytes });
            self.disks.borrow_mut().insert(name.to_owned(), disk.clone());
            env.disk = Some(disk);
        }
        let builder = self.builder(name, env, known).log(self.log.clone()).raft(self.raft);
        // Nodes of one cluster differ in this: 1 for `a`, 2 for `b`, and so on.
        let drivers = HOSTS.iter().position(|host| *host == name).unwrap_or_default();
        let builder = builder.raft_drivers(NonZeroUsize::MIN.saturating_add(drivers));
        let node = builder.start().await.expect("the node starts");
        if !self.can_pause {
            back_up_without_pause(&node);
        }
        node
    }

    /// Starts the client `app`, which knows one node.
    pub(crate) async fn client(&self, shards: u32) -> Node {
        let builder = self.client_builder("app", self.env("app"), &["a"]);
        let client = builder.start().await.expect("the client starts");
        client.reach_entities(self.hosts, &EntityOptions { shards, ..EntityOptions::default() }).unwrap();
        self.insert("app", client.clone());
        client
    }

    /// Waits until every shard has been in its place for a while. Gives the number of moves so far.
    pub(crate) async fn rest(&self) -> u64 {
        let (entities, mut calm) = (self.entities(), 0);
        for _ in 0..120 {
            sleep(Duration::from_secs(1)).await;
            let (plan, shards) = (entities.plan(&[], &[]).await, entities.shards().await);
            let rests = plan.is_ok_and(|plan| plan.moves.is_empty() && plan.waiting_for.is_empty())
                && shards.iter().all(|shard| shard.host.as_ref() == shard.nodes.first());
            calm = if rests { calm + 1 } else { 0 };
            if calm == 4 {
                return shards.iter().map(|shard| shard.moves).sum();
            }
        }
        let (plan, shards) = (entities.plan(&[], &[]).await, entities.shards().await);
        panic!("seed {}: the shards do not come to rest: {plan:?} {shards:?}", self.simulation.seed());
    }

    /// Waits, while others write, until a running host has merged runs.
    pub(crate) async fn await_merged_runs(&self) {
        let is_counted =
            |line: &str| line.strip_prefix("synod_entity_run_merges_total ").is_some_and(|it| it != "0");
        for _ in 0..120 {
            if self.running().iter().any(|node| node.metrics().render().lines().any(is_counted)) {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
        panic!("seed {}: no host merges runs", self.simulation.seed());
    }

    pub(crate) fn entities(&self) -> Arc<Entities> {
        self.node("writer").entities().expect("it reaches entities")
    }

    /// The disk of a node since its last start.
    pub(crate) fn disk(&self, node: &str) -> NodeDisk {
        self.disks.borrow()[node].clone()
    }

    pub(crate) fn gauge(&self, node: &str, name: &str) -> u64 {
        let metrics = self.node(node).metrics().render();
        metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("a gauge")
    }

    /// A ledger as a node reaches it.
    pub(crate) fn ledger(&self, node: &str, id: &str) -> ActorRef<Ledgers> {
        self.entity(node, "ledger", id)
    }

    pub(crate) fn entity<I: Interface>(&self, node: &str, kind: &str, id: &str) -> ActorRef<I> {
        self.node(node).entity(kind, id).expect("this node reaches entities")
    }

    pub(crate) fn system(&self, node: &str) -> ActorSystem {
        self.node(node).system().clone()
    }
}
