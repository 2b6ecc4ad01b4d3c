//! A program without entities, with one route to each other part that can be overloaded.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix_rt::time::{Instant, sleep};
use futures_util::future::try_join;
use synod::services::SerdeStateMachine;
use synod::services::names::Choice;
use synod::services::replicated::DEADLINE;
use synod::services::transient::TransientOptions;
use synod::sim::{SimCluster, spend};
use synod::transport::PeerName;
use synod_app::SimClient;
use synod_app::prelude::*;
use tokio::sync::Mutex;

use super::clients::{Clients, Load};
use super::program::{NODES, SECOND};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// One actor with an `async fn`, on the first node.
    Actor,
    /// The same actor, with a method that keeps its thread.
    BlockingActor,
    Transient,
    /// One worker on each node.
    Pool,
    Machine,
    /// Updates of one row of the map.
    Row,
    /// Writes to one register.
    Register,
    /// A cache that always misses, with one connection to a database on each node.
    Loader,
    /// A queue on each node, whose sender has little room.
    Queue,
    /// The actor, and then a quick one.
    TwoCalls,
    /// The actor and a quick one at the same time.
    JoinedCalls,
}

/// A cluster whose handlers, or syncs of the disk, take the same time.
pub(super) struct PartBench {
    pub(super) clients: Clients,
    /// Calls a second.
    pub(super) capacity: f64,
    part: Part,
    cost: Duration,
}

/// Counts its calls, for all nodes together.
struct Worker(Arc<AtomicU64>);

#[actor("worker", derive(Clone))]
impl Worker {
    pub(crate) async fn wait(&mut self, cost_us: u64) {
        sleep(Duration::from_micros(cost_us)).await;
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn block(&mut self, cost_us: u64) {
        spend(Duration::from_micros(cost_us));
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// A command is the time that it takes.
#[derive(Clone, Serialize, Deserialize)]
struct CommandCount(u64);

impl SerdeStateMachine for CommandCount {
    type Command = Duration;
    type Reply = u64;

    fn update(&mut self, cost: Duration) -> u64 {
        spend(cost);
        self.0 += 1;
        self.0
    }
}

impl Part {
    /// The share of the capacity that has to be served in time, under `factor` times the capacity.
    fn target(self, factor: f64) -> f64 {
        let is_service = matches!(self, Self::Machine | Self::Row | Self::Register | Self::Loader);
        let share = if factor < 10.0 { 0.8 } else { 0.6 };
        if is_service { share - 0.1 } else { share }
    }

    /// The bound on the p99 of the served calls. Writers of one key on several nodes collide, and the loser waits for further syncs.
    const fn p99_max_ms(self) -> u128 {
        match self {
            Self::Row | Self::Register => 5_000,
            Self::Machine | Self::Loader => 1_000,
            _ => 700,
        }
    }

    async fn call(self, node: &Node, database: &Mutex<()>, id: u64, cost_us: u64) -> HttpResult<()> {
        let cost = Duration::from_micros(cost_us);
        let worker = async |name| HttpResult::Ok(WorkerRef::from(node.lookup(name).await?));
        match self {
            Self::Actor => worker("single").await?.wait(cost_us).await?,
            Self::BlockingActor => worker("single").await?.block(cost_us).await?,
            Self::Transient => WorkerRef::from(node.transient("session", "hot")?).wait(cost_us).await?,
            Self::Pool => {
                let pool = node.names()?.group::<WorkerApi>("workers").await?;
                pool.ask(Choice::Idle, WorkerWait { cost_us }, DEADLINE).await?;
            }
            Self::Machine => {
                _ = node.state_machine::<CommandCount>("count")?.execute(&cost, DEADLINE).await?
            }
            Self::Row => {
                _ = node.rows::<u64>("counts")?.update("hot", |it| Some(it.unwrap_or(0) + 1)).await?
            }
            Self::Register => _ = node.registers_of("values")?.put("hot", "value").await?,
            Self::Loader => {
                let query = async {
                    let _connection = database.lock().await;
                    sleep(cost).await;
                    std::io::Result::Ok(id)
                };
                node.cache::<u64, u64>("prices", CacheOptions::default())?.get_with(&id, query).await?;
            }
            Self::Queue => {
                _ = node.reliable_sender::<u64>("jobs", queue_options()).await?.send(cost_us).await?
            }
            Self::TwoCalls => {
                worker("single").await?.wait(cost_us).await?;
                worker("quick").await?.wait(0_u64).await?;
            }
            Self::JoinedCalls => {
                let (single, quick) = (worker("single").await?, worker("quick").await?);
                try_join(single.wait(cost_us).into_future(), quick.wait(0_u64).into_future()).await?;
            }
        }
        Ok(())
    }

    /// The number of calls that have taken effect, where the part shows it.
    async fn effects(self, node: &Node, handled: &AtomicU64) -> Option<u64> {
        match self {
            Self::Machine => {
                let machine = node.state_machine::<CommandCount>("count").unwrap();
                Some(machine.execute(&Duration::ZERO, DEADLINE).await.unwrap() - 1)
            }
            Self::Row => Some(node.rows::<u64>("counts").unwrap().get("hot").await.unwrap().unwrap_or(0)),
            Self::Register | Self::Loader => None,
            _ => Some(handled.load(Ordering::Relaxed)),
        }
    }
}

fn queue_options() -> SenderOptions {
    SenderOptions::jobs().unconfirmed_max(NonZeroU32::new(16).unwrap(), NonZeroU32::new(1 << 20).unwrap())
}

fn app(part: Part, handled: Arc<AtomicU64>) -> App {
    let database = Arc::new(Mutex::new(()));
    let route = move |node: Data<Node>, path: Path<(String, String, u64, u64)>| {
        let database = database.clone();
        async move { part.call(&node, &database, path.2, path.3).await.map(|()| "") }
    };
    App::new("parts")
        .actor("quick", || Worker(Arc::default()))
        .state_machine("count", CommandCount(0))
        .registers("values")
        .cache("prices", CacheOptions::default())
        .on_start(async move |node| start(&node, part, handled).await)
        .get("/{action}/{key}/{id}/{cost_us}", route)
}

async fn start(node: &Node, part: Part, handled: Arc<AtomicU64>) -> Result<(), Box<dyn std::error::Error>> {
    let worker = move || Worker(handled.clone());
    match part {
        Part::Transient => {
            node.host_transient::<WorkerApi, _>("session", TransientOptions::default(), move |_| worker())
                .await?;
        }
        Part::Pool => node.workers::<WorkerApi, _>("workers", 1, worker).await?,
        Part::Queue => {
            let mut jobs = node.reliable_receiver::<u64>("jobs", ReceiverOptions::one_at_a_time()).await?;
            let mut worker = worker();
            actix_rt::spawn(async move {
                while let Ok(job) = jobs.next().await {
                    worker.wait(*job).await;
                    job.confirm();
                }
            });
        }
        _ if node.name().as_str() == NODES[0] => _ = node.spawn("single", worker).await?,
        _ => {}
    }
    Ok(())
}

impl PartBench {
    /// Runs a test, and checks the effects of its requests afterwards.
    pub(super) fn run(seed: u64, part: Part, cost: Duration, test: impl AsyncFnOnce(&Self)) {
        let handled = Arc::new(AtomicU64::new(0));
        let of_nodes = handled.clone();
        let checked = async |cluster: SimCluster| {
            cluster.sleep(8 * SECOND).await;
            let capacity = capacity(&cluster, part, cost).await;
            let node = cluster.node(NODES[0]).await;
            let before = part.effects(&node, &handled).await;
            let bench = Self { clients: Clients::new(&cluster), capacity, part, cost };
            test(&bench).await;
            cluster.sleep(6 * SECOND).await;
            if let (Some(before), Some(after)) = (before, part.effects(&node, &handled).await) {
                // Reading the count of the state machine is a command too.
                bench.clients.check_effects(after - before - u64::from(part == Part::Machine));
            }
        };
        SimCluster::run(
            seed,
            &NODES,
            move |boot| app(part, of_nodes.clone()).start_simulated(boot, ""),
            checked,
        );
    }

    pub(super) fn load(&self, factor: f64) -> Load {
        Load { per_second: self.capacity * factor, cost_us: self.cost.as_micros() as u64, ..Load::hot(1.0) }
    }

    /// Offers `factor` times the capacity, and expects the part's targets from 12 s after the load begins.
    pub(super) async fn expect_targets(&self, factor: f64) {
        let Self { part, cost, capacity, .. } = *self;
        let figures = self.clients.offer(self.load(factor), 12..18).await;
        let share = figures.in_time_per_second() / capacity;
        println!("{part:?}, {cost:?}, {factor} times {capacity:.0}/s: {share:.2} in time; {figures}");
        assert!(share >= part.target(factor) && figures.p99_ms() < part.p99_max_ms(), "{figures}");
        assert!(figures.not_executed_share() >= 0.99, "{figures}");
    }
}

/// For one key of the map or the registers, it slows the syncs down and measures the rate of one client.
async fn capacity(cluster: &SimCluster, part: Part, cost: Duration) -> f64 {
    const CALLS: u32 = 20;
    match part {
        Part::Pool | Part::Loader | Part::Queue => 3.0 / cost.as_secs_f64(),
        Part::Row | Part::Register => {
            for name in NODES {
                cluster.simulation().disk_speed(&PeerName::new(name).unwrap()).set_sync_time(cost);
            }
            let start = Instant::now();
            for name in NODES.into_iter().cycle().take(CALLS as usize) {
                let answer = SimClient::of(&cluster.node(name).await).get("/measure/hot/0/0").await.unwrap();
                assert_eq!(answer.status(), 200, "{}", answer.text());
            }
            f64::from(CALLS) / start.elapsed().as_secs_f64()
        }
        _ => 1.0 / cost.as_secs_f64(),
    }
}
