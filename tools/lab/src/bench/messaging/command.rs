//! `synod bench messaging`: messages of 64 bytes between two processes on this machine, and inside one.

use std::io::{BufRead, BufReader};
use std::num::NonZeroUsize;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use clap::Args;
use synod::prelude::*;
use synod::transport::Role;

use crate::bench::figure::{Figure, Figures, is_meant};
use crate::bench::messaging::echo::{identity, spread_name};
use crate::bench::messaging::messages::{ASKER, CLUSTER, ECHO, SPREAD, Sink};
use crate::bench::messaging::remote::TellLoad;
use crate::bench::messaging::{local, remote, topic};
use crate::bench::runs::{Runs, TIMES};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::Form;

/// How long the nodes may take to find each other.
const TIMEOUT: Duration = Duration::from_secs(20);
/// How many asks are under way.
const CONCURRENCY: [usize; 3] = [1, 64, 1_024];
/// How many actors are spawned, if nothing else is said.
const ACTORS: u32 = 1_000_000;
/// How many tell at once where many do, each another actor.
const SENDERS: usize = 64;

/// What can be asked for by name; quantiles and sizes have these names with more behind them.
const NAMES: [&str; 19] = [
    "remote_tell_1",
    "remote_tell_64",
    "remote_tell_1000",
    "remote_tell_1k",
    "remote_tell_64k",
    "remote_ask_1",
    "remote_ask_64",
    "remote_ask_1024",
    "remote_ask_1_p99_beside_bulk",
    "remote_tell_64m_beside_asks",
    "topic_publish",
    "local_tell_same",
    "local_tell_cross",
    "local_ask_same_1",
    "local_ask_same_64",
    "local_ask_cross_64",
    "spawn",
    "spawn_single",
    "spawn_named",
];

/// Measures messages of 64 bytes between actors, on one node and between two processes.
///
/// The processes use QUIC with mutual TLS, and share this machine.
#[derive(Args, Debug)]
pub(crate) struct MessagingCommand {
    /// Duration of each measurement, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = seconds)]
    seconds: Duration,
    /// Number of runs.
    #[arg(long, value_name = "N", default_value_t = TIMES, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Number of actors to spawn.
    #[arg(long, value_name = "N", default_value_t = ACTORS, value_parser = clap::value_parser!(u32).range(1..))]
    actors: u32,
    /// Measure only these figures. `remote_ask` also selects those whose names begin with it.
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = known)]
    only: Vec<String>,
}

/// The process that answers; it ends when this is dropped.
struct Echo {
    child: Child,
    address: String,
}

impl Default for MessagingCommand {
    fn default() -> Self {
        Self { seconds: Duration::from_secs(5), runs: TIMES, actors: ACTORS, only: Vec::new() }
    }
}

impl MessagingCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When the other process does not start, or a message is lost.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let directory = tempfile::Builder::new().prefix("synod-bench-").tempdir();
        let directory =
            directory.map_err(|error| Failure::new(format!("cannot make a temporary directory: {error}")))?;
        let authority = Authority::create(CLUSTER, Validity::days(2))?;
        for name in [ECHO, ASKER] {
            let name = PeerName::new(name).expect("the benchmark's names are names");
            authority.issue(&name, Role::Member, Validity::days(2))?.save(directory.path())?;
        }
        let echo = Echo::start(directory.path())?;
        let identity = identity(directory.path(), ASKER)?;
        let runs = Runs::within(self.seconds, self.runs);
        let mut figures = Figures::new(form).only(self.only);
        actix_rt::System::new().block_on(async {
            let builder = Node::builder(CLUSTER, ASKER).tls(identity).places(NonZeroUsize::MIN);
            let builder = builder.peer(ECHO, &echo.address).map_err(Failure::of)?;
            let node = builder.start().await.map_err(Failure::of)?;
            measure_remote(&node, runs, &mut figures).await?;
            if figures.wants("topic_publish") {
                topic::measure(&node, runs, &mut figures).await?;
            }
            local::measure(&node, runs, &mut figures).await?;
            local::spawn(&node, self.actors as usize, &mut figures).await?;
            node.shutdown(Duration::from_secs(1)).await;
            Ok::<(), Failure>(())
        })?;
        figures.finish()
    }
}

async fn measure_remote(node: &Node, runs: Runs, figures: &mut Figures) -> Result<(), Failure> {
    let sink = node.wait_for::<Sink>("sink", TIMEOUT).await.map_err(Failure::of)?;
    let mut spread = Vec::new();
    for number in 0..SPREAD {
        spread.push(node.lookup::<Sink>(&spread_name(number)).await.map_err(Failure::of)?);
    }
    let one = TellLoad::to(std::slice::from_ref(&sink));
    for (name, load) in [
        ("remote_tell_1", one),
        ("remote_tell_64", TellLoad { senders: SENDERS, ..TellLoad::to(&spread[..SENDERS]) }),
        ("remote_tell_1000", TellLoad::to(&spread)),
        ("remote_tell_1k", TellLoad { payload: 1 << 10, ..one }),
        ("remote_tell_64k", TellLoad { payload: 64 << 10, ..one }),
    ] {
        if figures.wants(name) {
            figures.add(Figure::of(name, "messages/s", remote::tells(load, runs).await?))?;
        }
    }
    for at_once in CONCURRENCY {
        let name = format!("remote_ask_{at_once}");
        if figures.wants(&name) {
            remote::add_asks(&name, &remote::asks(&sink, at_once, runs).await?, figures)?;
        }
    }
    let name = "remote_ask_1_p99_beside_bulk";
    let other = "remote_tell_64m_beside_asks";
    if !figures.wants(name) && !figures.wants(other) {
        return Ok(());
    }
    let (beside, large) = remote::asks_beside_bulk(&sink, &spread[0], runs).await?;
    let p99 = beside.iter().map(|(_, latencies)| latencies.quantile_us(0.99)).collect();
    figures.add(Figure::of(name, "us", p99))?;
    figures.add(Figure::of(other, "messages/s", vec![large]))
}

fn known(only: &str) -> Result<String, String> {
    if NAMES.iter().any(|name| is_meant(name, only)) {
        return Ok(only.to_owned());
    }
    Err(format!("no figure is called that; there are {}", NAMES.join(", ")))
}

impl Echo {
    fn start(directory: &Path) -> Result<Self, Failure> {
        let binary = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find the path of this program: {error}")))?;
        let mut command = Command::new(&binary);
        command.args(["bench", "echo", "--dir"]).arg(directory);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let child = child.map_err(|error| Failure::at(&binary, "run it", error))?;
        let mut echo = Self { child, address: String::new() };
        let output = echo.child.stdout.take().expect("it was asked for");
        let mut line = String::new();
        let read = BufReader::new(output).read_line(&mut line);
        if !read.is_ok_and(|size| size > 0) {
            return Err(Failure::new("the process that answers did not start"));
        }
        echo.address = line.trim().to_owned();
        Ok(echo)
    }
}

impl Drop for Echo {
    fn drop(&mut self) {
        // It ends with its standard input; errors mean that it has ended before.
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}
