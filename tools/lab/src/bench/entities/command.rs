//! `synod bench entities`: a million entities on three processes, messages spread over them, and events that they persist.

use std::cell::Cell;
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use futures_util::{StreamExt, TryStreamExt, stream};
use synod::actor::{Ask, Limits, RemoteMessage};
use synod::node::{NodeBuilder, NodeConfig};
use synod::prelude::*;
use synod::services::members::Cluster;
use tokio::time::{Instant, sleep};

use crate::bench::closed_loop;
use crate::bench::entities::accounts::AccountLoad;
use crate::bench::entities::events::{EVENT_CLIENTS, measure_events, measure_stored};
use crate::bench::entities::failover::FailoverLoad;
use crate::bench::entities::host::{Fill, Raise, TALLY, TallyApi, Touch, options_with};
use crate::bench::entities::measurement::Measurement;
use crate::bench::entities::memory::{HOSTS, measure_memory, resident_bytes};
use crate::bench::entities::message_counter::HostCounters;
use crate::bench::entities::projection::{PROJECTION_CLIENTS, ProjectionLoad};
use crate::bench::entities::size::{measure_random, restart_all};
use crate::bench::entities::threads::{ThreadOptions, with_busiest_threads};
use crate::bench::entities::workflows::{WORKFLOW_CLIENTS, measure_rates, measure_results, measure_sleep};
use crate::bench::figure::{Figure, Figures};
use crate::bench::latency::Latencies;
use crate::bench::messaging::messages::Sink;
use crate::bench::messaging::remote::{TellLoad, add_asks, asks_in_turn, tells};
use crate::bench::runs::Runs;
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, note};
use crate::processes::{Children, Place, choose_http, choose_quic, prepare};

/// So many entities reach every shard.
const FEW_ENTITIES: u32 = 5_000;
/// How long the nodes may take to find each other, and a message while they do.
const TIMEOUT: Duration = Duration::from_secs(60);
const GRACE: Duration = Duration::from_secs(5);
/// How many asks are under way.
const CONCURRENCY: [usize; 3] = [1, 64, 1_024];
/// How long nothing happens between two events of a host.
const CALM: Duration = Duration::from_secs(5);
/// How many messages are sent between two looks at the time.
const ROUND: usize = 1_000;

/// Measures entities on three processes, with messages of 64 bytes from a fourth one.
///
/// The output has the rate at which entities wake up and the memory of each, messages and persisted events a second, and plain messages to actors of the
/// same processes for comparison. In the end a host is killed and started again, and a fourth one is added. No event may be missing or there twice.
#[derive(Args, Debug)]
pub(crate) struct EntitiesCommand {
    /// What to measure.
    #[arg(long, value_name = "WHAT", value_enum, default_value_t = Measurement::Messages)]
    measure: Measurement,
    /// Number of entities, sleeping workflows, results or keys.
    #[arg(long, visible_alias = "count", value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    entities: u32,
    /// Number of shards.
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=512))]
    shards: u32,
    /// Memory budget of each host for its entities, in MiB. Default: that of any node.
    #[arg(long, value_name = "MIB")]
    budget: Option<u32>,
    /// Numbers of steps, for `workflows`.
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "1,3,9", value_parser = clap::value_parser!(u32).range(..=10_000))]
    steps: Vec<u32>,
    /// Numbers of clients. Default: 1,64,1024 for `events`, 1,256 for `workflows`, 64,256 for `transfers`, 1 for `index`, and 256,1024,4096 for `projection`.
    #[arg(long, value_name = "N,...", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=16_384))]
    clients: Vec<u32>,
    /// Percentages of the highest rate at which `projection` measures the lag.
    #[arg(long, value_name = "PERCENT,...", value_delimiter = ',', default_value = "50", value_parser = clap::value_parser!(u32).range(1..=100))]
    load: Vec<u32>,
    /// Bytes that each entity persists before a host is killed and another one added. Also the size of an event for `events` and `stored`.
    #[arg(long, value_name = "BYTES", default_value_t = 256)]
    stored: u16,
    /// Duration of each measurement, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = seconds)]
    seconds: Duration,
    /// Number of runs that share this duration. A run of 10 s or more also gives its worst second.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Directory for the data of the nodes. Default: the one for temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    threads: ThreadOptions,
}

/// The entities as the benchmark reaches them.
struct EntityClient {
    node: Node,
    references: Vec<ActorRef<TallyApi>>,
}

impl EntitiesCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When a process does not start, or a message fails.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        if self.measure == Measurement::Messages && self.shards < 4 {
            return Err(Failure::new("--shards: `messages` adds a fourth host, so it needs at least 4"));
        }
        let root = self.make_root()?;
        let places = Place::all(root.path(), &choose_http(HOSTS + 2)?, &choose_quic(HOSTS + 2)?);
        prepare(root.path(), &places)?;
        let [hosts @ .., newcomer, sender] = &places[..] else { unreachable!("there are five") };
        let binary = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find the path of this program: {error}")))?;
        let names: Vec<&str> = hosts.iter().map(|host| &*host.name).collect();
        let command = |place: &Place| {
            let mut command = Command::new(&binary);
            command.args(["bench", "entity-host", "--hosts", &names.join(","), "--config"]);
            command.arg(place.config()).args(["--shards", &self.shards.to_string()]);
            command.args((self.measure == Measurement::Projection).then_some("--projection"));
            command.args((self.measure == Measurement::Index).then_some("--index"));
            command.args(self.budget.map(|mib| format!("--budget={mib}")));
            self.threads.add_to(&mut command);
            command
        };
        let mut children = Children::start(hosts, GRACE, command)?;
        let config = NodeConfig::from_file(&sender.config(), &[]).map_err(Failure::of)?;
        let mut figures = Figures::new(form);
        actix_rt::System::new().block_on(async {
            // A million tells fit into the queues, and the last ones would expire there after the usual time.
            let limits = Limits { ask_timeout: TIMEOUT, ..Limits::default() };
            let builder = NodeBuilder::from_config(&config).map_err(Failure::of)?.limits(limits);
            let node = builder.start().await.map_err(Failure::of)?;
            Cluster::join(&node).await.map_err(Failure::of)?;
            node.reach_entities(&names, &options_with(self.shards)).map_err(Failure::of)?;
            note("waiting for the nodes that host entities");
            let entities = if self.measure == Measurement::Messages { self.entities } else { FEW_ENTITIES };
            let client = EntityClient::of(node, entities)?;
            client.settle().await?;
            self.measure(&client, &mut children, &names, &mut figures).await?;
            if self.measure == Measurement::Size {
                restart_all(&client.references, hosts, &mut children, &command, &mut figures).await?;
                client.balance(HOSTS).await?;
                let load =
                    (self.clients.first().copied().unwrap_or(1_024), Runs::within(self.seconds, self.runs));
                measure_random(&client.node, [self.entities, FEW_ENTITIES], load, &children, &mut figures)
                    .await?;
            }
            if self.measure != Measurement::Messages {
                client.node.shutdown(GRACE).await;
                return Ok(());
            }
            note("killing a host, and starting it again");
            let failover = FailoverLoad::begin(&client.node)?;
            sleep(CALM).await;
            children.kill(0);
            sleep(CALM).await;
            children.restart(0, &hosts[0], command(&hosts[0]))?;
            sleep(CALM).await;
            let longest = failover.lap().quantile_us(1.0) / 1_000.0;
            figures.add(Figure::of("entity_longest_wait_after_kill", "ms", vec![longest]))?;
            let start = || Children::start(std::slice::from_ref(newcomer), GRACE, command);
            let _added = client.grow(&failover, start, &mut figures).await?;
            failover.end(&client.node).await?;
            client.node.shutdown(GRACE).await;
            Ok::<(), Failure>(())
        })?;
        figures.finish()
    }

    fn make_root(&self) -> Result<tempfile::TempDir, Failure> {
        let mut builder = tempfile::Builder::new();
        builder.prefix("synod-bench-");
        let root = match &self.dir {
            Some(directory) => builder.tempdir_in(directory),
            None => builder.tempdir(),
        };
        root.map_err(|error| Failure::new(format!("cannot make a temporary directory: {error}")))
    }

    async fn measure(
        &self,
        client: &EntityClient,
        children: &mut Children,
        names: &[&str],
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let (node, count, runs) = (&client.node, self.entities, Runs::within(self.seconds, self.runs));
        let clients =
            |default: &'static [u32]| if self.clients.is_empty() { default } else { &self.clients[..] };
        let accounts = |default| AccountLoad { node, count, clients: clients(default), runs, children };
        match self.measure {
            Measurement::Transfers => accounts(&[64, 256]).measure_transfers(figures).await,
            Measurement::Index => accounts(&[1]).measure_index(figures).await,
            Measurement::Messages => self.measure_messages(client, children, names, figures).await,
            Measurement::Workflows => {
                measure_rates(node, &self.steps, clients(&WORKFLOW_CLIENTS), runs, figures).await
            }
            Measurement::Sleeping => measure_sleep(node, count, children, figures).await,
            Measurement::Results => measure_results(node, count, children, figures).await,
            Measurement::Keys => {
                // The message persists no event, and its key is as long as a UUID.
                let ask = async |number: u32| {
                    let entity = &client.references[number as usize % client.references.len()];
                    entity.invoke(Touch { payload: Bytes::new() }).idempotent(&format!("{number:036}")).await
                };
                measure_memory("idempotency_key", count, ask, children, figures).await
            }
            Measurement::Projection => {
                let load = ProjectionLoad::of(node, names).await?;
                let highest = load.measure_highest_rate(clients(&PROJECTION_CLIENTS), runs, figures).await?;
                for &percent in &self.load {
                    load.measure_lag(highest, percent, runs, figures).await?;
                }
                Ok(())
            }
            Measurement::Events => {
                measure_events(&client.references, self.stored, clients(&EVENT_CLIENTS), runs, figures).await
            }
            Measurement::Stored | Measurement::Size => {
                measure_stored(node, count, self.stored, children, figures).await
            }
        }
    }

    async fn measure_messages(
        &self,
        client: &EntityClient,
        children: &Children,
        names: &[&str],
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let runs = Runs::within(self.seconds, self.runs);
        let counters = HostCounters::of(&client.node, names).await?;
        let resident = || resident_bytes(children);
        let (before, began) = (resident()?, Instant::now());
        client.tell_all(&counters).await?;
        let rate = client.references.len() as f64 / began.elapsed().as_secs_f64();
        figures.add(Figure::of("entities_woken", "entities/s", vec![rate]))?;
        let bytes = (resident()? - before) / client.references.len() as f64;
        figures.add(Figure::of("entity_memory", "bytes", vec![bytes]))?;

        let mut sinks = Vec::new();
        for name in names {
            let sink = client.node.wait_for::<Sink>(&format!("sink/{name}"), TIMEOUT).await;
            sinks.push(sink.map_err(Failure::of)?);
        }
        figures.add(Figure::of("actor_tell", "messages/s", tells(TellLoad::to(&sinks), runs).await?))?;
        figures.add(Figure::of("entity_tell", "messages/s", client.tells(runs, &counters).await?))?;
        for at_once in CONCURRENCY {
            add_asks(&format!("actor_ask_{at_once}"), &asks_in_turn(&sinks, at_once, runs).await?, figures)?;
            let ask = |reference: &ActorRef<TallyApi>| {
                reference.ask(Touch { payload: Bytes::from_static(&[7; 64]) }).deadline(TIMEOUT)
            };
            let results = client.asks(at_once, runs, ask).await?;
            add_asks(&format!("entity_ask_{at_once}"), &results, figures)?;
            let events = client.asks(at_once, runs, |reference| reference.ask(Raise).deadline(TIMEOUT));
            let (results, busiest) = with_busiest_threads(children, events).await?;
            add_asks(&format!("entity_event_{at_once}"), &results, figures)?;
            figures.add(Figure::of(format!("entity_event_{at_once}_busiest_thread"), "%", busiest))?;
        }
        note("letting every entity persist an event");
        let fills = stream::iter(&client.references).map(|it| it.ask(Fill(self.stored)).deadline(TIMEOUT));
        fills.buffer_unordered(4 * CONCURRENCY[2]).try_collect::<()>().await.map_err(Failure::of)?;
        sleep(CALM).await;
        let bytes = (resident()? - before) / client.references.len() as f64;
        figures.add(Figure::of("entity_memory_with_events", "bytes", vec![bytes]))
    }
}

impl EntityClient {
    fn of(node: Node, entities: u32) -> Result<Self, Failure> {
        let reference = |number: u32| node.entity(TALLY, &format!("tally-{number}")).map_err(Failure::of);
        let references = (0..entities).map(reference).collect::<Result<_, _>>()?;
        Ok(Self { node, references })
    }

    /// Waits until every shard has an owner.
    async fn settle(&self) -> Result<(), Failure> {
        let runs = Runs { times: 0, each: Duration::ZERO, before: Duration::from_secs(3) };
        let ask =
            |reference: &ActorRef<TallyApi>| reference.ask(Touch { payload: Bytes::new() }).deadline(TIMEOUT);
        self.asks(CONCURRENCY[2], runs, ask).await?;
        self.balance(HOSTS).await
    }

    /// Waits until the shards are spread over so many nodes, each led by the one that is to host it.
    async fn balance(&self, hosts: u16) -> Result<(), Failure> {
        let (entities, deadline) = (self.node.entities().map_err(Failure::of)?, Instant::now() + 5 * TIMEOUT);
        while Instant::now() < deadline {
            sleep(Duration::from_secs(1)).await;
            let plan = entities.plan(&[], &[]).await;
            if plan.is_ok_and(|plan| plan.nodes.len() == usize::from(hosts) && plan.moves.is_empty())
                && entities.shards().await.iter().all(|shard| shard.host.as_ref() == shard.nodes.first())
            {
                return Ok(());
            }
        }
        Err(Failure::new("the shards did not reach their nodes"))
    }

    /// Compares the events of a quiet cluster with those while a new host gets its shards.
    async fn grow(
        &self,
        failover: &FailoverLoad,
        start: impl FnOnce() -> Result<Children, Failure>,
        figures: &mut Figures,
    ) -> Result<Children, Failure> {
        self.balance(HOSTS).await?;
        failover.lap();
        sleep(2 * CALM).await;
        figures.add(Figure::of("entity_event_quiet_p99", "us", vec![failover.lap().quantile_us(0.99)]))?;
        note("adding a host");
        let (added, began) = (start()?, Instant::now());
        self.balance(HOSTS + 1).await?;
        let moving = failover.lap();
        figures.add(Figure::of("entity_event_moving_p99", "us", vec![moving.quantile_us(0.99)]))?;
        figures.add(Figure::of(
            "entity_longest_wait_moving",
            "ms",
            vec![moving.quantile_us(1.0) / 1_000.0],
        ))?;
        figures.add(Figure::of("entity_host_added_in", "s", vec![began.elapsed().as_secs_f64()]))?;
        Ok(added)
    }

    /// Tells each entity something, and waits until all have handled it.
    async fn tell_all(&self, counters: &HostCounters) -> Result<(), Failure> {
        let before = counters.sum().await?;
        for reference in &self.references {
            reference.tell(Touch { payload: Bytes::from_static(&[7; 64]) }).await.map_err(Failure::of)?;
        }
        counters.reach(before + self.references.len() as u64).await
    }

    async fn tells(&self, runs: Runs, counters: &HostCounters) -> Result<Vec<f64>, Failure> {
        let mut rates = Vec::new();
        for run in 0..=runs.times {
            let (began, mut told) = (Instant::now(), 0);
            let duration = if run == 0 { runs.before } else { runs.each };
            let before = counters.sum().await?;
            let mut references = self.references.iter().cycle();
            while began.elapsed() < duration {
                for reference in references.by_ref().take(ROUND) {
                    reference
                        .tell(Touch { payload: Bytes::from_static(&[7; 64]) })
                        .await
                        .map_err(Failure::of)?;
                }
                told += ROUND as u64;
            }
            counters.reach(before + told).await?;
            if run > 0 {
                rates.push(told as f64 / began.elapsed().as_secs_f64());
            }
        }
        Ok(rates)
    }

    async fn asks<M: RemoteMessage>(
        &self,
        at_once: usize,
        runs: Runs,
        ask: impl Fn(&ActorRef<TallyApi>) -> Ask<M> + Clone + 'static,
    ) -> Result<Vec<(Duration, Latencies)>, Failure> {
        let mut results = Vec::new();
        let references = Rc::new((self.references.clone(), Cell::new(0_usize)));
        for run in 0..=runs.times {
            let (references, ask) = (references.clone(), ask.clone());
            let next = move || {
                let (references, place) = &*references;
                // A prime step visits all of them in an order that no cache likes.
                place.set((place.get() + 7_919) % references.len());
                ask(&references[place.get()])
            };
            let duration = if run == 0 { runs.before } else { runs.each };
            let result = closed_loop::asks(at_once, duration, next).await.map_err(Failure::of)?;
            if run > 0 {
                results.push(result);
            }
        }
        Ok(results)
    }
}
