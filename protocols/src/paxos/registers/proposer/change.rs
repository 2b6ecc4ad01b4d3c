//! Changes registers as a proposer: phase 1 unless this node changed the key last, then one phase 2 for all changes that wait.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::paxos::acceptor::Proposal;
use crate::paxos::ballot::Ballot;
use crate::paxos::proposer::Proposer;
use crate::paxos::registers::cell::{Cell, ChangeStatus};
use crate::paxos::registers::message::{Refusal, Reply, Request};
use crate::paxos::registers::state::Registers;
use crate::paxos::registers::tracker::pending_operations::{
    Attempt, ChangePhase, Lead, PendingOperations, Task,
};
use crate::protocol::Outbox;
use crate::quorum::Tally;
use crate::types::{NodeId, Timestamp};

/// The most changes that one proposal carries.
const BATCH_MAX: usize = 1_024;

/// The longest pause of a proposer that meets others again and again, in first pauses.
const PAUSES: u32 = 64;

/// How far a proposer that loses again and again goes ahead of the others in the end, as a power of two.
const STRIDE_BITS: u32 = 10;

/// Where a phase 2 begins.
struct AcceptBase {
    /// Promised by a majority.
    ballot: Ballot,
    /// The cell as the majority had accepted it, and under which ballot.
    chosen: Option<Ballot>,
    cell: Cell,
    trust: Certainty,
    /// What was promised says nothing to requests that came after this one.
    since: u64,
}

/// Whether the cell is what was chosen last.
#[derive(PartialEq, Eq)]
enum Certainty {
    /// A majority said so with its promises.
    Settled,
    /// A minority has accepted it, or something else, and it has to be chosen again.
    Open,
    /// It was when this node changed it. Others may have changed it since; then they refuse the ballot.
    Remembered,
}

impl Registers {
    /// Begins a round if changes wait and none is under way.
    pub(crate) fn begin_round(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        pending: &mut PendingOperations,
        out: &mut Outbox<Self>,
    ) {
        let is_idle = matches!(pending.round, ChangePhase::Idle);
        if !is_idle || pending.changes.is_empty() || !self.knows_members() {
            return;
        }
        if pending.changes.iter().all(|task| task.tried.is_empty())
            && let Some(Lead { ballot, chosen, cell }) = self.leads.remove(key)
        {
            let base = AcceptBase { ballot, chosen, cell, trust: Certainty::Remembered, since: 0 };
            return self.propose(now, key, pending, base, out);
        }
        // One that goes on without phase 1 has a greater ballot with each change. Small steps would never reach it.
        self.round += (1 << pending.losses.min(STRIDE_BITS)) - 1;
        let ballot = self.next_ballot();
        let again_at = now.after(self.config.retry);
        pending.round =
            ChangePhase::Preparing { proposer: Proposer::new(ballot), since: self.last_question, again_at };
        self.ask_all(key, &Request::Prepare(ballot), out);
    }

    /// An acceptor has promised.
    pub(crate) fn on_promised(
        &mut self,
        now: Timestamp,
        (key, pending): (&Bytes, &mut PendingOperations),
        from: NodeId,
        ballot: Ballot,
        accepted: Option<Proposal<Cell>>,
        out: &mut Outbox<Self>,
    ) {
        let ChangePhase::Preparing { proposer, since, .. } = &mut pending.round else { return };
        let since = *since;
        if proposer.ballot() != ballot {
            return;
        }
        proposer.note_promise(from, accepted);
        if !proposer.is_prepared(&self.quorum) {
            return;
        }
        let trust = if proposer.is_settled(&self.quorum) { Certainty::Settled } else { Certainty::Open };
        let highest = proposer.highest().cloned();
        let chosen = highest.as_ref().map(|proposal| proposal.ballot);
        let cell = highest.map(|proposal| proposal.value).unwrap_or_default();
        pending.round = ChangePhase::Idle;
        self.propose(now, key, pending, AcceptBase { ballot, chosen, cell, trust, since }, out);
    }

    /// Proposes what the changes that wait make of a cell.
    fn propose(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        pending: &mut PendingOperations,
        base: AcceptBase,
        out: &mut Outbox<Self>,
    ) {
        let AcceptBase { ballot, chosen, cell, trust, since } = base;
        let mut cell = cell.at_least(self.members.floor());
        let mut answers = self.resolve(pending, &cell, out);
        // What a minority may have accepted of the others is void once something is chosen after it.
        let is_tried = pending.changes.iter().any(|task| !task.tried.is_empty());
        let trust = if is_tried { Certainty::Open } else { trust };
        let together = pending.changes.len().min(BATCH_MAX);
        let tasks: Vec<Task> = pending.changes.drain(..together).collect();
        let mut has_changed = false;
        for task in tasks {
            let (reply, changes) = task.operation.perform(&mut cell);
            has_changed |= changes;
            answers.push((task, reply));
        }
        if !has_changed && trust != Certainty::Open {
            let lead = Lead { ballot, chosen, cell };
            self.keep_lead(key, lead);
            for (task, reply) in answers {
                if task.number <= since {
                    self.reply(task.token, reply, out);
                } else {
                    // Others may have changed it before this was asked: the acceptors tell.
                    out.reached("change without effect read first");
                    pending.reads.push(task);
                }
            }
            return;
        }
        if has_changed {
            cell.sign(ballot);
        }
        let (proposal, next) = (Proposal { ballot, value: cell }, ballot.next());
        self.round = self.round.max(next.round);
        let request = Request::Accept { proposal: proposal.clone(), next };
        self.ask_all(key, &request, out);
        let again_at = now.after(self.config.retry);
        pending.round =
            ChangePhase::Accepting(Attempt { proposal, next, votes: BTreeMap::new(), answers, again_at });
    }

    /// An acceptor has accepted.
    pub(crate) fn on_accepted(
        &mut self,
        (key, pending): (&Bytes, &mut PendingOperations),
        from: NodeId,
        ballot: Ballot,
        out: &mut Outbox<Self>,
    ) {
        let ChangePhase::Accepting(attempt) = &mut pending.round else { return };
        if attempt.proposal.ballot != ballot {
            return;
        }
        attempt.votes.insert(from, true);
        if self.quorum.tally(|node| attempt.votes.get(&node).copied()) != Tally::Won {
            return;
        }
        let ChangePhase::Accepting(attempt) = std::mem::take(&mut pending.round) else { return };
        pending.losses = 0;
        let Attempt { proposal, next, answers, .. } = attempt;
        self.keep_lead(key, Lead { ballot: next, chosen: Some(ballot), cell: proposal.value });
        for (task, reply) in answers {
            self.reply(task.token, reply, out);
        }
    }

    /// An acceptor has promised a greater ballot to another proposer.
    pub(crate) fn on_refused(
        &mut self,
        now: Timestamp,
        pending: &mut PendingOperations,
        from: NodeId,
        ballot: Ballot,
        promised: Ballot,
    ) {
        self.note_round(promised);
        match &mut pending.round {
            ChangePhase::Preparing { proposer, .. } if proposer.ballot() == ballot => self.lose(now, pending),
            ChangePhase::Accepting(attempt) if attempt.proposal.ballot == ballot => {
                attempt.votes.insert(from, false);
                if self.quorum.tally(|node| attempt.votes.get(&node).copied()) == Tally::Lost {
                    self.lose(now, pending);
                } else {
                    // The others may have accepted, and need no longer than that to say so.
                    attempt.again_at = attempt.again_at.min(now.after(self.config.backoff));
                }
            }
            ChangePhase::Idle
            | ChangePhase::Resting { .. }
            | ChangePhase::Preparing { .. }
            | ChangePhase::Accepting(_) => {}
        }
    }

    /// A rest is over, or an answer has not come for long.
    pub(crate) fn go_on_with_round(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        pending: &mut PendingOperations,
        out: &mut Outbox<Self>,
    ) {
        let again = now.after(self.config.retry);
        match &mut pending.round {
            ChangePhase::Resting { until } if *until <= now => pending.round = ChangePhase::Idle,
            ChangePhase::Preparing { proposer, again_at, .. } if *again_at <= now => {
                *again_at = again;
                let silent = self.voters.iter().filter(|node| !proposer.has_promise_of(**node));
                let (silent, ballot) = (silent.copied().collect::<Vec<_>>(), proposer.ballot());
                self.ask(silent, key, &Request::Prepare(ballot), out);
            }
            ChangePhase::Accepting(attempt) if attempt.again_at <= now => {
                if attempt.votes.values().any(|accepted| !accepted) {
                    return self.lose(now, pending);
                }
                attempt.again_at = again;
                let silent = self.voters.iter().filter(|node| !attempt.votes.contains_key(node));
                let silent = silent.copied().collect::<Vec<_>>();
                let request = Request::Accept { proposal: attempt.proposal.clone(), next: attempt.next };
                self.ask(silent, key, &request, out);
            }
            ChangePhase::Idle
            | ChangePhase::Resting { .. }
            | ChangePhase::Preparing { .. }
            | ChangePhase::Accepting(_) => {}
        }
    }

    /// Remembers a register that this node may change with one round trip.
    fn keep_lead(&mut self, key: &Bytes, lead: Lead) {
        let bytes = key.len() + lead.cell.size();
        self.leads.insert(key.clone(), lead, bytes, |_| false);
    }

    /// Lets another proposer finish, for a time that two of them hardly choose alike.
    fn lose(&mut self, now: Timestamp, pending: &mut PendingOperations) {
        pending.losses += 1;
        let longest = self.config.backoff * PAUSES.min(1 << pending.losses.min(31));
        let until = now.after(self.rng.duration(std::time::Duration::ZERO, longest));
        let round = std::mem::replace(&mut pending.round, ChangePhase::Resting { until });
        pending.take_back(round);
    }

    /// Finds out from a cell what became of changes that this node has proposed before. Gives the answers to those that took effect.
    fn resolve(
        &mut self,
        pending: &mut PendingOperations,
        cell: &Cell,
        out: &mut Outbox<Self>,
    ) -> Vec<(Task, Reply)> {
        let mut answers = Vec::new();
        for task in std::mem::take(&mut pending.changes) {
            let fate = |ballot: Ballot| match cell.fate(ballot) {
                // The tombstone of a deletion that came after it may be gone.
                ChangeStatus::Void if self.members.may_forget(ballot) => ChangeStatus::Forgotten,
                fate => fate,
            };
            if let Some((_, reply)) =
                task.tried.iter().find(|(ballot, _)| fate(*ballot) == ChangeStatus::Effected)
            {
                out.reached("earlier proposal found");
                let reply = reply.clone();
                answers.push((task, reply));
            } else if task.tried.iter().any(|(ballot, _)| fate(*ballot) == ChangeStatus::Forgotten) {
                out.reached("earlier proposal forgotten");
                self.refuse(task.token, Refusal::Overtaken, out);
            } else {
                pending.changes.push_back(task);
            }
        }
        answers
    }
}
