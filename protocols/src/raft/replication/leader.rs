//! The leader's side of replication: write and send entries, count acknowledgements, commit (Raft §5.3 and §5.4).
//!
//! Not the follower's side, nor reads, snapshots and transfer.

use crate::log::{Body, Entry, Position};
use crate::protocol::Outbox;
use crate::raft::configuration::Voice;
use crate::raft::leader_state::Leadership;
use crate::raft::message::{AppendResult, Epoch};
use crate::raft::replication::peer_sender::PeerSender;
use crate::raft::state::{Load, Raft, RoleState, Timer};
use crate::raft::status::Rejection;
use crate::raft::tracker::lease_promises::HeartbeatAck;
use crate::raft::tracker::progress::Progress;
use crate::types::{LogIndex, NodeId, SessionId, Timestamp};

impl Raft {
    /// Begins a term of office with an entry of its own, by which earlier terms' entries get committed (§5.4.2).
    pub(crate) fn become_leader(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        debug_assert!(self.durable_write >= self.ballot_write, "this node's own vote is durable");
        // Log time has stood still since a leader was last heard: nothing runs out while nobody could put it off.
        let until = self.leader_contact.unwrap_or(self.clock.1);
        self.clock = (self.log_time(until), now);
        let first = self.log.last().index.next();
        let mut lead = Leadership::new((self.config.id, self.config.store), first);
        lead.track_peers(self.config.id, self.membership(), first, now);
        self.standing = RoleState::Leader(Box::new(lead));
        self.leader = Some(self.config.id);
        self.rounds = None;
        self.timers.clear(Timer::Election);
        self.timers.clear(Timer::Orphans);
        self.timers.set(Timer::Heartbeat, now.after(self.config.heartbeat_interval));
        self.fail_handover(out);
        self.append(now, Body::Noop);
        self.arm_tick(now);
    }

    /// Writes and sends everything that has gathered: one write, one append to each peer.
    pub(crate) fn flush(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if !self.is_leader() {
            return;
        }
        self.log.seal();
        self.persist_entries(out);
        self.start_round(now, out);
        self.feed_peers(now, out);
    }

    /// Speaks to every peer that has heard nothing for a while, and steps down when no quorum has been heard.
    pub(crate) fn on_heartbeat_timeout(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if !self.hears_quorum(now) {
            out.reached("stepped down without a quorum");
            self.step_down(now, None, out);
            return;
        }
        self.timers.set(Timer::Heartbeat, self.next_heartbeat(now));
        self.drive_members(now, out);
        // A voter with data that does not keep up any more leaves it to the witness to decide.
        self.note_end(now);
        self.feed_witnesses(now);
        self.spare_nobody(now, out);
        if self.lull(now, out) {
            return;
        }
        self.leave_for_want_of_room(now, out);
        self.check_lenders(now, out);
        self.prolong_lease(now);
        // Whoever is passed over now hears nothing until the next one: nobody is to wait for two intervals.
        let recent = self.config.heartbeat_interval / 2;
        let Some((lead, sender)) = self.sender(now) else { return };
        for (&peer, progress) in &mut lead.progress {
            let silent = progress.spoken.is_none_or(|spoken| now.since(spoken) >= recent);
            if silent || progress.round < lead.reads.last_round {
                sender.heartbeat(peer, progress, lead.reads.last_round, out);
            }
        }
        self.send_timeout_now(out);
    }

    /// Groups that may sleep come in hundreds. Their heartbeats fall on multiples of the interval, so that those of one node share a frame.
    fn next_heartbeat(&self, now: Timestamp) -> Timestamp {
        let interval = self.config.heartbeat_interval;
        let next = now.after(interval);
        match self.config.hibernate_after {
            Some(_) => Timestamp(next.0 - next.0.checked_rem(interval.as_nanos() as u64).unwrap_or(0)),
            None => next,
        }
    }

    /// Takes what a peer says about how far its log agrees.
    pub(crate) fn on_append_reply(
        &mut self,
        now: Timestamp,
        from: NodeId,
        ReplyHeader { epoch, voice, rejoin: _ }: ReplyHeader,
        result: AppendResult,
        out: &mut Outbox<Self>,
    ) {
        let last = self.log.last().index;
        let (timeout, storing_timeout) = (self.config.election_timeout, self.storing_timeout());
        let Self { standing: RoleState::Leader(lead), log, .. } = self else { return };
        let Some(progress) = lead.progress.get_mut(&from) else { return };
        if progress.epoch != epoch {
            out.reached("answer to an earlier replication ignored");
            return;
        }
        if !progress.accepts(voice) {
            return out.reached("word of another disk ignored");
        }
        progress.contact = now;
        lead.strangers.remove(&from);
        match result {
            AppendResult::Matched(index) | AppendResult::NoSpace(index) if index > last => {
                return self.reject(from, Rejection::Unsent, out);
            }
            AppendResult::Matched(index) => {
                progress.full &= index <= progress.matched;
                progress.acknowledge(index);
            }
            AppendResult::NoSpace(index) => {
                out.reached("follower without space");
                progress.full = true;
                progress.acknowledge(index);
                progress.probe(index.next(), true);
            }
            AppendResult::Conflict { rejected, hint } => {
                if !progress.is_current_conflict(rejected, now, storing_timeout) {
                    return;
                }
                progress.narrow_window();
                // Where the follower's hint lies below the log, or contradicts all of it, only a snapshot helps.
                let agreed = log.last_within(hint).map_or(LogIndex::ZERO, |position| position.index);
                progress.probe(agreed.next().min(rejected), false);
            }
            AppendResult::Stale => return,
        }
        progress.learn(last, now, timeout);
        if progress.next <= last && progress.open(&self.config) || lead.has_witness {
            self.flush_soon(now);
        }
        self.advance_commit(now, out);
        self.send_timeout_now(out);
    }

    /// Takes the sign of life, and the confirmation of reads that comes with it.
    pub(crate) fn on_heartbeat_reply(
        &mut self,
        now: Timestamp,
        from: NodeId,
        ReplyHeader { epoch, voice, rejoin }: ReplyHeader,
        beat: HeartbeatAck,
        out: &mut Outbox<Self>,
    ) {
        let RoleState::Leader(lead) = &mut self.standing else { return };
        let last_round = lead.reads.last_round;
        let Some(progress) = lead.progress.get_mut(&from) else { return };
        if progress.epoch != epoch {
            out.reached("answer to an earlier replication ignored");
            return;
        }
        if !progress.accepts(voice) {
            out.reached("word of another disk ignored");
            return self.note_stranger(now, from, voice, rejoin, out);
        }
        progress.contact = now;
        lead.strangers.remove(&from);
        if beat.round > last_round {
            return self.reject(from, Rejection::Unsent, out);
        }
        progress.full = beat.full;
        progress.round = progress.round.max(beat.round);
        lead.lease.note_promise(from, epoch, beat, &self.config);
        self.confirm_reads(now, out);
    }

    /// Commits what a quorum holds durably, if it is of this term (§5.4.2, Fig. 8; RT-01). This node's own part counts once its
    /// disk has it (RT-10); a quorum of others may be there first.
    pub(crate) fn advance_commit(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let open = self.commit < self.log.last().index;
        let (RoleState::Leader(lead), true) = (&self.standing, open) else { return };
        let (own, durable) = (self.config.id, self.durable);
        let reached = self.membership().quorum().reached(|voter| {
            if voter == own { Some(durable) } else { lead.progress.get(&voter).map(|peer| peer.matched) }
        });
        let Some(reached) = reached.filter(|&index| index > self.commit) else { return };
        if self.log.term_at(reached) != Some(self.term) {
            out.reached("entries of an earlier term wait for one of this term");
            return;
        }
        let first_of_term = self.commit < lead.first;
        let waits = first_of_term && lead.reads.wait();
        self.commit = reached;
        if waits {
            self.flush_soon(now);
        }
        self.apply_committed(out);
        self.drive_members(now, out);
    }

    /// A link to a peer came up: whatever was under way may be lost, so ask again where the logs agree.
    pub(crate) fn on_reachable(
        &mut self,
        now: Timestamp,
        peer: NodeId,
        _session: SessionId,
        out: &mut Outbox<Self>,
    ) {
        let Some((lead, sender)) = self.sender(now) else { return };
        let Some(progress) = lead.progress.get_mut(&peer) else { return };
        progress.probe(LogIndex::ZERO, true);
        sender.heartbeat(peer, progress, lead.reads.last_round, out);
    }

    /// A link to a peer went down: send nothing but heartbeats until it answers.
    pub(crate) fn on_unreachable(&mut self, peer: NodeId) {
        let RoleState::Leader(lead) = &mut self.standing else { return };
        if let Some(progress) = lead.progress.get_mut(&peer) {
            progress.probe(LogIndex::ZERO, true);
        }
    }

    /// Entries for a peer were read back.
    pub(crate) fn feed_loaded(
        &mut self,
        now: Timestamp,
        peer: NodeId,
        from: LogIndex,
        entries: Vec<Entry>,
        out: &mut Outbox<Self>,
    ) {
        let Some((lead, sender)) = self.sender(now) else { return };
        let Some(progress) = lead.progress.get_mut(&peer) else { return };
        progress.loading = false;
        if progress.next != from || !progress.open(sender.config) {
            // Flushes passed the peer over during the read, and an idle group has no further one.
            if progress.open(sender.config) && progress.next <= sender.end_for(progress) {
                self.flush_soon(now);
            }
            return;
        }
        let end = sender.end_for(progress);
        let entries: Vec<_> = entries.into_iter().take_while(|entry| entry.index <= end).collect();
        let previous = from.previous();
        match sender.log.term_at(previous) {
            // Nothing came back: the log was compacted meanwhile, or could not be read. Ask the peer before trying again.
            Some(_) if entries.is_empty() => progress.probe(from, true),
            Some(term) => {
                sender.append(peer, progress, Position { term, index: previous }, entries.into(), out);
            }
            None => {}
        }
        self.flush_soon(now);
    }

    /// Appends an entry to the log of this leader; it is written and sent with the next flush.
    pub(crate) fn append(&mut self, now: Timestamp, body: Body) {
        debug_assert!(self.is_leader(), "only a leader appends (RT-04)");
        let time = self.log_time(now);
        self.log.append(Entry { term: self.term, index: self.log.last().index.next(), time, body });
        self.clock = (time, now);
        self.flush_soon(now);
    }

    /// The leader's part and the means to send, borrowed side by side; `None` when this node does not lead.
    pub(crate) fn sender(&mut self, now: Timestamp) -> Option<(&mut Leadership, PeerSender<'_>)> {
        let witnessed = self.witnessed(now);
        let Self {
            standing: RoleState::Leader(lead),
            config,
            log,
            configurations,
            term,
            commit,
            snapshots,
            ..
        } = self
        else {
            return None;
        };
        let snapshot = snapshots.index;
        let (term, commit, lender) = (*term, *commit, lead.lender);
        Some((
            lead,
            PeerSender { config, log, configurations, term, commit, witnessed, snapshot, lender, now },
        ))
    }

    /// What witnesses wait for may have come about.
    pub(crate) fn feed_witnesses(&mut self, now: Timestamp) {
        let last = self.log.last().index;
        let lacks = |peer: &Progress| !peer.member.duty.holds_data() && peer.matched < last;
        if matches!(&self.standing, RoleState::Leader(lead) if lead.has_witness && lead.progress.values().any(lacks))
        {
            self.flush_soon(now);
        }
    }

    fn feed_peers(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let mut wanted = Vec::new();
        let Some((lead, sender)) = self.sender(now) else { return };
        for (&peer, progress) in &mut lead.progress {
            if let Some(from) = sender.feed(peer, progress, out) {
                wanted.push((peer, from));
            }
        }
        for (peer, from) in wanted {
            let request = self.new_request();
            self.loads.insert(request, Load::Peer(peer, from));
            let to = self.config.append_end(from).min(self.durable);
            out.load(request, from, to, self.config.max_append_bytes);
        }
    }

    /// Whether a quorum was heard within the election timeout (dissertation §6.2). Hearing, not being heard, is what counts: a
    /// leader behind a one-way link has no right to stay.
    fn hears_quorum(&self, now: Timestamp) -> bool {
        let RoleState::Leader(lead) = &self.standing else { return false };
        if !self.config.check_quorum {
            return true;
        }
        let own = self.config.id;
        let heard = self.membership().quorum().reached(|voter| {
            if voter == own {
                Some(now)
            } else {
                lead.progress.get(&voter).map(|peer| peer.contact.max(lead.lull.woken))
            }
        });
        heard.is_some_and(|heard| now.since(heard) <= self.config.election_timeout)
    }
}

/// What every answer to a leader says of itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplyHeader {
    pub(crate) epoch: Epoch,
    pub(crate) voice: Voice,
    pub(crate) rejoin: bool,
}
