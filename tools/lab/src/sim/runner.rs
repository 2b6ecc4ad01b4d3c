//! Runs the seeds of any simulated workload, repeats them for `--twice`, and prints the report.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::process::{Command, Stdio};
use std::thread::available_parallelism;
use std::time::Instant;

use clap::Args;
use serde_json::{Value, json};
use synod::protocols::sim::Report;

use super::outcome::{SeedFailure, SeedOutcome};
use super::sweep::sweep;
use super::workload::{SimWorkload, replay_command};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};

// A doc comment here would replace the workload's description in the help.
#[derive(Args, Debug)]
pub(super) struct SweepOptions {
    /// Maximum number of seeds at a time. Default: the number of cores.
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Run each seed again in another process, and compare both runs.
    #[arg(long)]
    twice: bool,
    /// Print only the hashes of events and packets of each seed.
    #[arg(long, conflicts_with = "twice")]
    hashes: bool,
}

/// A workload and the seeds to run it on.
pub(crate) struct SimRunner {
    pub(super) name: &'static str,
    pub(super) workload: Box<dyn SimWorkload>,
    pub(super) seeds: Range<u64>,
    pub(super) options: SweepOptions,
}

/// The hashes of each seed, as `--hashes` prints them.
type SeedHashes = BTreeMap<u64, String>;

/// The sum of all seeds up to the first failure.
#[derive(Default)]
struct SweepTotals {
    report: Report,
    hashes: SeedHashes,
    failure: Option<SeedFailure>,
}

impl SimRunner {
    /// Runs the seeds and prints the report.
    ///
    /// # Errors
    /// When a seed fails, or runs differently in a second process.
    pub(crate) fn run(&self, form: Form) -> Result<(), Failure> {
        if let Some(failure) = self.workload.shrink_only().transpose()? {
            if form == Form::Programs {
                print_json(&json!({"failure": self.failure_json(&failure)}))?;
            }
            return Err(self.error(&failure));
        }
        let SweepTotals { report, hashes, failure } = self.sweep();
        match form {
            _ if self.options.hashes => {
                print(hashes.iter().map(|(seed, hashes)| format!("{seed} {hashes}\n")).collect::<String>())?;
            }
            Form::People => print(self.workload.text(&report))?,
            Form::Programs => {
                let mut json = self.workload.json(&report);
                json["failure"] = json!(failure.as_ref().map(|failure| self.failure_json(failure)));
                print_json(&json)?;
            }
        }
        if let Some(failure) = failure {
            return Err(self.error(&failure));
        }
        if self.options.twice {
            compare(&hashes, &self.sweep_in_another_process()?, "in another process")?;
            print(format!("{} seeds are the same runs in a second process\n", hashes.len()))?;
        }
        Ok(())
    }

    /// Runs the seeds and prints nothing. `--twice` repeats them in this process, which may be a test without the command `sim`.
    ///
    /// # Errors
    /// When a seed fails, or runs differently the second time.
    pub(crate) fn check(&self) -> Result<Report, Failure> {
        if let Some(failure) = self.workload.shrink_only().transpose()? {
            return Err(self.error(&failure));
        }
        let SweepTotals { report, hashes, failure } = self.sweep();
        if let Some(failure) = failure {
            return Err(self.error(&failure));
        }
        if self.options.twice {
            compare(&hashes, &self.sweep().hashes, "the second time")?;
        }
        Ok(report)
    }

    fn sweep(&self) -> SweepTotals {
        let (start, mut totals) = (Instant::now(), SweepTotals::default());
        totals.report.expect(self.workload.rare_paths());
        let run = |seed| (seed, self.workload.run(seed));
        sweep(&self.seeds, self.jobs(), run, |(seed, outcome)| totals.add(seed, outcome));
        totals.report.wall = start.elapsed();
        totals.failure = totals.failure.map(|failure| self.workload.shrink(failure));
        totals
    }

    fn sweep_in_another_process(&self) -> Result<SeedHashes, Failure> {
        let own = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find this program's file: {error}")))?;
        let seeds = format!("{}..{}", self.seeds.start, self.seeds.end);
        let other = Command::new(own)
            .args(["sim", self.name, "--hashes", "--seeds", &seeds, "--jobs", &self.jobs().to_string()])
            .args(self.workload.arguments().split_whitespace())
            .stdin(Stdio::null())
            .stderr(Stdio::inherit())
            .output()
            .map_err(|error| Failure::new(format!("cannot start the second process: {error}")))?;
        if !other.status.success() {
            return Err(Failure::new(format!("the second process ended with {}", other.status)));
        }
        let parse = |line: &str| {
            let (seed, hashes) = line.split_once(' ')?;
            Some((seed.parse().ok()?, hashes.to_owned()))
        };
        Ok(String::from_utf8_lossy(&other.stdout).lines().filter_map(parse).collect())
    }

    fn jobs(&self) -> NonZeroUsize {
        self.options.jobs.or_else(|| available_parallelism().ok()).unwrap_or(NonZeroUsize::MIN)
    }

    fn replay(&self, failure: &SeedFailure) -> String {
        replay_command(self.name, failure.seed, &self.workload.arguments())
    }

    fn failure_json(&self, failure: &SeedFailure) -> Value {
        let mut json = failure.json.clone();
        json["replay"] = json!(self.replay(failure));
        json
    }

    fn error(&self, failure: &SeedFailure) -> Failure {
        let commands = [self.replay(failure)].into_iter().chain(failure.smaller_replay.clone());
        let replays: String = commands.map(|command| format!("\nreplay it with: {command}")).collect();
        Failure::new(format!("{}{replays}", failure.text))
    }
}

impl SweepTotals {
    /// Adds a seed. Returns whether the sweep goes on.
    fn add(&mut self, seed: u64, outcome: SeedOutcome) -> bool {
        let SeedOutcome { hashes, simulated, events, commands, faults, counters, failure } = outcome;
        let hashes: Vec<String> = hashes.iter().map(|hash| format!("{hash:016x}")).collect();
        self.hashes.insert(seed, hashes.join(" "));
        self.report.add(simulated, events, commands, &faults, &counters);
        self.failure = self.failure.take().or(failure);
        self.failure.is_none()
    }
}

fn compare(first: &SeedHashes, second: &SeedHashes, place: &str) -> Result<(), Failure> {
    let differs = first.iter().find(|(seed, hashes)| second.get(*seed) != Some(*hashes));
    let Some((seed, hashes)) = differs else { return Ok(()) };
    let other = second.get(seed).map_or("nothing", String::as_str);
    Err(Failure::new(format!("seed {seed} is not one run: {hashes} here, {other} {place}")))
}
