//! Admits the requests of clients and the approvals of members to the pool, and answers their callers.

use crate::bft::command::{BftRefusal, BftReply};
use crate::bft::message::Message;
use crate::bft::pool::PooledRequest;
use crate::bft::request::{RequestPayload, RequestVerdict, SignedReply, SignedRequest, barrier_sequence};
use crate::bft::state::Bft;
use crate::bft::throttle::units_of_bytes;
use crate::protocol::Outbox;
use crate::types::{LogTime, Timestamp, Token};

/// Maximum number of callers that wait for one request. The oldest is refused first.
const TOKENS_MAX: usize = 8;

/// Maximum number of requests in one [`Message::Forward`].
pub(super) const FORWARD_MAX: usize = 32;

impl Bft {
    pub(super) fn submit(
        &mut self,
        now: Timestamp,
        token: Token,
        request: &SignedRequest,
        out: &mut Outbox<Self>,
    ) {
        // While results are awaited, the reply may be among them.
        if self.execution.awaited.is_empty() && !self.execution.sessions.is_fresh(request) {
            return self.answer(&[token], request, self.execution.sessions.verdict(request), out);
        }
        if let Err(refusal) = self.admit(now, request, self.quota(), out) {
            return refuse(&[token], refusal, out);
        }
        let Some(pooled) = self.pool.find(request) else { return };
        pooled.tokens.push(token);
        if pooled.tokens.len() > TOKENS_MAX {
            refuse(&[pooled.tokens.remove(0)], BftRefusal::Busy, out);
        }
    }

    /// Submits an approval or a barrier under this member's key.
    pub(super) fn submit_own(
        &mut self,
        now: Timestamp,
        token: Token,
        payload: RequestPayload,
        out: &mut Outbox<Self>,
    ) {
        let (sessions, wall) = (&self.execution.sessions, self.wall(now));
        let sequence = match payload {
            RequestPayload::Barrier => barrier_sequence(wall).max(sessions.last_barrier(&self.key)),
            RequestPayload::Approval(_) | RequestPayload::Commands(_) => sessions.last_approval(&self.key),
        };
        let request = SignedRequest::sign(
            &self.group,
            &*self.config.signatures,
            (0, sequence.saturating_add(1)),
            payload,
        );
        match self.verify_request(&request, wall) {
            // The same barrier may have been ordered already, before this caller came.
            Ok(())
                if request.content.payload == RequestPayload::Barrier
                    && self.pool.find(&request).is_some() =>
            {
                refuse(&[token], BftRefusal::Busy, out);
            }
            Ok(()) => {
                self.submit(now, token, &request, out);
                self.broadcast(&Message::Forward(vec![request]), out);
            }
            Err(refusal) => refuse(&[token], refusal, out),
        }
    }

    /// A member will blame the leader for these requests, so they get room even if their key has filled its quota.
    pub(super) fn on_forward(&mut self, now: Timestamp, requests: &[SignedRequest], out: &mut Outbox<Self>) {
        for request in requests.iter().take(FORWARD_MAX) {
            if self.execution.sessions.is_fresh(request) {
                self.cost += units_of_bytes(request.size()) - 1;
                // The sender forwards a refused request again.
                let _ = self.admit(now, request, self.quota().saturating_mul(2), out);
            }
        }
    }

    fn admit(
        &mut self,
        now: Timestamp,
        request: &SignedRequest,
        quota: usize,
        out: &mut Outbox<Self>,
    ) -> Result<(), BftRefusal> {
        if !self.can_write() {
            return Err(BftRefusal::Storage);
        }
        if !self.is_member() {
            return Err(BftRefusal::NotMember);
        }
        if self.pool.find(request).is_some() {
            return Ok(());
        }
        if !self.pool.has_room(request, quota) {
            return Err(BftRefusal::Busy);
        }
        self.verify_request(request, self.wall(now))?;
        self.add_to_pool(now, request, out);
        Ok(())
    }

    pub(super) fn verify_request(
        &mut self,
        request: &SignedRequest,
        wall: LogTime,
    ) -> Result<(), BftRefusal> {
        let limit = self.config.genesis.block_bytes;
        if request.size() > limit {
            return Err(BftRefusal::TooLarge(limit));
        }
        self.authorize(request)?;
        let latest = self.latest_barrier(wall);
        if request.content.payload == RequestPayload::Barrier && request.content.sequence > latest {
            return Err(BftRefusal::Busy);
        }
        self.cost += 1;
        match request.is_signed(&self.group, &*self.config.signatures) {
            true => Ok(()),
            false => Err(BftRefusal::BadSignature),
        }
    }

    /// The highest sequence of a barrier. It has no limit while the group's time is ahead, because the clocks of a quorum were.
    fn latest_barrier(&self, wall: LogTime) -> u64 {
        let latest = wall.after(self.config.skew);
        if self.execution.sessions.time > latest.after(self.config.skew) {
            u64::MAX
        } else {
            barrier_sequence(latest)
        }
    }

    /// Drops the barriers that were admitted while the clock was ahead. They would wait, and end each view, until that time.
    pub(super) fn drop_early_barriers(&mut self, wall: LogTime, out: &mut Outbox<Self>) {
        let latest = self.latest_barrier(wall);
        let is_early = |it: &SignedRequest| {
            it.content.payload == RequestPayload::Barrier && it.content.sequence > latest
        };
        for pooled in self.pool.remove_if(is_early) {
            refuse(&pooled.tokens, BftRefusal::Busy, out);
        }
    }

    fn authorize(&self, request: &SignedRequest) -> Result<(), BftRefusal> {
        let epoch = self.committee.epoch() + 1;
        match &request.content.payload {
            RequestPayload::Approval(next) if next.epoch() != epoch => Err(BftRefusal::WrongEpoch(epoch)),
            _ if !request.is_authorized(&self.committee) => Err(BftRefusal::UnknownKey),
            _ => Ok(()),
        }
    }

    /// The bytes of one key's requests that may wait.
    pub(super) fn quota(&self) -> usize {
        self.config.pool_bytes / self.committee.clients().len().max(1)
    }

    pub(super) fn add_to_pool(&mut self, now: Timestamp, request: &SignedRequest, out: &mut Outbox<Self>) {
        if let Some(replaced) = self.pool.insert(now, request.clone()) {
            refuse(&replaced.tokens, BftRefusal::Busy, out);
        }
    }

    /// Answers the callers of a request that has just been executed.
    pub(super) fn answer_executed(
        &mut self,
        now: Timestamp,
        request: &SignedRequest,
        verdict: RequestVerdict,
        out: &mut Outbox<Self>,
    ) {
        let oldest = self.pool.since();
        let found = self.pool.find(request).is_some();
        let Some(pooled) = found.then(|| self.pool.remove(request.key())).flatten() else { return };
        if oldest == Some(pooled.since) && now.since(pooled.since) < self.timeout() / 4 {
            self.doublings = self.doublings.saturating_sub(1);
        }
        self.answer(&pooled.tokens, request, verdict, out);
    }

    /// Answers and drops the requests that can no longer take effect.
    pub(super) fn drop_stale_requests(&mut self, out: &mut Outbox<Self>) {
        let sessions = &self.execution.sessions;
        for PooledRequest { request, tokens, .. } in
            self.pool.remove_if(|request| !sessions.is_fresh(request))
        {
            self.answer(&tokens, &request, self.execution.sessions.verdict(&request), out);
        }
    }

    /// Refuses the requests that this member would not admit now, after a change of the committee or a failure of its disk.
    pub(super) fn drop_refused_requests(&mut self, out: &mut Outbox<Self>) {
        let requests: Vec<_> = self.pool.iter().map(|pooled| pooled.request.clone()).collect();
        for request in requests {
            let refusal = match self.authorize(&request) {
                _ if self.disk.has_failed => BftRefusal::Storage,
                _ if !self.is_member() => BftRefusal::NotMember,
                Err(refusal) => refusal,
                Ok(()) => continue,
            };
            self.pool.remove(request.key()).inspect(|pooled| refuse(&pooled.tokens, refusal, out));
        }
    }

    fn answer(
        &self,
        tokens: &[Token],
        request: &SignedRequest,
        verdict: RequestVerdict,
        out: &mut Outbox<Self>,
    ) {
        let Some((last, others)) = tokens.split_last() else { return };
        let signer = &*self.config.signatures;
        let reply =
            BftReply::Signed(SignedReply::new(&self.group, signer, self.committee.epoch(), request, verdict));
        // Early: a final block is on the disks of f + 1 honest members.
        others.iter().for_each(|token| out.reply_early(*token, reply.clone()));
        out.reply_early(*last, reply);
    }
}

fn refuse(tokens: &[Token], refusal: BftRefusal, out: &mut Outbox<Bft>) {
    tokens.iter().for_each(|token| out.reply_early(*token, BftReply::Refused(refusal)));
}
