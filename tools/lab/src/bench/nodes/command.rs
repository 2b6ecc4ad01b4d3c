//! The steps of `synod bench nodes`: all nodes join, the cluster idles, one more joins, and some die.

use std::time::Duration;

use clap::Args;
use futures_util::future::try_join_all;
use synod::services::entities::{EntityOptions, NodeEntities};
use synod::services::members::MemberState;
use synod::sim::{Simulation, simulate_on};
use synod::transport::PeerName;
use tokio::time::sleep;

use crate::bench::figure::{Figure, Figures};
use crate::bench::nodes::cluster::{LargeCluster, VOTERS};
use crate::bench::usage::Usage;
use crate::failure::Failure;
use crate::negative_option_values::with_negative_numbers;
use crate::output::{Form, note};
use crate::workloads::entities::{CELL, CellAccess, CellApi};
use crate::workloads::nodes::NetworkName;

/// How many shards move at a time. With the default of 4, the simulation would spend most of its time on moves.
const MOVES_MAX: usize = 64;
/// How long the cluster rests before it counts as idle. Shards go to their preferred hosts meanwhile.
const REST: Duration = Duration::from_secs(6);
/// Maximum time of a write to an entity.
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);

/// Measures what a cluster of hundreds of nodes costs, in simulation.
///
/// Three nodes vote, and all host shards. The output has the times to join and to notice a death, and the processor time, memory and traffic
/// of an idle node. Times are simulated. The processor time is this process's, so it includes the simulator and no sockets.
///
/// All nodes but one start at once (`join_all`), and then the last one (`join_one`). The times of each end when all see the new nodes `up`,
/// when all nodes are `ready`, and when the shards are `spread` evenly.
#[derive(Args, Debug)]
#[command(mut_args = with_negative_numbers)]
pub(crate) struct NodesCommand {
    /// Number of nodes, 5 to 2000. Memory grows with its square.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(5..=2_000))]
    nodes: u16,
    /// Number of shards.
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=4_096))]
    shards: u32,
    /// Links between nodes: in memory, or QUIC and TLS over simulated datagrams.
    #[arg(long, default_value = "memory")]
    network: NetworkName,
    /// Idle time to measure, in simulated seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 12, value_parser = clap::value_parser!(u16).range(1..=3_600))]
    seconds: u16,
    /// The seed of the simulation.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
}

/// One run.
struct NodesRun<'a> {
    cluster: LargeCluster,
    figures: &'a mut Figures,
}

impl NodesCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When a node does not start, a step does not end, or a write is lost.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let names: Vec<String> = (1..=self.nodes).map(|number| format!("node-{number}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let options = EntityOptions { shards: self.shards, moves_max: MOVES_MAX, ..EntityOptions::default() };
        let (mut figures, before) = (Figures::new(form), Usage::now()?);
        let measure = async |simulation: Simulation| {
            let all = simulation.names().to_vec();
            let mut run = NodesRun { cluster: LargeCluster::new(simulation, options), figures: &mut figures };
            let first = &all[..all.len() - 1];
            run.join("all", first, first).await?;
            run.join("one", &all[first.len()..], &all).await?;
            run.idle(&all, Duration::from_secs(self.seconds.into()), before).await?;
            run.death(&all, self.shards).await
        };
        simulate_on(self.network.medium(), self.seed, &names, measure).value?;
        figures.finish()
    }
}

impl NodesRun<'_> {
    /// Starts `newcomers` at once. Times count from their start.
    async fn join(&mut self, label: &str, newcomers: &[PeerName], all: &[PeerName]) -> Result<(), Failure> {
        note(format_args!("growing from {} to {} nodes", all.len() - newcomers.len(), all.len()));
        let before = self.bytes_of_voters();
        newcomers.iter().for_each(|name| self.cluster.start(name));
        let up = self.cluster.until_seen(all, newcomers, MemberState::Up).await?;
        self.add(format!("join_{label}_up"), "s", up.as_secs_f64())?;
        let ready = up + self.cluster.until_ready(all).await?;
        self.add(format!("join_{label}_ready"), "s", ready.as_secs_f64())?;
        let spread = ready + self.cluster.until_spread(all.len()).await?;
        self.add(format!("join_{label}_spread"), "s", spread.as_secs_f64())?;
        self.add(format!("join_{label}_sent_by_voters"), "MB", (self.bytes_of_voters() - before) as f64 / 1e6)
    }

    async fn idle(&mut self, all: &[PeerName], time: Duration, empty: Usage) -> Result<(), Failure> {
        note(format_args!("idling for {} simulated seconds", (REST + time).as_secs()));
        sleep(REST).await;
        let (sent, usage) = (self.cluster.sent(all), Usage::now()?);
        sleep(time).await;
        let (idled, count, seconds) = (Usage::now()?, all.len() as f64, time.as_secs_f64());
        let busy = (idled.processor - usage.processor).as_secs_f64();
        self.add("idle_processor", "% of a core", 100.0 * busy / seconds / count)?;
        self.add("idle_memory", "MB", (idled.resident_bytes - empty.resident_bytes) / 1e6 / count)?;
        let rate = |(after, before): ((u64, u64), (u64, u64))| {
            ((after.0 - before.0) as f64 / seconds, (after.1 - before.1) as f64 / seconds / 1e3)
        };
        let rates: Vec<(f64, f64)> = self.cluster.sent(all).into_iter().zip(sent).map(rate).collect();
        for (label, rates) in [("node", &rates[VOTERS..]), ("voter", &rates[..VOTERS])] {
            let (packets, bytes) = rates.iter().copied().unzip();
            self.figures.add(Figure::of(format!("idle_{label}_packets"), "packets/s", packets))?;
            self.figures.add(Figure::of(format!("idle_{label}_sent"), "kB/s", bytes))?;
        }
        Ok(())
    }

    /// Kills the last node and then the leader of the first map. Entities that were written before have to be there afterwards.
    async fn death(&mut self, all: &[PeerName], cells: u32) -> Result<(), Failure> {
        self.access(cells, |cell| CellAccess::Write(Some(cell))).await?;
        let (last, others) = all.split_last().expect("there are five nodes or more");
        self.cluster.kill(last);
        let down = self.cluster.until_seen(others, std::slice::from_ref(last), MemberState::Down).await?;
        self.add("death_of_node", "s", down.as_secs_f64())?;
        if !self.access(cells, |_| CellAccess::Read).await?.into_iter().eq((0..cells.into()).map(Some)) {
            return Err(Failure::new("an entity has lost its value"));
        }
        let leader = self.cluster.node(&all[0])?.cluster().map_err(Failure::of)?.status().await.leader;
        let leader = leader.ok_or_else(|| Failure::new("the first map has no leader"))?;
        let living: Vec<PeerName> = others.iter().filter(|name| **name != leader).cloned().collect();
        self.cluster.kill(&leader);
        let down = self.cluster.until_seen(&living, &[leader], MemberState::Down).await?;
        self.add("death_of_leader", "s", down.as_secs_f64())?;
        let view = self.cluster.node(&living[0])?.cluster().map_err(Failure::of)?.view();
        let is_mistaken =
            |name: &&PeerName| view.members[*name].falls > 0 || !view.members[*name].state.is_present();
        match living.iter().find(is_mistaken) {
            Some(name) => Err(Failure::new(format!("{name} was taken for dead although it ran"))),
            None => Ok(()),
        }
    }

    /// Asks so many entities from a node without a vote.
    async fn access(&self, cells: u32, access: fn(u64) -> CellAccess) -> Result<Vec<Option<u64>>, Failure> {
        let node = self.cluster.node(&self.cluster.simulation.names()[VOTERS])?;
        let ask = async |cell: u64| {
            let entity = node.entity::<CellApi>(CELL, &cell.to_string()).map_err(Failure::of)?;
            entity.ask(access(cell)).deadline(WRITE_TIMEOUT).await.map_err(Failure::of)
        };
        try_join_all((0..cells.into()).map(ask)).await
    }

    fn bytes_of_voters(&self) -> u64 {
        self.cluster.sent(self.cluster.voters()).iter().map(|(_, bytes)| bytes).sum()
    }

    fn add(&mut self, name: impl Into<String>, unit: &'static str, value: f64) -> Result<(), Failure> {
        self.figures.add(Figure::of(name, unit, vec![value]))
    }
}
