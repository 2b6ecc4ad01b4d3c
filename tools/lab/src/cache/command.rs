//! `synod cache`: its arguments, its table and its JSON.

use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use synod::protocols::cache::Eviction;

use super::plot::{Curve, draw};
use super::replay;
use super::trace::KeyTrace;
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::table::{Align, Table};

/// The shares of the keys, in percent, that caches have room for if no size is given.
const SHARES: [usize; 4] = [1, 5, 10, 25];
/// The same for a curve.
const PLOTTED: [usize; 11] = [1, 2, 3, 5, 7, 10, 15, 20, 30, 45, 65];

/// Compares eviction policies on a recorded trace.
///
/// Prints the percentage of accesses that a cache with each policy would have answered.
///
/// Exits with 64 for wrong arguments, 65 for a file that is no trace, 74 for a file that cannot be read.
#[derive(Args, Debug)]
pub(crate) struct CacheCommand {
    /// Trace with one key per line, plain or compressed with gzip; `-` reads it from standard input.
    #[arg(long, value_name = "FILE")]
    trace: PathBuf,
    /// Maximum number of entries of the cache. Default: 1, 5, 10 and 25 percent of the keys in the trace.
    #[arg(long, value_name = "N,…", visible_alias = "capacity", value_delimiter = ',', value_parser = size)]
    size: Vec<u64>,
    /// Policies to compare: adaptive, tiny-lfu, s3-fifo, sieve, lru, fifo, or all.
    #[arg(long, value_name = "POLICY,…", value_delimiter = ',', default_value = "all", value_parser = choice)]
    policy: Vec<PolicyChoice>,
    /// Also draw the percentages over the sizes, as an SVG picture. Takes eleven sizes unless you give some.
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
}

/// The exit code for a file that cannot be written (`EX_IOERR`).
const FILES: u8 = 74;

/// One policy, or every one.
#[derive(Clone, Copy, Debug)]
enum PolicyChoice {
    All,
    One(Eviction),
}

/// The hits of one policy in a cache of one size.
struct Outcome {
    eviction: Eviction,
    size: u64,
    hits: u64,
}

impl CacheCommand {
    /// Does it.
    ///
    /// # Errors
    /// When there is no trace; the codes differ.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let trace = KeyTrace::read(&self.trace)?;
        let evictions = evictions(&self.policy);
        let defaults = if self.plot.is_some() { &PLOTTED[..] } else { &SHARES };
        let sizes = if self.size.is_empty() { shares(trace.keys, defaults) } else { distinct(self.size) };
        let outcomes = replayed(&trace, &evictions, &sizes);
        let accesses = trace.accesses.len() as u64;
        if let Some(file) = &self.plot {
            let failed = |error: &dyn std::fmt::Display| {
                Failure::new(format!("{}: cannot draw it: {error}", file.display())).with_code(FILES)
            };
            let svg = draw(&curves(&outcomes, &evictions, accesses)).map_err(|error| failed(&error))?;
            std::fs::write(file, svg).map_err(|error| failed(&error))?;
        }
        match form {
            Form::People => {
                print(format!("{accesses} accesses, {} keys; hits in percent\n", trace.keys))?;
                print(table(&outcomes, &evictions, accesses))
            }
            Form::Programs => outcomes.iter().try_for_each(|outcome| {
                print_json(&json!({
                    "policy": outcome.eviction.name(),
                    "capacity": outcome.size,
                    "hit_ratio": outcome.hits as f64 / accesses as f64,
                    "hits": outcome.hits,
                    "accesses": accesses,
                }))
            }),
        }
    }
}

fn size(text: &str) -> Result<u64, String> {
    match text.trim().parse() {
        Ok(size @ 1..) => Ok(size),
        _ => Err("a size is a number of entries, 1 or more".to_owned()),
    }
}

fn choice(name: &str) -> Result<PolicyChoice, String> {
    match name.trim() {
        "all" => Ok(PolicyChoice::All),
        name => name.parse().map(PolicyChoice::One).map_err(|error| format!("{error}, or all")),
    }
}

/// The policies in the order in which they were named, each once.
fn evictions(choices: &[PolicyChoice]) -> Vec<Eviction> {
    let named = choices.iter().flat_map(|choice| match choice {
        PolicyChoice::All => Eviction::ALL.to_vec(),
        PolicyChoice::One(eviction) => vec![*eviction],
    });
    distinct(named.collect())
}

fn distinct<T: PartialEq>(items: Vec<T>) -> Vec<T> {
    let mut kept: Vec<T> = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}

fn shares(keys: usize, shares: &[usize]) -> Vec<u64> {
    distinct(shares.iter().map(|share| (keys * share / 100).max(1) as u64).collect())
}

/// Every policy with every size, on all cores. The sizes are in their order, and the policies of each.
fn replayed(trace: &KeyTrace, evictions: &[Eviction], sizes: &[u64]) -> Vec<Outcome> {
    let pairs = sizes.iter().flat_map(|size| evictions.iter().map(|eviction| (*eviction, *size)));
    let pairs: Vec<(Eviction, u64)> = pairs.collect();
    let bar = bar((pairs.len() * trace.accesses.len()) as u64);
    let next = AtomicUsize::new(0);
    let work = || {
        let mut found = Vec::new();
        while let place = next.fetch_add(1, Ordering::Relaxed)
            && let Some(&(eviction, size)) = pairs.get(place)
        {
            let hits = replay::hits(trace, eviction, size, |accesses| bar.inc(accesses));
            found.push((place, Outcome { eviction, size, hits }));
        }
        found
    };
    let threads = thread::available_parallelism().map_or(1, usize::from).min(pairs.len());
    let mut found: Vec<(usize, Outcome)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a replay does not panic")).collect()
    });
    bar.finish_and_clear();
    found.sort_unstable_by_key(|(place, _)| *place);
    found.into_iter().map(|(_, outcome)| outcome).collect()
}

fn bar(accesses: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{wide_bar} {percent}%  {eta} left");
    ProgressBar::new(accesses).with_style(style.expect("the template is sound"))
}

/// A curve for each policy, by ascending size.
fn curves(outcomes: &[Outcome], evictions: &[Eviction], accesses: u64) -> Vec<Curve> {
    let curve = |eviction: &Eviction| {
        let own = outcomes.iter().filter(|outcome| outcome.eviction == *eviction);
        let point = |outcome: &Outcome| (outcome.size, outcome.hits as f64 * 100.0 / accesses as f64);
        let mut points: Vec<(u64, f64)> = own.map(point).collect();
        points.sort_by_key(|(size, _)| *size);
        Curve { name: eviction.name(), points }
    };
    evictions.iter().map(curve).collect()
}

/// A row for each size, a column for each policy.
fn table(outcomes: &[Outcome], evictions: &[Eviction], accesses: u64) -> String {
    let policies = evictions.iter().map(|eviction| (eviction.name(), Align::Right));
    let columns: Vec<_> = [("entries", Align::Right)].into_iter().chain(policies).collect();
    let mut table = Table::new(&columns);
    for row in outcomes.chunks(evictions.len()) {
        let ratios =
            row.iter().map(|outcome| format!("{:.2}", outcome.hits as f64 * 100.0 / accesses as f64));
        table.row([row[0].size.to_string()].into_iter().chain(ratios).collect());
    }
    table.render()
}
