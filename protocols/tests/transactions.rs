//! A model check of chains of transactions: all orders of deliveries, with failovers, duplicates, deadlines, and a backup's cut and restore.
//!
//! The order, the steps, the lanes and the locks are those of the runtime. Each entity is a list, to which transactions append their numbers.
//! A commit is one step. A queue has one message under way, and none goes back to its sender, so a wrong wait shows as a deadlock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_protocols::Timestamp;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::{
    ChainRank, LOCK_WAIT, LinkPlace, LinkStep, LinkVote, LockClaim, LockTable, LockWaiter, OutboxTraffic,
    chain_order, is_expired, link_length,
};

/// `a`, `b` and `c` are in the shards 0, 1 and 2, and so are `d`, `e` and `f`. Capitals rank last.
type Entity = u8;

#[derive(Clone, Copy, Default)]
struct Scenario {
    /// The entities of each transaction. Transaction `n` comes from the outbox of shard `senders[n]`, or else from a caller.
    transactions: &'static [&'static str],
    senders: &'static [usize],
    /// Whether all have one idempotency key. Their handlers then refuse a second append.
    is_keyed: bool,
    /// How many refusals, passed deadlines and failovers there may be.
    faults: u8,
    has_backup: bool,
    flaw: Option<Flaw>,
}

/// A broken rule of the outboxes, which the check has to find.
#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    DecisionsBypassHold,
    NoReceipts,
    LocksEndWithTenure,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Message {
    Chain { id: usize, rest: Vec<Entity>, holders: Vec<Entity>, is_refused: bool },
    Decision { id: usize, holder: Entity, is_commit: bool, is_done: bool },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Journal {
    lists: BTreeMap<Entity, Vec<usize>>,
    /// By transaction and first entity.
    intents: BTreeMap<(usize, Entity), Vec<Entity>>,
    /// By receiver and lane.
    outbox: BTreeMap<(usize, u8), Vec<Message>>,
    receipts: BTreeSet<Message>,
    /// Whether the caller of a transaction was told of success.
    replies: BTreeMap<usize, bool>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Shard {
    journal: Journal,
    locks: LockTable<Entity, Message>,
    /// The messages that this owner has sent, and whether each is answered.
    sent: BTreeMap<Message, bool>,
    /// During a cut: the messages that it had posted before.
    hold: Option<BTreeSet<Message>>,
    frozen: Option<Journal>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    /// The callers follow the shards.
    shards: Vec<Shard>,
    faults: u8,
    is_restored: bool,
    /// Pairs of transactions of which the first was answered before the second ran.
    real_time: BTreeSet<(usize, usize)>,
}

fn shard_of(entity: Entity) -> usize {
    usize::from(entity.to_ascii_lowercase() - b'a') % 3
}

fn rank_of(entity: Entity) -> ChainRank {
    if entity.is_ascii_uppercase() { ChainRank::Last } else { ChainRank::Usual }
}

impl Journal {
    fn send(&mut self, message: Message) {
        let (to, traffic) = match &message {
            Message::Chain { rest, holders, .. } if holders.is_empty() => (rest[0], OutboxTraffic::Send),
            Message::Chain { rest, .. } => (rest[0], OutboxTraffic::Prepare(rank_of(rest[0]))),
            Message::Decision { holder, .. } => (*holder, OutboxTraffic::Decision),
        };
        self.outbox.entry((shard_of(to), traffic.lane())).or_default().push(message);
    }

    fn append(&mut self, entities: &[Entity], id: usize) {
        entities.iter().for_each(|entity| self.lists.entry(*entity).or_default().push(id));
    }
}

impl Scenario {
    /// Gives the number of states.
    fn check(&self) -> Result<usize, String> {
        let mut start =
            State { shards: vec![Shard::default(); self.shards()], faults: self.faults, ..State::default() };
        for id in 0..self.transactions.len() {
            let from = self.senders.get(id).copied().unwrap_or(start.shards.len());
            start.shards.resize(start.shards.len().max(from + 1), Shard::default());
            start.shards[from].journal.send(Message::Chain {
                id,
                rest: self.ordered(id),
                holders: Vec::new(),
                is_refused: false,
            });
        }
        let (mut seen, mut open) = (BTreeSet::from([start.clone()]), vec![start]);
        while let Some(state) = open.pop() {
            let mut next = self.deliveries(&state, LinkVote::Accepted);
            if next.is_empty() && state.shards.iter().all(|it| it.hold.is_none()) {
                self.check_end(&state).map_err(|broken| format!("{broken}: {state:?}"))?;
            }
            next.extend(self.faulty(&state).into_iter().chain(self.cuts(&state)));
            open.extend(next.into_iter().filter(|it| !seen.contains(it) && seen.insert(it.clone())));
        }
        Ok(seen.len())
    }

    fn shards(&self) -> usize {
        1 + self.transactions.concat().bytes().map(shard_of).max().expect("there are entities")
    }

    fn ordered(&self, id: usize) -> Vec<Entity> {
        let mut entities = self.transactions[id].as_bytes().to_vec();
        chain_order(&mut entities, |entity| (rank_of(*entity), (shard_of(*entity), *entity)));
        entities
    }

    fn deliveries(&self, state: &State, vote: LinkVote) -> Vec<State> {
        let mut all = Vec::new();
        for (from, shard) in state.shards.iter().enumerate() {
            for ((to, _), queue) in &shard.journal.outbox {
                let Some(message) = queue.iter().find(|it| shard.sent.get(it) != Some(&true)) else {
                    continue;
                };
                let bypasses = self.flaw == Some(Flaw::DecisionsBypassHold)
                    && matches!(message, Message::Decision { .. });
                if !shard.sent.contains_key(message)
                    && (bypasses || shard.hold.as_ref().is_none_or(|it| it.contains(message)))
                {
                    let mut next = state.clone();
                    next.shards[from].sent.insert(message.clone(), false);
                    self.receive(&mut next, *to, message, vote);
                    for waiter in next.shards[*to].locks.take_waiting() {
                        self.receive(&mut next, *to, &waiter.content, LinkVote::Accepted);
                    }
                    all.push(next);
                }
            }
        }
        all
    }

    fn receive(&self, state: &mut State, at: usize, message: &Message, vote: LinkVote) {
        let shard = &mut state.shards[at];
        if let Message::Decision { id, holder, is_commit, is_done } = *message {
            if let Some(entities) = shard.journal.intents.remove(&(id, holder)) {
                shard.journal.append(if is_commit { &entities } else { &[] }, id);
                shard.journal.replies.extend((holder == self.ordered(id)[0]).then_some((id, is_done)));
                shard.locks.unlock(&entities);
            }
        } else if (!shard.journal.receipts.contains(message) || self.flaw == Some(Flaw::NoReceipts))
            && !self.run_link(state, at, message, vote)
        {
            return;
        }
        state
            .shards
            .iter_mut()
            .filter_map(|it| it.sent.get_mut(message))
            .for_each(|is_answered| *is_answered = true);
    }

    /// Says whether it ran, and does not wait.
    fn run_link(&self, state: &mut State, at: usize, message: &Message, mut vote: LinkVote) -> bool {
        let Message::Chain { id, rest: mut own, mut holders, is_refused } = message.clone() else {
            unreachable!("no link")
        };
        let mut rest =
            own.split_off(link_length(&own, holders.len(), |it| (shard_of(*it) == at).then(|| rank_of(*it))));
        let claim =
            LockClaim { rank: rank_of(own[0]), takes_locks: !rest.is_empty(), ..claim(id as u64, 0, &own) };
        let answered: Vec<usize> =
            state.shards.iter().flat_map(|it| it.journal.replies.keys().copied()).collect();
        let Shard { journal, locks, .. } = &mut state.shards[at];
        if vote != LinkVote::Stopped && locks.blocks(&claim) {
            locks.wait(LockWaiter { claim, since: Timestamp::ZERO, content: message.clone() });
            return false;
        }
        state
            .real_time
            .extend(answered.into_iter().filter(|_| holders.is_empty()).map(|before| (before, id)));
        let key = self.is_keyed.then(|| self.transactions[id].as_bytes()[0]);
        let is_repeated = own.iter().any(|it| Some(*it) == key && journal.lists.contains_key(it));
        if is_repeated {
            vote = LinkVote::Stopped;
        } else if is_refused || (self.is_keyed && journal.lists.contains_key(&own[0])) {
            vote = LinkVote::Refused;
        }
        let place = match key {
            _ if rest.is_empty() => LinkPlace::Last,
            Some(key) if rest.contains(&key) => LinkPlace::BeforeKey,
            _ => LinkPlace::Inner,
        };
        journal.receipts.insert(message.clone());
        let step = place.step(vote);
        assert!(vote == LinkVote::Accepted || matches!(step, LinkStep::PassRefusal | LinkStep::Abort));
        if matches!(step, LinkStep::Prepare | LinkStep::PassRefusal) {
            rest.retain(|it| step == LinkStep::Prepare || Some(*it) == key);
            locks.lock(&own, Timestamp::ZERO);
            holders.push(own[0]);
            journal.intents.insert((id, own[0]), own);
            journal.send(Message::Chain { id, rest, holders, is_refused: step == LinkStep::PassRefusal });
        } else {
            let (is_commit, is_done) = (step == LinkStep::Commit, step == LinkStep::Commit || is_repeated);
            journal.append(if is_commit { &own } else { &[] }, id);
            journal.replies.extend(holders.is_empty().then_some((id, is_done)));
            holders
                .into_iter()
                .for_each(|holder| journal.send(Message::Decision { id, holder, is_commit, is_done }));
        }
        true
    }

    fn faulty(&self, state: &State) -> Vec<State> {
        let Some(faults) = state.faults.checked_sub(1) else { return Vec::new() };
        let state = State { faults, ..state.clone() };
        let votes = [LinkVote::Refused, LinkVote::Stopped].into_iter().filter(|_| !self.is_keyed);
        let mut all: Vec<State> = votes.flat_map(|vote| self.deliveries(&state, vote)).collect();
        // A failover during a cut makes that void.
        for at in (0..self.shards()).filter(|at| state.shards[*at].hold.is_none()) {
            let mut next = state.clone();
            for lost in next.shards[at].locks.take_waiting() {
                next.shards.iter_mut().for_each(|it| _ = it.sent.remove(&lost.content));
            }
            next.shards[at] = self.take_over(state.shards[at].journal.clone());
            all.push(next);
        }
        all
    }

    /// The new owner sends its whole outbox again.
    fn take_over(&self, journal: Journal) -> Shard {
        let mut locks = LockTable::default();
        let intents = journal.intents.values().filter(|_| self.flaw != Some(Flaw::LocksEndWithTenure));
        intents.for_each(|entities| locks.lock(entities, Timestamp::ZERO));
        Shard { journal, locks, ..Shard::default() }
    }

    /// Each shard holds, then each freezes, and then the copies replace the cluster.
    fn cuts(&self, state: &State) -> Vec<State> {
        let shards = &state.shards[..self.shards()];
        if !self.has_backup || state.is_restored {
            return Vec::new();
        }
        if let Some(shards) = shards.iter().map(|it| Some(self.take_over(it.frozen.clone()?))).collect() {
            return vec![State { shards, is_restored: true, faults: state.faults, ..State::default() }];
        }
        let step = |at: usize| {
            let mut next = state.clone();
            let Shard { journal, sent, hold, frozen, .. } = &mut next.shards[at];
            if hold.is_none() {
                journal.outbox.values_mut().for_each(|queue| queue.retain(|it| sent.get(it) != Some(&true)));
                *hold = Some(journal.outbox.values().flatten().cloned().collect());
            } else if shards.iter().all(|it| it.hold.is_some()) {
                frozen.get_or_insert_with(|| journal.clone());
            }
            next
        };
        (0..shards.len()).map(step).collect()
    }

    fn check_end(&self, state: &State) -> Result<(), &'static str> {
        if state.shards.iter().any(|it| !it.journal.intents.is_empty() || it.locks.has_waiting()) {
            return Err("a lock stays");
        }
        let lists: Vec<&Vec<usize>> = state.shards.iter().flat_map(|it| it.journal.lists.values()).collect();
        for (id, entities) in self.transactions.iter().enumerate() {
            let appends = lists.iter().copied().flatten().filter(|it| **it == id).count();
            let reply = state.shards.iter().find_map(|it| it.journal.replies.get(&id).copied());
            if ![0, entities.len()].contains(&appends)
                || (self.is_keyed && lists.iter().any(|it| it.len() != 1))
            {
                return Err("not all or nothing");
            }
            if reply.map_or(!state.is_restored, |is_done| is_done != (appends > 0 || self.is_keyed)) {
                return Err("a wrong reply");
            }
        }
        let mut edges = state.real_time.clone();
        edges.extend(lists.iter().flat_map(|list| list.windows(2).map(|pair| (pair[0], pair[1]))));
        for _ in self.transactions {
            let later: Vec<usize> = edges.iter().map(|edge| edge.1).collect();
            edges.retain(|edge| later.contains(&edge.0));
        }
        if edges.is_empty() { Ok(()) } else { Err("a cycle") }
    }
}

fn claim(sender: u64, number: u64, entities: &[Entity]) -> LockClaim<Entity> {
    LockClaim {
        message: MessageId { sender, number },
        entities: entities.to_vec(),
        rank: ChainRank::Usual,
        takes_locks: false,
    }
}

fn of(transactions: &'static [&'static str]) -> Scenario {
    Scenario { transactions, ..Scenario::default() }
}

#[test]
fn chains_are_atomic_and_strictly_serializable_and_leave_no_lock() {
    let scenarios = [
        Scenario { faults: 2, ..of(&["ab", "ba"]) },
        Scenario { faults: 1, ..of(&["abc", "cb", "b"]) },
        Scenario { faults: 1, ..of(&["adb", "d", "b"]) },
        // A send waits for the lock, in the direction of the decision.
        Scenario { senders: &[1], faults: 1, ..of(&["a", "ab"]) },
        // Chains return to a shard, past messages that wait there for them.
        Scenario { senders: &[0], ..of(&["b", "bAB", "abc"]) },
        of(&["aAB", "aA", "bA"]),
        Scenario { is_keyed: true, faults: 1, ..of(&["cab", "cab"]) },
        Scenario { has_backup: true, faults: 1, ..of(&["ab"]) },
        Scenario { has_backup: true, ..of(&["ab", "ba"]) },
        Scenario { has_backup: true, ..of(&["abc"]) },
    ];
    for scenario in scenarios {
        let states =
            scenario.check().unwrap_or_else(|broken| panic!("{:?}: {broken}", scenario.transactions));
        println!("{:?}: {states} states", scenario.transactions);
    }
}

#[test]
#[ignore = "long: takes half a minute"]
fn three_chains_survive_faults_and_a_restore() {
    let states = Scenario { has_backup: true, faults: 1, ..of(&["abc", "ca", "b"]) }.check().unwrap();
    println!("{states} states");
}

#[test]
fn the_check_finds_each_flaw_of_the_outboxes() {
    let flawed = [
        (
            Flaw::DecisionsBypassHold,
            Scenario { has_backup: true, faults: 1, ..of(&["ab"]) },
            "not all or nothing",
        ),
        (Flaw::NoReceipts, Scenario { faults: 1, ..of(&["ab"]) }, "not all or nothing"),
        (Flaw::LocksEndWithTenure, Scenario { faults: 1, ..of(&["ab", "b", "a"]) }, "a cycle"),
    ];
    for (flaw, scenario, expected) in flawed {
        let broken = Scenario { flaw: Some(flaw), ..scenario }.check().expect_err(expected);
        assert!(broken.starts_with(expected), "{broken}");
    }
}

#[test]
fn a_waiter_keeps_its_place_and_goes_back_with_those_behind_it() {
    let (mut locks, later) = (LockTable::default(), Timestamp::ZERO.after(LOCK_WAIT));
    locks.lock(b"b", Timestamp::ZERO);
    locks.lock(b"c", later);
    for (sender, number, entities) in [(1, 1, "ab"), (1, 2, "a"), (2, 3, "c"), (2, 4, "c")] {
        let claim = claim(sender, number, entities.as_bytes());
        assert!(locks.blocks(&claim), "message {number}");
        locks.wait(LockWaiter { claim, since: Timestamp::ZERO, content: number });
    }
    assert!(!locks.blocks(&claim(3, 1, b"a")));
    assert!(locks.blocks(&LockClaim { takes_locks: true, ..claim(3, 1, b"a") }));
    assert!(locks.take_overdue(Timestamp::ZERO.after(Duration::from_millis(199))).is_empty());
    assert_eq!(Vec::from_iter(locks.take_overdue(later).iter().map(|it| it.content)), [1, 2, 4]);
}

#[test]
fn a_clock_that_is_ahead_aborts_only_what_waits() {
    let cases = [(1_000, true), (1_001, true), (61_000, false), (61_001, false)];
    assert_eq!(
        cases.map(|(now_ms, is_blocked)| is_expired(1_000, now_ms, || is_blocked)),
        [false, true, false, true]
    );
}
