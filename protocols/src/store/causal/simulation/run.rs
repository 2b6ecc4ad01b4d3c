//! One run: faults strike, then all nodes are healed and synchronised, then the history and the disks are checked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::prng::Prng;
use crate::sim::{
    Commands, Disk, Ending, Fault, Profile, Schedule, SeedRunner, Step, Tally, Violation, World,
};
use crate::store::causal::command::{CausalCommand, CausalReply, Error};
use crate::store::causal::config::Config;
use crate::store::causal::execution::has_tombstone;
use crate::store::causal::record::CausalRecord;
use crate::store::causal::simulation::checks::judge;
use crate::store::causal::simulation::sessions::{CausalSessions, key_bytes, numbers};
use crate::store::causal::state::{Causal, ReplicaPhase};
use crate::store::context::Context;
use crate::store::invariants::{Resolution, StoreAccess, StoreHistory};
use crate::store::version::{Conflicts, VersionVector};
use crate::types::{ClientId, NodeId, StoreId, Timestamp};

/// The paths that a sweep has to take.
pub const RARE_PATHS: &[&str] = &[
    "causal: a late write is refused",
    "causal: a merge resumes after a crash",
    "causal: a replica is outdated",
    "causal: a snapshot is merged",
    "causal: a tombstone is removed",
    "causal: a transfer is abandoned",
    "causal: a write is applied again after a crash",
    "causal: keys change during a snapshot",
    "causal: writes are pulled from a log",
    LOST_TOKENS,
];
const LOST_TOKENS: &str = "causal: a token outlives its writes";

/// The alarm that changes the members.
const CHANGE_OF_MEMBERS: u64 = u64::MAX;
/// The alarm that restarts a node without its volume. The volume returns after the faults.
const UNMOUNT: u64 = u64::MAX - 1;
/// How long healed nodes may take for each step of the end.
const RECOVERY: Duration = Duration::from_secs(60);

/// What a run is asked to be. The seed decides everything else.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct CausalOptions {
    /// `None` lets each seed draw two to five.
    pub nodes: Option<u64>,
    /// The simulated time in which faults strike.
    pub duration: Duration,
    /// Which faults may strike.
    pub profile: Profile,
    /// What the store does with concurrent writes.
    pub resolution: Resolution,
}

/// What one seed came to.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CausalOutcome {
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
    /// What the clients saw.
    pub history: StoreHistory,
    /// What was broken, if anything was.
    pub failure: Option<Violation>,
}

impl Default for CausalOptions {
    fn default() -> Self {
        let duration = Duration::from_secs(12);
        Self { nodes: None, duration, profile: Profile::Swarm, resolution: Resolution::Siblings }
    }
}

/// Runs one seed.
#[must_use]
pub fn run(seed: u64, options: &CausalOptions) -> CausalOutcome {
    let mut rng = Prng::fork(seed, 0xCA05);
    let drawn = rng.between(2, 5);
    let nodes: BTreeSet<NodeId> = (1..=options.nodes.unwrap_or(drawn)).map(NodeId).collect();
    let until = Timestamp::ZERO.after(options.duration);
    let schedule = Schedule::generate(seed, options.profile, nodes.len() as u64, until);
    let longest_delay = schedule.world.network.clog_max + schedule.world.network.delay_max;
    // The other seeds have no comparison of values, missing volume or wrong clock.
    let is_eventful = options.profile != Profile::Calm && !(2..=4).contains(&(seed % 8));
    let mut configs = settings(&mut rng, &nodes, options);
    if is_eventful {
        configs.iter_mut().for_each(|it| it.comparison_pause = Duration::from_millis(300));
    }
    let mut world = World::new(seed, schedule.world, configs);
    schedule.faults.into_iter().for_each(|(at, fault)| world.plan(at, fault));
    let has_changes = options.profile != Profile::Calm && rng.chance(0.5);
    if has_changes {
        world.alarm(Timestamp::ZERO, CHANGE_OF_MEMBERS);
    }
    let sessions = CausalSessions::new(seed, nodes.len() as u64, &mut world);
    let disks = world.nodes().iter().map(|node| node.store()).collect();
    let mut run = CausalRun {
        world,
        sessions,
        rng,
        nodes,
        until,
        disks,
        losses: Vec::new(),
        has_changes,
        unmounted: (NodeId(1), None),
    };
    if is_eventful {
        run.plan_mistakes(options.duration);
    }
    let failure = run
        .play(longest_delay)
        .and_then(|()| judge(&run.world, &run.sessions, &run.losses, options.resolution))
        .err();
    let (world, history) = (run.world, run.sessions.history);
    let mut commands = Commands::default();
    for operation in history.operations() {
        match operation.ending {
            Ending::Ok(_) => commands.ok += 1,
            Ending::Fail => commands.refused += 1,
            Ending::Info => commands.unknown += 1,
        }
    }
    let mut reached = world.reached().clone();
    reached.insert(LOST_TOKENS, run.sessions.lost_tokens);
    let (hash, events) = (world.trace().hash(), world.trace().events());
    let simulated = world.now().since(Timestamp::ZERO);
    CausalOutcome { hash, events, simulated, commands, faults: world.tally(), reached, history, failure }
}

struct CausalRun {
    world: World<Causal, ()>,
    sessions: CausalSessions,
    rng: Prng,
    nodes: BTreeSet<NodeId>,
    /// The end of requests and faults.
    until: Timestamp,
    disks: Vec<StoreId>,
    losses: Vec<(Timestamp, NodeId)>,
    /// Whether members change.
    has_changes: bool,
    /// The node that runs without its volume for a while, and that volume.
    unmounted: (NodeId, Option<Disk<Causal>>),
}

impl CausalRun {
    /// Plans a wrong clock, and the start of a node without its volume, which has writes that no other disk has.
    fn plan_mistakes(&mut self, duration: Duration) {
        let [clock, volume] = [(); 2].map(|()| {
            let node = NodeId(self.rng.between(1, self.nodes.len() as u64));
            let from = Timestamp::ZERO.after(self.rng.duration(Duration::ZERO, duration / 3));
            self.rng.chance(0.6).then(|| (node, from..from.after(duration / 12)))
        });
        self.sessions.wrong_clock = clock;
        if let Some((node, isolated)) = volume {
            self.unmounted.0 = node;
            self.world.plan(isolated.start, Fault::CutOff(node));
            self.world.alarm(isolated.end, UNMOUNT);
        }
    }

    fn unmount(&mut self) {
        let node = self.unmounted.0;
        self.unmounted.1 = self.world.node(node).map(|it| it.disk().clone());
        self.empty_disk(node);
        self.world.order(Fault::HealNode(node));
    }

    fn empty_disk(&mut self, node: NodeId) {
        if let Step::Node(position) = self.world.lose_disk(node, Duration::ZERO, false) {
            self.note_loss(position);
        }
        self.world.order(Fault::Restart(node));
    }

    fn note_loss(&mut self, position: usize) {
        let node = &self.world.nodes()[position];
        if std::mem::replace(&mut self.disks[position], node.store()) != node.store() {
            self.losses.push((self.world.now(), node.id()));
        }
    }

    fn play(&mut self, longest_delay: Duration) -> Result<(), Violation> {
        self.advance(self.until)?;
        if let Some(volume) = self.unmounted.1.take() {
            if self.rng.chance(0.7) {
                // Tombstones go meanwhile.
                self.world.make_well(&self.nodes, &BTreeMap::new());
                self.advance_by(Duration::from_secs(7))?;
            }
            self.losses.push((self.world.now(), self.unmounted.0));
            self.world.put_disk_back(self.unmounted.0, volume);
        }
        self.world.make_well(&self.nodes, &BTreeMap::new());
        self.advance_by(Duration::from_millis(1))?;
        for node in self.nodes.clone() {
            self.ask(node, CausalCommand::SetMembers { epoch: u64::MAX, nodes: self.nodes.clone() })?;
        }
        let is_idle = |it: &Causal| it.waiting.is_empty() && it.tasks.is_empty() && it.unsynced.is_empty();
        self.wait_for("requests end", |world| {
            world.nodes().iter().all(|it| it.machine().is_some_and(is_idle))
        })?;
        self.converge()?;
        // Pushes of a lost disk that are on their way keep their delay.
        self.advance(self.until.after(longest_delay).max(self.world.now()))?;
        self.converge()?;
        for (node, key) in self.nodes.clone().into_iter().flat_map(|it| (0..30).map(move |key| (it, key))) {
            if key < self.sessions.keys {
                self.read_finally(node, key)?;
            }
        }
        let is_garbage = |record: &CausalRecord| match record {
            CausalRecord::Checkpoint(_) | CausalRecord::Collected(_) => false,
            CausalRecord::Values(siblings) => has_tombstone(siblings),
            CausalRecord::Update(_) | CausalRecord::Page(_) | CausalRecord::Mark => true,
        };
        self.wait_for("logs, pages and tombstones go", |world| {
            !world
                .nodes()
                .iter()
                .flat_map(|node| node.disk().durable().all_keyed())
                .any(|it| is_garbage(it.1))
        })
    }

    /// Syncs until no new write appears. A sync can bring a replica the dependencies of a lost disk's push, which it then applies.
    fn converge(&mut self) -> Result<(), Violation> {
        let deadline = self.world.now().after(RECOVERY);
        while self.world.now() <= deadline {
            let mut stored = VersionVector::default();
            self.replicas().for_each(|it| stored.join(&it.durable));
            let losses = self.losses.len();
            self.synchronise()?;
            if self.losses.len() > losses {
                continue;
            }
            if let Some(behind) = self.replicas().find(|it| !it.durable.includes(&stored)) {
                let details = format!("node {} has {:?} of {stored:?}", behind.config.id, behind.durable);
                return Err(self.world.violation("a sync spreads all stored writes", details));
            }
            if self.replicas().all(|it| stored.includes(&it.admitted)) {
                return Ok(());
            }
        }
        Err(self.world.violation("liveness", format!("syncs still bring new writes after {RECOVERY:?}")))
    }

    fn replicas(&self) -> impl Iterator<Item = &Causal> {
        self.world.nodes().iter().filter_map(|node| node.machine())
    }

    fn synchronise(&mut self) -> Result<(), Violation> {
        let deadline = self.world.now().after(RECOVERY);
        let node = NodeId(self.rng.between(1, self.nodes.len() as u64));
        let command = CausalCommand::Sync { timeout: Duration::from_secs(10) };
        while self.ask(node, command.clone())? != (CausalReply::Synced { unreachable: Vec::new() }) {
            if self.world.now() > deadline {
                let details = format!("no sync succeeded within {RECOVERY:?}");
                return Err(self.world.violation("liveness", details));
            }
            self.advance_by(Duration::from_millis(100))?;
        }
        Ok(())
    }

    fn read_finally(&mut self, node: NodeId, key: u64) -> Result<(), Violation> {
        let client = ClientId(u64::MAX - node.0);
        let read = self.sessions.history.invoke(self.world.now(), client, StoreAccess::FinalRead { key });
        match self.ask(
            node,
            CausalCommand::Read { key: key_bytes(key), after: Context::default(), timeout: RECOVERY },
        )? {
            CausalReply::Found(found) => {
                self.sessions.history.succeed(self.world.now(), read, numbers(&found.values))
            }
            other => return Err(self.world.violation("liveness", format!("a final read got {other:?}"))),
        }
        Ok(())
    }

    /// Gives most nodes some members. A node that restarts has all nodes as members again.
    fn change_members(&mut self) {
        let pause = self.rng.duration(Duration::from_millis(500), Duration::from_secs(5));
        self.world.alarm(self.world.now().after(pause), CHANGE_OF_MEMBERS);
        let nodes: BTreeSet<NodeId> = self.nodes.iter().copied().filter(|_| self.rng.chance(0.7)).collect();
        for node in self.nodes.iter().filter(|_| !nodes.is_empty() && self.rng.chance(0.9)) {
            self.world
                .submit(*node, CausalCommand::SetMembers { epoch: self.world.now().0, nodes: nodes.clone() });
        }
    }

    fn ask(&mut self, node: NodeId, command: CausalCommand) -> Result<CausalReply, Violation> {
        let deadline = self.world.now().after(RECOVERY * 2);
        let (token, losses) = (self.world.submit(node, command), self.losses.len());
        while self.world.next_time().is_some_and(|next| next <= deadline) {
            self.step()?;
            if let Some(answer) = self.world.answers().iter().find(|answer| Some(answer.token) == token) {
                return Ok(answer.reply.clone());
            }
            if token.is_none() || self.losses[losses..].iter().any(|(_, emptied)| *emptied == node) {
                return Ok(CausalReply::Failed(Error::Outdated));
            }
        }
        let details = format!("node {node} did not answer after the faults had ended");
        Err(self.world.violation("liveness", details))
    }

    fn wait_for(&mut self, what: &str, holds: impl Fn(&World<Causal, ()>) -> bool) -> Result<(), Violation> {
        let deadline = self.world.now().after(RECOVERY);
        while !holds(&self.world) {
            if self.world.now() > deadline {
                return Err(self.world.violation("liveness", format!("not within {RECOVERY:?}: {what}")));
            }
            self.advance_by(Duration::from_millis(100))?;
        }
        Ok(())
    }
}

impl SeedRunner<Causal, ()> for CausalRun {
    fn world(&mut self) -> &mut World<Causal, ()> {
        &mut self.world
    }

    fn step(&mut self) -> Result<(), Violation> {
        match self.world.step()? {
            Some(Step::Node(position)) => {
                self.note_loss(position);
                self.sessions.hear(&self.world);
                let node = &self.world.nodes()[position];
                if node.machine().is_some_and(|it| it.phase == ReplicaPhase::Outdated) {
                    if !self.has_changes && self.losses.is_empty() {
                        let details =
                            format!("node {} is outdated, and no member or disk has changed", node.id());
                        return Err(self.world.violation("liveness", details));
                    }
                    // As an operator does who keeps the deletes.
                    self.empty_disk(node.id());
                }
            }
            Some(Step::Alarm(_)) if self.world.now() >= self.until => {}
            Some(Step::Alarm(CHANGE_OF_MEMBERS)) => self.change_members(),
            Some(Step::Alarm(UNMOUNT)) => self.unmount(),
            Some(Step::Alarm(client)) => self.sessions.wake(client, &mut self.world),
            Some(Step::World) | None => {}
        }
        Ok(())
    }
}

/// The settings of a seed's nodes, with limits from tiny to ample.
fn settings(rng: &mut Prng, nodes: &BTreeSet<NodeId>, options: &CausalOptions) -> Vec<Config> {
    let conflicts = match options.resolution {
        Resolution::Siblings => Conflicts::Siblings,
        Resolution::LastWriterWins => Conflicts::LastWriterWins,
    };
    let shared = Config {
        interval: rng.duration(Duration::from_millis(20), Duration::from_millis(100)),
        log_bytes: 256 << (2 * if options.profile == Profile::Calm { 6 } else { rng.below(6) }),
        page_bytes: 128 << rng.below(6),
        ..Config::new(NodeId(1), StoreId(1), nodes.clone(), conflicts)
    };
    nodes.iter().map(|id| Config { id: *id, ..shared.clone() }).collect()
}
