//! Dispatches the inputs of a member, and takes the steps that each makes possible.

use crate::bft::command::{BftCommand, BftEvent, BftReply, BftStatus};
use crate::bft::config::Config;
use crate::bft::message::Message;
use crate::bft::record::BftRecord;
use crate::bft::request::RequestPayload;
use crate::bft::state::Bft;
use crate::protocol::{Input, Outbox, Protocol, Recovered};
use crate::types::{NodeId, Timestamp, Token};

/// Maximum number of writes that wait for the disk. Beyond it, messages are dropped.
const WRITES_MAX: u64 = 128;

impl Protocol for Bft {
    const NAME: &'static str = "synod.bft";

    type Config = Config;
    type Message = Message;
    type Command = BftCommand;
    type Reply = BftReply;
    type Event = BftEvent;
    type Record = BftRecord;

    fn restore(config: Config, _seed: u64, recovered: Recovered<BftRecord>) -> Self {
        Self::recover(config, recovered)
    }

    fn objection(config: &Config, found: &BftRecord) -> Option<&'static str> {
        matches!(found, BftRecord::Promises(promises) if promises.group != config.genesis.id())
            .then_some("the disk holds a group with other founding members, keys or limits")
    }

    fn outlives_damage(config: &Config) -> bool {
        config.is_key_bound_to_log
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        if !self.is_started {
            self.start(now, out);
        }
        match input {
            Input::Message { from, message, .. } => self.receive(now, from, message, out),
            Input::Command { token, command } => self.command(now, token, command, out),
            Input::Timeout if self.can_write() => self.on_timeout(now, out),
            Input::Persisted(write) => {
                self.disk.durable = self.disk.durable.max(write);
                self.count_own_votes(write);
            }
            Input::Applied { results, .. } => {
                self.execution.results.extend(results.into_iter().map(|(_, result)| result));
            }
            Input::Reachable { peer, .. } if self.committee.has_node(peer) => {
                out.send_early(peer, self.question())
            }
            Input::Space { available: false } => self.disk.is_full = true,
            Input::Space { available: true } if self.disk.is_full => {
                (self.disk.is_full, self.round.view_since) = (false, now);
                self.ask_for_progress(out);
            }
            Input::WriteFailed => {
                self.disk.has_failed = true;
                self.drop_refused_requests(out);
            }
            _ => {}
        }
        if self.can_write() {
            self.follow_certificates(now, out);
            self.execute(now, out);
            self.vote_for_deferred(out);
            self.round.is_proposal_due = self.can_propose();
            self.send_votes(out);
            self.schedule_repair(now, out);
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        if !self.can_write() {
            return None;
        }
        let at_once = (!self.is_started || self.round.is_proposal_due).then_some(Timestamp::ZERO);
        [at_once, self.repair.at, self.view_deadline()].into_iter().flatten().min()
    }

    fn payload_bytes(command: &BftCommand) -> usize {
        let BftCommand::Submit(request) = command else { return 0 };
        request.size()
    }
}

impl Bft {
    /// What this member knows of its group.
    #[must_use]
    pub fn status(&self) -> BftStatus {
        let state = &self.checkpoints;
        let stored = state.stable.iter().chain(&state.pending).map(|snapshot| &snapshot.chunks);
        let snapshots: usize = stored.chain(&state.transfer).flatten().map(|chunk| chunk.len()).sum();
        BftStatus {
            committee: self.committee.clone(),
            is_voter: self.is_voter(),
            view: self.view(),
            leader: self.committee.leader(self.view()).name.clone(),
            finalized: self.finalized().slot.height.max(self.certified()),
            executed: self.executed(),
            checkpoint: state.stable.as_ref().map_or(0, |stable| stable.checkpoint.height()),
            pending: self.pool.len(),
            held_bytes: snapshots + self.round.chain.bytes() + self.pool.bytes() + self.round.tally.bytes(),
            approvals: self.execution.sessions.approvals(),
            approved: self.execution.sessions.approved(),
            diverged: state.diverged,
            throttled: self.throttled,
            time: self.execution.sessions.time,
        }
    }

    /// Handles a message, and charges its sender for the work unless it advanced the protocol.
    fn receive(&mut self, now: Timestamp, from: NodeId, message: Message, out: &mut Outbox<Self>) {
        if !self.can_write() || out.last_write().0 > self.disk.durable.0 + WRITES_MAX {
            return;
        }
        let peer = self.committee.has_node(from).then_some(from);
        if !self.throttle.admits(now, peer) {
            self.throttled += 1;
            return;
        }
        let position = |machine: &Self| {
            let certified =
                (machine.certified(), machine.view(), machine.high().slot, machine.finalized().slot);
            let chunks = machine.checkpoints.transfer.as_ref().map(Vec::len);
            (certified, machine.promises.voted, machine.round.chain.missing(), chunks)
        };
        let before = position(self);
        self.cost = 0;
        match message {
            Message::Progress(progress) => self.on_progress(now, from, *progress, out),
            Message::Handover(certified) => self.on_checkpoint(now, *certified, out),
            Message::Chunk { height, index, bytes } => self.on_chunk(height, index, bytes, out),
            _ if peer.is_none() => {}
            Message::Propose(proposal) => {
                self.on_proposal(now, *proposal, out);
                self.vote_for_deferred(out);
            }
            Message::Vote(vote) => self.on_vote(&vote, out),
            Message::Forward(requests) => self.on_forward(now, &requests, out),
            Message::FetchBlocks { block, above } => self.serve_blocks(from, block, above, out),
            Message::Blocks(blocks) => self.on_blocks(&blocks),
            Message::FetchChunk { height, index } => self.serve_chunk(from, height, index, out),
            Message::Evidence(evidence) => self.on_evidence(*evidence, out),
        }
        if self.cost > 0 && position(self) == before {
            self.throttle.charge(now, peer, self.cost);
        }
    }

    fn command(&mut self, now: Timestamp, token: Token, command: BftCommand, out: &mut Outbox<Self>) {
        let reply = match command {
            BftCommand::Submit(request) => return self.submit(now, token, &request, out),
            BftCommand::Approve(next) => {
                return self.submit_own(now, token, RequestPayload::Approval(next), out);
            }
            BftCommand::Barrier => return self.submit_own(now, token, RequestPayload::Barrier, out),
            BftCommand::SetClock(wall) => {
                self.clock_offset = wall.0.wrapping_sub(now.0);
                self.drop_early_barriers(wall, out);
                BftReply::Done
            }
            BftCommand::LastSession(key) => BftReply::LastSession(self.execution.sessions.last_session(&key)),
            BftCommand::Status => BftReply::Status(Box::new(self.status())),
            BftCommand::Evidence => BftReply::Evidence(self.evidence.values().copied().collect()),
            BftCommand::Handovers => BftReply::Handovers(self.handovers.clone()),
        };
        // Early: these promise nothing about the disk.
        out.reply_early(token, reply);
    }

    fn on_timeout(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if self.view_deadline().is_some_and(|deadline| deadline <= now) {
            self.nullify();
        }
        if self.can_propose() {
            self.propose(now, out);
        }
        if self.repair.at.is_some_and(|at| at <= now) {
            self.repair(now, out);
        }
    }
}
