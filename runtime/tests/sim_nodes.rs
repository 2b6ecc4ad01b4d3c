//! [`SimNodes`]: the running nodes of a simulation. The tests of `synod-bft` use it too.
//!
//! `SimCluster` starts all nodes at once, with one function. Here a test chooses when each node starts, and with what.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use synod::env::Env;
use synod::node::{LogOptions, Node, NodeBuilder, NodeOperations};
use synod::sim::Simulation;
use synod::transport::PeerName;
use tokio::time::sleep;

/// Where every node listens.
pub(crate) const PORT: u16 = 7400;

/// The nodes that have started and were not killed, by name. Clones share them.
#[derive(Clone)]
pub(crate) struct SimNodes<T = Node> {
    pub(crate) simulation: Simulation,
    started: Rc<RefCell<BTreeMap<String, T>>>,
}

/// A test that takes a `W`. Its type is erased, so that the code around it is compiled once for all tests.
pub(crate) type BoxedTest<'a, W, T = ()> = Box<dyn FnOnce(W) -> LocalBoxFuture<'a, T> + 'a>;

pub(crate) fn boxed<'a, W, F: Future + 'a>(test: impl FnOnce(W) -> F + 'a) -> BoxedTest<'a, W, F::Output> {
    Box::new(|world| Box::pin(test(world)))
}

pub(crate) fn named(name: &str) -> PeerName {
    PeerName::new(name).expect("a name")
}

/// Checks a condition at this interval until it holds. The simulation's time limit ends an endless wait.
pub(crate) async fn poll_until(interval: Duration, holds: &dyn Fn() -> bool) {
    while !holds() {
        sleep(interval).await;
    }
}

/// Gives a node or client the others among `names` as peers.
pub(crate) fn among(
    simulation: &Simulation,
    names: &[PeerName],
    name: &PeerName,
    mut builder: NodeBuilder,
) -> NodeBuilder {
    for other in names.iter().filter(|other| *other != name) {
        builder = builder.peer(other.as_str(), simulation.endpoint(other, PORT)).expect("a proper name");
    }
    builder
}

impl<T: Clone + 'static> SimNodes<T> {
    pub(crate) fn new(simulation: Simulation) -> Self {
        Self { simulation, started: Rc::default() }
    }

    /// Starts a process on the disk that the last one of this name left.
    pub(crate) fn env(&self, name: &str) -> Env {
        self.simulation.boot(&named(name))
    }

    /// The builder of a member with these peers.
    pub(crate) fn builder(&self, name: &str, env: Env, peers: &[&str]) -> NodeBuilder {
        let builder = Node::builder("test", name).env(env).log(LogOptions::sim());
        self.with_peers(name, builder.bind(([0, 0, 0, 0], PORT).into()), peers)
    }

    /// The builder of a client without a disk.
    pub(crate) fn client_builder(&self, name: &str, env: Env, peers: &[&str]) -> NodeBuilder {
        self.with_peers(name, Node::client("test", name).env(Env { disk: None, ..env }), peers)
    }

    /// Runs `start` inside a new process, and inserts its result.
    pub(crate) fn spawn<F: Future<Output = T> + 'static>(&self, name: &str, start: impl FnOnce(Env) -> F) {
        self.simulation.start(&named(name), |env| {
            let (nodes, name, starting) = (self.clone(), name.to_owned(), start(env));
            async move { nodes.insert(&name, starting.await) }
        });
    }

    /// Waits until these nodes have started.
    pub(crate) async fn until_started(&self, names: &[&str], interval: Duration) {
        poll_until(interval, &|| names.iter().all(|name| self.living(name).is_some())).await;
    }

    pub(crate) fn insert(&self, name: &str, node: T) {
        self.started.borrow_mut().insert(name.to_owned(), node);
    }

    pub(crate) fn node(&self, name: &str) -> T {
        self.living(name).unwrap_or_else(|| panic!("{name} does not run"))
    }

    /// The node of this name, unless it is dead or still starting.
    pub(crate) fn living(&self, name: &str) -> Option<T> {
        self.started.borrow().get(name).cloned()
    }

    /// The started nodes, in the order of their names.
    pub(crate) fn running(&self) -> Vec<T> {
        self.started.borrow().values().cloned().collect()
    }

    pub(crate) fn running_names(&self) -> Vec<PeerName> {
        self.started.borrow().keys().map(|name| named(name)).collect()
    }

    /// Kills a node that has to be running.
    pub(crate) fn kill(&self, name: &str) {
        self.started.borrow_mut().remove(name);
        assert!(self.simulation.kill(&named(name)), "{name} does not run");
    }

    /// Kills a node if it runs, and returns its handle.
    pub(crate) fn kill_if_running(&self, name: &str) -> Option<T> {
        self.simulation.kill(&named(name));
        self.started.borrow_mut().remove(name)
    }

    /// Kills a node if it runs, and gives its next start an empty disk. Returns whether it had a disk.
    pub(crate) fn erase_disk(&self, name: &str) -> bool {
        self.kill_if_running(name);
        self.simulation.replace_disk(&named(name))
    }

    fn with_peers(&self, name: &str, builder: NodeBuilder, peers: &[&str]) -> NodeBuilder {
        among(&self.simulation, &Vec::from_iter(peers.iter().copied().map(named)), &named(name), builder)
    }
}
