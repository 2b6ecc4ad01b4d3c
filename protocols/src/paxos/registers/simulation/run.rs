//! One run: faults strike, then a majority is made well and has to answer again, then what clients saw is checked.
//!
//! A run that fails is repeated with its last events in words; equal seeds make that the same run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use crate::paxos::registers::simulation::clients::RegisterClients;
use crate::paxos::registers::simulation::invariants::DiskInvariants;
use crate::paxos::registers::simulation::key_history;
use crate::paxos::registers::simulation::options::Options;
use crate::paxos::registers::{Config, Registers};
use crate::prng::Prng;
use crate::sim::{
    Commands, Profile, Schedule, SeedRunner, Step, Tally, TraceLine, Violation, World, WorldConfig,
};
use crate::types::{NodeId, StoreId, Timestamp};

/// How long nodes that were made well may take until they answer. A write that a slow disk had begun may take most of it.
const RECOVERY: Duration = Duration::from_secs(30);

/// The longest time that a request may take.
const TIMEOUT_MAX: Duration = Duration::from_secs(5);

/// What one seed came to.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// The hash of every event; the same for the same seed and options.
    pub hash: u64,
    /// How many events happened.
    pub events: u64,
    /// How much virtual time passed.
    pub simulated: Duration,
    /// How requests ended.
    pub commands: Commands,
    /// The faults asked for and injected.
    pub faults: Tally,
    /// The rare paths taken.
    pub reached: BTreeMap<&'static str, u64>,
    /// What was broken, if anything was.
    pub failure: Option<Failure>,
}

/// A broken rule and how it came to it.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed that shows it.
    pub seed: u64,
    /// What was broken.
    pub violation: Violation,
    /// The last events before.
    pub tail: Vec<TraceLine>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}: {}", self.seed, self.violation)?;
        self.tail.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}

/// Runs one seed. A machine that panics breaks the rule "assertions".
#[must_use]
pub fn run(seed: u64, options: &Options) -> Outcome {
    let outcome = RegisterRun::new(seed, options, 0).finish();
    if outcome.failure.is_some() && options.tail > 0 {
        return RegisterRun::new(seed, options, options.tail).finish();
    }
    outcome
}

struct RegisterRun<'a> {
    seed: u64,
    options: &'a Options,
    world: World<Registers, ()>,
    rules: DiskInvariants,
    clients: RegisterClients,
    schedule: Schedule,
}

impl<'a> RegisterRun<'a> {
    fn new(seed: u64, options: &'a Options, tail: usize) -> Self {
        let nodes = options.nodes_of(seed);
        let until = Timestamp::ZERO.after(options.duration);
        let mut schedule = Schedule::generate(seed, options.profile, nodes, until);
        let config = WorldConfig { trace_tail: tail, trace_words: tail > 0, ..schedule.world.clone() };
        let founders = options.founders_of(seed);
        let mut world = World::new(seed, config, settings(seed, nodes, &founders, options));
        for (at, fault) in std::mem::take(&mut schedule.faults) {
            world.plan(at, fault);
        }
        let changes = if options.is_settled(seed) { Duration::ZERO } else { options.duration };
        let members_until = Timestamp::ZERO.after(changes.saturating_sub(TIMEOUT_MAX * 2));
        let clients = RegisterClients::new(seed, nodes, members_until, &mut world);
        Self { seed, options, world, rules: DiskInvariants::new(&founders), clients, schedule }
    }

    fn finish(mut self) -> Outcome {
        let judged = self.catch_panic(Self::play).and_then(|()| self.judge());
        let failure = judged.err().map(|violation| Failure {
            seed: self.seed,
            violation,
            tail: self.world.trace().tail().cloned().collect(),
        });
        Outcome {
            seed: self.seed,
            hash: self.world.trace().hash(),
            events: self.world.trace().events(),
            simulated: self.world.now().since(Timestamp::ZERO),
            commands: self.clients.commands(),
            faults: self.world.tally(),
            reached: self.world.reached().clone(),
            failure,
        }
    }

    fn judge(&self) -> Result<(), Violation> {
        for (key, entries) in self.clients.histories() {
            if let Err(details) = key_history::check(entries) {
                return Err(self.world.violation("linearizable registers", format!("key-{key}: {details}")));
            }
        }
        Ok(())
    }

    fn play(&mut self) -> Result<(), Violation> {
        self.advance(Timestamp::ZERO.after(self.options.duration))?;
        let core = self.core();
        self.world.make_well(&core, &self.schedule.fates);
        let well = self.world.now();
        while self.clients.last_ok() <= well {
            if self.world.now() >= well.after(RECOVERY) {
                let details = format!("nothing was answered within {RECOVERY:?} of {core:?} being well");
                return Err(self.world.violation("liveness", details));
            }
            self.advance_by(Duration::from_millis(100))?;
        }
        self.advance_by(Duration::from_secs(1))?;
        self.clients.stop();
        self.advance_by(Duration::from_secs(6))
    }

    /// The nodes that are made well: all, or as few as make a quorum of each epoch that a node may be in.
    fn core(&self) -> BTreeSet<NodeId> {
        let order = self.schedule.order.iter().copied();
        let mut core = BTreeSet::new();
        if !self.schedule.heals_all {
            let mut more = order.clone();
            while !self.rules.can_decide(&core, self.world.nodes())
                && let Some(node) = more.next()
            {
                core.insert(node);
            }
        }
        if core.is_empty() { order.collect() } else { core }
    }
}

impl SeedRunner<Registers, ()> for RegisterRun<'_> {
    fn world(&mut self) -> &mut World<Registers, ()> {
        &mut self.world
    }

    fn step(&mut self) -> Result<(), Violation> {
        match self.world.step()? {
            Some(Step::Node(node)) => {
                self.rules.check(&self.world.scene(node))?;
                self.clients.hear(&self.world);
            }
            Some(Step::Alarm(alarm)) => self.clients.alarm(alarm, &mut self.world),
            Some(Step::World) | None => {}
        }
        Ok(())
    }
}

/// The settings of a seed's nodes: limits from tiny to ample, the same on every node.
fn settings(seed: u64, nodes: u64, founders: &BTreeSet<NodeId>, options: &Options) -> Vec<Config> {
    let mut rng = Prng::fork(seed, 0xC0F1_6005);
    // Where tombstones go faster than requests end, nobody knows what became of some.
    let cleaning = Duration::from_millis(if options.profile == Profile::Calm { 1_000 } else { 50 });
    let shared = Config {
        retry: rng.duration(Duration::from_millis(20), Duration::from_millis(500)),
        backoff: rng.duration(Duration::from_micros(100), Duration::from_millis(5)),
        patience: rng.duration(Duration::from_millis(500), TIMEOUT_MAX),
        cache_bytes: 256 << rng.below(12),
        cleaning: if options.is_settled(seed) {
            options.duration * 9
        } else {
            rng.duration(cleaning, Duration::from_secs(2))
        },
        ..Config::lan(NodeId(1), founders.clone(), StoreId(1))
    };
    (1..=nodes).map(NodeId).map(|id| Config { id, ..shared.clone() }).collect()
}
