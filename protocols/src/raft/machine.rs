//! Dispatches the inputs of a Raft machine.
//!
//! No rule stands here: each input goes to the file of its role.

use std::sync::Arc;

use crate::protocol::{Input, Outbox, Protocol, Recovered};
use crate::raft::command::{Command, Refusal, Reply};
use crate::raft::config::Config;
use crate::raft::election::campaign::{Campaign, Candidate};
use crate::raft::election::catch_up::LogSlice;
use crate::raft::hibernation::SleepAck;
use crate::raft::message::Message;
use crate::raft::read::read_index::Proof;
use crate::raft::record::Record;
use crate::raft::replication::follower::LeaderHeader;
use crate::raft::replication::leader::ReplyHeader;
use crate::raft::snapshot::lending::LendRequest;
use crate::raft::state::{Raft, RoleState, Timer};
use crate::raft::status::{Event, Rejection};
use crate::raft::tracker::lease_promises::HeartbeatAck;
use crate::types::{LogIndex, NodeId, Timestamp, Token, WriteId};

impl Protocol for Raft {
    const NAME: &'static str = "raft";

    /// Shared: the groups of a node whose members are the same have the same settings, and there may be thousands of them.
    type Config = Arc<Config>;
    type Message = Message;
    type Command = Command;
    type Reply = Reply;
    type Event = Event;
    type Record = Record;

    /// # Panics
    /// When the disk contradicts itself: an entry of a later term than the ballot's, a gap between snapshot and log, or an
    /// unreadable configuration.
    fn restore(config: Arc<Config>, seed: u64, recovered: Recovered<Record>) -> Self {
        Self::recover(config, seed, recovered)
    }

    /// Whoever holds a position of the log is taken to hold the data up to there, and is sent none of it.
    fn objection(config: &Arc<Config>, found: &Record) -> Option<&'static str> {
        (!config.witness && found.lacks_data()).then_some(
            "its log was written by a witness, which keeps no data, and it is to hold data: \
             make it a witness again, or remove the member from its group and add it again with an empty directory",
        )
    }

    /// Its settings name the log, and say whether the group has to take it in anew.
    fn outlives_damage(_config: &Arc<Config>) -> bool {
        true
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        if self.dead {
            if let Input::Command { token, .. } = input {
                Self::refuse(token, Refusal::Stopped, out);
            }
            return;
        }
        if !self.started {
            self.start(now, out);
        }
        self.wake_on_input(now, &input, out);
        self.dispatch(now, input, out);
        self.settle_sleep(out);
        self.arm_takeover(now);
        self.announce(out);
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        match (self.dead, self.started) {
            (true, _) => None,
            (false, false) => Some(Timestamp::ZERO),
            (false, true) => self.timers.next_deadline(),
        }
    }

    fn payload_bytes(command: &Command) -> usize {
        if let Command::Propose { payload, .. } = command { payload.len() } else { 0 }
    }

    fn covers(one: &Message, other: &Message) -> bool {
        one.covers(other)
    }
}

impl Raft {
    #[inline(always)]
    fn dispatch(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        match input {
            Input::Message { from, session: _, message } => self.on_message(now, from, message, out),
            Input::Command { token, command } => self.on_command(now, token, command, out),
            Input::Timeout => self.on_timeout(now, out),
            Input::Persisted(id) => self.on_persisted(now, id, out),
            Input::WriteFailed => self.on_write_failed(out),
            Input::Space { available } => {
                self.space = available;
                self.arm_tick(now);
                self.make_room(now, out);
            }
            Input::Reachable { peer, session } => self.on_reachable(now, peer, session, out),
            Input::Unreachable { peer } => self.on_unreachable(peer),
            Input::Suspected { peer } => self.on_suspected(now, peer, out),
            Input::Loaded { request, records } => self.on_loaded(now, request, records, out),
            Input::Applied { upto, results, wake } => self.on_applied(now, upto, results, wake, out),
            Input::SnapshotTaken { meta, bytes } => self.on_snapshot_taken(now, &meta, bytes, out),
            Input::SnapshotFailed => self.on_snapshot_failed(out),
            Input::SnapshotSent { to, index, delivered } => {
                self.on_snapshot_sent(now, to, index, delivered, out)
            }
            Input::SnapshotReceived { from, message, meta } => {
                self.on_snapshot_received(now, from, *message, meta, out);
            }
            Input::SnapshotInstalled(meta) => self.on_snapshot_installed(&meta, out),
            // It keeps nothing by key.
            Input::Fetched { .. } | Input::Listed { .. } => {}
        }
    }

    #[inline]
    fn on_message(&mut self, now: Timestamp, from: NodeId, message: Message, out: &mut Outbox<Self>) {
        if from == self.config.id {
            return self.reject(from, Rejection::SecondLeader, out);
        }
        if self.is_beyond_reach(&message) {
            return self.reject(from, Rejection::TermBeyondReach, out);
        }
        match message {
            Message::PreVote { proposed, last, voice } => {
                self.on_pre_vote(now, from, proposed, Candidate { last, voice }, out);
            }
            Message::Vote { term, last, transfer, voice } => {
                let campaign = if transfer { Campaign::ByTransfer } else { Campaign::OnTimeout };
                self.on_vote(now, from, term, Candidate { last, voice }, campaign, out);
            }
            Message::Append { term, epoch, previous, commit, entries } => {
                let header = LeaderHeader { from, term, epoch };
                self.on_append(now, header, previous, commit, entries, out);
            }
            Message::Heartbeat { term, epoch, round, commit, probe } => {
                let header = LeaderHeader { from, term, epoch };
                self.on_heartbeat(now, header, round, commit, probe, out);
            }
            Message::Sleep { term, epoch, lull, last } => {
                self.on_sleep(now, LeaderHeader { from, term, epoch }, lull, last, out);
            }
            Message::TimeoutNow { term, last } => self.on_timeout_now(now, from, term, last, out),
            Message::Anchor { term, epoch, meta } => {
                self.on_anchor(now, LeaderHeader { from, term, epoch }, meta, out);
            }
            Message::Snapshot { .. } => self.reject(from, Rejection::BadSnapshot, out),
            Message::Lend { term, epoch, to, attempt, least } => {
                let request = LendRequest { to, attempt };
                self.on_lend(now, LeaderHeader { from, term, epoch }, request, least, out);
            }
            Message::Pull { term: _, after } => self.on_pull(now, from, after, out),
            Message::Dismissed { index } => self.on_dismissed(from, index, out),
            Message::Canvass { term, voice } => self.on_canvass(from, term, voice, out),
            Message::Claim { term, priority } => self.on_claim(now, from, term, priority, out),
            Message::PreVoteReply { .. }
            | Message::Ahead { .. }
            | Message::PullReply { .. }
            | Message::Lent { .. }
            | Message::CanvassReply { .. }
            | Message::VoteReply { .. }
            | Message::AppendReply { .. }
            | Message::HeartbeatReply { .. }
            | Message::SleepReply { .. } => self.on_reply(now, from, message, out),
        }
    }

    /// Answers: one of a higher term ends whatever was asked, one of a lower term is late.
    fn on_reply(&mut self, now: Timestamp, from: NodeId, message: Message, out: &mut Outbox<Self>) {
        let Some(term) = message.term() else { return };
        if self.membership().member(from).is_none() {
            out.reached("answer of a node that is no member ignored");
            return;
        }
        if term > self.term {
            return self.adopt_term(now, term, None, out);
        }
        match message {
            // A voter of a lower term may answer a pre-vote: its term is not what was asked.
            Message::PreVoteReply { voice, .. }
            | Message::VoteReply { voice, .. }
            | Message::CanvassReply { voice, .. }
                if !self.membership().recognises(from, voice) =>
            {
                out.reached("vote of another disk ignored");
            }
            Message::PreVoteReply { proposed, granted, .. } => {
                self.on_pre_vote_reply(now, from, proposed, granted, out);
            }
            Message::Ahead { proposed, last, gives, .. } => {
                self.on_ahead(now, from, proposed, gives.then_some(last), out);
            }
            Message::PullReply { previous, last, entries, .. } => {
                self.on_pull_reply(now, from, LogSlice { previous, last, entries }, out);
            }
            Message::VoteReply { granted, .. } => self.on_vote_reply(now, from, term, granted, out),
            Message::AppendReply { epoch, result, voice, .. } if term == self.term => {
                self.on_append_reply(now, from, ReplyHeader { epoch, voice, rejoin: false }, result, out);
            }
            Message::HeartbeatReply { epoch, round, voice, rejoin, promise, full, .. }
                if term == self.term =>
            {
                let beat = HeartbeatAck { round, promise, full };
                self.on_heartbeat_reply(now, from, ReplyHeader { epoch, voice, rejoin }, beat, out);
            }
            Message::SleepReply { epoch, lull, asleep, voice, rejoin, .. } if term == self.term => {
                let ack = SleepAck { lull, asleep };
                self.on_sleep_reply(now, from, ReplyHeader { epoch, voice, rejoin }, ack, out);
            }
            Message::Lent { epoch, to, attempt, delivered, .. } if term == self.term => {
                self.on_lent(now, from, epoch, LendRequest { to, attempt }, delivered);
            }
            Message::CanvassReply { priority, .. } if term == self.term => {
                self.on_canvass_reply(from, priority, out);
            }
            Message::AppendReply { .. }
            | Message::HeartbeatReply { .. }
            | Message::CanvassReply { .. }
            | Message::Lent { .. }
            | Message::SleepReply { .. } => {
                out.reached("answer of an earlier term ignored");
            }
            Message::PreVote { .. }
            | Message::Vote { .. }
            | Message::Append { .. }
            | Message::Heartbeat { .. }
            | Message::Snapshot { .. }
            | Message::Anchor { .. }
            | Message::Lend { .. }
            | Message::Pull { .. }
            | Message::Sleep { .. }
            | Message::Canvass { .. }
            | Message::Claim { .. }
            | Message::Dismissed { .. }
            | Message::TimeoutNow { .. } => {}
        }
    }

    fn on_command(&mut self, now: Timestamp, token: Token, command: Command, out: &mut Outbox<Self>) {
        match command {
            Command::Propose { session, payload } => self.propose(now, token, session, payload, out),
            Command::Read => self.read(now, token, Proof::Either, out),
            Command::ReadConfirmed => self.read(now, token, Proof::Round, out),
            Command::Transfer { to } => self.transfer(now, token, to, out),
            Command::ChangeMembers { members, replace, since } => {
                self.change_members(now, token, (&members, &replace), since, out);
            }
            Command::Snapshot => self.ask_snapshot(token, out),
            Command::Status | Command::Wake => {
                out.reply_early(token, Reply::Status(Box::new(self.status())));
            }
            Command::SkipTime(span) => {
                self.skip_time(now, span);
                out.reply_early(token, Reply::Status(Box::new(self.status())));
            }
            Command::Campaign => {
                self.on_election_timeout(now, out);
                out.reply_early(token, Reply::Status(Box::new(self.status())));
            }
        }
    }

    fn on_timeout(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        while let Some(timer) = self.timers.expire(now) {
            match timer {
                Timer::Election => self.on_election_timeout(now, out),
                Timer::Heartbeat => self.on_heartbeat_timeout(now, out),
                Timer::Handover => self.fail_handover(out),
                Timer::Orphans => self.orphan_waiting(LogIndex::ZERO, Refusal::LeadershipLost, out),
                Timer::Tick => self.on_tick(now),
                Timer::Claim => self.on_claim_timeout(out),
                Timer::Reload => self.apply_committed(out),
                Timer::Flush => self.flush(now, out),
            }
        }
        if self.snapshots.has_pin_moved {
            self.snapshots.has_pin_moved = false;
            self.forget_contained(now, out);
        }
    }

    fn on_persisted(&mut self, now: Timestamp, id: WriteId, out: &mut Outbox<Self>) {
        self.note_durable(id);
        self.count_own_vote(now, out);
        self.advance_commit(now, out);
        self.feed_witnesses(now);
    }

    /// A write failed: nothing is promised any more, and everyone who waits is told once that the outcome is open.
    fn on_write_failed(&mut self, out: &mut Outbox<Self>) {
        self.orphan_waiting(LogIndex::ZERO, Refusal::StorageFailed, out);
        let reads = match &mut self.standing {
            RoleState::Leader(lead) => lead.drain(),
            RoleState::Follower | RoleState::PreCandidate(_) | RoleState::Candidate(_) => Vec::new(),
        };
        let askers = self.snapshots.take_askers();
        for token in
            reads.into_iter().chain(askers).chain(self.handover.take().and_then(|handover| handover.token))
        {
            Self::refuse(token, Refusal::StorageFailed, out);
        }
        self.standing = RoleState::Follower;
        self.leader = None;
        self.loads.clear();
        self.timers.clear_all();
        self.dead = true;
    }
}
