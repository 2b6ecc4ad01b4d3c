//! Counts votes, adopts certificates, and casts the votes to finalize and to nullify.
//!
//! Votes to notarize are in `proposals`. A signature is checked only if the vote is still needed or proves a lie.

use std::time::Duration;

use crate::bft::command::BftEvent;
use crate::bft::config::WINDOW;
use crate::bft::evidence::Evidence;
use crate::bft::message::Message;
use crate::bft::record::{BftRecord, EVIDENCE_MAX};
use crate::bft::state::Bft;
use crate::bft::vote::{Certificate, SignedVote, Statement};
use crate::protocol::Outbox;
use crate::types::{Timestamp, WriteId};

/// The timeout doubles at most this often.
const DOUBLINGS_MAX: u32 = 6;

impl Bft {
    pub(super) fn on_vote(&mut self, vote: &SignedVote, out: &mut Outbox<Self>) {
        if vote.epoch != self.committee.epoch() || self.committee.member(&vote.signer).is_none() {
            return;
        }
        let is_needed = self.is_needed(vote);
        let is_lie = !self.evidence.contains_key(&vote.signer) && self.round.tally.conflict(vote).is_some();
        let is_valid = (is_needed || is_lie) && self.verify_vote(vote, out);
        if is_valid && is_needed {
            self.count(*vote);
        }
    }

    /// Adopts a certificate that is news and valid. Any other is only searched for lies.
    pub(super) fn on_certificate(&mut self, certificate: &Certificate, out: &mut Outbox<Self>) {
        if !self.is_news(certificate) {
            certificate.0.iter().take(self.committee.quorum()).for_each(|vote| self.on_vote(vote, out));
        } else if self.verify_certificate(certificate, out) {
            self.adopt(certificate.clone());
        }
    }

    pub(super) fn verify_certificate(&mut self, certificate: &Certificate, out: &mut Outbox<Self>) -> bool {
        let is_valid = certificate.is_quorum_of(&self.committee)
            && certificate.0.iter().all(|vote| self.verify_vote(vote, out));
        // Kept to spare later checks, and to find lies. A vote to nullify counts only with the block that it names.
        if is_valid && certificate.nullified().is_none() {
            certificate.0.iter().for_each(|vote| self.round.tally.insert(*vote));
        }
        is_valid
    }

    /// Checks the signature of a member's vote of this epoch, and keeps the evidence if it contradicts another.
    pub(super) fn verify_vote(&mut self, vote: &SignedVote, out: &mut Outbox<Self>) -> bool {
        if self.round.tally.in_place_of(vote) == Some(vote) {
            return true;
        }
        self.cost += 1;
        if !vote.is_signed(&self.group, &*self.config.signatures) {
            return false;
        }
        if let Some(evidence) = self.round.tally.conflict(vote) {
            self.keep_evidence(evidence, out);
        }
        true
    }

    /// Adds a verified vote, and adopts the certificate that it completes.
    pub(super) fn count(&mut self, vote: SignedVote) {
        self.round.tally.insert(vote);
        if let Some(certificate) = self.round.tally.certificate(vote.statement, self.committee.quorum())
            && self.is_news(&certificate)
        {
            self.adopt(certificate);
        }
    }

    fn is_needed(&self, vote: &SignedVote) -> bool {
        let is_open = match vote.statement {
            Statement::Notarize(block) => block.slot > self.high().slot,
            Statement::Finalize(block) => block.slot > self.finalized().slot,
            // An honest member sends its highest notarization along. A slot without one would leave the next leader no parent.
            Statement::Nullify { view, high } => view >= self.view() && high <= self.high().slot,
            Statement::Checkpoint { height, .. } => height > self.certified(),
        };
        let own = self.round.unsynced.iter().map(|(_, own)| own).chain(&self.disk.outgoing);
        let own = own.filter(|own| own.statement.agrees(&vote.statement)).take(1);
        let tally = &self.round.tally;
        let votes = tally.agreeing(vote.statement).chain(own.filter(|own| tally.in_place_of(own).is_none()));
        is_open && tally.in_place_of(vote).is_none() && votes.count() < self.committee.quorum()
    }

    fn is_news(&self, certificate: &Certificate) -> bool {
        match certificate.statement() {
            Some(Statement::Notarize(block)) => block.slot > self.high().slot,
            Some(Statement::Finalize(block)) => block.slot > self.finalized().slot,
            Some(Statement::Nullify { view, .. }) => {
                view >= self.view()
                    && certificate.nullified().is_some_and(|(_, high)| high <= self.high().slot)
            }
            Some(Statement::Checkpoint { .. }) | None => false,
        }
    }

    fn adopt(&mut self, certificate: Certificate) {
        debug_assert!(certificate.is_quorum_of(&self.committee), "only a quorum of this epoch certifies");
        debug_assert!(self.is_news(&certificate), "a certificate never replaces a later one");
        self.throttle.refund_votes();
        let Some(block) = certificate.block() else {
            self.promises.nullification = Some(certificate);
            return;
        };
        if matches!(certificate.statement(), Some(Statement::Finalize(_))) {
            self.promises.finalized = Some(certificate.clone());
            self.round.open_since = None;
        }
        if block.slot > self.high().slot {
            self.promises.high = Some(certificate);
        }
    }

    /// The view that the certificates prove to have begun.
    pub(super) fn view(&self) -> u64 {
        let ended = self.promises.nullification.as_ref().and_then(Certificate::statement);
        self.high().slot.view.max(ended.map_or(0, |ended| ended.key().1.view.saturating_add(1)))
    }

    /// Enters the view that the certificates show, and casts the votes that they call for.
    pub(super) fn follow_certificates(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let (view, high, finalized) = (self.view(), self.high(), self.finalized());
        debug_assert!(high.slot >= finalized.slot, "a final block counts as notarized");
        if view > self.round.view {
            self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
            self.enter_view(now, out);
        }
        let is_open = high.slot > finalized.slot || view > finalized.slot.view;
        self.round.open_since = is_open.then(|| self.round.open_since.unwrap_or(now));
        let is_new = high.slot > finalized.slot && self.round.finalize_cast != Some(high);
        if is_new && !self.has_nullified(high.slot.view) {
            self.round.finalize_cast = Some(high);
            self.cast(Statement::Finalize(high));
        }
        let leaving = self.round.tally.agreeing(Statement::Nullify { view, high: high.slot }).count();
        if leaving > self.committee.faults() || self.is_leader_caught() {
            self.nullify();
        }
    }

    pub(super) fn enter_view(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let view = self.view();
        (self.round.view, self.round.view_since) = (view, now);
        (self.round.deferred, self.round.proposed) = (None, None);
        self.pool.iter_mut().for_each(|pooled| pooled.is_proposed = false);
        out.emit_early(BftEvent::View { view, leader: self.committee.leader(view).name.clone() });
    }

    /// With evidence against more than f members, skipping their views could go on without end.
    fn is_leader_caught(&self) -> bool {
        let caught = self.committee.members().iter().filter(|member| self.evidence.contains_key(&member.key));
        self.evidence.contains_key(&self.committee.leader(self.view()).key)
            && caught.count() <= self.committee.faults()
    }

    /// Votes to leave the current view.
    pub(super) fn nullify(&mut self) {
        let (view, high) = (self.view(), self.high().slot);
        if !self.has_nullified(view) {
            self.promises.nullified = Some((view, high));
            self.cast(Statement::Nullify { view, high });
        }
    }

    pub(super) fn timeout(&self) -> Duration {
        self.config.timeout.saturating_mul(1 << self.doublings)
    }

    /// When this member gives up on the leader. One that lags cannot tell whether its requests were left out.
    pub(super) fn view_deadline(&self) -> Option<Timestamp> {
        let since = self.pool.since().into_iter().chain(self.round.open_since).min()?;
        let lags = self.finalized().slot.height > self.executed() + WINDOW
            || self.certified() > self.executed()
            || !self.execution.awaited.is_empty();
        (!lags && !self.has_nullified(self.view()))
            .then(|| since.max(self.round.view_since).after(self.timeout()))
    }

    /// Signs a vote, which leaves with [`Bft::send_votes`].
    pub(super) fn cast(&mut self, statement: Statement) -> Option<SignedVote> {
        let sign =
            || SignedVote::new(&self.group, &*self.config.signatures, self.committee.epoch(), statement);
        let vote = self.is_voter().then(sign)?;
        debug_assert!(
            self.round.unsynced.iter().all(|(_, own)| Evidence::of(own, &vote).is_none()),
            "a member never contradicts a vote that it is writing"
        );
        self.disk.outgoing.push(vote);
        Some(vote)
    }

    /// Writes the promises once for all votes of this step, and sends the votes when that write is durable.
    pub(super) fn send_votes(&mut self, out: &mut Outbox<Self>) {
        if self.disk.outgoing.is_empty() {
            return;
        }
        let write = out.persist(vec![BftRecord::Promises(self.promises.clone())]);
        for vote in std::mem::take(&mut self.disk.outgoing) {
            self.round.unsynced.push_back((write, vote));
            let message = match (&self.round.proposed, vote.statement) {
                (Some(proposal), _) if proposal.vote == vote => Message::Propose(Box::new(proposal.clone())),
                (_, Statement::Nullify { .. }) => {
                    let mut progress = self.progress();
                    progress.votes.insert(0, vote);
                    Message::Progress(progress)
                }
                _ => Message::Vote(vote),
            };
            self.peers().for_each(|peer| out.send(peer, message.clone()));
        }
    }

    /// Counts the own votes that are durable. An earlier count could finalize a block by a vote that a crash takes back.
    pub(super) fn count_own_votes(&mut self, durable: WriteId) {
        while let Some((_, vote)) = self.round.unsynced.pop_front_if(|(write, _)| *write <= durable) {
            self.count(vote);
        }
    }

    pub(super) fn on_evidence(&mut self, evidence: Evidence, out: &mut Outbox<Self>) {
        let culprit = evidence.culprit();
        if self.committee.member(&culprit).is_some() && !self.evidence.contains_key(&culprit) {
            self.cost += 2;
            if evidence.verify(&self.group, &*self.config.signatures) {
                self.keep_evidence(evidence, out);
            }
        }
    }

    fn keep_evidence(&mut self, evidence: Evidence, out: &mut Outbox<Self>) {
        let number = self.evidence.len() as u64;
        if number < EVIDENCE_MAX && !self.evidence.contains_key(&evidence.culprit()) {
            self.evidence.insert(evidence.culprit(), evidence);
            out.persist(vec![BftRecord::Evidence(number, Box::new(evidence))]);
            out.emit(BftEvent::Evidence(Box::new(evidence)));
            self.broadcast(&Message::Evidence(Box::new(evidence)), out);
        }
    }
}
