//! The command line, the order of the runs, and the table.

use std::collections::BTreeMap;

use clap::{Parser, ValueEnum, value_parser};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::task::LocalSet;

use crate::Failure;
use crate::cases::{Case, DELIVERED, FAULTS, Figures};
use crate::servers::{Servers, System, install_socket_io};
use crate::table::{Table, readable};

/// A node gives its program's port a quarter of this limit, and sockets nine tenths of that.
const OPEN_FILES_MIN: u64 = 16_384;

/// Compares the WebSockets of three nodes of synod, three processes of Socket.IO with Redis, and one process of bare actix-ws.
///
/// It needs Linux with `setpriv`, `node`, `npm` and `redis-server`, and the program `bare-broadcast` beside this one. It installs
/// Socket.IO into a temporary directory. It fails if a delivery is lost or doubled.
#[derive(Parser, Debug)]
pub(crate) struct Comparison {
    /// The cases to measure. Default: all.
    #[arg(long, value_name = "CASE,...", value_delimiter = ',')]
    cases: Option<Vec<Case>>,
    /// The systems to measure. Default: all.
    #[arg(long, value_name = "SYSTEM,...", value_delimiter = ',')]
    systems: Option<Vec<System>>,
    /// Runs of each case and system. The table has their medians, and the sums of their deliveries.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u16).range(1..=100))]
    runs: u16,
    /// Duration of each load. Two more seconds go before it, and do not count.
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u32).range(1..=600))]
    seconds: u32,
}

/// The figures of each run.
type Results = BTreeMap<Case, BTreeMap<System, Vec<Figures>>>;

impl Comparison {
    pub(crate) fn run(self) -> Result<(), Failure> {
        raise_file_limit()?;
        let cases = self.cases.as_deref().unwrap_or(Case::value_variants());
        let mut systems = self.systems.unwrap_or_else(|| System::value_variants().to_vec());
        let socket_io = install_socket_io()?;
        let mut results = Results::new();
        for run in 0..usize::from(self.runs) {
            for &case in cases {
                for &system in systems.iter().filter(|system| case.applies_to(**system)) {
                    let place = format!("run {}, {}, {}", run + 1, name(&case), name(&system));
                    let servers = Servers::start(system, socket_io.path())?;
                    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                    let figures =
                        LocalSet::new().block_on(&runtime, case.measure(&servers, self.seconds, run));
                    let figures = figures.map_err(|failure| format!("{place}: {failure}"))?;
                    let texts: Vec<_> =
                        figures.iter().map(|(name, value)| format!("{} {name}", number(*value))).collect();
                    eprintln!("{place}: {}", texts.join(", "));
                    results.entry(case).or_default().entry(system).or_default().push(figures);
                }
            }
            systems.rotate_left(1);
        }
        print!("{}", table(&results).render());
        let mut figures = results.values().flat_map(BTreeMap::values).flatten().flatten();
        if figures.any(|(name, value)| FAULTS.contains(name) && *value > 0.0) {
            return Err("deliveries were lost or doubled".into());
        }
        Ok(())
    }
}

/// The servers inherit the limit.
fn raise_file_limit() -> Result<(), Failure> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Some(files) = maximum.filter(|files| *files < OPEN_FILES_MIN) {
        return Err(format!("`ulimit -Hn` is {files}, and has to be at least {OPEN_FILES_MIN}").into());
    }
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}

fn table(results: &Results) -> Table {
    let mut table =
        Table::new(["case", "figure", "synod", "Socket.IO", "actix-ws", "÷ Socket.IO", "÷ actix-ws"]);
    for (case, systems) in results {
        let Some(first_run) = systems.values().flatten().next() else { continue };
        for (index, (figure, _)) in first_run.iter().enumerate() {
            let is_count = *figure == DELIVERED || FAULTS.contains(figure);
            let [ours, socket_io, bare] = [System::Synod, System::SocketIo, System::ActixWs].map(|system| {
                let values = systems.get(&system)?.iter().map(|run| run[index].1);
                Some(if is_count { values.sum() } else { median(values.collect()) })
            });
            let ratio = |theirs: Option<f64>| Some(ours? / theirs?).filter(|_| !is_count);
            let cells = [ours, socket_io, bare, ratio(socket_io), ratio(bare)];
            let mut row = vec![name(case), (*figure).to_owned()];
            row.extend(cells.map(|cell| cell.map(number).unwrap_or_default()));
            table.row(row);
        }
    }
    table
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[(values.len() - 1) / 2].midpoint(values[values.len() / 2])
}

fn number(value: f64) -> String {
    readable(value).trim_end_matches(".00").to_owned()
}

fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}
