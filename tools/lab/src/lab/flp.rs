//! `synod lab flp`: a scheduler that loses no message keeps deterministic Paxos from deciding, until delays are bounded.
//!
//! Fischer, Lynch and Paterson, "Impossibility of Distributed Consensus with One Faulty Process" (1985). The bound is that of Dwork,
//! Lynch and Stockmeyer, "Consensus in the Presence of Partial Synchrony" (1988).

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::json;
use synod::protocols::NodeId;
use synod::protocols::paxos::{Acceptor, Ballot, Proposal, Proposer, ProposerId};
use synod::protocols::prng::Prng;
use synod::protocols::quorum::Joint;

use super::chart::{Chart, Scale, Series, SeriesStyle};
use super::finding::Finding;
use super::trials::seed_of;
use crate::table::{Align, Table};

const ACCEPTORS: usize = 3;
const MAJORITY: usize = 2;
/// Maximum delay of a message that the scheduler does not hold back.
const DELAY_MS_MAX: u64 = 20;
/// A proposer's attempt number `k` lasts `k` times as long.
const FIRST_TIMEOUT_MS: u64 = 10;
/// A run goes on until so many ballots are chosen, which must all have one value.
const CHOSEN_BALLOTS: usize = 4;
/// A run that is not done so many attempts after the bound has failed.
const ATTEMPTS_MAX: u64 = 200;
/// How long delays have no bound.
const UNBOUNDED_MS: [(u64, &str); 5] =
    [(0, "never"), (1_000, "1 s"), (60_000, "1 min"), (3_600_000, "1 h"), (86_400_000, "1 day")];

enum PaxosStep {
    /// A proposer begins its attempt of this round.
    Begin(Ballot),
    Prepare(usize, Ballot),
    Promise(usize, Ballot, Option<Proposal<u64>>),
    Accept(usize, Proposal<u64>),
    /// Delays are bounded from now on.
    Bound,
}

/// Two proposers with the values 0 and 1, three acceptors, and the scheduler. No process fails.
struct Duel {
    now_ms: u64,
    is_bounded: bool,
    rng: Prng,
    /// By time, and by the number of the step.
    due: BTreeMap<(u64, u64), PaxosStep>,
    steps: u64,
    /// The accept requests that would decide, with their acceptor and since when.
    held: Vec<(usize, Proposal<u64>, u64)>,
    quorum: Joint,
    proposers: BTreeMap<ProposerId, Proposer<u64>>,
    acceptors: [Acceptor<u64>; ACCEPTORS],
    accepted_by: BTreeMap<Ballot, BTreeSet<usize>>,
    /// The time and value of each chosen ballot.
    chosen: Vec<(u64, u64)>,
    ballots: u64,
    longest_hold_ms: u64,
}

/// The runs with one duration of unbounded delays.
#[derive(Default, Serialize)]
struct FlpRow {
    unbounded_ms: u64,
    /// The fewest of any run.
    failed_ballots: u64,
    longest_hold_ms: u64,
    decided_early: u64,
    undecided: u64,
    longest_wait_ms: u64,
    disagreements: u64,
}

pub(super) fn run(trials: u64, seed: u64) -> Finding {
    let rows = UNBOUNDED_MS.map(|(unbounded_ms, _)| measure(unbounded_ms, trials, seed));
    let mut misses = Vec::new();
    for (row, (_, name)) in rows.iter().zip(UNBOUNDED_MS) {
        let faults = [
            (row.decided_early, "decided against the scheduler"),
            (row.undecided, "did not decide"),
            (row.disagreements, "chose two values"),
        ];
        let found = faults.into_iter().filter(|(runs, _)| *runs > 0);
        misses.extend(found.map(|(runs, fault)| format!("{name}: {runs} runs {fault}")));
    }
    let text = format!(
        "Two proposers and three acceptors of Paxos, with growing timeouts. No process fails and no message is lost.\n\
         The scheduler holds only the request that would decide, until its acceptor has promised a higher ballot.\n\
         Later, every message arrives within {DELAY_MS_MAX} ms. {trials} runs a row.\n\n{}",
        table(&rows).render()
    );
    let svg = chart(&rows).svg();
    Finding { text, json: json!({ "trials": trials, "seed": seed, "lines": rows }), svg, misses }
}

fn measure(unbounded_ms: u64, trials: u64, seed: u64) -> FlpRow {
    let mut row = FlpRow { unbounded_ms, failed_ballots: u64::MAX, ..FlpRow::default() };
    for trial in 0..trials {
        let mut duel = Duel::new(unbounded_ms, seed_of(trial, seed));
        while !duel.is_bounded {
            duel.step();
        }
        let failed_ballots = duel.ballots;
        row.failed_ballots = row.failed_ballots.min(failed_ballots);
        row.decided_early += u64::from(!duel.chosen.is_empty());
        while duel.chosen.len() < CHOSEN_BALLOTS && duel.ballots < failed_ballots + ATTEMPTS_MAX {
            duel.step();
        }
        row.longest_hold_ms = row.longest_hold_ms.max(duel.longest_hold_ms);
        let Some(&(decided_ms, first)) = duel.chosen.first() else {
            row.undecided += 1;
            continue;
        };
        row.longest_wait_ms = row.longest_wait_ms.max(decided_ms.saturating_sub(unbounded_ms));
        row.disagreements += u64::from(duel.chosen.iter().any(|(_, value)| *value != first));
    }
    row
}

impl Duel {
    fn new(unbounded_ms: u64, seed: u64) -> Self {
        let mut duel = Self {
            now_ms: 0,
            is_bounded: false,
            rng: Prng::new(seed),
            due: BTreeMap::new(),
            steps: 0,
            held: Vec::new(),
            quorum: Joint::new((0..ACCEPTORS as u64).map(NodeId).collect(), None),
            proposers: BTreeMap::new(),
            acceptors: Default::default(),
            accepted_by: BTreeMap::new(),
            chosen: Vec::new(),
            ballots: 0,
            longest_hold_ms: 0,
        };
        duel.schedule(unbounded_ms, PaxosStep::Bound);
        for proposer in [0, 1].map(ProposerId) {
            duel.send(PaxosStep::Begin(Ballot { round: 1, proposer }));
        }
        duel
    }

    fn step(&mut self) {
        let ((now_ms, _), step) = self.due.pop_first().expect("a proposer always has a timer");
        self.now_ms = now_ms;
        match step {
            PaxosStep::Begin(ballot) => {
                self.ballots += 1;
                self.proposers.insert(ballot.proposer, Proposer::new(ballot));
                (0..ACCEPTORS).for_each(|acceptor| self.send(PaxosStep::Prepare(acceptor, ballot)));
                self.schedule(ballot.round * FIRST_TIMEOUT_MS, PaxosStep::Begin(ballot.next()));
            }
            PaxosStep::Prepare(acceptor, ballot) => {
                if let Ok(accepted) = self.acceptors[acceptor].prepare(ballot).map(Option::<&_>::cloned) {
                    self.send(PaxosStep::Promise(acceptor, ballot, accepted));
                }
            }
            PaxosStep::Promise(acceptor, ballot, accepted) => self.note_promise(acceptor, ballot, accepted),
            PaxosStep::Accept(acceptor, proposal) if self.holds(acceptor, proposal.ballot) => {
                self.held.push((acceptor, proposal, now_ms));
            }
            PaxosStep::Accept(acceptor, proposal) => self.accept(acceptor, proposal),
            PaxosStep::Bound => self.is_bounded = true,
        }
        self.release();
    }

    fn note_promise(&mut self, acceptor: usize, ballot: Ballot, accepted: Option<Proposal<u64>>) {
        let attempt = self.proposers.get_mut(&ballot.proposer).filter(|it| it.ballot() == ballot);
        let Some(attempt) = attempt else { return };
        attempt.note_promise(NodeId(acceptor as u64), accepted);
        if attempt.is_prepared(&self.quorum)
            && let Some(attempt) = self.proposers.remove(&ballot.proposer)
        {
            let proposal = attempt.propose(|| ballot.proposer.0);
            (0..ACCEPTORS).for_each(|acceptor| self.send(PaxosStep::Accept(acceptor, proposal.clone())));
        }
    }

    fn accept(&mut self, acceptor: usize, proposal: Proposal<u64>) {
        let Proposal { ballot, value } = proposal;
        if self.acceptors[acceptor].accept(proposal).is_ok() {
            let accepted_by = self.accepted_by.entry(ballot).or_default();
            if accepted_by.insert(acceptor) && accepted_by.len() == MAJORITY {
                self.chosen.push((self.now_ms, value));
            }
        }
    }

    /// The scheduler's whole strategy: it holds a request that would complete a majority.
    fn holds(&self, acceptor: usize, ballot: Ballot) -> bool {
        let accepted = self.accepted_by.get(&ballot).map_or(0, BTreeSet::len);
        !self.is_bounded && accepted + 1 >= MAJORITY && self.acceptors[acceptor].promised() <= ballot
    }

    /// Delivers the held requests that can no longer decide, and all of them once delays are bounded.
    fn release(&mut self) {
        for (acceptor, proposal, since_ms) in std::mem::take(&mut self.held) {
            if self.holds(acceptor, proposal.ballot) {
                self.held.push((acceptor, proposal, since_ms));
            } else {
                self.longest_hold_ms = self.longest_hold_ms.max(self.now_ms - since_ms);
                self.send(PaxosStep::Accept(acceptor, proposal));
            }
        }
    }

    fn send(&mut self, step: PaxosStep) {
        let delay_ms = self.rng.between(1, DELAY_MS_MAX);
        self.schedule(delay_ms, step);
    }

    fn schedule(&mut self, delay_ms: u64, step: PaxosStep) {
        self.steps += 1;
        self.due.insert((self.now_ms + delay_ms, self.steps), step);
    }
}

fn table(rows: &[FlpRow]) -> Table {
    let right = |name| (name, Align::Right);
    let mut table = Table::new(&[
        ("no bound for", Align::Left),
        right("ballots meanwhile"),
        right("longest hold"),
        right("decided meanwhile"),
        right("decided after at most"),
        right("two values"),
    ]);
    for (row, (_, name)) in rows.iter().zip(UNBOUNDED_MS) {
        table.row(vec![
            name.to_owned(),
            row.failed_ballots.to_string(),
            format!("{} ms", row.longest_hold_ms),
            row.decided_early.to_string(),
            format!("{} ms", row.longest_wait_ms),
            row.disagreements.to_string(),
        ]);
    }
    table
}

fn chart(rows: &[FlpRow]) -> Chart {
    let point = |row: &FlpRow| (row.unbounded_ms as f64 / 1_000.0, row.failed_ballots as f64);
    let points = rows.iter().filter(|row| row.unbounded_ms > 0).map(point).collect();
    Chart {
        title: "Ballots without a decision while delays have no bound".to_owned(),
        across: ("seconds", Scale::Logarithmic(1.0, 100_000.0), vec![1.0, 100.0, 10_000.0]),
        up: ("ballots", Scale::Logarithmic(10.0, 10_000.0), vec![10.0, 100.0, 1_000.0, 10_000.0]),
        series: vec![Series { name: "Paxos".to_owned(), mark: SeriesStyle::Line, colour: 0, points }],
    }
}
