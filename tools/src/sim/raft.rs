//! `synod sim raft`

use std::num::NonZeroUsize;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use synod::protocols::raft::simulation::{Failure as Broken, Options, Outcome, RARE_PATHS, Reduction, run};
use synod::protocols::sim::{Profile, Report};

use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::sim::broken::{Smaller, find_smaller};
use crate::sim::range::Seeds;
use crate::sim::sums;
use crate::sim::sweep::sweep;

/// Simulates Raft groups, and checks every invariant after each step.
#[derive(Args, Debug)]
pub(crate) struct RaftCommand {
    /// Seeds: one, or a range `A..B` without B.
    #[arg(long, default_value = "0..200")]
    seeds: Seeds,
    /// Faults that may strike.
    #[arg(long, value_enum, default_value_t = ProfileName::Swarm)]
    profile: ProfileName,
    /// Number of nodes of each group, 1 to 15. Default 5. With `swarm` and `safety`, each seed draws 1 to 7.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=15))]
    nodes: Option<u64>,
    /// Maximum number of seeds at a time. Default: the number of cores.
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Minimum simulated time of a seed, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Minimum number of commands of a seed.
    #[arg(long, value_name = "N", default_value_t = 2_000)]
    commands: u64,
    /// Commands per simulated second. Default: each seed draws 50 to 125.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: Option<u32>,
    /// Number of last events to print of a seed that fails.
    #[arg(long, value_name = "N", default_value_t = 80)]
    tail: usize,
    /// Search for the smallest run of this seed that breaks the same invariant.
    #[arg(long, value_name = "SEED", conflicts_with = "seeds")]
    shrink: Option<u64>,
    /// Maximum time of a search for a smaller run, in seconds. A seed that fails starts one too.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    shrink_seconds: u64,
    /// Leave out these parts of a run. A search prints them with the smaller run that it found.
    #[arg(long, value_name = "PARTS", default_value = "")]
    reduce: Reduction,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ProfileName {
    /// No faults.
    Calm,
    /// Messages and links fail.
    Network,
    /// Processes and disks fail.
    Process,
    /// Each seed draws its own mix of all faults.
    Swarm,
    /// All faults at their highest rate, in every seed.
    Safety,
    /// Some links stay cut. A majority that is still connected must make progress.
    Liveness,
    /// Nodes on three continents, with their delays.
    Wan,
}

impl RaftCommand {
    /// Does it.
    ///
    /// # Errors
    /// When a seed broke an invariant.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        match self.shrink {
            Some(seed) => self.shrink_seed(seed, form),
            None => self.sweep(form),
        }
    }

    fn sweep(&self, form: Form) -> Result<(), Failure> {
        let options = self.options();
        let jobs = self.jobs.or_else(|| available_parallelism().ok()).unwrap_or(NonZeroUsize::MIN);
        let start = Instant::now();
        let mut report = Report::default();
        report.expect(&RARE_PATHS);
        let mut broken: Option<Broken> = None;
        sweep(
            &self.seeds.0,
            jobs,
            |seed| run(seed, &options),
            |outcome| {
                add(&mut report, &outcome);
                broken = broken.take().or(outcome.failure);
                broken.is_none()
            },
        );
        report.wall = start.elapsed();
        let Some(broken) = broken else { return self.tell(form, Some(&report), None) };
        let smaller = find_smaller(broken.seed, &options, self.shrinking());
        let found = Found { seed: broken.seed, broken: &broken, smaller: smaller.as_ref() };
        self.tell(form, Some(&report), Some(&found))
    }

    fn shrink_seed(&self, seed: u64, form: Form) -> Result<(), Failure> {
        let Some(smaller) = find_smaller(seed, &self.options(), self.shrinking()) else {
            return Err(Failure::new(format!("seed {seed} breaks nothing: there is nothing to shrink")));
        };
        let found = Found { seed, broken: &smaller.run.failure, smaller: Some(&smaller) };
        self.tell(form, None, Some(&found))
    }

    fn tell(&self, form: Form, report: Option<&Report>, found: Option<&Found<'_>>) -> Result<(), Failure> {
        let replay = found.map(|found| self.replay(found)).unwrap_or_default();
        match form {
            Form::People => print(report.map(ToString::to_string).unwrap_or_default())?,
            Form::Programs => {
                let failure = found.map(|found| sums::broken(found.broken, found.smaller, &replay));
                print_json(&sums::whole(report, failure))?;
            }
        }
        let Some(found) = found else { return Ok(()) };
        let smaller = found.smaller.map(ToString::to_string);
        let story = smaller.unwrap_or_else(|| found.broken.to_string());
        let again: String = replay.iter().map(|line| format!("\nreplay it with: {line}")).collect();
        Err(Failure::new(format!("{story}{}", again.trim_start())))
    }

    /// The commands that repeat what was found: the seed as it is, and the smaller run.
    fn replay(&self, found: &Found<'_>) -> Vec<String> {
        let seed = found.seed;
        let whole = format!("synod sim raft --seeds {seed}{}", self.circumstances(self.nodes, &self.reduce));
        let smaller = found.smaller.map(|smaller| {
            let options = &smaller.run.options;
            format!("synod sim raft --seeds {seed}{}", self.circumstances(options.nodes, &options.reduction))
        });
        [Some(whole), smaller].into_iter().flatten().collect()
    }

    fn options(&self) -> Options {
        Options {
            nodes: self.nodes,
            duration: Duration::from_secs(self.seconds),
            commands: self.commands,
            rate: self.rate,
            profile: match self.profile {
                ProfileName::Calm => Profile::Calm,
                ProfileName::Network => Profile::Network,
                ProfileName::Process => Profile::Process,
                ProfileName::Swarm => Profile::Swarm,
                ProfileName::Safety => Profile::Safety,
                ProfileName::Liveness => Profile::Liveness,
                ProfileName::Wan => Profile::Wan,
            },
            tail: self.tail,
            reduction: self.reduce.clone(),
        }
    }

    fn shrinking(&self) -> Duration {
        Duration::from_secs(self.shrink_seconds)
    }

    fn circumstances(&self, nodes: Option<u64>, reduction: &Reduction) -> String {
        let profile = self.profile.to_possible_value().expect("every profile has a name");
        let mut text = format!(" --profile {}", profile.get_name());
        if let Some(nodes) = nodes {
            text.push_str(&format!(" --nodes {nodes}"));
        }
        text.push_str(&format!(" --seconds {} --commands {}", self.seconds, self.commands));
        if let Some(rate) = self.rate {
            text.push_str(&format!(" --rate {rate}"));
        }
        if *reduction != Reduction::default() {
            text.push_str(&format!(" --reduce {reduction}"));
        }
        text
    }
}

/// A seed that failed, and a smaller run of it.
struct Found<'a> {
    seed: u64,
    broken: &'a Broken,
    smaller: Option<&'a Smaller>,
}

fn add(report: &mut Report, outcome: &Outcome) {
    report.add(outcome.simulated, outcome.events, outcome.commands, &outcome.faults, &outcome.reached);
}
