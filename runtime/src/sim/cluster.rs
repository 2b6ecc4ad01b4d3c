//! [`SimCluster`]: simulated nodes that each run a program's start function, and the faults that strike them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use synod_actors::env::Env;
use synod_cluster::node::Node;
use synod_protocols::prng::Prng;
use synod_protocols::sim::NetworkConfig;
use synod_protocols::vec_map::VecMap;
use synod_transport::PeerName;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::extensions::NodeOperations;
use crate::sim::outcome::Outcome;
use crate::sim::simulation::{Simulation, simulate};
use crate::start::NodeBuilder;

const CLUSTER: &str = "sim";
const PORT: u16 = 7000;
/// Maximum drift in [`SimCluster::disturb`]. Any two clocks stay within the one percent that read leases allow.
const DRIFT_PPM_MAX: u64 = 4_000;
/// Minimum and maximum time of a fault in [`SimCluster::disturb`]. The longer ones let the cluster declare a node down.
const FAULT_TIME: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(12));
/// Maximum time between two faults.
const CALM_MAX: Duration = Duration::from_secs(2);

/// Nodes in virtual time that each run the same start function, again after each restart. Clones are the same cluster.
///
/// `T` is what the start function returns. Methods that take a name panic if no node has it.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::kv::{Call, Put};
/// use synod::sim::{Boot, SimCluster};
///
/// /// A program with an `App` calls `app.start_simulated(boot, "")` instead.
/// async fn start(boot: Boot) -> Result<Node, Box<dyn std::error::Error>> {
///     let node = boot.builder().start().await?;
///     Cluster::found(&node, boot.names()).await?;
///     Ok(node)
/// }
///
/// fn two_of_three_nodes_take_writes(seed: u64) {
///     SimCluster::run(seed, &["n1", "n2", "n3"], start, async |cluster| {
///         let map = cluster.node("n1").await.cluster().unwrap().map().clone();
///         map.put(Put::new("key", "before"), Call::default()).await.unwrap();
///         cluster.kill("n2");
///         map.put(Put::new("key", "after"), Call::default()).await.unwrap();
///     });
/// }
/// ```
pub struct SimCluster<T = Node> {
    simulation: Simulation,
    shared: Rc<SimClusterInner<T>>,
}

/// The environment of one start of a simulated node.
pub struct Boot {
    name: String,
    names: Vec<String>,
    endpoints: BTreeMap<String, String>,
    env: Env,
}

type StartFunction<T> = Rc<dyn Fn(Boot) -> LocalBoxFuture<'static, Result<T, String>>>;

struct SimClusterInner<T> {
    start: StartFunction<T>,
    state: watch::Sender<State<T>>,
    rng: RefCell<Prng>,
}

struct State<T> {
    /// The nodes whose start function has returned.
    started: VecMap<String, T>,
    paused: BTreeSet<String>,
    /// The first start that failed.
    failure: Option<String>,
}

impl<T: Clone + 'static> SimCluster<T> {
    /// Starts a node for each name and runs `test` beside them. The same seed gives the same run.
    ///
    /// `start` runs in the node's process, so the tasks that it spawns are paused and killed with the node.
    ///
    /// # Panics
    /// If a start fails or panics, and as [`simulate`].
    pub fn run<S, E, R>(
        seed: u64,
        names: &[&str],
        start: impl Fn(Boot) -> S + 'static,
        test: impl AsyncFnOnce(Self) -> R,
    ) -> Outcome<R>
    where
        S: Future<Output = Result<T, E>> + 'static,
        E: Display,
    {
        let start: StartFunction<T> =
            Rc::new(move |boot| start(boot).map(|it| it.map_err(|error| error.to_string())).boxed_local());
        Self::run_boxed(seed, names, start, Box::new(|cluster| async { test(cluster).await }.boxed_local()))
    }

    /// Compiled once for all tests that have the same types of node and result.
    fn run_boxed<'a, R>(
        seed: u64,
        names: &[&str],
        start: StartFunction<T>,
        test: Box<dyn FnOnce(Self) -> LocalBoxFuture<'a, R> + 'a>,
    ) -> Outcome<R> {
        simulate(seed, names, |simulation| async move {
            let state = State { started: VecMap::new(), paused: BTreeSet::new(), failure: None };
            let (state, rng) = (watch::Sender::new(state), RefCell::new(Prng::fork(seed, 3)));
            let cluster = Self { simulation, shared: Rc::new(SimClusterInner { start, state, rng }) };
            names.iter().for_each(|name| cluster.restart(name));
            tokio::select! {
                biased;
                failure = cluster.until(|state| state.failure.clone()) => panic!("seed {seed}: {failure}"),
                value = test(cluster.clone()) => value,
            }
        })
    }

    /// The result of a node's start function. Waits until the node runs and that function has returned.
    pub async fn node(&self, name: &str) -> T {
        let name = self.peer(name);
        self.until(|state| state.started.lookup(name.as_str()).cloned()).await
    }

    /// The same for a seeded choice among the started nodes that are not paused.
    pub async fn any_node(&self) -> T {
        self.until(|State { started, paused, .. }| {
            let running: Vec<_> = started.iter().filter(|(name, _)| !paused.contains(*name)).collect();
            self.shared.rng.borrow_mut().pick(&running).map(|(_, node)| T::clone(node))
        })
        .await
    }

    /// Kills a node, as a power failure does: writes that it has not synced may be lost.
    pub fn kill(&self, name: &str) {
        self.simulation.kill(&self.peer(name));
        self.shared.state.send_modify(|state| {
            state.started.take(name);
            state.paused.remove(name);
        });
    }

    /// Starts a node on the disk that it left. Kills it first if it runs.
    pub fn restart(&self, name: &str) {
        let peer = self.peer(name);
        if self.simulation.is_running(&peer) {
            self.kill(name);
        }
        let all = self.simulation.names();
        let names = all.iter().map(ToString::to_string).collect();
        let endpoints = all.iter().map(|it| (it.to_string(), self.simulation.endpoint(it, PORT))).collect();
        let (shared, name) = (self.shared.clone(), name.to_owned());
        self.simulation.start(&peer, |env| async move {
            let boot = Boot { name: name.clone(), names, endpoints, env };
            let started = AssertUnwindSafe(async { (shared.start)(boot).await }).catch_unwind().await;
            shared.state.send_modify(|state| {
                match started.unwrap_or_else(|_| Err("its start function panicked".to_owned())) {
                    Ok(node) => drop(state.started.insert(name, node)),
                    Err(error) => _ = state.failure.get_or_insert(format!("{name} did not start: {error}")),
                }
            });
        });
    }

    /// Kills a node if it runs, and gives its next start an empty disk.
    pub fn lose_disk(&self, name: &str) {
        let peer = self.peer(name);
        if self.simulation.is_running(&peer) {
            self.kill(name);
        }
        self.simulation.replace_disk(&peer);
    }

    /// Stops a node until [`resume`](Self::resume), as `SIGSTOP` does. Its clock goes on.
    pub fn pause(&self, name: &str) {
        let peer = self.peer(name);
        self.simulation.pause(&peer);
        if self.simulation.is_running(&peer) {
            self.shared.state.send_modify(|state| _ = state.paused.insert(name.to_owned()));
        }
    }

    /// Lets a paused node go on.
    pub fn resume(&self, name: &str) {
        self.simulation.resume(&self.peer(name));
        self.shared.state.send_modify(|state| _ = state.paused.remove(name));
    }

    /// Cuts these nodes off from all others, in both directions.
    pub fn partition(&self, group: &[&str]) {
        self.simulation.partition(&group.iter().map(|name| self.peer(name)).collect::<Vec<_>>());
    }

    /// Ends all partitions and other faults of the network.
    pub fn heal(&self) {
        self.simulation.weather(NetworkConfig::calm());
    }

    /// Lets a node's clock run fast or slow, as [`Simulation::drift`] does.
    pub fn drift(&self, name: &str, ppm: i32) {
        self.simulation.drift(&self.peer(name), ppm);
    }

    /// Sets a node's wall clock forward, or back with a negative number, as [`Simulation::step_clock`] does.
    pub fn step_clock(&self, name: &str, seconds: i64) {
        self.simulation.step_clock(&self.peer(name), seconds);
    }

    /// Kills, pauses or cuts off one node after the other, as the seed decides. All clocks drift by up to 0.4 % meanwhile.
    ///
    /// When it returns, the network is healed, the clocks are exact, and the nodes that it struck are running or starting.
    pub async fn disturb(&self, time: Duration) {
        let (until, mut rng) = (Instant::now() + time, Prng::new(self.shared.rng.borrow_mut().next_u64()));
        let (names, left) = (self.simulation.names(), || until.saturating_duration_since(Instant::now()));
        for name in names {
            self.simulation.drift(name, rng.between(0, 2 * DRIFT_PPM_MAX) as i32 - DRIFT_PPM_MAX as i32);
        }
        while !left().is_zero()
            && let Some(name) = rng.pick(names).map(PeerName::as_str)
        {
            let lasts = rng.duration(FAULT_TIME.0, FAULT_TIME.1).min(left());
            match rng.below(3) {
                0 => {
                    self.kill(name);
                    sleep(lasts).await;
                    self.restart(name);
                }
                1 => {
                    self.pause(name);
                    sleep(lasts).await;
                    self.resume(name);
                }
                _ => {
                    self.partition(&[name]);
                    sleep(lasts).await;
                    self.heal();
                }
            }
            sleep(rng.duration(Duration::ZERO, CALM_MAX).min(left())).await;
        }
        names.iter().for_each(|name| self.simulation.drift(name, 0));
    }

    /// Lets virtual time pass.
    pub async fn sleep(&self, time: Duration) {
        sleep(time).await;
    }

    /// Lets time pass, and skips the idle stretches. Reminders, timers of workflows and schedules come in order, each at its time.
    ///
    /// It advances the wall clocks and the log time of shards from one such timer to the next. Each costs about ten seconds of
    /// [`sleep`](Self::sleep). Nothing is skipped while a scheduled run, a workflow's call or an entity's send is under way.
    ///
    /// Other timers see only the time that is not skipped: those of tokio, actors and state machines, and leases.
    pub async fn skip(&self, time: Duration) {
        self.simulation.skip(time).await;
    }

    /// The simulation below, for further faults and their tally.
    #[must_use]
    pub const fn simulation(&self) -> &Simulation {
        &self.simulation
    }

    async fn until<R>(&self, mut find: impl FnMut(&State<T>) -> Option<R>) -> R {
        let mut state = self.shared.state.subscribe();
        loop {
            if let Some(found) = find(&state.borrow_and_update()) {
                return found;
            }
            state.changed().await.expect("the cluster holds the sender");
        }
    }

    fn peer(&self, name: &str) -> PeerName {
        let found = self.simulation.names().iter().find(|it| it.as_str() == name);
        found.unwrap_or_else(|| panic!("the simulated cluster has no node called {name:?}")).clone()
    }
}

impl<T> Clone for SimCluster<T> {
    fn clone(&self) -> Self {
        Self { simulation: self.simulation.clone(), shared: self.shared.clone() }
    }
}

impl Boot {
    /// A builder with this node's name, environment and port, and all other nodes as peers.
    pub fn builder(&self) -> NodeBuilder {
        let builder = Node::builder(CLUSTER, &self.name).env(self.env.clone());
        let others = self.endpoints.iter().filter(|(name, _)| **name != self.name);
        others.fold(builder.bind(([0, 0, 0, 0], PORT).into()), |builder, (name, endpoint)| {
            builder.peer(name, endpoint).expect("a simulation has checked its names")
        })
    }

    /// The name of this node.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The names of all nodes.
    #[must_use]
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Clock, network and disk of this process.
    #[must_use]
    pub const fn env(&self) -> &Env {
        &self.env
    }

    /// The address at which [`Boot::builder`] lets a node listen.
    ///
    /// # Panics
    /// If no node has the name.
    #[must_use]
    pub fn endpoint(&self, name: &str) -> String {
        let found = self.endpoints.get(name);
        found.unwrap_or_else(|| panic!("the simulated cluster has no node called {name:?}")).clone()
    }
}
