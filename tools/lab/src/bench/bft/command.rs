//! The options and the measurements of `synod bench bft`.

use std::cell::Cell;
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use synod::prelude::*;
use synod::services::replicated::Remote as RaftClient;
use synod_bft::{BftClient, ByzantineNode};

use crate::bench::bft::host::{ByteCount, GRACE, GROUP};
use crate::bench::closed_loop::asks;
use crate::bench::figure::{Figure, Figures};
use crate::bench::runs::{Runs, TIMES};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::Form;
use crate::processes::{
    CLIENT, CLUSTER, Children, Place, choose_http, choose_quic, client_identity, prepare,
};
use crate::test_keys::{test_key, test_roster};

const COMMAND: &[u8] = &[7; 256];
const DEADLINE: Duration = Duration::from_secs(60);
/// The names of the groups in figures.
const GROUPS: [&str; 2] = ["raft", "bft"];

/// Measures synced commands of 256 bytes in a Byzantine group and in a Raft group, on the same processes.
///
/// The runs of the two alternate, and the ratios compare neighbouring runs. All clients share one process and one key.
#[derive(Args, Debug)]
pub(crate) struct BftBenchCommand {
    /// Numbers of processes.
    #[arg(long, value_name = "N,…", value_delimiter = ',', default_values_t = [4, 7])]
    #[arg(value_parser = clap::value_parser!(u16).range(4..=16))]
    nodes: Vec<u16>,
    /// Numbers of clients. Each client sends its next command when the last one is acknowledged.
    #[arg(long, value_name = "N,…", value_delimiter = ',', default_values_t = [1, 256])]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=4096))]
    clients: Vec<u16>,
    /// Duration for each group and number of clients, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = seconds)]
    seconds: Duration,
    /// Number of runs that share this duration.
    #[arg(long, value_name = "N", default_value_t = TIMES, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Directory for the data of the nodes. Default: the one for temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

struct BothClients {
    raft: RaftClient<ByteCount>,
    bft: BftClient<ByteCount>,
    /// The acknowledged commands of each group.
    acknowledged: [Cell<u64>; 2],
}

impl BftBenchCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When a process does not start, a command fails, or a group has not executed each command once.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let mut figures = Figures::new(form);
        let binary = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find the path of this program: {error}")))?;
        for &nodes in &self.nodes {
            let directory = self.dir.clone().unwrap_or_else(std::env::temp_dir);
            let root = tempfile::Builder::new().prefix("synod-bench-").tempdir_in(&directory);
            let root = root.map_err(|error| Failure::at(&directory, "make a temporary directory", error))?;
            let places = Place::all(root.path(), &choose_http(nodes)?, &choose_quic(nodes)?);
            prepare(root.path(), &places)?;
            let _children = Children::start(&places, GRACE, |place| {
                let mut command = Command::new(&binary);
                command.args(["bench", "bft-host", "--config"]).arg(place.config());
                command
            })?;
            let mut builder = Node::client(CLUSTER, CLIENT).tls(client_identity(root.path())?);
            for place in &places {
                builder = builder.peer(&place.name, place.quic.to_string()).map_err(Failure::of)?;
            }
            actix_rt::System::new().block_on(async {
                let node = builder.link_thread(LinkThread::Callers).start().await.map_err(Failure::of)?;
                let measured = self.measure(&node, &places, &mut figures).await;
                node.shutdown(GRACE).await;
                measured
            })?;
        }
        figures.finish()
    }

    async fn measure(&self, node: &Node, places: &[Place], figures: &mut Figures) -> Result<(), Failure> {
        let names = places.iter().map(|place| place.name.as_str());
        let participant = test_roster(names.clone()).with_key(test_key(CLIENT));
        let both = Rc::new(BothClients {
            raft: node.remote(GROUP, names).map_err(Failure::of)?,
            bft: node.byzantine_client(GROUP, participant).map_err(Failure::of)?,
            acknowledged: Default::default(),
        });
        let runs = Runs::within(self.seconds, self.runs);
        for &clients in &self.clients {
            let run = async |group: usize, duration| {
                let both = both.clone();
                let (took, latencies) =
                    asks(clients.into(), duration, move || both.clone().execute(group)).await?;
                let rate = latencies.count() as f64 / took.as_secs_f64();
                Ok::<_, Failure>(([rate, latencies.quantile_us(0.5), latencies.quantile_us(0.99)], latencies))
            };
            run(0, runs.before).await?;
            run(1, runs.before).await?;
            let mut results = Vec::new();
            for _ in 0..runs.times {
                results.push([run(0, runs.each).await?, run(1, runs.each).await?]);
            }
            let setting = format!("{}_nodes_{clients}", places.len());
            for (kind, (suffix, unit)) in
                [("", "writes/s"), ("_p50", "µs"), ("_p99", "µs")].into_iter().enumerate()
            {
                for (group, name) in GROUPS.into_iter().enumerate() {
                    let values = results.iter().map(|pair| pair[group].0[kind]).collect();
                    figures.add(Figure::of(format!("{name}_{setting}{suffix}"), unit, values))?;
                }
                let ratios = results.iter().map(|[raft, bft]| bft.0[kind] / raft.0[kind]).collect();
                figures.add(Figure::of(format!("ratio_{setting}{suffix}"), "bft/raft", ratios))?;
            }
            for (group, name) in GROUPS.into_iter().enumerate() {
                let latencies = results.iter().map(|pair| &pair[group].1);
                figures.add_worst_second(&format!("{name}_{setting}"), latencies)?;
            }
        }
        both.check().await
    }
}

impl BothClients {
    async fn execute(self: Rc<Self>, group: usize) -> Result<(), Failure> {
        let command = Bytes::from_static(COMMAND);
        let executed = match group {
            0 => self.raft.execute(&command, DEADLINE).await.map_err(|error| error.to_string()),
            _ => self.bft.execute(&command, DEADLINE).await.map_err(|error| error.to_string()),
        };
        executed.map_err(|error| Failure::new(format!("a command of {} failed: {error}", GROUPS[group])))?;
        self.acknowledged[group].update(|count| count + 1);
        Ok(())
    }

    async fn check(&self) -> Result<(), Failure> {
        let raft = self.raft.query(&(), DEADLINE).await.map_err(Failure::of)?.0;
        let bft = self.bft.query(&(), DEADLINE).await.map_err(Failure::of)?.0;
        let expected = self.acknowledged.each_ref().map(|count| count.get() * COMMAND.len() as u64);
        let wrong =
            || Failure::new(format!("the groups have {raft} and {bft} bytes, and acknowledged {expected:?}"));
        ([raft, bft] == expected).then_some(()).ok_or_else(wrong)
    }
}
