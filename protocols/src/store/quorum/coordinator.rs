//! Takes a request through its phases, from its admission to its answer and the repair of stale replicas.

use crate::store::context::{Context, Found};
use crate::store::quorum::command::{KeyPosition, KeyWrite, QuorumReply, RequestOptions, StoreRefusal};
use crate::store::quorum::config::VALUE_BYTES_MAX;
use crate::store::quorum::merkle::digest_of;
use crate::store::quorum::message::MessageBody;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{KeyRequest, ReplicaAnswer, RequestOrigin, RequestPhase};
use crate::store::version::Versions;
use crate::types::{NodeId, Outcome};

/// Maximum size of the values of the writes in progress.
const REQUEST_BYTES_MAX: usize = 64 << 20;

impl QuorumStore {
    pub(super) fn begin_request(
        &mut self,
        origin: RequestOrigin,
        key: &[u8],
        write: Option<KeyWrite>,
        options: RequestOptions,
        out: &mut Effects,
    ) {
        match self.admit(origin, key, write, options) {
            Ok(mut request) => {
                let id = self.next_id();
                if request.write.is_some() {
                    self.plan_write(id, &mut request, out);
                }
                self.advance(id, request, out);
            }
            Err(refusal) => self.answer(origin, Err(refusal), out),
        }
    }

    /// Sends what the request's phase lacks, and goes to the next phase when this one has its answers. Keeps the request unless it ends.
    pub(super) fn advance(&mut self, id: u64, mut request: KeyRequest, out: &mut Effects) {
        match &request.phase {
            RequestPhase::Reading | RequestPhase::Writing { .. } if self.shortfall(&request).is_some() => {
                self.ask_replicas(id, &mut request, out);
            }
            RequestPhase::Reading if request.write.is_some() => self.number_or_forward(id, &mut request, out),
            RequestPhase::Reading => {
                if let RequestOrigin::Client(token) = request.origin {
                    out.reply_early(token, QuorumReply::Found(Found::from(&request.versions)));
                }
                request.phase = RequestPhase::Repairing;
                return self.advance(id, request, out);
            }
            RequestPhase::Repairing => {
                let expects_more = request.unanswered().any(|node| !self.silent.contains(&node));
                // Reads that wait for a dead replica must not take the room of new requests.
                if !expects_more || self.requests.len() >= self.config.requests_max / 2 {
                    return self.repair(&request, out);
                }
            }
            RequestPhase::Writing { .. } if request.is_background() => return self.on_pushed(request, out),
            RequestPhase::Writing { context, .. } => {
                return self.answer(request.origin, Ok(context.clone()), out);
            }
            RequestPhase::Numbering | RequestPhase::Forwarded { .. } => {}
        }
        self.keep(id, request);
    }

    /// Takes a request out, to advance or to end it.
    pub(super) fn take(&mut self, id: u64) -> Option<KeyRequest> {
        let request = self.requests.remove(&id)?;
        self.alarms.remove(&(request.alarm, id));
        self.request_bytes -= request.value_bytes();
        Some(request)
    }

    /// Counts an answer: with versions to a `Get`, without to a `Put`.
    pub(super) fn on_answer(
        &mut self,
        id: u64,
        answer: ReplicaAnswer,
        versions: Option<Versions>,
        out: &mut Effects,
    ) {
        let Some(mut request) = self.take(id) else { return };
        match (&request.phase, versions) {
            _ if request.has_answer_of(answer.from) => {}
            (RequestPhase::Reading | RequestPhase::Repairing, Some(versions)) => {
                request.answers.push(ReplicaAnswer { digest: digest_of(&request.key, &versions), ..answer });
                request.versions.merge(&versions, self.config.replication.conflicts);
            }
            (RequestPhase::Writing { .. }, None) => request.answers.push(answer),
            _ => {}
        }
        self.advance(id, request, out);
    }

    pub(super) fn on_request_refused(&mut self, from: NodeId, id: u64, out: &mut Effects) {
        let Some(mut request) = self.take(id) else { return };
        if !request.refused.contains(&from) {
            request.refused.push(from);
        }
        self.advance(id, request, out);
    }

    pub(super) fn on_forwarded(
        &mut self,
        from: NodeId,
        id: u64,
        result: Result<Context, StoreRefusal>,
        out: &mut Effects,
    ) {
        if self
            .requests
            .get(&id)
            .is_some_and(|it| matches!(it.phase, RequestPhase::Forwarded { to, .. } if to == from))
            && let Some(request) = self.take(id)
        {
            self.answer(request.origin, result, out);
        }
    }

    /// Ends a request at its deadline. Before that, sends again to the nodes that have not answered.
    pub(super) fn on_alarm(&mut self, id: u64, out: &mut Effects) {
        let Some(mut request) = self.take(id) else { return };
        if request.phase == RequestPhase::Repairing {
            return self.repair(&request, out);
        }
        if request.deadline <= self.now {
            return self.give_up(&request, out);
        }
        self.silent.extend(request.unanswered().filter(|node| *node != self.config.id));
        request.asked.clear();
        request.refused.clear();
        self.forward(id, &request, out);
        self.advance(id, request, out);
    }

    /// Lets the requests that wait for a node go on without it.
    pub(super) fn on_unreachable(&mut self, peer: NodeId, out: &mut Effects) {
        if !self.heard.contains_key(&peer) || !self.silent.insert(peer) {
            return;
        }
        for id in self.request_ids() {
            let Some(request) = self.take(id) else { continue };
            match request.phase {
                RequestPhase::Forwarded { to, .. } if to == peer => self.give_up(&request, out),
                _ => self.advance(id, request, out),
            }
        }
    }

    /// Begins a reading phase again. The new id keeps earlier answers out.
    pub(super) fn read_again(&mut self, mut request: KeyRequest, out: &mut Effects) {
        request.enter(RequestPhase::Reading);
        (request.versions, request.generation) = (Versions::default(), self.meta.generation);
        let id = self.next_id();
        self.advance(id, request, out);
    }

    pub(super) fn request_ids(&self) -> Vec<u64> {
        self.requests.keys().copied().collect()
    }

    pub(super) fn give_up(&mut self, request: &KeyRequest, out: &mut Effects) {
        let (answered, needed) = self.shortfall(request).unwrap_or((0, request.w));
        let refusal = StoreRefusal::TooFewReplicas { answered, needed, outcome: outcome_of(request) };
        self.answer(request.origin, Err(refusal), out);
    }

    pub(super) fn fail_requests(&mut self, out: &mut Effects) {
        for request in std::mem::take(&mut self.requests).into_values() {
            if request.phase != RequestPhase::Repairing {
                self.answer(request.origin, Err(StoreRefusal::Failed(outcome_of(&request))), out);
            }
        }
    }

    /// Gives the result of a write, or the failure of any request. The nodes that were counted have made it durable.
    pub(super) fn answer(
        &mut self,
        origin: RequestOrigin,
        result: Result<Context, StoreRefusal>,
        out: &mut Effects,
    ) {
        match origin {
            RequestOrigin::Client(token) => {
                out.reply_early(token, result.map_or_else(QuorumReply::Refused, QuorumReply::Written))
            }
            RequestOrigin::Peer(node, id) => {
                self.send_early(node, MessageBody::Forwarded { id, result }, out)
            }
            // The next sweep tries again.
            RequestOrigin::Hint | RequestOrigin::Tombstone => {
                self.sweep.requests -= 1;
                self.sweep.ranges.clear();
            }
        }
    }

    fn admit(
        &self,
        origin: RequestOrigin,
        key: &[u8],
        write: Option<KeyWrite>,
        options: RequestOptions,
    ) -> Result<KeyRequest, StoreRefusal> {
        let key = KeyPosition::of(key).ok_or(StoreRefusal::Key)?;
        let store = self.config.replication;
        let quorum = |name, asked: Option<u8>, default| {
            let (min, max) = (if self.is_eventual() { 1 } else { default }, store.n);
            let quorum = asked.unwrap_or(default);
            (min..=max).contains(&quorum).then_some(quorum.into()).ok_or(StoreRefusal::Quorum {
                name,
                min,
                max,
            })
        };
        let request = KeyRequest {
            w: quorum('w', options.w, store.w)?,
            r: quorum('r', options.r, store.r)?,
            write,
            ..KeyRequest::new(origin, key, self.meta.generation, self.now.after(options.timeout))
        };
        if request.value_bytes() > VALUE_BYTES_MAX {
            Err(StoreRefusal::Value)
        } else if self.epoch() == 0 {
            Err(StoreRefusal::NoRing)
        } else if self.is_lost(request.key.partition()) {
            Err(StoreRefusal::TooFewReplicas { answered: 0, needed: 1, outcome: Outcome::NotExecuted })
        } else if self.requests.len() >= self.config.requests_max || self.request_bytes > REQUEST_BYTES_MAX {
            Err(StoreRefusal::Busy)
        } else {
            Ok(request)
        }
    }

    fn keep(&mut self, id: u64, mut request: KeyRequest) {
        let retry = self.now.after(self.config.retry_interval).min(request.deadline);
        request.alarm = if request.alarm > self.now { request.alarm.min(retry) } else { retry };
        self.alarms.insert((request.alarm, id));
        self.request_bytes += request.value_bytes();
        self.requests.insert(id, request);
    }

    /// Sends the merged versions to the replicas that answered with less.
    fn repair(&mut self, request: &KeyRequest, out: &mut Effects) {
        let set = self.replica_set(&request.key);
        // Values from hints travel only by handoff and by comparisons, where their age is known.
        if request.answers.iter().any(|answer| !set.has(answer.from)) {
            return;
        }
        let digest = digest_of(&request.key, &request.versions);
        let stale = request.answers.iter().filter(|it| it.digest != digest && set.new.contains(&it.from));
        for node in stale.map(|answer| answer.from).collect::<Vec<_>>() {
            self.counters.read_repairs += 1;
            let (key, versions) = (request.key.key(), request.versions.clone());
            self.send_early(
                node,
                MessageBody::Put { id: 0, key, versions, generation: request.generation },
                out,
            );
        }
    }
}

const fn outcome_of(request: &KeyRequest) -> Outcome {
    match request.phase {
        RequestPhase::Reading | RequestPhase::Repairing | RequestPhase::Numbering => Outcome::NotExecuted,
        RequestPhase::Forwarded { .. } | RequestPhase::Writing { .. } => Outcome::Unknown,
    }
}
