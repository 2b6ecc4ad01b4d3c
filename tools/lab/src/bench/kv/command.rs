//! `synod bench kv`: durable writes to a cluster of three processes on this machine, and how long it is without a leader.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::bench::figure::{Figure, Figures};
use crate::bench::kv::cluster::BenchCluster;
use crate::bench::kv::cold_start::cold_starts;
use crate::bench::kv::http::HttpClient;
use crate::bench::kv::load::{LoadResult, VALUE, load_with};
use crate::bench::kv::memory::measure_keys;
use crate::bench::kv::recovery::recoveries;
use crate::bench::runs::{self, Runs};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, note};

/// How often leaders are killed and clusters started.
const TIMES: u32 = 5;
const KEYS: u32 = 100_000;

/// Measures synced writes to a map on three processes.
///
/// Clients write over QUIC and over HTTP. Then the command measures the time to the next write after `kill -9` of the leader,
/// and after the start of an empty cluster. All processes share this machine and one disk.
#[derive(Args, Debug)]
pub(crate) struct KvBenchCommand {
    /// What to measure.
    #[arg(long, value_name = "WHAT", value_enum, default_value_t = KvMeasurement::Writes)]
    measure: KvMeasurement,
    /// Size of each value.
    #[arg(long, value_name = "BYTES", default_value_t = VALUE as u16)]
    value_bytes: u16,
    /// Number of keys, for `memory`.
    #[arg(long, value_name = "N", default_value_t = KEYS, value_parser = clap::value_parser!(u32).range(1..))]
    keys: u32,
    /// Numbers of clients. Each client sends its next write when the last one is acknowledged.
    #[arg(long, value_name = "N,…", value_delimiter = ',', default_values_t = [1, 64, 256],
          value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: Vec<u16>,
    /// Duration for each number of clients, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    seconds: Duration,
    /// Number of runs that share this duration. A run of 10 s or more also gives its worst second.
    #[arg(long, value_name = "N", default_value_t = runs::TIMES, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Nodes to which HTTP clients write.
    #[arg(long, value_enum, default_value_t = Spread::Nodes)]
    http_at: Spread,
    /// Number of times to kill the leader.
    #[arg(long, value_name = "N", default_value_t = TIMES)]
    kills: u32,
    /// Number of times to start an empty cluster.
    #[arg(long, value_name = "N", default_value_t = TIMES)]
    starts: u32,
    /// Directory for the data of the nodes. Default: the one for temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum KvMeasurement {
    /// Writes over QUIC and HTTP, kills of the leader, and starts.
    Writes,
    /// Only writes over QUIC.
    Native,
    /// The memory of a node after each key was written once.
    Memory,
}

/// Whom HTTP clients ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Spread {
    /// All nodes in turn. They forward writes to the leader.
    Nodes,
    /// The leader only.
    Leader,
}

impl Default for KvBenchCommand {
    fn default() -> Self {
        Self {
            measure: KvMeasurement::Writes,
            value_bytes: VALUE as u16,
            keys: KEYS,
            clients: vec![1, 64, 256],
            seconds: Duration::from_secs(10),
            http_at: Spread::Nodes,
            runs: runs::TIMES,
            kills: TIMES,
            starts: TIMES,
            dir: None,
        }
    }
}

impl KvBenchCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When the cluster does not start, or a put fails.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let mut figures = Figures::new(form);
        let value: &'static [u8] = vec![b'v'; usize::from(self.value_bytes)].leak();
        actix_rt::System::new().block_on(async {
            note("starting three nodes");
            let (mut cluster, _) = BenchCluster::start(self.dir.as_deref())?;
            let leader = cluster.leader().await?;
            match self.measure {
                KvMeasurement::Memory => return measure_keys(&cluster, self.keys, value, &mut figures).await,
                KvMeasurement::Native => return self.measure_native(&cluster, value, &mut figures).await,
                KvMeasurement::Writes => self.measure_native(&cluster, value, &mut figures).await?,
            }
            self.measure_http(&cluster, leader, value, &mut figures).await?;
            if self.kills > 0 {
                note("killing leaders");
                let (node, kv) = cluster.client().await?;
                let recoveries = recoveries(&mut cluster, &kv, self.kills).await?;
                figures.add(Figure::of("kv_recovery_native", "ms", recoveries.native))?;
                figures.add(Figure::of("kv_recovery_http", "ms", recoveries.http))?;
                node.shutdown(Duration::from_secs(1)).await;
            }
            drop(cluster);
            if self.starts > 0 {
                let starts = cold_starts(self.dir.as_deref(), self.starts).await?;
                figures.add(Figure::of("kv_cold_start", "ms", starts))?;
            }
            Ok::<(), Failure>(())
        })?;
        figures.finish()
    }

    async fn measure_native(
        &self,
        cluster: &BenchCluster,
        value: &'static [u8],
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let runs = Runs::within(self.seconds, self.runs);
        let (node, kv) = cluster.client().await?;
        for &clients in &self.clients {
            let writers = (0..clients).map(|_| kv.clone()).collect();
            tell(figures, &format!("kv_put_native_{clients}"), &load_with(writers, value, runs).await?)?;
        }
        node.shutdown(Duration::from_secs(1)).await;
        Ok(())
    }

    async fn measure_http(
        &self,
        cluster: &BenchCluster,
        leader: usize,
        value: &'static [u8],
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let runs = Runs::within(self.seconds, self.runs);
        for &clients in &self.clients {
            let place = |client: u16| match self.http_at {
                Spread::Nodes => (leader + usize::from(client)) % cluster.places.len(),
                Spread::Leader => leader,
            };
            let writers =
                (0..clients).map(|client| HttpClient::new(cluster.places[place(client)].http)).collect();
            tell(figures, &format!("kv_put_http_{clients}"), &load_with(writers, value, runs).await?)?;
        }
        Ok(())
    }
}

fn tell(figures: &mut Figures, name: &str, loads: &[LoadResult]) -> Result<(), Failure> {
    figures.add(Figure::of(name, "puts/s", loads.iter().map(|load| load.rate).collect()))?;
    let part = |part: f64| loads.iter().map(|load| load.latencies.quantile_us(part) / 1_000.0).collect();
    figures.add(Figure::of(format!("{name}_p50"), "ms", part(0.5)))?;
    figures.add(Figure::of(format!("{name}_p99"), "ms", part(0.99)))?;
    figures.add_worst_second(name, loads.iter().map(|load| &load.latencies))
}
