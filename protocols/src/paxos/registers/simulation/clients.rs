//! The clients of simulated registers: requests at any node, at a steady rate, and what became of them.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use crate::paxos::registers::simulation::key_history::{ClientAction, End, HistoryEntry, WrittenValue};
use crate::paxos::registers::simulation::options::some_of;
use crate::paxos::registers::{Change, Command, Condition, Registers, Reply};
use crate::prng::Prng;
use crate::sim::{Commands, World};
use crate::types::{NodeId, Outcome, Timestamp, Token};

/// The calls of the workload.
const REQUEST: u64 = 0;
const CHANGE_OF_MEMBERS: u64 = 1;

/// All clients of a run.
#[derive(Debug)]
pub(super) struct RegisterClients {
    rng: Prng,
    nodes: u64,
    keys: u64,
    /// The key that is used most for a time.
    favourite: u64,
    pace: Duration,
    /// Which key's entry a token belongs to.
    open: BTreeMap<Token, (u64, usize)>,
    histories: BTreeMap<u64, Vec<HistoryEntry>>,
    /// By key, the value that was seen last.
    seen: BTreeMap<u64, WrittenValue>,
    last_value: u64,
    last_ok: Timestamp,
    members_until: Timestamp,
    has_stopped: bool,
}

impl RegisterClients {
    pub(super) fn new(
        seed: u64,
        nodes: u64,
        members_until: Timestamp,
        world: &mut World<Registers, ()>,
    ) -> Self {
        let mut rng = Prng::fork(seed, 0xC11E_0715);
        world.alarm(Timestamp::ZERO, REQUEST);
        world.alarm(Timestamp::ZERO.after(Duration::from_secs(1)), CHANGE_OF_MEMBERS);
        Self {
            nodes,
            keys: rng.between(1, 6),
            favourite: 0,
            pace: rng.duration(Duration::from_millis(2), Duration::from_millis(60)),
            rng,
            open: BTreeMap::new(),
            histories: BTreeMap::new(),
            seen: BTreeMap::new(),
            last_value: 0,
            last_ok: Timestamp::ZERO,
            members_until,
            has_stopped: false,
        }
    }

    /// Asks something; called again when it is time for the next request.
    pub(super) fn alarm(&mut self, alarm: u64, world: &mut World<Registers, ()>) {
        if self.has_stopped {
            return;
        }
        if alarm == CHANGE_OF_MEMBERS {
            return self.change_members(world);
        }
        let pause = self.rng.duration(Duration::ZERO, self.pace * 2);
        world.alarm(world.now().after(pause), REQUEST);
        let burst = if self.rng.chance(0.2) { self.rng.between(2, 8) } else { 1 };
        for _ in 0..burst {
            self.ask(world);
        }
    }

    /// Wants other members, any time until the last seconds in which faults strike. What was chosen by then may be left half done.
    fn change_members(&mut self, world: &mut World<Registers, ()>) {
        if world.now() >= self.members_until {
            return;
        }
        let pause = self.rng.duration(Duration::from_millis(200), Duration::from_secs(5));
        world.alarm(world.now().after(pause), CHANGE_OF_MEMBERS);
        let all = (1..=self.nodes).map(NodeId).collect();
        let (node, nodes) = (NodeId(self.rng.between(1, self.nodes)), some_of(&mut self.rng, all));
        world.submit(node, Command::SetMembers { nodes });
    }

    fn ask(&mut self, world: &mut World<Registers, ()>) {
        let node = NodeId(self.rng.between(1, self.nodes));
        if self.rng.chance(0.02) {
            self.favourite = self.rng.below(self.keys);
        }
        // The others are at rest meanwhile, so that tombstones go.
        let key = if self.rng.chance(0.95) { self.favourite } else { self.rng.below(self.keys) };
        self.last_value += 1;
        let new = (!self.rng.chance(0.3)).then_some(self.last_value);
        let action = match self.rng.below(10) {
            0..4 => ClientAction::Read,
            4..7 => ClientAction::Write(new),
            _ => ClientAction::Exchange(self.seen.get(&key).copied().flatten(), new),
        };
        let Some(token) = world.submit(node, command(key, action)) else { return };
        let ledger = self.histories.entry(key).or_default();
        self.open.insert(token, (key, ledger.len()));
        ledger.push(HistoryEntry {
            action,
            invoked: world.now(),
            ended: Timestamp::NEVER,
            end: End::Unknown,
        });
    }

    /// Takes the answers of the last step.
    pub(super) fn hear(&mut self, world: &World<Registers, ()>) {
        for answer in world.answers() {
            let Some((key, place)) = self.open.remove(&answer.token) else { continue };
            let entry = &mut self.histories.entry(key).or_default()[place];
            entry.ended = world.now();
            entry.end = match &answer.reply {
                Reply::Changed { version, .. } => End::Changed(*version),
                Reply::Holds(register) => {
                    let text = register.value.as_ref().map(|value| String::from_utf8_lossy(value));
                    let value = text.map(|text| text.parse().expect("clients write numbers"));
                    self.seen.insert(key, value);
                    End::Saw(register.version, value)
                }
                Reply::Status(_) => End::Unknown,
                Reply::Refused(refusal) => match refusal.outcome() {
                    Outcome::NotExecuted => End::Refused,
                    Outcome::Unknown => End::Unknown,
                },
            };
            if matches!(entry.end, End::Changed(_) | End::Saw(..)) {
                self.last_ok = world.now();
            }
        }
    }

    /// Asks nothing more.
    pub(super) fn stop(&mut self) {
        self.has_stopped = true;
    }

    /// When a request was last answered.
    pub(super) fn last_ok(&self) -> Timestamp {
        self.last_ok
    }

    /// How requests ended.
    pub(super) fn commands(&self) -> Commands {
        let mut commands = Commands::default();
        for entry in self.histories.values().flatten() {
            match entry.end {
                End::Changed(_) | End::Saw(..) => commands.ok += 1,
                End::Refused => commands.refused += 1,
                End::Unknown => commands.unknown += 1,
            }
        }
        commands
    }

    /// What clients saw of each key.
    pub(super) fn histories(&self) -> &BTreeMap<u64, Vec<HistoryEntry>> {
        &self.histories
    }
}

fn command(key: u64, action: ClientAction) -> Command {
    let key = Bytes::from(format!("key-{key}"));
    let bytes = |value: u64| Bytes::from(value.to_string());
    let (condition, new) = match action {
        ClientAction::Read => return Command::Get { key },
        ClientAction::Write(new) => (Condition::Always, new),
        ClientAction::Exchange(None, new) => (Condition::Absent, new),
        ClientAction::Exchange(Some(expected), new) => (Condition::Value(bytes(expected)), new),
    };
    Command::Change { key, change: Change { condition, value: new.map(bytes) } }
}
