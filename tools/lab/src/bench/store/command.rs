//! The options of `synod bench store`, and its measurements of speed.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::future::{join, join_all, try_join_all};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::bench::figure::{Figure, Figures};
use crate::bench::kv::cluster::BenchCluster;
use crate::bench::kv::http::HttpClient;
use crate::bench::kv::load::{LoadResult, Writer, load, value};
use crate::bench::runs::{Runs, TIMES};
use crate::bench::store::client::{
    ContextWriter, KeyReader, PlainWriter, create, wait_for, wait_until_ready,
};
use crate::bench::store::size::measure_size;
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, note};

/// The levels, each with a store of its name.
const LEVELS: [&str; 3] = ["quorum", "eventual", "causal"];
/// The number of clients that write while a node is killed. They are few, so that they do not wait for each other.
const PAUSE_CLIENTS: usize = 4;

/// Measures stores beside the map on three processes, with synced values of 256 bytes over HTTP.
///
/// The store `quorum` has (N, W, R) = (3, 2, 2), and `eventual` (3, 1, 1). Then the command kills each node under writers at the
/// others. Last, for each number of keys, it measures the memory for a key, the bytes that repair 100 differences, and the time to
/// refill a node. All processes share this machine and one disk.
#[derive(Args, Debug)]
pub(crate) struct StoreBenchCommand {
    /// Number of clients. Each sends its next request when the last one is answered.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: u16,
    /// Duration of each measurement of speed, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    seconds: Duration,
    /// Number of runs that share this duration. A run of 10 s or more also gives its worst second.
    #[arg(long, value_name = "N", default_value_t = TIMES, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Number of kills. The nodes take turns.
    #[arg(long, value_name = "N", default_value_t = 3)]
    kills: usize,
    /// Numbers of keys, separated by commas. 0 leaves this part out.
    #[arg(long, value_name = "N,…", default_value = "100000", value_delimiter = ',')]
    keys: Vec<u32>,
    /// Directory for the data of the nodes. Default: the one for temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl StoreBenchCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When the cluster does not start, or a request fails.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let mut figures = Figures::new(form);
        actix_rt::System::new().block_on(async {
            note("starting three nodes");
            let mut cluster = self.start().await?;
            self.measure_speed(&cluster, &mut figures).await?;
            let mut pauses = Vec::new();
            for kill in 0..self.kills {
                pauses.push(self.longest_pause(&mut cluster, kill).await?.as_secs_f64() * 1_000.0);
            }
            if !pauses.is_empty() {
                figures.add(Figure::of("store_quorum_kill_pause", "ms", pauses))?;
            }
            drop(cluster);
            for keys in self.keys.iter().filter(|keys| **keys > 0) {
                measure_size(&mut self.start().await?, u64::from(*keys), &mut figures).await?;
            }
            Ok::<(), Failure>(())
        })?;
        figures.finish()
    }

    async fn start(&self) -> Result<BenchCluster, Failure> {
        let (mut cluster, _) = BenchCluster::start(self.dir.as_deref())?;
        cluster.leader().await?;
        Ok(cluster)
    }

    async fn measure_speed(&self, cluster: &BenchCluster, figures: &mut Figures) -> Result<(), Failure> {
        let runs = Runs::within(self.seconds, self.runs);
        let nodes = || cluster.places.iter().map(|place| place.http).cycle().take(self.clients.into());
        let readers = async |root: &str| {
            try_join_all(nodes().enumerate().map(|(at, node)| KeyReader::new(node, root, at))).await
        };
        tell(figures, "map_put", &load(nodes().map(HttpClient::new).collect(), runs).await?)?;
        tell(figures, "map_get", &load(readers("/kv").await?, runs).await?)?;
        for level in LEVELS {
            create(cluster, level, &json!({ "level": level }).to_string()).await?;
            let writers = nodes().map(|node| ContextWriter::new(node, level)).collect();
            tell(figures, &format!("store_{level}_put"), &load(writers, runs).await?)?;
            let writers = nodes().map(|node| PlainWriter(HttpClient::new(node), level)).collect();
            tell(figures, &format!("store_{level}_put_without_context"), &load(writers, runs).await?)?;
            let (root, node) = (format!("/stores/{level}"), cluster.places[0].http);
            let readers = readers(&root).await?;
            wait_for(node, "POST", &format!("{root}?action=sync"), "", |_| true).await?;
            tell(figures, &format!("store_{level}_get"), &load(readers, runs).await?)?;
        }
        Ok(())
    }

    /// The longest time between two acknowledged writes of a client of the other nodes, from the kill of a node on.
    async fn longest_pause(&self, cluster: &mut BenchCluster, kill: usize) -> Result<Duration, Failure> {
        let victim = kill % cluster.places.len();
        let others = cluster.places.iter().enumerate().filter(|(at, _)| *at != victim);
        let others: Vec<SocketAddr> =
            others.map(|(_, place)| place.http).cycle().take(PAUSE_CLIENTS).collect();
        let (killed, has_ended) = (&Cell::new(None), &Cell::new(false));
        let writers = others.into_iter().enumerate().map(async |(client, node)| {
            let mut writer = PlainWriter(HttpClient::new(node), LEVELS[0]);
            let (key, mut last, mut longest) = (format!("pause.{client}"), Instant::now(), Duration::ZERO);
            while !has_ended.get() {
                let is_written = writer.put(&key, value()).await.is_ok();
                longest =
                    longest.max(killed.get().map_or(Duration::ZERO, |at: Instant| at.max(last).elapsed()));
                last = if is_written { Instant::now() } else { last };
            }
            longest
        });
        let strike = async {
            sleep(self.seconds / 20).await;
            cluster.kill(victim);
            killed.set(Some(Instant::now()));
            // By default long enough for the others to declare it down.
            sleep(self.seconds).await;
            has_ended.set(true);
        };
        let (pauses, ()) = join(join_all(writers), strike).await;
        cluster.restart(victim)?;
        wait_until_ready(cluster, LEVELS[0], 0).await?;
        Ok(pauses.into_iter().max().unwrap_or_default())
    }
}

fn tell(figures: &mut Figures, name: &str, loads: &[LoadResult]) -> Result<(), Failure> {
    figures.add(Figure::of(name, "requests/s", loads.iter().map(|load| load.rate).collect()))?;
    let slow = loads.iter().map(|load| load.latencies.quantile_us(0.99) / 1_000.0).collect();
    figures.add(Figure::of(format!("{name}_p99"), "ms", slow))?;
    figures.add_worst_second(name, loads.iter().map(|load| &load.latencies))
}
