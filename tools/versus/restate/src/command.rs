//! The command line, the order of the turns, and the table.

use std::path::PathBuf;

use clap::{Parser, value_parser};

use crate::Failure;
use crate::process::isolate_network;
use crate::table::{Table, readable};
use crate::turns::{Measured, Workload, restate_turn, synod_turn};

/// Runs workflows on three nodes of Restate and on three of synod, in turns, each on a new cluster.
///
/// Each client starts a workflow, waits for its result, and starts the next. Variables such as RESTATE_WORKER__MAX_COMMAND_BATCH_SIZE
/// override Restate's settings. It needs `unshare` and `ip`.
#[derive(Parser, Debug)]
pub(crate) struct Comparison {
    /// The program synod.
    #[arg(long, value_name = "FILE")]
    synod: PathBuf,
    /// The program restate-server, of the npm package @restatedev/restate-server-linux-x64.
    #[arg(long, value_name = "FILE")]
    restate: PathBuf,
    /// Numbers of steps.
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "1,3,9", value_parser = value_parser!(u32).range(1..=10_000))]
    steps: Vec<u32>,
    /// Numbers of clients.
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "1,256", value_parser = value_parser!(u32).range(1..=16_384))]
    clients: Vec<u32>,
    /// Duration of each measurement. Half as much goes before it, and does not count.
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// Numbers of Restate's partitions, each for a turn. The table has Restate's best figures, and synod's medians.
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "1,3,24", value_parser = value_parser!(u16).range(1..))]
    partitions: Vec<u16>,
}

impl Comparison {
    pub(crate) fn run(self) -> Result<(), Failure> {
        if let Some(missing) = [&self.synod, &self.restate].into_iter().find(|program| !program.is_file()) {
            return Err(format!("{} is no file", missing.display()).into());
        }
        isolate_network()?;
        let workload = Workload { steps: self.steps, clients: self.clients, seconds: self.seconds };
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for partitions in self.partitions {
            eprintln!("starting Restate with {partitions} partitions");
            theirs.push(restate_turn(&self.restate, partitions, &workload)?);
            ours.push(synod_turn(&self.synod, &workload)?);
        }
        print!("{}", table(&workload, &ours, &theirs).render());
        Ok(())
    }
}

/// A ratio is synod's median divided by Restate's best figure.
fn table(workload: &Workload, ours: &[Vec<Measured>], theirs: &[Vec<Measured>]) -> Table {
    let mut table = Table::new([
        "steps",
        "clients",
        "synod /s",
        "Restate /s",
        "ratio",
        "synod p50 ms",
        "Restate p50 ms",
        "ratio",
        "synod p99 ms",
        "Restate p99 ms",
        "ratio",
    ]);
    for (place, (steps, clients)) in workload.cells().enumerate() {
        let mut row = vec![steps.to_string(), clients.to_string()];
        let mut add = |figure: fn(&Measured) -> f64, better: fn(f64, f64) -> f64| {
            let ours = median(ours.iter().map(|turn| figure(&turn[place])).collect());
            let theirs = theirs.iter().map(|turn| figure(&turn[place])).fold(f64::NAN, better);
            row.extend([ours, theirs, ours / theirs].map(readable));
        };
        add(|it| it.rate, f64::max);
        add(|it| it.p50_ms, f64::min);
        add(|it| it.p99_ms, f64::min);
        table.row(row);
    }
    table
}

fn median(mut results: Vec<f64>) -> f64 {
    results.sort_by(f64::total_cmp);
    results[(results.len() - 1) / 2].midpoint(results[results.len() / 2])
}
