//! Leader election: pre-vote, vote, stickiness (Raft §5.2 and §5.4.1; dissertation §4.2.3 and §9.6).
//!
//! Not what a leader does, nor how it gives up office by intent.

use crate::log::Position;
use crate::protocol::Outbox;
use crate::quorum::Tally;
use crate::raft::command::Refusal;
use crate::raft::config::Config;
use crate::raft::configuration::{Membership, Voice};
use crate::raft::message::Message;
use crate::raft::state::{Raft, RoleState, Timer};
use crate::raft::tracker::removal_backoff::RemovalBackoff;
use crate::raft::tracker::votes::Votes;
use crate::types::{NodeId, Term, Timestamp};

impl Raft {
    /// No leader was heard for too long.
    pub(crate) fn on_election_timeout(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if self.is_leader() {
            return;
        }
        // Also where this node would not lead: who asks it hears that it knows of nobody.
        self.leader = None;
        if !self.may_lead() {
            return;
        }
        self.arm_election(now);
        if self.is_bound_by_lease(now) {
            out.reached("no campaign against a promise");
            return;
        }
        if !self.space {
            // A leader has to append an entry, for which there is no room; whoever has room may lead.
            out.reached("no campaign without space");
            return;
        }
        if self.backoff.holds_back() {
            out.reached("removed voter holds back");
            return;
        }
        if self.durable_write < self.ballot_write {
            // One more ballot would only queue up behind the one the disk has not taken (RT-44).
            out.reached("no campaign while the disk stalls");
            return;
        }
        self.start_election(now, out);
    }

    /// Campaigns, after asking whether that would succeed.
    pub(crate) fn start_election(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        self.leader = None;
        if !self.config.pre_vote {
            self.campaign(now, Campaign::OnTimeout, out);
            return;
        }
        let mut votes = Votes::default();
        votes.record(self.config.id, true);
        let message =
            Message::PreVote { proposed: self.term.next(), last: self.log.last(), voice: self.voice() };
        for peer in self.peers() {
            // Early: a question, which promises nothing.
            out.send_early(peer, message.clone());
        }
        self.open_round();
        self.standing = RoleState::PreCandidate(votes);
        self.count_pre_votes(now, out);
    }

    /// Starts an election: votes for itself, and asks the others once that vote is durable.
    pub(crate) fn campaign(&mut self, now: Timestamp, reason: Campaign, out: &mut Outbox<Self>) {
        if self.term.next() == self.term {
            // Only a member that lies brings the last term about. A campaign within it could follow a vote for somebody else.
            out.reached("no campaign after the last term");
            return;
        }
        self.term = self.term.next();
        self.snapshots.clear_loans();
        self.vote = Some(self.config.id);
        self.leader = None;
        self.standing = RoleState::Candidate(Votes::default());
        self.persist_ballot(out);
        self.arm_election(now);
        let transfer = reason == Campaign::ByTransfer;
        let message = Message::Vote { term: self.term, last: self.log.last(), transfer, voice: self.voice() };
        for peer in self.peers() {
            out.send(peer, message.clone());
        }
    }

    /// Counts this node's own vote once it is durable, not before: alone it would be a quorum without a disk.
    pub(crate) fn count_own_vote(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let own = self.config.id;
        let RoleState::Candidate(votes) = &mut self.standing else { return };
        if self.durable_write >= self.ballot_write && votes.of(own).is_none() {
            votes.record(own, true);
            self.count_votes(now, out);
        }
    }

    /// Answers whether a vote would be granted. Changes nothing.
    pub(crate) fn on_pre_vote(
        &mut self,
        now: Timestamp,
        from: NodeId,
        proposed: Term,
        candidate: Candidate,
        out: &mut Outbox<Self>,
    ) {
        let last = candidate.last;
        let free = !self.is_impostor(from, candidate) && !self.is_sticky(now);
        let granted = proposed > self.term && last >= self.log.last() && free;
        out.send(from, Message::PreVoteReply { term: self.term, proposed, granted, voice: self.voice() });
        if free && !granted {
            self.tell_ahead(now, from, proposed, last, out);
        }
        self.dismiss(from, out);
    }

    /// Takes the answer to a pre-vote. A term ahead of this node's was adopted before (RT-35).
    pub(crate) fn on_pre_vote_reply(
        &mut self,
        now: Timestamp,
        from: NodeId,
        proposed: Term,
        granted: bool,
        out: &mut Outbox<Self>,
    ) {
        let current = self.term.next();
        if granted {
            self.note_free(now, from, proposed, out);
        }
        let RoleState::PreCandidate(votes) = &mut self.standing else {
            out.reached("late pre-vote ignored");
            return;
        };
        if proposed == current {
            votes.record(from, granted);
            self.count_pre_votes(now, out);
        }
    }

    /// Grants or refuses a vote; the grant is on disk, with its term, before it is sent.
    pub(crate) fn on_vote(
        &mut self,
        now: Timestamp,
        from: NodeId,
        term: Term,
        candidate: Candidate,
        campaign: Campaign,
        out: &mut Outbox<Self>,
    ) {
        let last = candidate.last;
        if self.is_impostor(from, candidate) {
            // It has lost what it promised; what it says of its log and of terms is nobody's word.
            out.reached("vote withheld from a disk that is not the member's");
            return;
        }
        if term > self.term {
            if campaign == Campaign::OnTimeout && self.is_sticky(now) {
                out.reached("vote withheld from whoever does not hear the leader");
                return;
            }
            self.adopt_term(now, term, None, out);
        }
        let free = self.vote.is_none_or(|vote| vote == from) && matches!(self.standing, RoleState::Follower);
        let free = free && self.leader.is_none();
        // It may have promised the leader of an earlier term, which may not know of this one.
        let bound = campaign == Campaign::OnTimeout && self.is_bound_by_lease(now);
        let granted = term == self.term && free && !bound && last >= self.log.last();
        if granted {
            self.arm_election(now);
            if self.vote.is_none() {
                self.vote = Some(from);
                self.persist_ballot(out);
            }
        }
        out.send(from, Message::VoteReply { term: self.term, granted, voice: self.voice() });
    }

    /// Takes the answer to a request for a vote.
    pub(crate) fn on_vote_reply(
        &mut self,
        now: Timestamp,
        from: NodeId,
        term: Term,
        granted: bool,
        out: &mut Outbox<Self>,
    ) {
        let RoleState::Candidate(votes) = &mut self.standing else { return };
        if term == self.term {
            votes.record(from, granted);
            self.count_votes(now, out);
        }
    }

    /// Enters a higher term. A timer under way stays: only a vote granted or a leader heard resets it.
    pub(crate) fn adopt_term(
        &mut self,
        now: Timestamp,
        term: Term,
        leader: Option<NodeId>,
        out: &mut Outbox<Self>,
    ) {
        debug_assert!(term > self.term, "terms only grow");
        self.step_down(now, leader, out);
        self.term = term;
        self.vote = None;
        self.snapshots.clear_loans();
        self.persist_ballot(out);
    }

    /// Follows `leader`, which speaks in this node's term.
    pub(crate) fn follow(&mut self, now: Timestamp, leader: NodeId, out: &mut Outbox<Self>) {
        if !matches!(self.standing, RoleState::Follower) {
            self.step_down(now, Some(leader), out);
        }
        self.leader = Some(leader);
        self.leader_contact = Some(now);
        self.pledged = Some(now);
        self.rounds = None;
        self.backoff = RemovalBackoff::default();
        self.rest.reassure();
        self.arm_election(now);
        self.settle_handover(leader, out);
    }

    /// Becomes a follower. What a leader never handed to disk or network never happened; what it did may yet.
    pub(crate) fn step_down(&mut self, now: Timestamp, leader: Option<NodeId>, out: &mut Outbox<Self>) {
        self.leader = leader;
        let was = std::mem::replace(&mut self.standing, RoleState::Follower);
        match was {
            RoleState::Follower => return,
            RoleState::PreCandidate(_) | RoleState::Candidate(_) => {}
            RoleState::Leader(mut lead) => {
                // It stands still from here on.
                self.clock = (self.log_time(now), now);
                let refusal = Refusal::NotLeader { leader };
                for token in lead.reads.drain() {
                    Self::refuse(token, refusal, out);
                }
                if let Some(token) = lead.changer.take() {
                    Self::refuse(token, Refusal::LeadershipLost, out);
                }
                if let Some(postponed) = lead.postponed.take() {
                    Self::refuse(postponed.token, refusal, out);
                }
                for (token, body) in lead.early.drain(..) {
                    self.waiting_bytes -= body.size();
                    Self::refuse(token, refusal, out);
                }
                if self.unwritten <= self.log.last().index {
                    out.reached("unsent proposals taken back");
                    self.orphan_waiting(self.unwritten, refusal, out);
                    self.log.truncate(self.unwritten);
                    if self.configurations.truncate(self.unwritten) {
                        self.tell_membership(out);
                    }
                }
                self.stop_leading(now);
            }
        }
        self.arm_election(now);
    }

    /// The disk this node speaks from.
    pub(crate) fn voice(&self) -> Voice {
        Voice { store: self.config.store, witness: self.config.witness, renewed: self.config.rejoin }
    }

    /// Whether this node's word may count, as far as it knows: a disk that is not the one it was is nobody's until the group has
    /// taken it in. Others may know that it has, and then its vote counts with them; it may be the one that is missing.
    pub(crate) fn has_voice(&self) -> bool {
        let Config { id, store, rejoin, .. } = *self.config;
        let named = |it: &Membership| it.member(id).is_some_and(|member| member.store == Some(store));
        !rejoin || self.holds_of_either(named)
    }

    /// Whether this node may campaign: a voter on the disk that the configuration names, who holds the data.
    pub(crate) fn may_lead(&self) -> bool {
        let (own, voice) = (self.config.id, self.voice());
        let named = |it: &Membership| it.is_voter(own) && it.recognises(own, voice);
        !self.config.witness && self.has_voice() && self.holds_of_either(named)
    }

    /// Whether something holds of the configuration in force or, while that one is not known to be committed, of the one before: this
    /// log may be the only one that can win (dissertation §4.2.2).
    fn holds_of_either(&self, holds: impl Fn(&Membership) -> bool) -> bool {
        let is_open = self.configurations.index() > self.commit;
        holds(self.membership()) || is_open && holds(self.configurations.before())
    }

    /// Whether a member speaks from another disk than the configuration in force names for it.
    pub(crate) fn is_stranger(&self, from: NodeId, voice: Voice) -> bool {
        self.membership().member(from).is_some_and(|member| !member.recognises(voice))
    }

    /// Whether a member seeks office from a disk that is not its own. Who has more of the log knows better which disks count: this node
    /// may have missed how the member was taken in anew.
    fn is_impostor(&self, from: NodeId, Candidate { last, voice }: Candidate) -> bool {
        last <= self.log.last() && self.is_stranger(from, voice)
    }

    /// Whether this node hears a leader, or is one, or has promised to be loyal for longer: then it helps nobody to unseat it
    /// (dissertation §4.2.3).
    pub(crate) fn is_sticky(&self, now: Timestamp) -> bool {
        // While the group sleeps its leader is there as long as nobody has woken this node.
        let is_recent = |heard| self.is_asleep() || now.since(heard) < self.config.election_timeout;
        let hears = self.leader.is_some() && self.leader_contact.is_some_and(is_recent);
        self.config.check_quorum && (self.is_leader() || hears) || self.is_bound_by_lease(now)
    }

    fn stop_leading(&mut self, now: Timestamp) {
        for timer in [Timer::Heartbeat, Timer::Flush, Timer::Tick] {
            self.timers.clear(timer);
        }
        self.drop_peer_loads();
        if !self.waiting.is_empty() {
            // Long enough for a successor to be elected and to tell what became of them.
            self.timers.set(Timer::Orphans, now.after(self.config.election_timeout * 4));
        }
    }

    fn count_pre_votes(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let RoleState::PreCandidate(votes) = &self.standing else { return };
        match self.membership().quorum().tally(|voter| votes.of(voter)) {
            Tally::Won => self.campaign(now, Campaign::OnTimeout, out),
            Tally::Lost => self.standing = RoleState::Follower,
            Tally::Pending => {}
        }
    }

    fn count_votes(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let RoleState::Candidate(votes) = &self.standing else { return };
        match self.membership().quorum().tally(|voter| votes.of(voter)) {
            Tally::Won => self.become_leader(now, out),
            Tally::Lost => self.standing = RoleState::Follower,
            Tally::Pending => {}
        }
    }
}

/// What a candidate says of itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate {
    /// Where its log ends.
    pub(crate) last: Position,
    /// Its disk.
    pub(crate) voice: Voice,
}

/// Why a candidate campaigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Campaign {
    /// It hears no leader.
    OnTimeout,
    /// The leader asked it to.
    ByTransfer,
}
