//! The options and the measurements of `synod bench registry`.

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::future::{try_join, try_join_all};
use tokio::time::{Instant, sleep};

use crate::bench::figure::{Figure, Figures};
use crate::bench::registry::cluster::{NODES, NodeClient, RegistryCluster};
use crate::bench::registry::instances::{Instances, SERVICE};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, note};

/// How long callers get to begin their wait before a change.
const PAUSE: Duration = Duration::from_millis(50);
/// How long a change may take before it counts as lost.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Measures the registry of services on four processes, of which one has no vote.
///
/// For each number of instances, the output has the time from a change at one node until callers at the others have it, and
/// the processor time and memory of each node. It has them without checks, and while each instance sends heartbeats over HTTP.
#[derive(Args, Debug)]
pub(crate) struct RegistryCommand {
    /// Numbers of instances, separated by commas. All belong to one service.
    #[arg(long, value_name = "N,…", default_value = "1000,10000", value_delimiter = ',')]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    instances: Vec<u32>,
    /// Duration of each measurement of processor time, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    seconds: Duration,
    /// Seconds between two heartbeats of an instance.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    interval: Duration,
    /// Number of changes in each measurement of their delay.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    changes: u32,
    /// Directory for the data of the nodes. Default: the one for temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl RegistryCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When a process does not start, a request fails, a change is lost, or an instance is unhealthy in the end.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let mut figures = Figures::new(form);
        for (position, &count) in self.instances.iter().enumerate() {
            let directory = self.dir.clone().unwrap_or_else(std::env::temp_dir);
            let root = tempfile::Builder::new().prefix("synod-bench-").tempdir_in(&directory);
            let root = root.map_err(|error| Failure::at(&directory, "make a temporary directory", error))?;
            let cluster = RegistryCluster::start(root)?;
            actix_rt::System::new().block_on(async {
                for node in 0..NODES {
                    cluster.client(node).call("GET", "/readyz", "").await?;
                    cluster.client(node).call("GET", "/services", "").await?;
                }
                if position == 0 {
                    self.measure_cost(&cluster, "registry_0", &mut figures).await?;
                }
                self.measure(&cluster, count, &mut figures).await
            })?;
        }
        figures.finish()
    }

    async fn measure(
        &self,
        cluster: &RegistryCluster,
        count: u32,
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let instances = Instances { cluster, count, checked: Cell::new(0), heartbeats: Cell::new(0) };
        let (name, began) = (format!("registry_{count}"), Instant::now());
        note(format_args!("registering {count} instances"));
        instances.register().await?;
        let rate = f64::from(count) / began.elapsed().as_secs_f64();
        figures.add(Figure::of(format!("{name}_register"), "instances/s", vec![rate]))?;
        self.measure_cost(cluster, &name, figures).await?;
        self.measure_changes(cluster, &name, figures).await?;
        let with_heartbeats = async {
            while instances.checked.get() < count || instances.heartbeats.get() == 0 {
                sleep(PAUSE).await;
            }
            let (name, began, before) =
                (format!("{name}_heartbeats"), Instant::now(), instances.heartbeats.get());
            self.measure_cost(cluster, &name, figures).await?;
            let rate = (instances.heartbeats.get() - before) as f64 / began.elapsed().as_secs_f64();
            figures.add(Figure::of(name.clone(), "heartbeats/s", vec![rate]))?;
            self.measure_changes(cluster, &name, figures).await?;
            let listed = cluster.client(NODES - 1).call("GET", "/services", "").await?;
            // One more is the instance that changes.
            let is_well = listed["services"][0]["passing"] == u64::from(count) + 1;
            is_well
                .then_some(())
                .ok_or_else(|| Failure::new(format!("not all instances are passing: {listed}")))
        };
        tokio::select! {
            biased;
            Err(failure) = instances.beat(self.interval) => Err(failure),
            measured = with_heartbeats => measured,
        }
    }

    /// The processor time and the memory of each node while no instance changes.
    async fn measure_cost(
        &self,
        cluster: &RegistryCluster,
        name: &str,
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        // The work that was asked for before ends meanwhile.
        sleep(self.seconds / 4).await;
        let (before, began) = (cluster.usage()?, Instant::now());
        sleep(self.seconds).await;
        let (after, elapsed) = (cluster.usage()?, began.elapsed().as_secs_f64());
        let used = after.iter().zip(before).map(|(after, before)| after.processor - before.processor);
        let processor = used.map(|time| time.as_secs_f64() * 1_000.0 / elapsed).collect();
        figures.add(Figure::of(format!("{name}_processor"), "ms/s", processor))?;
        let memory = after.iter().map(|usage| usage.resident_bytes / f64::from(1 << 20)).collect();
        figures.add(Figure::of(format!("{name}_memory"), "MiB", memory))
    }

    /// From the start of a registration at the first node until the later of the other voters, and the node without a vote, answer with it.
    async fn measure_changes(
        &self,
        cluster: &RegistryCluster,
        name: &str,
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let (mut writer, path) = (cluster.client(0), format!("{SERVICE}/changing"));
        let mut callers: Vec<NodeClient<'_>> = (1..NODES).map(|node| cluster.client(node)).collect();
        let (mut at_voters, mut without_vote) = (Vec::new(), Vec::new());
        for change in 0..self.changes {
            let tag = format!("{name}-{change}");
            let write = async {
                sleep(PAUSE).await;
                let began = Instant::now();
                writer.call("PUT", &path, &format!(r#"{{"tags":["{tag}"]}}"#)).await.map(|_| began)
            };
            let waits = try_join_all(callers.iter_mut().map(|caller| arrival(caller, &tag)));
            let (arrivals, began) = try_join(waits, write).await?;
            let delay = |caller: usize| (arrivals[caller] - began).as_secs_f64() * 1_000.0;
            at_voters.push(delay(0).max(delay(1)));
            without_vote.push(delay(2));
        }
        figures.add(Figure::of(format!("{name}_change_voter"), "ms", at_voters))?;
        figures.add(Figure::of(format!("{name}_change_no_vote"), "ms", without_vote))
    }
}

/// When a caller that follows the service has an instance with this tag.
async fn arrival(caller: &mut NodeClient<'_>, tag: &str) -> Result<Instant, Failure> {
    let (deadline, mut after) = (Instant::now() + CHANGE_TIMEOUT, 0);
    while Instant::now() < deadline {
        let list = caller.call("GET", &format!("{SERVICE}?tag={tag}&after={after}&wait_ms=5000"), "").await?;
        if list["instances"][0].is_object() {
            return Ok(Instant::now());
        }
        after = list["index"].as_u64().unwrap_or(after);
    }
    Err(Failure::new(format!("a change has not reached a caller within {CHANGE_TIMEOUT:?}")))
}
