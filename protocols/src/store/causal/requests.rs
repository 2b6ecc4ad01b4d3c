//! Checks the requests of clients, and keeps those that wait for a token, for copies, or for agreement.

use std::collections::BTreeMap;

use crate::protocol::Outbox;
use crate::store::causal::command::{CausalCommand, CausalReply, Error};
use crate::store::causal::config::Config;
use crate::store::causal::peer::{OtherReplica, SILENCE_TICKS};
use crate::store::causal::record::{VALUES, listing_start};
use crate::store::causal::state::{
    Causal, ClientWrite, KeyTask, QUEUE_BYTES_MAX, ReadPurpose, ReplicaPhase, WaitingRequest, union,
};
use crate::store::version::{Dot, VersionVector};
use crate::types::{NodeId, Outcome, Timestamp, Token};

/// A sync goes on without a member that has not answered for this many intervals.
const SYNC_TICKS: u64 = SILENCE_TICKS / 3;

impl Causal {
    pub(super) fn on_command(
        &mut self,
        now: Timestamp,
        token: Token,
        command: CausalCommand,
        out: &mut Outbox<Self>,
    ) {
        if let Err(error) = self.validate(&command) {
            return out.reply_early(token, CausalReply::Failed(error));
        }
        let round = self.round + 1;
        let (timeout, request) = match command {
            CausalCommand::Read { key, after, timeout } => {
                let task = KeyTask::Read { token, key, after: after.clock.clone() };
                (timeout, WaitingRequest::Task { needs: after.clock, round, task })
            }
            CausalCommand::Write { key, value, context, after, w, wall, timeout } => {
                let mut needs = after.clock;
                needs.join(&context.clock);
                let write =
                    Box::new(ClientWrite { key, value, context, w, wall, deadline: now.after(timeout) });
                (timeout, WaitingRequest::Task { needs, round, task: KeyTask::Write { token, write } })
            }
            CausalCommand::Sync { timeout } => {
                self.ask_for_reports(|_, _| true, out);
                (timeout, WaitingRequest::Sync { round, began: self.tick, answers: BTreeMap::new() })
            }
            CausalCommand::Scan { after, limit, timeout } => (timeout, WaitingRequest::Scan { after, limit }),
            CausalCommand::Snapshot { id, after, timeout } => (timeout, WaitingRequest::Page { id, after }),
            CausalCommand::AcceptLateWrites => {
                self.accept_late_writes();
                return out.reply_early(token, CausalReply::Done);
            }
            CausalCommand::SetMembers { epoch, nodes } => {
                if epoch >= self.status.epoch {
                    self.status.epoch = epoch;
                    self.set_members(nodes);
                }
                return out.reply_early(token, CausalReply::Done);
            }
            CausalCommand::Status => {
                return out.reply_early(token, CausalReply::Status(self.report_status()));
            }
        };
        self.advance_request(now.after(timeout), token, request, out);
    }

    pub(super) fn wake_requests(&mut self, out: &mut Outbox<Self>) {
        self.waiting_bytes = 0;
        for ((deadline, token), request) in std::mem::take(&mut self.waiting) {
            self.advance_request(deadline, token, request, out);
        }
    }

    pub(super) fn expire_requests(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        while let Some(entry) = self.waiting.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, token), request) = entry.remove_entry();
            self.waiting_bytes -= request.bytes();
            let error = match request {
                WaitingRequest::Copies { dot, w, .. } => {
                    Error::TooFewReplicas { answered: self.copies(dot), needed: w }
                }
                WaitingRequest::Sync { .. } => Error::NotSynced,
                WaitingRequest::Task { needs, round, .. }
                    if self.is_serving() && !self.admitted.includes(&needs) =>
                {
                    if self.is_lost(&needs, round) { Error::TokenLost } else { Error::Behind }
                }
                WaitingRequest::Task { .. } | WaitingRequest::Scan { .. } | WaitingRequest::Page { .. } => {
                    Error::Loading
                }
            };
            out.reply_early(token, CausalReply::Failed(error));
        }
    }

    /// Ends all requests: the disk has failed.
    pub(super) fn fail(&mut self, out: &mut Outbox<Self>) {
        self.phase = ReplicaPhase::Failed;
        let mut refuse =
            |token, outcome| out.reply_early(token, CausalReply::Failed(Error::DiskFailed(outcome)));
        for ((_, token), request) in std::mem::take(&mut self.waiting) {
            let is_applied = matches!(request, WaitingRequest::Copies { .. });
            refuse(token, if is_applied { Outcome::Unknown } else { Outcome::NotExecuted });
        }
        for task in std::mem::take(&mut self.tasks) {
            if let KeyTask::Read { token, .. } | KeyTask::Write { token, .. } = task {
                refuse(token, Outcome::NotExecuted);
            }
        }
        for purpose in std::mem::take(&mut self.disk_reads).into_values() {
            if let ReadPurpose::Scan(token) = purpose {
                refuse(token, Outcome::NotExecuted);
            }
        }
    }

    fn validate(&self, command: &CausalCommand) -> Result<(), Error> {
        let replicas = 1 + self.other_members().count();
        match command {
            _ if self.phase == ReplicaPhase::Failed => Err(Error::DiskFailed(Outcome::NotExecuted)),
            CausalCommand::SetMembers { .. } | CausalCommand::AcceptLateWrites | CausalCommand::Status => {
                Ok(())
            }
            _ if self.phase == ReplicaPhase::Outdated => Err(Error::Outdated),
            CausalCommand::Read { key, .. } | CausalCommand::Write { key, .. }
                if key.len() > Config::KEY_BYTES_MAX =>
            {
                Err(Error::TooLarge)
            }
            CausalCommand::Write { value: Some(value), .. } if value.len() > Config::VALUE_BYTES_MAX => {
                Err(Error::TooLarge)
            }
            CausalCommand::Write { w, .. } if !(1..=replicas).contains(w) => {
                Err(Error::InvalidQuorum { replicas })
            }
            CausalCommand::Write { .. } if !self.has_space => Err(Error::NoSpace),
            CausalCommand::Write { w: 2.., .. } if self.waiting_bytes >= QUEUE_BYTES_MAX => Err(Error::Busy),
            _ if self.task_bytes >= QUEUE_BYTES_MAX => Err(Error::Busy),
            CausalCommand::Read { .. }
            | CausalCommand::Write { .. }
            | CausalCommand::Sync { .. }
            | CausalCommand::Snapshot { .. }
            | CausalCommand::Scan { .. } => Ok(()),
        }
    }

    /// Queues or answers a request, or lets it wait.
    fn advance_request(
        &mut self,
        deadline: Timestamp,
        token: Token,
        mut request: WaitingRequest,
        out: &mut Outbox<Self>,
    ) {
        if let WaitingRequest::Sync { round, began, answers } = &mut request
            && let Some(unreachable) = self.agreement(*round, *began, answers)
        {
            return out.reply_early(token, CausalReply::Synced { unreachable });
        }
        if let WaitingRequest::Page { id, after } = &request
            && let Some(reply) = self.take_page(*id, after.as_ref())
        {
            // The snapshot is durable.
            return out.reply_early(token, reply);
        }
        match request {
            WaitingRequest::Task { task: KeyTask::Write { .. }, .. }
                if (self.waits_for_actor() || self.waits_for_stamp())
                    && self.waiting_bytes < QUEUE_BYTES_MAX =>
            {
                self.wait(deadline, token, request);
            }
            WaitingRequest::Task { needs, task, .. }
                if self.is_serving() && self.admitted.includes(&needs) =>
            {
                self.queue(task);
            }
            WaitingRequest::Scan { after, limit } if self.is_serving() => {
                out.list(
                    self.read_for(ReadPurpose::Scan(token)),
                    listing_start(VALUES, after.as_ref()),
                    limit,
                );
            }
            WaitingRequest::Copies { dot, w, context } if self.copies(dot) >= w => {
                out.reply(token, CausalReply::Written(context));
            }
            // Requests that need not wait are served however many others do.
            WaitingRequest::Task { .. }
            | WaitingRequest::Scan { .. }
            | WaitingRequest::Sync { .. }
            | WaitingRequest::Page { .. }
                if self.waiting_bytes >= QUEUE_BYTES_MAX =>
            {
                out.reply_early(token, CausalReply::Failed(Error::Busy));
            }
            request => self.wait(deadline, token, request),
        }
    }

    fn copies(&self, dot: Dot) -> usize {
        let others = self.other_members().filter(|(_, peer)| peer.clock.covers(dot));
        usize::from(self.durable.covers(dot)) + others.count()
    }

    /// Whether all replicas have reported since a request began, and together lack writes of its token.
    fn is_lost(&self, needs: &VersionVector, round: u64) -> bool {
        let mut known = union(self.peers.values());
        known.join(&self.admitted);
        self.peers.values().all(|peer| peer.answered >= round) && !known.includes(needs)
    }

    /// The members that did not answer, once the others have all writes that any of them had when it answered.
    fn agreement(
        &self,
        round: u64,
        began: u64,
        answers: &mut BTreeMap<NodeId, VersionVector>,
    ) -> Option<Vec<NodeId>> {
        let takes_part = |peer: &OtherReplica| peer.answered >= round && peer.is_alive(self.tick);
        let present = || self.other_members().filter(|(_, peer)| takes_part(peer));
        let absent = || self.other_members().filter(|(_, peer)| !takes_part(peer));
        // A member that answers late adds its writes, because the result does not name it.
        let mut target = VersionVector::default();
        for (node, peer) in present() {
            target.join(answers.entry(node).or_insert_with(|| peer.clock.clone()));
        }
        let may_answer = self.tick < began + SYNC_TICKS && absent().any(|(_, peer)| !peer.is_link_down);
        if may_answer || !self.is_serving() {
            return None;
        }
        target.join(answers.entry(self.config.id).or_insert_with(|| self.admitted.clone()));
        let agree = self.durable.includes(&target) && present().all(|(_, peer)| peer.clock.includes(&target));
        agree.then(|| absent().map(|(node, _)| node).collect())
    }
}
