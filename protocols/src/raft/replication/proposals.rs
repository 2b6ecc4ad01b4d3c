//! Admits proposals: each is refused, held for a moment, or appended.
//!
//! A leader appends none before its own application has taken everything that stood in the log when its term began. Otherwise a version
//! that cannot read an earlier command would add some that only it can read, and no version could go on.

use bytes::Bytes;

use crate::log::{Body, SessionTag};
use crate::protocol::Outbox;
use crate::raft::command::Refusal;
use crate::raft::state::{Raft, RoleState};
use crate::raft::tracker::pending_proposals::PendingProposal;
use crate::types::{Timestamp, Token};

impl Raft {
    /// Takes a proposal, or says why not.
    pub(crate) fn propose(
        &mut self,
        now: Timestamp,
        token: Token,
        session: Option<SessionTag>,
        payload: Bytes,
        out: &mut Outbox<Self>,
    ) {
        let body = Body::Command { session, payload };
        if let Err(refusal) = self.admit(&body) {
            return Self::refuse(token, refusal, out);
        }
        if let RoleState::Leader(lead) = &mut self.standing
            && !lead.may_propose(self.applying.applied)
        {
            out.reached("proposal waits for what was in the log before the term");
            self.waiting_bytes += body.size();
            lead.early.push((token, body));
            return;
        }
        self.enter_proposal(now, token, body);
    }

    /// Appends the proposals that came early, once the application has taken everything from before this term. One that cannot read it stops
    /// there, and has added nothing that only its own version understands.
    pub(crate) fn propose_early(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let applied = self.applying.applied;
        let RoleState::Leader(lead) = &mut self.standing else { return };
        if lead.early.is_empty() || !lead.may_propose(applied) {
            return;
        }
        for (token, body) in std::mem::take(&mut lead.early) {
            self.waiting_bytes -= body.size();
            match self.admit(&body) {
                Ok(()) => self.enter_proposal(now, token, body),
                Err(refusal) => Self::refuse(token, refusal, out),
            }
        }
    }

    fn enter_proposal(&mut self, now: Timestamp, token: Token, body: Body) {
        let bytes = body.size();
        self.append(now, body);
        self.waiting_bytes += bytes;
        self.waiting
            .push(self.log.last().index, PendingProposal { token, time: self.log.last_time(), bytes });
    }

    fn admit(&self, body: &Body) -> Result<(), Refusal> {
        if !self.is_leader() {
            return Err(Refusal::NotLeader { leader: self.leader });
        }
        if self.handover.is_some() || !self.membership().is_voter(self.config.id) {
            return Err(Refusal::Transferring);
        }
        if !self.space {
            return Err(Refusal::NoSpace);
        }
        let limit = self.config.max_uncommitted_bytes;
        let bytes = body.size();
        let largest = limit.min(self.config.max_entry_bytes);
        if bytes > largest {
            return Err(Refusal::TooLarge { limit: largest });
        }
        if self.is_disk_behind() || self.waiting_bytes + bytes > limit {
            return Err(Refusal::Busy);
        }
        Ok(())
    }

    /// Whether this node's disk holds proposals up. Commits may run ahead of it, but what it has not taken stays in memory.
    pub(crate) fn is_disk_behind(&self) -> bool {
        self.log.cached_bytes() > self.config.max_uncommitted_bytes.saturating_add(self.config.cache_bytes)
    }
}
