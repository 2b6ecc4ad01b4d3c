//! Leadership handed over by intent (dissertation §3.10).
//!
//! Not an election: the successor's campaign is an ordinary one that skips the pre-vote and is not held against it.

use crate::log::Position;
use crate::protocol::Outbox;
use crate::quorum::Tally;
use crate::raft::command::{Refusal, Reply};
use crate::raft::configuration::Duty;
use crate::raft::election::campaign::Campaign;
use crate::raft::leader_state::Leadership;
use crate::raft::message::Message;
use crate::raft::state::{Handover, Raft, RoleState, Timer};
use crate::raft::successor_error::SuccessorError;
use crate::raft::tracker::progress::{Progress, ReplicationMode};
use crate::types::{NodeId, Term, Timestamp, Token};

impl Leadership {
    /// Who is to lead next: whoever is named, if it can, or the voter that is furthest along.
    fn successor(&self, named: Option<NodeId>) -> Result<NodeId, SuccessorError> {
        let Some(named) = named else {
            let voters = self.progress.iter().filter(|(_, peer)| peer.member.duty == Duty::Voter);
            let furthest = voters.max_by_key(|(_, peer)| (!peer.full, peer.matched, peer.contact));
            return furthest.map(|(&peer, _)| peer).ok_or(SuccessorError::Nobody);
        };
        match self.progress.get(&named).map(|peer| peer.member.duty) {
            Some(Duty::Voter) => Ok(named),
            Some(Duty::Learner) => Err(SuccessorError::Learner(named)),
            Some(Duty::Witness | Duty::JoiningWitness) => Err(SuccessorError::Witness(named)),
            None => Err(SuccessorError::Stranger(named)),
        }
    }
}

impl Raft {
    /// Starts to hand leadership over. Proposals are refused until it is done or an election timeout has passed.
    pub(crate) fn transfer(
        &mut self,
        now: Timestamp,
        token: Token,
        to: Option<NodeId>,
        out: &mut Outbox<Self>,
    ) {
        let RoleState::Leader(lead) = &mut self.standing else {
            return Self::refuse(token, Refusal::NotLeader { leader: self.leader }, out);
        };
        if self.handover.is_some() {
            return Self::refuse(token, Refusal::Transferring, out);
        }
        if to == Some(self.config.id) {
            return out.reply_early(token, Reply::Transferred { to: self.config.id });
        }
        let to = match lead.successor(to) {
            Ok(to) => to,
            Err(error) => return Self::refuse(token, Refusal::Successor(error), out),
        };
        self.hand_over(now, Some(token), to, out);
    }

    /// A leader that can write nothing any more, or whose disk is so far behind that it refuses proposals, hands over to a voter that can
    /// write, as long as a quorum can: others would not even get as far as reads, which this one serves.
    pub(crate) fn leave_for_want_of_room(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let RoleState::Leader(lead) = &self.standing else { return };
        let membership = self.membership();
        // A change of members that is under way goes on under the successor: where it leads stands in the log.
        let can_write = self.space && !self.is_disk_behind();
        if can_write || self.handover.is_some() || self.commit < lead.first {
            return;
        }
        let last = self.log.last().index;
        let has_room = |peer: &Progress| {
            !peer.full && peer.matched == last && now.since(peer.contact) < self.config.election_timeout
        };
        let with_room = |voter| Some(lead.progress.get(&voter).is_some_and(has_room));
        if membership.quorum().tally(with_room) != Tally::Won {
            return;
        }
        let mut voters = lead.progress.iter().filter(|(_, peer)| peer.member.duty == Duty::Voter);
        let able = voters.find(|(_, peer)| has_room(peer)).map(|(&to, _)| to);
        drop(voters);
        if let Some(to) = able {
            if self.space {
                out.reached("leadership handed over by a disk that is behind");
            } else {
                out.reached("leadership handed over for want of room");
            }
            self.hand_over(now, None, to, out);
        }
    }

    /// Begins to hand over to a voter that can lead.
    pub(crate) fn hand_over(
        &mut self,
        now: Timestamp,
        token: Option<Token>,
        to: NodeId,
        out: &mut Outbox<Self>,
    ) {
        let RoleState::Leader(lead) = &mut self.standing else { return };
        // Before anybody may be asked to break a promise (RT-13).
        lead.lease.revoke();
        self.handover = Some(Box::new(Handover { token, to }));
        self.timers.set(Timer::Handover, now.after(self.config.election_timeout));
        self.send_timeout_now(out);
    }

    /// Asks the successor to campaign, once it holds the whole log; asked again with each heartbeat, in case it was lost.
    ///
    /// If a round trip exceeds the election timeout, no acknowledgement comes in time. So after a failed transfer, the request follows
    /// the last entry at once. The successor checks its log in any case.
    pub(crate) fn send_timeout_now(&mut self, out: &mut Outbox<Self>) {
        let (RoleState::Leader(lead), Some(handover)) = (&self.standing, self.handover.as_deref()) else {
            return;
        };
        let last = self.log.last();
        let is_ready = |peer: &Progress| {
            let is_all_sent = peer.pace == ReplicationMode::Replicate && peer.next > last.index;
            peer.matched == last.index || lead.has_failed_transfer && is_all_sent
        };
        if lead.progress.get(&handover.to).is_some_and(is_ready) {
            // Early: it promises nothing, and a disk that stands still is a reason to leave.
            out.send_early(handover.to, Message::TimeoutNow { term: self.term, last });
        }
    }

    /// Campaigns at the leader's wish, if the log reaches what the leader's does: otherwise the election could only disturb
    /// (RT-45).
    pub(crate) fn on_timeout_now(
        &mut self,
        now: Timestamp,
        from: NodeId,
        term: Term,
        last: Position,
        out: &mut Outbox<Self>,
    ) {
        let asked =
            term == self.term && self.leader == Some(from) && matches!(self.standing, RoleState::Follower);
        if asked && self.log.holds(last) && self.space && self.may_lead() {
            self.campaign(now, Campaign::ByTransfer, out);
        } else {
            out.reached("request to campaign ignored");
        }
    }

    /// The transfer has taken too long: this node leads on, if it still does (RT-45).
    pub(crate) fn fail_handover(&mut self, out: &mut Outbox<Self>) {
        self.timers.clear(Timer::Handover);
        if let Some(handover) = self.handover.take() {
            out.reached("transfer abandoned");
            if let RoleState::Leader(lead) = &mut self.standing {
                lead.has_failed_transfer = true;
            }
            if let Some(token) = handover.token {
                Self::refuse(token, Refusal::TransferFailed, out);
            }
        }
    }

    /// Another leader is known: the transfer is answered.
    pub(crate) fn settle_handover(&mut self, leader: NodeId, out: &mut Outbox<Self>) {
        match self.handover.as_deref().copied() {
            Some(handover) if handover.to == leader => {
                self.handover = None;
                self.timers.clear(Timer::Handover);
                if let Some(token) = handover.token {
                    // Early: the other node's term is what it is, whatever this disk does.
                    out.reply_early(token, Reply::Transferred { to: leader });
                }
            }
            Some(_) => self.fail_handover(out),
            None => {}
        }
    }
}
