//! A proposer's pending operations on one key: the reads and changes that wait or are under way.

use std::collections::{BTreeMap, VecDeque};

use crate::paxos::acceptor::Proposal;
use crate::paxos::ballot::Ballot;
use crate::paxos::learner::Learner;
use crate::paxos::proposer::Proposer;
use crate::paxos::registers::cell::{Cell, Change, ChangeStatus};
use crate::paxos::registers::message::Reply;
use crate::types::{NodeId, Outcome, Timestamp, Token};

/// A request of a user.
#[derive(Clone, Debug)]
pub(crate) struct Task {
    /// Its place in the order in which requests came and questions were asked.
    pub(crate) number: u64,
    pub(crate) token: Token,
    pub(crate) operation: KeyOperation,
    /// When it is given up.
    pub(crate) until: Timestamp,
    /// Under which ballots it was proposed in vain, and what the answer would have been. A minority may have accepted one of them, and a later
    /// proposer may find that, until something else is chosen.
    pub(crate) tried: Vec<(Ballot, Reply)>,
}

/// What a user wants.
#[derive(Clone, Debug)]
pub(crate) enum KeyOperation {
    Get,
    Change(Change),
    /// See to it that all members have it.
    Copy,
}

/// What is to be done for one key.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingOperations {
    /// Wait for the next question to acceptors.
    pub(crate) reads: Vec<Task>,
    pub(crate) quorum_read: Option<QuorumRead>,
    /// Wait for the next round.
    pub(crate) changes: VecDeque<Task>,
    pub(crate) round: ChangePhase,
    /// How many rounds in a row were lost to other proposers.
    pub(crate) losses: u32,
    pub(crate) alarm: Option<Timestamp>,
}

/// How far the proposer is with its changes.
#[derive(Clone, Debug, Default)]
pub(crate) enum ChangePhase {
    #[default]
    Idle,
    /// It lets another proposer finish.
    Resting { until: Timestamp },
    /// Phase 1.
    Preparing {
        proposer: Proposer<Cell>,
        /// The number of the last request that came before it.
        since: u64,
        again_at: Timestamp,
    },
    /// Phase 2.
    Accepting(Attempt),
}

/// A proposal on its way.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) proposal: Proposal<Cell>,
    /// The ballot that acceptors promise with it.
    pub(crate) next: Ballot,
    /// Who has accepted, and who has refused.
    pub(crate) votes: BTreeMap<NodeId, bool>,
    /// What users are told once it is chosen.
    pub(crate) answers: Vec<(Task, Reply)>,
    pub(crate) again_at: Timestamp,
}

/// A question to all acceptors: what have you accepted?
#[derive(Clone, Debug)]
pub(crate) struct QuorumRead {
    pub(crate) number: u64,
    pub(crate) tasks: Vec<Task>,
    pub(crate) learner: Learner,
    /// What they have accepted, each proposal once.
    pub(crate) found: Vec<Proposal<Cell>>,
    /// How often they did not agree.
    pub(crate) tries: u32,
    pub(crate) again_at: Timestamp,
}

/// A register that this node changed last. A majority has promised it the next ballot.
#[derive(Clone, Debug)]
pub(crate) struct Lead {
    pub(crate) ballot: Ballot,
    /// Under which ballot the cell was chosen; `None` if nothing was.
    pub(crate) chosen: Option<Ballot>,
    pub(crate) cell: Cell,
}

impl Task {
    /// What is known of it while it waits.
    fn outcome(&self) -> Outcome {
        if !self.tried.is_empty() { Outcome::Unknown } else { Outcome::NotExecuted }
    }

    /// What is known of it while its answer waits for a proposal to be chosen.
    fn outcome_with(&self, reply: &Reply) -> Outcome {
        match reply {
            Reply::Changed { .. } => Outcome::Unknown,
            Reply::Holds(_) | Reply::Status(_) | Reply::Refused(_) => self.outcome(),
        }
    }
}

impl KeyOperation {
    /// Does what is wanted to a cell, and says whether that changed it.
    pub(crate) fn perform(&self, cell: &mut Cell) -> (Reply, bool) {
        let had_value = cell.register().value.is_some();
        match self {
            Self::Change(change) if cell.change(change) => {
                (Reply::Changed { version: cell.version(), had_value }, true)
            }
            Self::Change(_) | Self::Get | Self::Copy => (Reply::Holds(cell.register()), false),
        }
    }
}

impl PendingOperations {
    /// Whether there is nothing to be done.
    pub(crate) fn is_empty(&self) -> bool {
        let is_idle = matches!(self.round, ChangePhase::Idle | ChangePhase::Resting { .. });
        let waits = !self.reads.is_empty() || !self.changes.is_empty();
        is_idle && !waits && self.quorum_read.is_none()
    }

    /// When something is due: a message is sent again, a rest ends, or a user has waited long enough.
    pub(crate) fn next_alarm(&self) -> Option<Timestamp> {
        let round = match &self.round {
            ChangePhase::Idle => None,
            ChangePhase::Resting { until } => Some(*until),
            ChangePhase::Preparing { again_at, .. } | ChangePhase::Accepting(Attempt { again_at, .. }) => {
                Some(*again_at)
            }
        };
        let quorum_read = self.quorum_read.as_ref().map(|quorum_read| quorum_read.again_at);
        let waiting = self.reads.first().into_iter().chain(self.changes.front()).map(|task| task.until);
        [round, quorum_read].into_iter().flatten().chain(waiting).min()
    }

    /// Asks again by this time what was not answered.
    pub(crate) fn hurry(&mut self, soon: Timestamp) {
        if let ChangePhase::Preparing { again_at, .. } | ChangePhase::Accepting(Attempt { again_at, .. }) =
            &mut self.round
        {
            *again_at = soon.min(*again_at);
        }
        if let Some(quorum_read) = &mut self.quorum_read {
            quorum_read.again_at = soon.min(quorum_read.again_at);
        }
    }

    /// Gives up what has waited for too long. Gives the requests, and what is known of each.
    pub(crate) fn expire(&mut self, now: Timestamp) -> Vec<(Token, Outcome)> {
        let mut given_up = Vec::new();
        let mut is_late = |task: &Task, outcome: Outcome| {
            let is_late = task.until <= now;
            if is_late {
                given_up.push((task.token, outcome));
            }
            is_late
        };
        self.reads.retain(|task| !is_late(task, task.outcome()));
        self.changes.retain(|task| !is_late(task, task.outcome()));
        if let Some(quorum_read) = &mut self.quorum_read {
            quorum_read.tasks.retain(|task| !is_late(task, task.outcome()));
        }
        if let ChangePhase::Accepting(attempt) = &mut self.round {
            attempt.answers.retain(|(task, reply)| !is_late(task, task.outcome_with(reply)));
        }
        self.quorum_read.take_if(|quorum_read| quorum_read.tasks.is_empty());
        let is_idle = match &self.round {
            ChangePhase::Accepting(attempt) => attempt.answers.is_empty(),
            ChangePhase::Idle | ChangePhase::Resting { .. } | ChangePhase::Preparing { .. } => {
                self.changes.is_empty()
            }
        };
        if is_idle {
            self.round = ChangePhase::Idle;
        }
        given_up
    }

    /// Lets everything begin again that is under way: its answers belong to an epoch that has ended.
    pub(crate) fn begin_again(&mut self) {
        if let Some(QuorumRead { tasks, .. }) = self.quorum_read.take() {
            self.reads.splice(0..0, tasks);
        }
        if !matches!(self.round, ChangePhase::Resting { .. }) {
            let round = std::mem::take(&mut self.round);
            self.take_back(round);
        }
    }

    /// Lets the changes of a round wait for the next one. A minority may have accepted them.
    pub(crate) fn take_back(&mut self, round: ChangePhase) {
        let ChangePhase::Accepting(Attempt { proposal, answers, .. }) = round else { return };
        let is_signed = proposal.value.fate(proposal.ballot) == ChangeStatus::Effected;
        for (mut task, reply) in answers.into_iter().rev() {
            if is_signed {
                task.tried.push((proposal.ballot, reply));
            }
            self.changes.push_front(task);
        }
    }

    /// Gives up everything. Gives the requests, and what is known of each.
    pub(crate) fn end(self) -> Vec<(Token, Outcome)> {
        let Self { reads, quorum_read, changes, round, .. } = self;
        let asked = quorum_read.into_iter().flat_map(|quorum_read| quorum_read.tasks);
        let waiting = reads.into_iter().chain(changes).chain(asked);
        let proposed = if let ChangePhase::Accepting(attempt) = round { attempt.answers } else { Vec::new() };
        let proposed = proposed.iter().map(|(task, reply)| (task.token, task.outcome_with(reply)));
        waiting.map(|task| (task.token, task.outcome())).chain(proposed).collect()
    }
}
