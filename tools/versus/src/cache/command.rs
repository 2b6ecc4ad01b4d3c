//! `versus cache`: its arguments and its table. Each turn runs in a process of its own, so that its memory can be measured.

use std::error::Error;
use std::process::{Command, Stdio};

use clap::{Args, ValueEnum, value_parser};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::contestant::{Moka, Quick, Synod};
use super::load::{Load, Measured};
use crate::figures::median;
use crate::progress::Progress;
use crate::table::{Table, readable};

/// The local cache: quick_cache and moka.
#[derive(Args, Debug)]
pub(crate) struct CacheCommand {
    /// One short turn of each cache: shows that it works, measures little.
    #[arg(long)]
    quick: bool,
    /// One line of JSON for each cache instead of a table.
    #[arg(long)]
    json: bool,
    /// Only these caches.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Name::value_variants().to_vec())]
    only: Vec<Name>,
    /// Number of turns of each cache. The median counts.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u16).range(1..))]
    repetitions: u16,
    /// Number of threads that share the cache.
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u16).range(1..))]
    threads: u16,
    /// Number of different keys.
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = value_parser!(u32).range(1..))]
    keys: u32,
    /// Maximum number of entries.
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = value_parser!(u32).range(1..))]
    capacity: u32,
    /// Runs one turn, given as JSON, in this process.
    #[arg(long, hide = true)]
    turn: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, ValueEnum)]
#[value(rename_all = "snake_case")]
enum Name {
    Synod,
    QuickCache,
    Moka,
}

impl CacheCommand {
    /// Measures and prints.
    pub(crate) fn run(self) -> Result<(), Box<dyn Error>> {
        if let Some(turn) = &self.turn {
            let (name, load): (Name, Load) = serde_json::from_str(turn)?;
            println!("{}", json!(name.measure(load)?));
            return Ok(());
        }
        let (turns, reads) = if self.quick { (1, 200_000) } else { (self.repetitions, 2_000_000) };
        let load = Load { threads: self.threads, keys: self.keys, capacity: self.capacity, reads };
        let progress = Progress::new(usize::from(turns) * self.only.len());
        let mut results = vec![Vec::new(); self.only.len()];
        for _ in 0..turns {
            for (name, results) in self.only.iter().zip(&mut results) {
                progress.begin(name.text());
                results.push(name.measure_in_child(load)?);
                progress.finish();
            }
        }
        progress.clear();
        self.print(load, results.iter().map(|turns| medians(turns)));
        Ok(())
    }

    fn print(&self, load: Load, results: impl Iterator<Item = Measured>) {
        let results = self.only.iter().map(|name| name.text()).zip(results);
        if self.json {
            for (name, median) in results {
                println!(
                    "{}",
                    json!({ "part": "cache", "contestant": name, "load": load, "median": median })
                );
            }
            return;
        }
        let mut table = Table::new(["", "reads a second", "CPU ns a read", "hits, %", "bytes an entry"]);
        for (name, one) in results {
            let figures =
                [one.reads_per_second, one.cpu_ns_per_read, one.hit_ratio * 100.0, one.bytes_per_entry];
            table.row([name.to_owned()].into_iter().chain(figures.map(readable)).collect());
        }
        let Load { threads, keys, capacity, .. } = load;
        println!(
            "cache of {capacity} entries, {keys} keys, Zipf 0.99, threads: {threads}\n{}",
            table.render()
        );
    }
}

impl Name {
    fn text(self) -> &'static str {
        match self {
            Self::Synod => "synod",
            Self::QuickCache => "quick_cache",
            Self::Moka => "moka",
        }
    }

    fn measure(self, load: Load) -> Result<Measured, Box<dyn Error>> {
        match self {
            Self::Synod => load.measure::<Synod>(),
            Self::QuickCache => load.measure::<Quick>(),
            Self::Moka => load.measure::<Moka>(),
        }
    }

    fn measure_in_child(self, load: Load) -> Result<Measured, Box<dyn Error>> {
        let mut child = Command::new(std::env::current_exe()?);
        child.args(["cache", "--turn", &json!((self, load)).to_string()]).stderr(Stdio::inherit());
        let output = child.output()?;
        if !output.status.success() {
            return Err(format!("the turn of {} failed: {}", self.text(), output.status).into());
        }
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}

fn medians(turns: &[Measured]) -> Measured {
    let of = |figure: fn(&Measured) -> f64| median(&turns.iter().map(figure).collect::<Vec<_>>());
    Measured {
        reads_per_second: of(|turn| turn.reads_per_second),
        cpu_ns_per_read: of(|turn| turn.cpu_ns_per_read),
        hit_ratio: of(|turn| turn.hit_ratio),
        bytes_per_entry: of(|turn| turn.bytes_per_entry),
    }
}
