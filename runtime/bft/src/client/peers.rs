//! The current committee as this node has verified it, and the way to its members.
//!
//! An actor is looked up on its member's node, so no other node can take its name.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::vec_map::VecMap;
use synod::telemetry::Counter;
use synod::wire::Form;
use tokio::time::{sleep, timeout};

use crate::client::tally::{Accepted, ReplyTally};
use crate::error::BftCause;
use crate::messages::{MemberApi, MemberCall, MemberRequest, MemberResponse, server_name};
use crate::operation::{pack_own, unpack};
use crate::protocol::{BftRefusal, Committee, CommitteeMember, Genesis, Hash256, SignedReply, SignedRequest};
use crate::setup::key::SecretKey;

/// Between two attempts at a member that is unreachable or busy.
pub(crate) const BACKOFF: Backoff = Backoff::between(Duration::from_millis(10), Duration::from_millis(500));
/// After each round without an answer, the client looks for a newer committee and asks all members again.
const ROUNDS: Backoff = Backoff::between(Duration::from_secs(1), Duration::from_secs(4));
const ASK_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum wait for the key's last session. Without it, the clock alone numbers a new one.
const SESSION_TIMEOUT: Duration = Duration::from_millis(500);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Peers {
    pub(crate) system: ActorSystem,
    pub(crate) name: String,
    /// What every signature is bound to.
    pub(crate) id: Hash256,
    pub(crate) key: SecretKey,
    pub(crate) wrong_replies: Counter,
    committee: Mutex<Arc<Committee>>,
    servers: Mutex<VecMap<String, ActorRef<MemberApi>>>,
    /// Draws the low bits of sessions, and the last session.
    sessions: Mutex<(Prng, u64)>,
}

/// The result of a search for a newer committee.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refresh {
    Advanced,
    /// A quorum of the known committee has none.
    Current,
    Unanswered,
}

impl Peers {
    /// `seed` differs between the handles of all nodes.
    pub(crate) fn new(
        system: ActorSystem,
        genesis: &Genesis,
        key: SecretKey,
        wrong_replies: Counter,
        seed: u64,
    ) -> Self {
        Self {
            system,
            name: genesis.name.clone(),
            id: genesis.id(),
            key,
            wrong_replies,
            committee: Mutex::new(Arc::new(genesis.committee.clone())),
            servers: Mutex::default(),
            sessions: Mutex::new((Prng::new(seed), 0)),
        }
    }

    pub(crate) fn committee(&self) -> Arc<Committee> {
        self.committee.lock().clone()
    }

    /// Takes a verified committee, unless a later one is known.
    pub(crate) fn adopt(&self, committee: &Committee) {
        let mut known = self.committee.lock();
        if committee.epoch() > known.epoch() {
            *known = Arc::new(committee.clone());
        }
    }

    /// A number above the key's earlier sessions. Its random bits separate processes that share the key.
    pub(super) async fn new_session(&self) -> u64 {
        let used = timeout(SESSION_TIMEOUT, self.last_session()).await.unwrap_or(0);
        let now = self.system.env().clock.wall().as_nanos().min(1 << 63) as u64;
        let (rng, last) = &mut *self.sessions.lock();
        *last = now.max(*last).max(used).saturating_add(1 + rng.below(1 << 24));
        *last
    }

    /// Sends a request to all members until f + 1 agree. Without that it never ends, so the caller limits its time.
    pub(crate) async fn submit(&self, request: &SignedRequest) -> Result<Accepted, BftCause> {
        let body = pack_own(&MemberRequest::Submit(request.clone()), Form::Named);
        let mut rounds = ROUNDS.pauses(0);
        loop {
            if let Ok(result) = timeout(rounds.take(), self.gather(request, &body)).await {
                return result;
            }
            self.refresh().await;
        }
    }

    /// Asks for the handovers after the known committee. Also asks other linked nodes, because all known members may be gone.
    pub(crate) async fn refresh(&self) -> Refresh {
        let (known, body) = (self.committee(), pack_own(&MemberRequest::Handovers, Form::Named));
        let mut nodes: BTreeSet<String> = self.system.members().iter().map(ToString::to_string).collect();
        nodes.extend(known.members().iter().map(|member| member.name.clone()));
        let body = &body;
        let mut answers: FuturesUnordered<_> = nodes
            .iter()
            .map(|node| async move { (node, self.ask(node, body, REFRESH_TIMEOUT).await) })
            .collect();
        let mut answered = 0;
        while let Some((node, answer)) = answers.next().await {
            let Some(MemberResponse::Handovers(handovers)) = answer else { continue };
            let mut newest = Committee::clone(&known);
            for handover in handovers.iter().skip(known.epoch() as usize) {
                let Some(next) = newest.after(&self.id, handover, &self.key) else { break };
                newest = next;
            }
            if newest.epoch() > known.epoch() {
                self.adopt(&newest);
                return Refresh::Advanced;
            }
            answered += usize::from(known.members().iter().any(|member| member.name == *node));
            if answered >= known.quorum() {
                return Refresh::Current;
            }
        }
        Refresh::Unanswered
    }

    /// One attempt. `None` without an answer that can be read.
    pub(crate) async fn ask(&self, node: &str, body: &Bytes, limit: Duration) -> Option<MemberResponse> {
        let known = self.servers.lock().lookup(node).cloned();
        let server = match known {
            Some(server) => server,
            None => {
                let name = server_name(&self.name);
                let server = timeout(limit, self.system.lookup_on::<MemberApi>(node, &name)).await.ok()??;
                self.servers.lock().insert(node.to_owned(), server.clone());
                server
            }
        };
        let answer = server.ask(MemberCall(body.clone())).deadline(limit).await;
        unpack(&answer.inspect_err(|_| drop(self.servers.lock().take(node))).ok()?)
    }

    /// The highest session of this key that f + 1 members report. A clock that was ahead may have numbered it.
    async fn last_session(&self) -> u64 {
        let (committee, body) =
            (self.committee(), pack_own(&MemberRequest::LastSession(self.key.public_key()), Form::Named));
        let mut answers: FuturesUnordered<_> =
            committee.members().iter().map(|it| self.ask(&it.name, &body, SESSION_TIMEOUT)).collect();
        let mut sessions = Vec::new();
        while sessions.len() < committee.quorum()
            && let Some(answer) = answers.next().await
        {
            if let Some(MemberResponse::LastSession(last)) = answer {
                sessions.push(last);
            }
        }
        highest_honest(sessions, &committee)
    }

    /// One round. It does not end if the answers decide nothing.
    async fn gather(&self, request: &SignedRequest, body: &Bytes) -> Result<Accepted, BftCause> {
        let committee = self.committee();
        let mut tally =
            ReplyTally::new(&committee, |reply: &SignedReply| reply.verify(&self.id, request, &self.key));
        let mut answers: FuturesUnordered<_> =
            committee.members().iter().map(|member| self.answer_of(member, body)).collect();
        while let Some((member, answer)) = answers.next().await {
            let decided = match answer {
                Ok(reply) => tally.add_reply(&member.key, reply),
                Err(refusal) => tally.add_refusal(refusal),
            };
            self.wrong_replies.inc_by(std::mem::take(&mut tally.wrong));
            if let Some(result) = decided {
                return result;
            }
        }
        std::future::pending().await
    }

    /// Repeats a request until the member replies, or refuses it for good.
    async fn answer_of<'a>(
        &self,
        member: &'a CommitteeMember,
        body: &Bytes,
    ) -> (&'a CommitteeMember, Result<SignedReply, BftRefusal>) {
        let mut pauses = BACKOFF.pauses(self.system.env().seed);
        loop {
            match self.ask(&member.name, body, ASK_TIMEOUT).await {
                Some(MemberResponse::Signed(reply)) => return (member, Ok(reply)),
                Some(MemberResponse::Refused(
                    refusal @ (BftRefusal::UnknownKey | BftRefusal::BadSignature | BftRefusal::TooLarge(_)),
                )) => return (member, Err(refusal)),
                Some(_) | None => sleep(pauses.take()).await,
            }
        }
    }
}

/// The highest of the members' numbers that an honest one has reached, or 0.
pub(crate) fn highest_honest(mut numbers: Vec<u64>, committee: &Committee) -> u64 {
    numbers.sort_unstable();
    numbers.into_iter().nth_back(committee.faults()).unwrap_or(0)
}
