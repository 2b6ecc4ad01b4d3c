//! Owners of one shard under every order of events: nodes that wrongly take themselves for the leader, writes that are lost or late, replicas that lag.
//!
//! `SYNOD_SEEDS="A..B"` sweeps other seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::prng::Prng;
use synod_protocols::shard::{
    Admission, Arrival, CommitStatus, Ended, InFlightMessages, MessageId, Owner, OwnerEpoch,
    OwnershipHistory, Receipts, Round, Verdict, Want,
};
use synod_protocols::{LogIndex, LogTime};

use crate::seeds::seeds_or;

const QUICK: std::ops::Range<u64> = 0..400;
const NODES: usize = 3;
const ENTITIES: u64 = 3;
/// Each sends a message to several nodes, one after another, until one answers.
const CLIENTS: u64 = 12;
const STEPS: u32 = 3_000;

/// An account grows by an amount that no other deposit has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Deposit {
    account: u64,
    amount: u64,
    message: MessageId,
    /// The total after it, which is the answer.
    total: u64,
}

/// What a client wants, and sends again and again until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Message {
    id: MessageId,
    account: u64,
    /// Zero for a look.
    amount: u64,
    /// The largest total that anybody was told before the client first asked.
    floor: u64,
    is_again: bool,
}

#[derive(Clone, Debug)]
enum Entry {
    Claim(u64),
    Round(Arc<Round<Deposit>>),
}

/// What a client is told once it is released.
#[derive(Debug)]
struct Answer {
    message: Message,
    total: u64,
}

/// What a log says when it is applied.
#[derive(Clone, Default)]
struct Replica {
    applied: usize,
    succession: OwnershipHistory,
    totals: BTreeMap<u64, u64>,
    receipts: Receipts,
}

struct Node {
    replica: Replica,
    owner: Owner<Deposit, Answer>,
    /// The accounts in memory: total, and the round that changed it last.
    awake: BTreeMap<u64, (u64, u64)>,
    counter: InFlightMessages<Message>,
    tenure: Option<OwnerEpoch>,
}

#[derive(Clone, Debug)]
enum Task {
    Claim(u64),
    Write(Arc<Round<Deposit>>),
    /// The proof of this number, which needs the log up to here.
    Prove(u64, usize),
}

struct World {
    prng: Prng,
    log: Vec<Entry>,
    nodes: Vec<Node>,
    /// What nodes wait for, and whether it is in the log by now.
    tasks: Vec<(usize, Task, bool)>,
    told: BTreeMap<u64, u64>,
    /// Each client has one message under way.
    letters: Vec<Message>,
    answered: u64,
    repeated: u64,
    amount: u64,
    names: u64,
    /// A node to which most things happen late.
    slow: usize,
}

impl Replica {
    /// Applies the next entry; gives what took effect, with the total after it.
    fn apply(&mut self, entry: &Entry) -> Vec<(Deposit, u64)> {
        self.applied += 1;
        match entry {
            Entry::Claim(owner) => {
                self.succession.claim(LogIndex(self.applied as u64), *owner);
                Vec::new()
            }
            Entry::Round(round) => {
                if self.succession.admit(round.tenure, round.number) != Admission::Accepted {
                    return Vec::new();
                }
                let deposit = |deposit: &Deposit| {
                    let total = self.totals.entry(deposit.account).or_default();
                    *total += deposit.amount;
                    let answer = Bytes::copy_from_slice(&deposit.total.to_le_bytes());
                    self.receipts.keep(LogTime::default(), deposit.message, deposit.message.number, answer);
                    (*deposit, *total)
                };
                round.changes.iter().map(deposit).collect()
            }
        }
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let node = |name| Node {
            replica: Replica::default(),
            owner: Owner::new(name),
            awake: BTreeMap::new(),
            counter: InFlightMessages::default(),
            tenure: None,
        };
        let mut world = Self {
            prng: Prng::new(seed),
            log: Vec::new(),
            nodes: (1..=NODES as u64).map(node).collect(),
            tasks: Vec::new(),
            told: BTreeMap::new(),
            letters: Vec::new(),
            answered: 0,
            repeated: 0,
            amount: 0,
            names: NODES as u64,
            slow: 0,
        };
        world.letters = (0..CLIENTS).map(|sender| world.message(MessageId { sender, number: 1 })).collect();
        world
    }

    /// What a client wants next.
    fn message(&mut self, id: MessageId) -> Message {
        let account = self.prng.below(ENTITIES);
        let floor = self.told.get(&account).copied().unwrap_or_default();
        let amount = if self.prng.chance(0.6) {
            self.amount += 1;
            self.amount
        } else {
            0
        };
        Message { id, account, amount, floor, is_again: false }
    }

    fn step(&mut self) {
        let at = self.prng.below(NODES as u64) as usize;
        if self.prng.chance(0.01) {
            self.slow = at;
        }
        match self.prng.below(20) {
            0 => {
                if self.prng.chance(0.4) {
                    let leads = self.prng.chance(0.6);
                    self.nodes[at].owner.lead(leads);
                }
            }
            1..=6 => self.ask(at),
            7..=11 => self.apply(at),
            12..=17 => self.run_task(),
            18 => self.fall_asleep(at),
            _ => {
                if self.prng.chance(0.1) {
                    self.names += 1;
                    let verdicts = self.nodes[at].owner.resign(self.names);
                    self.judge(at, verdicts);
                }
            }
        }
        self.follow(at);
    }

    /// A client asks a node, which handles that in memory if it may. Nothing is known of what it asked others before.
    fn ask(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.owner.tenure().is_none() {
            return;
        }
        let client = self.prng.below(CLIENTS) as usize;
        let message = self.letters[client];
        self.letters[client].is_again = true;
        match node.counter.arrive(message.id, message.is_again, message, &node.replica.receipts) {
            Arrival::Handle(message) => node.counter.hold(message.id, message),
            Arrival::Waits => return,
            Arrival::Late(_) => panic!("{message:?} was not sent before"),
            Arrival::Answered(message, answer) => {
                self.repeated += 1;
                let total = u64::from_le_bytes(answer[..].try_into().expect("a total"));
                return self.release(&Answer { message, total });
            }
        }
        let Message { id, account, amount, .. } = message;
        let stored = node.replica.totals.get(&account).copied().unwrap_or_default();
        let (total, last) = node.awake.entry(account).or_insert((stored, 0));
        *total += amount;
        let change = (amount > 0).then_some(Deposit { account, amount, message: id, total: *total });
        *last = node.owner.handled(Answer { message, total: *total }, change, *last);
    }

    /// Whether a node is late with what it would do now.
    fn is_late(&mut self, at: usize) -> bool {
        at == self.slow && self.prng.chance(0.9)
    }

    fn apply(&mut self, at: usize) {
        if self.is_late(at) {
            return;
        }
        let node = &mut self.nodes[at];
        for _ in 0..self.prng.below(4) {
            if let Some(entry) = self.log.get(node.replica.applied) {
                node.replica.apply(entry);
            }
        }
        if self.prng.chance(0.7) {
            let verdicts = node.owner.observe(&node.replica.succession);
            self.judge(at, verdicts);
        }
    }

    /// Something that a node waits for goes on: it is written, lost, or ends.
    fn run_task(&mut self) {
        if self.tasks.is_empty() {
            return;
        }
        let chosen = self.prng.below(self.tasks.len() as u64) as usize;
        let (at, task, is_written) = self.tasks[chosen].clone();
        if is_written && self.is_late(at) {
            return;
        }
        if !is_written && self.prng.chance(0.5) {
            match &task {
                Task::Claim(name) => self.log.push(Entry::Claim(*name)),
                Task::Write(round) => self.log.push(Entry::Round(Arc::clone(round))),
                Task::Prove(..) => {}
            }
            self.tasks[chosen].2 = true;
            return;
        }
        // A node may hear that it failed before it is written, which it is all the same.
        let is_late = !is_written && !matches!(task, Task::Prove(..)) && self.prng.chance(0.3);
        if !is_late {
            self.tasks.swap_remove(chosen);
        }
        let node = &mut self.nodes[at];
        let ended = match task {
            Task::Claim(_) => Ended::Claim,
            Task::Write(_) => Ended::Write,
            Task::Prove(number, commit) => Ended::Prove(number, node.replica.applied >= commit),
        };
        let verdicts = node.owner.ended(ended, &node.replica.succession);
        self.judge(at, verdicts);
        self.follow(at);
    }

    fn fall_asleep(&mut self, at: usize) {
        let Node { replica, awake, tenure, .. } = &mut self.nodes[at];
        let Some(tenure) = *tenure else { return };
        awake.retain(|_, (_, last)| {
            *last > 0 && replica.succession.fate(tenure, *last) != CommitStatus::Accepted
        });
    }

    /// Forgets what is in memory when the tenure is another one, and does what the owner wants.
    fn follow(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.owner.id() != node.tenure {
            node.awake.clear();
            node.counter = InFlightMessages::default();
            node.tenure = node.owner.id();
        }
        for want in node.owner.wants() {
            let task = match want {
                Want::Claim(name) => Task::Claim(name),
                Want::Write(round) => Task::Write(round),
                Want::Prove(number) => Task::Prove(number, self.log.len()),
            };
            self.tasks.push((at, task, false));
        }
    }

    fn judge(&mut self, at: usize, verdicts: Vec<Verdict<Answer>>) {
        for verdict in verdicts {
            match verdict {
                Verdict::Release(answer) => {
                    self.nodes[at].counter.leave(answer.message.id);
                    self.release(&answer);
                }
                Verdict::Return(answer) => {
                    self.nodes[at].counter.leave(answer.message.id);
                    let Message { id, amount, .. } = answer.message;
                    // What is given back was not written, unless the same message was handled elsewhere too.
                    let deposits = self.history().into_iter().filter(|(deposit, _)| deposit.message == id);
                    assert!(deposits.count() <= usize::from(amount > 0));
                }
                Verdict::Doubt(answer) => drop(self.nodes[at].counter.leave(answer.message.id)),
            }
        }
    }

    /// A client is told something, which has to be true. It goes on with its next message, unless it was told before.
    fn release(&mut self, answer: &Answer) {
        let Answer { message: Message { id, account, amount, floor, .. }, total } = *answer;
        let client = id.sender as usize;
        if self.letters[client].id != id {
            return;
        }
        let history: Vec<_> =
            self.history().into_iter().filter(|(deposit, _)| deposit.account == account).collect();
        assert!(total >= floor, "{answer:?} is older than what was told before it was asked for");
        if amount > 0 {
            let stands = history.iter().any(|(deposit, then)| deposit.message == id && *then == total);
            assert!(stands, "{answer:?} is not in the log");
        } else {
            let stood = total == 0 || history.iter().any(|(_, then)| *then == total);
            assert!(stood, "{answer:?} was never so");
        }
        let told = self.told.entry(account).or_default();
        *told = total.max(*told);
        self.answered += 1;
        self.letters[client] = self.message(MessageId { number: id.number + 1, ..id });
    }

    /// All that took effect, in order.
    fn history(&self) -> Vec<(Deposit, u64)> {
        let mut replica = Replica::default();
        self.log.iter().flat_map(|entry| replica.apply(entry)).collect()
    }

    /// No message took effect twice.
    fn check(&self) {
        let mut seen = BTreeSet::new();
        for (deposit, _) in self.history() {
            assert!(seen.insert(deposit.message), "{deposit:?} took effect twice");
        }
    }
}

#[test]
fn each_letter_takes_effect_once_and_owners_say_only_what_is_true() {
    let (mut answered, mut repeated) = (0, 0);
    for seed in seeds_or(QUICK) {
        println!("SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        let mut world = World::new(seed);
        for _ in 0..STEPS {
            world.step();
        }
        world.check();
        answered += world.answered;
        repeated += world.repeated;
    }
    if seeds_or(QUICK).count() >= QUICK.count() {
        assert!(answered > 1_000 && repeated > 10, "{answered} answers, {repeated} of them from the log");
    }
}
