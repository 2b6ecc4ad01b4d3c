//! Reads registers. The reader asks all acceptors, and writes nothing if a majority has accepted the same proposal.

use bytes::Bytes;

use crate::paxos::acceptor::Proposal;
use crate::paxos::learner::Learner;
use crate::paxos::registers::cell::Cell;
use crate::paxos::registers::message::Request;
use crate::paxos::registers::state::Registers;
use crate::paxos::registers::tracker::pending_operations::{
    KeyOperation, PendingOperations, QuorumRead, Task,
};
use crate::protocol::Outbox;
use crate::types::{NodeId, Timestamp};

/// How often acceptors may disagree before the reader has one of their values chosen. A change is mostly under way, and ends sooner if nobody interferes.
const TRIES_MAX: u32 = 3;

impl Registers {
    /// Asks all acceptors if reads wait and no question is under way. What was asked before a read began says nothing to it.
    pub(crate) fn begin_quorum_read(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        pending: &mut PendingOperations,
        out: &mut Outbox<Self>,
    ) {
        if pending.quorum_read.is_none() && !pending.reads.is_empty() && self.knows_members() {
            let tasks = std::mem::take(&mut pending.reads);
            pending.quorum_read = Some(self.ask_acceptors(now, key, tasks, 0, out));
        }
    }

    fn ask_acceptors(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        tasks: Vec<Task>,
        tries: u32,
        out: &mut Outbox<Self>,
    ) -> QuorumRead {
        self.last_question += 1;
        let number = self.last_question;
        self.ask_all(key, &Request::Read(number), out);
        let again_at = now.after(self.config.retry);
        QuorumRead { number, tasks, learner: Learner::default(), found: Vec::new(), tries, again_at }
    }

    /// An acceptor says what it has accepted.
    pub(crate) fn on_holds(
        &mut self,
        now: Timestamp,
        (key, pending): (&Bytes, &mut PendingOperations),
        from: NodeId,
        number: u64,
        accepted: Option<Proposal<Cell>>,
        out: &mut Outbox<Self>,
    ) {
        let Some(quorum_read) =
            pending.quorum_read.as_mut().filter(|quorum_read| quorum_read.number == number)
        else {
            return;
        };
        quorum_read.learner.note(from, accepted.as_ref().map(|proposal| proposal.ballot));
        if let Some(accepted) = accepted
            && !quorum_read.found.iter().any(|found| found.ballot == accepted.ballot)
        {
            quorum_read.found.push(accepted);
        }
        let Some(chosen) = quorum_read.learner.chosen(&self.quorum) else {
            if quorum_read.learner.has_quorum(&self.quorum) {
                let soon = self.rng.duration(self.config.backoff / 2, self.config.backoff);
                quorum_read.again_at = quorum_read.again_at.min(now.after(soon));
            }
            return;
        };
        let Some(QuorumRead { tasks, found, learner, .. }) = pending.quorum_read.take() else { return };
        let found = found.into_iter().find(|proposal| Some(proposal.ballot) == chosen);
        if tasks.iter().any(|task| matches!(task.operation, KeyOperation::Copy))
            && let Some(proposal) = &found
        {
            self.spread(key, proposal, &learner, out);
        }
        let cell = found.map(|proposal| proposal.value).unwrap_or_default().at_least(self.members.floor());
        if self.leads.get(key).is_some_and(|lead| lead.chosen != chosen) {
            self.leads.remove(key);
        }
        for task in tasks {
            let (reply, changes) = task.operation.perform(&mut cell.clone());
            if changes {
                pending.changes.push_back(task);
            } else {
                self.reply(task.token, reply, out);
            }
        }
    }

    /// Gives what was chosen to the members that have not said that they have it. Any node may repeat a proposal.
    fn spread(&mut self, key: &Bytes, proposal: &Proposal<Cell>, learner: &Learner, out: &mut Outbox<Self>) {
        let lacks = |node: &NodeId| !learner.has_accepted(*node, proposal.ballot);
        let lacking: Vec<NodeId> = self.voters.iter().copied().filter(lacks).collect();
        if !lacking.is_empty() {
            out.reached("register copied");
        }
        let request = Request::Accept { proposal: proposal.clone(), next: proposal.ballot };
        self.ask(lacking, key, &request, out);
    }

    /// An answer has not come for long, or the acceptors did not agree.
    pub(crate) fn continue_quorum_read(
        &mut self,
        now: Timestamp,
        key: &Bytes,
        pending: &mut PendingOperations,
        out: &mut Outbox<Self>,
    ) {
        let Some(mut quorum_read) = pending.quorum_read.take_if(|quorum_read| quorum_read.again_at <= now)
        else {
            return;
        };
        if !quorum_read.learner.has_quorum(&self.quorum) {
            quorum_read.again_at = now.after(self.config.retry);
            let silent = self.voters.iter().filter(|node| !quorum_read.learner.has_heard(**node));
            let silent = silent.copied().collect::<Vec<_>>();
            self.ask(silent, key, &Request::Read(quorum_read.number), out);
            pending.quorum_read = Some(quorum_read);
        } else if quorum_read.tries + 1 < TRIES_MAX {
            out.reached("acceptors asked again");
            pending.quorum_read =
                Some(self.ask_acceptors(now, key, quorum_read.tasks, quorum_read.tries + 1, out));
        } else {
            out.reached("value chosen by a reader");
            self.leads.remove(key);
            pending.changes.extend(quorum_read.tasks);
        }
    }
}
