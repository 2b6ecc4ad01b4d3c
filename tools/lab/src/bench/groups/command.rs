//! `synod bench groups`: what thousands of services cost that have nothing to do, and how soon one of them is awake.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::{StreamExt, TryStreamExt};
use synod::services::replicated::{DEADLINE, Replicated};
use tokio::time::{Instant, sleep};

use crate::bench::figure::{Figure, Figures};
use crate::bench::groups::counter::Counter;
use crate::bench::groups::local_nodes::{LocalNodes, NodeCounters};
use crate::bench::latency::Latencies;
use crate::bench::usage::Usage;
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, note};

/// How many services begin at a time.
const CONCURRENCY: usize = 256;
/// Services that run before memory is measured, so that what a node needs anyway is not counted.
const FIRST: usize = 64;
/// How many services are woken, one after another.
const WOKEN: usize = 500;
/// How long the services may take until all of them sleep.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Measures what idle replicated services cost three nodes in one process.
///
/// The output has the time to start the services, the memory, processor time and messages of each, and the time of the first
/// command to a sleeping one. Memory and processor time are per node. Services sleep after a second.
#[derive(Args, Debug)]
pub(crate) struct GroupsCommand {
    /// Number of services.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    groups: u32,
    /// Maximum number of services that start at a time. Default: no limit.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    turns_of: Option<u32>,
    /// Idle time to measure, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "30", value_parser = seconds)]
    seconds: Duration,
    /// Directory for the data of the nodes. Default: the one for temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl GroupsCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When the nodes do not start, the services do not fall asleep, or a command fails.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let mut figures = Figures::new(form);
        actix_rt::System::new().block_on(async {
            note("starting three nodes");
            let cluster = LocalNodes::start(self.dir.as_deref()).await?;
            self.measure(&cluster, &mut figures).await?;
            cluster.end().await;
            Ok::<_, Failure>(())
        })?;
        figures.finish()
    }

    async fn measure(&self, cluster: &LocalNodes, figures: &mut Figures) -> Result<(), Failure> {
        let count = self.groups as usize;
        let first = self.begin(cluster, 0..FIRST).await?;
        asleep(cluster).await?;
        let (before, began) = (Usage::now()?, Instant::now());
        let services = self.begin(cluster, FIRST..FIRST + count).await?;
        let all_begun = began.elapsed();
        for service in &services {
            service[0].leader().await;
        }
        let all_led = began.elapsed();
        figures.add(Figure::of(format!("{count} services begun"), "s", vec![all_begun.as_secs_f64()]))?;
        figures.add(Figure::of(format!("{count} services led"), "s", vec![all_led.as_secs_f64()]))?;
        asleep(cluster).await?;
        let (idle, usage) = (NodeCounters::of(cluster), Usage::now()?);
        let began = Instant::now();
        sleep(self.seconds).await;
        // Before the counters are read, which is work too.
        let (took, idled) = (began.elapsed().as_secs_f64(), Usage::now()?);
        let after = NodeCounters::of(cluster);
        let rate = |name: &str, unit, more: u64| Figure::of(name, unit, vec![more as f64 / took]);
        figures.add(rate("messages of idle services", "messages/s", after.raft - idle.raft))?;
        figures.add(rate("beats of three pairs of nodes", "messages/s", after.beats - idle.beats))?;
        figures.add(rate("all that goes over links", "bytes/s", after.bytes - idle.bytes))?;
        let busy = (idled.processor - usage.processor).as_secs_f64();
        let part = busy / took / cluster.nodes.len() as f64 * 100.0;
        figures.add(Figure::of("processor time of a node", "% of a core", vec![part]))?;
        let share = (count * cluster.nodes.len()) as f64;
        let bytes = idled.resident_bytes - before.resident_bytes;
        figures.add(Figure::of("memory a service and node", "bytes", vec![bytes / share]))?;
        self.wake(&services, figures).await?;
        drop(first);
        Ok(())
    }

    /// Begins services on all nodes; gives the handles of each.
    async fn begin(
        &self,
        cluster: &LocalNodes,
        numbers: std::ops::Range<usize>,
    ) -> Result<Vec<Vec<Replicated<Counter>>>, Failure> {
        let names = cluster.names();
        let begun = futures_util::stream::iter(numbers).map(|number| {
            let names = &names;
            async move {
                let service = format!("service-{number}");
                let begun =
                    cluster.nodes.iter().map(|node| node.replicated(&service, names, Counter::default()));
                let service = futures_util::future::try_join_all(begun).await.map_err(Failure::of)?;
                if self.turns_of.is_some() {
                    service[0].leader().await;
                }
                Ok(service)
            }
        });
        begun.buffered(self.turns_of.map_or(CONCURRENCY, |turn| turn as usize)).try_collect().await
    }

    /// Gives sleeping services their first command, at a node that need not lead.
    async fn wake(
        &self,
        services: &[Vec<Replicated<Counter>>],
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let mut latencies = Latencies::default();
        let step = (services.len() / WOKEN).max(1);
        for service in services.iter().step_by(step).take(WOKEN) {
            let asked = Instant::now();
            service[0].execute(&1, DEADLINE).await.map_err(Failure::of)?;
            latencies.add(asked.elapsed());
        }
        for (name, part) in [("half", 0.5), ("99 of 100", 0.99), ("all", 1.0)] {
            let name = format!("first command of a sleeping service: {name} within");
            figures.add(Figure::of(name, "ms", vec![latencies.quantile_us(part) / 1_000.0]))?;
        }
        Ok(())
    }
}

/// Waits until no service says anything for two seconds.
async fn asleep(cluster: &LocalNodes) -> Result<(), Failure> {
    let deadline = Instant::now() + TIMEOUT;
    let mut before = NodeCounters::of(cluster).raft;
    let mut quiet = 0;
    while Instant::now() < deadline {
        sleep(Duration::from_millis(500)).await;
        let after = NodeCounters::of(cluster).raft;
        quiet = if after == before { quiet + 1 } else { 0 };
        if quiet == 4 {
            return Ok(());
        }
        before = after;
    }
    Err(Failure::new("the services do not fall asleep"))
}
