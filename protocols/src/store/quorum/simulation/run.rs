//! One run: faults strike while the ring changes, then all nodes are healed and have to agree, then all keys are deleted and have to go.
//!
//! Some seeds also start the healed nodes without their volumes, and at the end one node from an older copy.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::prng::Prng;
use crate::sim::{
    Commands, Disk, Ending, Fault, Profile, Schedule, SeedRunner, Step, Tally, Violation, World,
};
use crate::store::invariants::{Guarantee, Resolution, StoreAccess, StoreHistory, check};
use crate::store::quorum::command::{QuorumCommand, QuorumReply};
use crate::store::quorum::config::{Config, QuorumLevel, Replication};
use crate::store::quorum::simulation::clients::{CLIENTS, QuorumClients};
use crate::store::quorum::simulation::controller::SimulatedController;
use crate::store::quorum::simulation::subject::QuorumWorld;
use crate::store::quorum::simulation::volumes::MissingVolumes;
use crate::store::quorum::state::QuorumStore;
use crate::store::quorum::status::StoreStatus;
use crate::store::version::Conflicts;
use crate::types::{ClientId, NodeId, StoreId, Timestamp};

/// The alarms of the controller. Those of the clients are their numbers.
const POLL: u64 = CLIENTS;
const DISTURB: u64 = CLIENTS + 1;
/// How long healed nodes may take for each step of the end.
const RECOVERY: Duration = Duration::from_secs(60);

/// The kind of a run. The seed decides the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumRunOptions {
    /// The level.
    pub level: QuorumLevel,
    /// Siblings or last-writer-wins.
    pub conflicts: Conflicts,
    /// The number of nodes; `None` lets each seed draw three to six.
    pub nodes: Option<u64>,
    /// The simulated time in which faults strike. Default 10 s.
    pub duration: Duration,
    /// Which faults may strike. Default: all.
    pub profile: Profile,
}

/// The result of one seed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct QuorumRun {
    /// The hash of every event; the same for the same seed and options.
    pub hash: u64,
    /// The number of events.
    pub events: u64,
    /// The virtual time that passed.
    pub simulated: Duration,
    /// How requests ended.
    pub commands: Commands,
    /// The faults asked for and injected.
    pub faults: Tally,
    /// The rare paths taken.
    pub reached: BTreeMap<&'static str, u64>,
    /// What the clients saw.
    pub history: StoreHistory,
    /// The rule that was broken, if one was.
    pub violation: Option<Violation>,
}

impl QuorumRunOptions {
    /// A run with all faults.
    #[must_use]
    pub const fn new(level: QuorumLevel, conflicts: Conflicts) -> Self {
        Self { level, conflicts, nodes: None, duration: Duration::from_secs(10), profile: Profile::Swarm }
    }
}

/// Runs one seed, and judges its history by the checkers of its level.
#[must_use]
pub fn run(seed: u64, options: &QuorumRunOptions) -> QuorumRun {
    let mut rng = Prng::fork(seed, 0x570E);
    let nodes = options.nodes.unwrap_or(rng.between(3, 6)).max(1);
    let until = Timestamp::ZERO.after(options.duration);
    let schedule = Schedule::generate(seed, options.profile, nodes, until);
    let longest_delay = schedule.world.network.clog_max + schedule.world.network.delay_max;
    let config = draw_config(&mut rng, nodes, options);
    let configs = (1..=nodes).map(|id| Config { id: NodeId(id), ..config.clone() }).collect();
    let mut world = World::new(seed, schedule.world, configs);
    for (at, fault) in schedule.faults.into_iter().filter(|(_, fault)| !matches!(fault, Fault::LoseDisk(..)))
    {
        world.plan(at, fault);
    }
    let controller = SimulatedController::new(seed, config.replication, &world);
    for node in 1..=nodes {
        world.submit(NodeId(node), QuorumCommand::SetLayout(controller.layout.clone()));
    }
    let has_changes = options.profile != Profile::Calm && rng.chance(0.75);
    for alarm in 0..=if has_changes { DISTURB } else { POLL } {
        world.alarm(Timestamp::ZERO.after(Duration::from_millis(50)), alarm);
    }
    let timeout = rng.duration(Duration::from_millis(300), Duration::from_secs(1));
    let clients = QuorumClients::new(seed, nodes, timeout);
    let mut play = QuorumPlay {
        world,
        clients,
        controller,
        rng,
        until,
        statuses: BTreeMap::new(),
        is_synced: false,
        has_changes,
        operator: OperatorPolicy::Wipe,
        copy: None,
    };
    let violation = play.play(longest_delay).and_then(|()| play.judge(options)).err();
    let mut reached = play.world.reached().clone();
    reached.insert("store: a move ended", play.controller.moves);
    QuorumRun {
        hash: play.world.trace().hash(),
        events: play.world.trace().events(),
        simulated: play.world.now().since(Timestamp::ZERO),
        commands: play.clients.commands,
        faults: play.world.tally(),
        reached,
        history: play.clients.history,
        violation,
    }
}

struct QuorumPlay {
    world: QuorumWorld,
    clients: QuorumClients,
    controller: SimulatedController,
    rng: Prng,
    /// The end of the faults and of the random requests.
    until: Timestamp,
    statuses: BTreeMap<NodeId, StoreStatus>,
    is_synced: bool,
    has_changes: bool,
    operator: OperatorPolicy,
    /// A member's disk from before the final deletes.
    copy: Option<(NodeId, (StoreId, Disk<QuorumStore>))>,
}

/// What the operator does about a disk that is set aside.
#[derive(Clone, Copy)]
enum OperatorPolicy {
    /// Empties it. The controller gave it up, so the store can spare it.
    Wipe,
    Wait,
    Accept,
}

impl QuorumPlay {
    fn play(&mut self, longest_delay: Duration) -> Result<(), Violation> {
        self.advance(self.until)?;
        self.controller.return_volumes(&mut self.world);
        let nodes: Vec<NodeId> = self.world.nodes().iter().map(|node| node.id()).collect();
        self.world.make_well(&nodes.iter().copied().collect(), &BTreeMap::new());
        // Requests whose outcome is unknown end. A message that is on its way keeps its delay, and holds back later ones.
        self.advance(self.until.after(longest_delay + Duration::from_secs(2)))?;
        self.sync()?;
        if self.has_changes && self.rng.chance(0.4) {
            self.start_without_volumes()?;
            self.sync()?;
        }
        // A single holder has no peer that could notice.
        if self.has_changes && self.controller.layout.members().len() > 1 && self.rng.chance(0.4) {
            let node =
                self.rng.pick(self.controller.layout.members()).and_then(|it| self.world.node(it.node));
            self.copy = node.map(|it| (it.id(), (it.store(), it.disk().clone())));
        }
        for key in 0..self.clients.keys {
            for node in &nodes {
                self.clients.read(
                    ClientId(CLIENTS + node.0),
                    *node,
                    StoreAccess::FinalRead { key },
                    &mut self.world,
                );
                self.wait_for_answer()?;
            }
        }
        let history = self.clients.history.clone();
        for key in 0..self.clients.keys {
            self.clients.write(ClientId(CLIENTS + 1), nodes[0], key, None, &mut self.world);
            self.wait_for_answer()?;
        }
        self.clients.history = history;
        Ok(())
    }

    fn judge(&mut self, options: &QuorumRunOptions) -> Result<(), Violation> {
        let resolution = match options.conflicts {
            Conflicts::Siblings => Resolution::Siblings,
            Conflicts::LastWriterWins => Resolution::LastWriterWins,
        };
        let regular = (options.level == QuorumLevel::Quorum).then_some((Guarantee::Regular, "regular"));
        for (guarantee, name) in regular.into_iter().chain([(Guarantee::Eventual, "eventual")]) {
            check(guarantee, resolution, &self.clients.history)
                .map_err(|it| self.world.violation(name, it.to_string()))?;
        }
        self.settle("deleted keys and their tombstones go", |it| it.keys + it.tombstones + it.hints == 0)?;
        let Some((node, copy)) = self.copy.take() else { return Ok(()) };
        self.operator = OperatorPolicy::Wait;
        if self.rng.chance(0.8) {
            self.controller.begin_move(&self.world);
        }
        self.world.exchange_disk(node, Some(copy));
        self.controller.poll(&mut self.world);
        self.advance_by(Duration::from_secs(1))?;
        self.settle("an older copy brings no key back", |it| it.keys + it.hints == 0)
    }

    /// Takes volumes away and returns them, at a pace at which moves may end in between. No client writes, so no key may be lost.
    fn start_without_volumes(&mut self) -> Result<(), Violation> {
        let (mut missing, pause) =
            (MissingVolumes::default(), Duration::from_millis(50 << self.rng.below(6)));
        self.operator = OperatorPolicy::Wait;
        for _ in 0..self.rng.between(1, 6) {
            missing.take_one(&mut self.rng, &mut self.world);
            self.advance_by(pause)?;
        }
        let pause = self.rng.duration(Duration::from_millis(1), pause);
        while missing.return_one(&mut self.rng, &mut self.world).is_some() {
            self.advance_by(pause)?;
        }
        self.controller.poll(&mut self.world);
        self.operator = OperatorPolicy::Accept;
        // The links of the restarted nodes come back.
        self.advance_by(Duration::from_secs(2))
    }

    fn sync(&mut self) -> Result<(), Violation> {
        self.is_synced = false;
        self.settle("moves end and hints go", |status| !status.layout.is_moving() && status.hints == 0)?;
        self.world.submit(NodeId(1), QuorumCommand::Sync { timeout: RECOVERY });
        self.wait_for("a sync reaches all nodes", |it| it.is_synced)
    }

    /// Waits until each node reports a status that satisfies a condition.
    fn settle(&mut self, rule: &'static str, is_met: impl Fn(&StoreStatus) -> bool) -> Result<(), Violation> {
        self.statuses.clear();
        self.wait_for(rule, |it| {
            let is_settled = |status: &StoreStatus| {
                status.layout == it.controller.layout
                    && status.is_loaded
                    && status.unreachable.is_empty()
                    && is_met(status)
            };
            it.statuses.len() == it.world.nodes().len() && it.statuses.values().all(is_settled)
        })
    }

    fn wait_for_answer(&mut self) -> Result<(), Violation> {
        self.wait_for("healed nodes answer", |it| {
            it.clients.history.operations().last().is_some_and(|it| matches!(it.ending, Ending::Ok(_)))
        })
    }

    fn wait_for(&mut self, rule: &'static str, is_met: impl Fn(&Self) -> bool) -> Result<(), Violation> {
        let deadline = self.world.now().after(RECOVERY);
        while !is_met(self) {
            if self.world.now() > deadline {
                let last = self.clients.history.operations().last();
                let details = format!("not after {RECOVERY:?}: {last:?}, {:?}", self.statuses);
                return Err(self.world.violation(rule, details));
            }
            self.advance_by(Duration::from_millis(2))?;
        }
        Ok(())
    }

    fn on_alarm(&mut self, alarm: u64) {
        let longest_ms = match alarm {
            POLL => {
                self.controller.poll(&mut self.world);
                300
            }
            _ if self.world.now() >= self.until => return,
            DISTURB => {
                self.controller.disturb(&mut self.world);
                5_000
            }
            client => {
                self.clients.act(ClientId(client), &mut self.world);
                80
            }
        };
        let pause = self.rng.duration(Duration::from_millis(1), Duration::from_millis(longest_ms));
        self.world.alarm(self.world.now().after(pause), alarm);
    }
}

impl SeedRunner<QuorumStore, ()> for QuorumPlay {
    fn world(&mut self) -> &mut QuorumWorld {
        &mut self.world
    }

    fn step(&mut self) -> Result<(), Violation> {
        if let Some(Step::Alarm(alarm)) = self.world.step()? {
            self.on_alarm(alarm);
        }
        let mut wiped = None;
        for answer in self.world.answers() {
            match &answer.reply {
                QuorumReply::Status(status) => {
                    self.controller.hear(answer.node, status);
                    match self.operator {
                        OperatorPolicy::Wipe
                            if status.is_set_aside
                                && status.is_older_copy
                                && status.layout == self.controller.layout =>
                        {
                            wiped = Some(answer.node);
                        }
                        OperatorPolicy::Accept => self.controller.accept(status, &self.world),
                        OperatorPolicy::Wipe | OperatorPolicy::Wait => {}
                    }
                    self.statuses.insert(answer.node, (**status).clone());
                }
                QuorumReply::Synced { missed } => self.is_synced = missed.is_empty(),
                reply => self.clients.hear(self.world.now(), answer.token, reply),
            }
        }
        if let Some(node) = wiped {
            self.world.exchange_disk(node, None);
        }
        Ok(())
    }
}

/// The settings of a seed's nodes: any quorums that the level allows, short intervals, and limits from tiny to ample.
fn draw_config(rng: &mut Prng, nodes: u64, options: &QuorumRunOptions) -> Config {
    let n = if rng.chance(0.7) { 3 } else { rng.between(1, 5) }.min(nodes);
    let w = if rng.chance(0.5) { n / 2 + 1 } else { rng.between(1, n) };
    let r = if options.level == QuorumLevel::Quorum { n - w + 1 } else { rng.between(1, n.min(2)) };
    let (level, conflicts) = (options.level, options.conflicts);
    let replication = Replication { level, conflicts, n: n as u8, w: w as u8, r: r as u8 };
    Config {
        retry_interval: rng.duration(Duration::from_millis(40), Duration::from_millis(200)),
        report_interval: rng.duration(Duration::from_millis(60), Duration::from_millis(300)),
        repair_interval: rng.duration(Duration::from_millis(500), Duration::from_secs(3)),
        hints_max: 2 << rng.below(8),
        cache_bytes_max: 64 << rng.below(10),
        ..Config::new(NodeId(1), StoreId(1), replication)
    }
}
