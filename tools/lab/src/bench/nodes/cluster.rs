//! A simulated cluster of three founders and many nodes that join. Each runs an `App` that hosts entities.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use synod::Node;
use synod::node::{Founders, NodeOperations};
use synod::services::entities::{EntityOptions, NodeEntities};
use synod::services::members::{Entry, MemberState};
use synod::sim::Simulation;
use synod::transport::PeerName;
use synod_app::App;
use tokio::time::{Instant, sleep};

use crate::failure::Failure;
use crate::output::note;
use crate::workloads::entities::cell_kinds;

/// How many nodes found the cluster, and vote in its first map.
pub(super) const VOTERS: usize = 3;
const PORT: u16 = 7000;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The simulated time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum simulated time of one step of the benchmark.
const TIMEOUT: Duration = Duration::from_secs(1_200);

pub(super) struct LargeCluster {
    pub(super) simulation: Simulation,
    options: EntityOptions,
    /// The nodes that run, or why they did not start.
    started: Rc<RefCell<BTreeMap<PeerName, Result<Node, String>>>>,
}

impl LargeCluster {
    pub(super) fn new(simulation: Simulation, options: EntityOptions) -> Self {
        Self { simulation, options, started: Rc::default() }
    }

    pub(super) fn voters(&self) -> &[PeerName] {
        &self.simulation.names()[..VOTERS]
    }

    /// Starts a node that knows only the founders.
    pub(super) fn start(&self, name: &PeerName) {
        let voters = self.voters().to_vec();
        let others = voters.iter().filter(|voter| *voter != name);
        let peers: Vec<_> = others.map(|it| (it.clone(), self.simulation.endpoint(it, PORT))).collect();
        let app = App::new("bench").kinds(cell_kinds).entity_options(self.options.clone());
        let (started, own) = (self.started.clone(), name.clone());
        self.simulation.start(name, |env| async move {
            let builder = Node::builder("bench", own.as_str()).env(env).bind(([0, 0, 0, 0], PORT).into());
            let (builder, entry) = if voters.contains(&own) {
                let builder = peers.iter().fold(builder, |builder, (peer, endpoint)| {
                    builder.peer(peer.as_str(), endpoint).expect("a simulation has checked its names")
                });
                (builder, Entry { founders: Founders { voters, witnesses: Vec::new() }, ..Entry::default() })
            } else {
                (builder.join(peers.into_iter().map(|(_, endpoint)| endpoint)), Entry::default())
            };
            let node = app.start_built(builder, entry, "").await.map_err(|error| error.to_string());
            started.borrow_mut().insert(own, node);
        });
    }

    pub(super) fn kill(&self, name: &PeerName) {
        self.simulation.kill(name);
        self.started.borrow_mut().remove(name);
    }

    /// A node that has started.
    pub(super) fn node(&self, name: &PeerName) -> Result<Node, Failure> {
        let node = self.started.borrow().get(name).cloned().unwrap_or(Err("it is still starting".into()));
        node.map_err(|cause| Failure::new(format!("{name} does not run: {cause}")))
    }

    /// Waits until each of `observers` has each of `members` in this state. Gives the simulated time.
    pub(super) async fn until_seen(
        &self,
        observers: &[PeerName],
        members: &[PeerName],
        state: MemberState,
    ) -> Result<Duration, Failure> {
        let sees = |observer: &PeerName| {
            let view = self.node(observer).ok()?.cluster().ok()?.view();
            members
                .iter()
                .all(|name| view.members.get(name).is_some_and(|it| it.state == state))
                .then_some(())
        };
        let mut waiting = observers.to_vec();
        let count = async || {
            waiting.retain(|observer| sees(observer).is_none());
            waiting.len()
        };
        self.until_none(&format!("nodes lack a member that is {}", state.as_str()), count).await
    }

    /// Waits until each of `nodes` has a link to all others, and is ready.
    pub(super) async fn until_ready(&self, nodes: &[PeerName]) -> Result<Duration, Failure> {
        let mut waiting = nodes.to_vec();
        let count = async || {
            while let Some(Ok(node)) = waiting.last().map(|name| self.node(name))
                && node.system().members().len() + 1 >= nodes.len()
                && node.readiness().await.is_ok()
            {
                waiting.pop();
            }
            waiting.len()
        };
        self.until_none("nodes may not be ready", count).await
    }

    /// Waits until so many hosts have all their shards.
    pub(super) async fn until_spread(&self, hosts: usize) -> Result<Duration, Failure> {
        let entities = self.node(&self.voters()[0])?.entities().map_err(Failure::of)?;
        let count = async || {
            // A plan takes the whole ring, so it is made only when the hosts are complete and nothing moves.
            let placement = entities.known_placement();
            if placement.hosts.len() < hosts || placement.is_moving() {
                return hosts.saturating_sub(placement.hosts.len()) + placement.moves().len();
            }
            let left = entities.plan(&[], &[]).await.map_or(1, |plan| plan.moves.len());
            if left > 0 {
                sleep(Duration::from_secs(1)).await;
            }
            left
        };
        self.until_none("hosts are missing or shards move", count).await
    }

    /// The packets and bytes that each node has sent, in the order of `nodes`.
    pub(super) fn sent(&self, nodes: &[PeerName]) -> Vec<(u64, u64)> {
        nodes.iter().map(|name| self.simulation.trace().sent_by(name)).collect()
    }

    async fn until_none(
        &self,
        what: &str,
        mut count: impl AsyncFnMut() -> usize,
    ) -> Result<Duration, Failure> {
        let (began, mut report_at) = (Instant::now(), PROGRESS_INTERVAL);
        loop {
            let failed = self.started.borrow().iter().find(|(_, node)| node.is_err()).map(|it| it.0.clone());
            failed.map(|name| self.node(&name)).transpose()?;
            let (left, passed) = (count().await, began.elapsed());
            if left == 0 {
                return Ok(passed);
            }
            let progress = format!("after {} simulated seconds, {left} {what}", passed.as_secs());
            if passed >= TIMEOUT {
                return Err(Failure::new(progress));
            }
            if passed >= report_at {
                note(progress);
                report_at += PROGRESS_INTERVAL;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
