//! Nodes that run the registry, and what the tests ask of them.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde_json::Value;
use synod::prelude::*;
use synod::sim::SimCluster;
use synod_discovery::registry::{Check, CheckHealth, Health, HealthCheck, Instance, Registry};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::world::{self, StartError, seconds, until};

pub(super) type World = SimCluster<Host>;

#[derive(Clone)]
pub(super) struct Host {
    pub(super) node: Node,
    pub(super) registry: Registry,
}

/// An actor that answers health checks as a test tells it.
#[derive(Clone, Default, Remote)]
#[remote(HealthCheck)]
pub(super) struct Scripted(pub(super) Arc<Mutex<Script>>);

#[derive(Default)]
pub(super) struct Script {
    /// The next answers. After them it passes.
    pub(super) answers: std::collections::VecDeque<Health>,
    pub(super) delay: Duration,
    pub(super) asked: usize,
}

impl Actor for Scripted {
    type Context = Context<Self>;
}

impl Handler<CheckHealth> for Scripted {
    type Result = ResponseFuture<(Health, String)>;

    fn handle(&mut self, _: CheckHealth, _: &mut Context<Self>) -> Self::Result {
        let mut script = self.0.lock();
        script.asked += 1;
        let (health, delay) = (script.answers.pop_front().unwrap_or(Health::Passing), script.delay);
        Box::pin(async move {
            sleep(delay).await;
            (health, format!("it is\n{health}"))
        })
    }
}

impl Scripted {
    pub(super) async fn spawn(&self, node: &Node, name: &str) -> ActorRef<HealthCheck> {
        let actor = self.clone();
        node.spawn(name, move || actor.clone()).await.unwrap().reference()
    }
}

impl Host {
    pub(super) async fn start(node: Node) -> Result<Self, StartError> {
        Ok(Self { registry: Registry::start(&node).await?, node })
    }

    pub(super) fn health(&self, id: &str) -> Option<Health> {
        self.registry.instance(id).map(|instance| instance.health)
    }

    pub(super) async fn becomes(&self, id: &str, health: Option<Health>, limit: Duration) -> Duration {
        until(&format!("{id} is {health:?}"), limit, async || self.health(id) == health).await
    }

    pub(super) fn available(&self, service: &str) -> usize {
        self.registry.instances(service).available().count()
    }

    pub(super) async fn status(&self) -> Value {
        self.node.statuses().await["registry"].clone()
    }

    /// The value of a series, which is written with its labels.
    pub(super) fn metric(&self, series: &str) -> Option<u64> {
        let text = self.node.metrics().render();
        text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
    }

    /// Registers passing instances of `web` with a time to live. Each check has the id of its instance.
    pub(super) async fn fleet(&self, count: usize, ttl: Duration) -> Vec<String> {
        let ids: Vec<String> = (0..count).map(|number| format!("web-{number}")).collect();
        for registered in join_all(ids.iter().map(|id| self.registry.register(with_ttl(id, ttl)))).await {
            registered.unwrap();
        }
        ids
    }

    /// So many new ids of instances that `monitor` would monitor.
    pub(super) async fn ids_at(&self, monitor: &str, count: usize) -> Vec<String> {
        let mut ids = Vec::new();
        for id in (0..1_000).map(|number| format!("at-{monitor}-{number}")) {
            self.registry.register(with_ttl(&id, seconds(1_000))).await.unwrap();
            let is_there = self.registry.monitor_of(&id).unwrap() == monitor;
            self.registry.deregister(&id).await.unwrap();
            ids.extend(is_there.then_some(id));
            if ids.len() == count {
                return ids;
            }
        }
        panic!("{monitor} monitors nothing");
    }

    /// The lowest number of available instances of `web` in any list from now on.
    pub(super) fn fewest_available(&self) -> Rc<Cell<usize>> {
        let mut follower = self.registry.follow("web");
        let fewest = Rc::new(Cell::new(follower.present().available().count()));
        let seen = fewest.clone();
        actix_rt::spawn(async move {
            loop {
                let available = follower.changed().await.available().count();
                seen.set(available.min(seen.get()));
            }
        });
        fewest
    }

    /// Sends each heartbeat once a second, until the task is aborted.
    pub(super) fn beat(&self, ids: &[String]) -> JoinHandle<()> {
        let (registry, ids) = (self.registry.clone(), ids.to_vec());
        actix_rt::spawn(async move {
            loop {
                join_all(ids.iter().map(|id| registry.heartbeat(id, Health::Passing, ""))).await;
                sleep(seconds(1)).await;
            }
        })
    }
}

/// Runs a test once all nodes are monitors.
pub(super) fn run(seed: u64, names: &[&str], test: impl AsyncFnOnce(World)) {
    world::run(seed, names, Host::start, async |world| {
        settle(&world, names).await;
        test(world).await;
    });
}

/// Waits until each of these nodes counts exactly them as monitors.
pub(super) async fn settle(world: &World, names: &[&str]) {
    for name in names {
        let host = world.node(name).await;
        until(&format!("{name} sees all monitors"), seconds(90), async || {
            let status = host.status().await;
            status["synced"] == true && status["monitors"] == names.len()
        })
        .await;
    }
}

pub(super) fn with_ttl(id: &str, ttl: Duration) -> Instance {
    Instance::new("web", id).check(Check::ttl(ttl).id(id).initially(Health::Passing))
}

pub(super) async fn leader(world: &World) -> &'static str {
    for name in world::VOTERS {
        let status = world.node(name).await.node.cluster().unwrap().map().status().await.unwrap();
        if status.leader == Some(status.id) {
            return name;
        }
    }
    panic!("no voter leads");
}

pub(super) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
