//! One service's requests, from a member or a client: finds the leader, retries what is safe to retry, tells the truth about the rest.
//!
//! A retry is safe when the attempt before did not take effect, or when the request bears a tag by which the replicas recognise it.

use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::overload::{CallLoad, FirstCall, OverloadDetector, PossibleEffect};
use synod_protocols::log::SessionTag;
use synod_protocols::quorum::Tally;
use synod_protocols::{LogIndex, NodeId, Outcome};
use synod_transport::PeerName;
use synod_wire::decode;
use synod_wire::scope::storing;
use tokio::time::{Instant, timeout, timeout_at};

use crate::replicated::audience::Audience;
use crate::replicated::client_state::ClientState;
use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::local::replica::Replica;
use crate::replicated::membership::change::Change;
use crate::replicated::payload::{LogResult, body, pack, read};
use crate::replicated::program_checks::Suspension;
use crate::replicated::proof::Proof;
use crate::replicated::request::{Ask, Execute, Executed, LeaderReply, LeaderRequest, Queried};
use crate::replicated::routing::forward::Forward;
use crate::replicated::routing::leader_cache::LeaderCache;
use crate::replicated::routing::leader_search::{LeaderInquiry, LeaderSearch};
use crate::replicated::session_pool::{PooledSession, SessionPool};
use crate::state_machine::StateMachine;

/// How long this node's replica may take to say who its members are, when a request has failed.
const STATUS_TIMEOUT: Duration = Duration::from_millis(100);
/// Maximum size of a command that is sent to a busy leader before its pause has ended.
const EARLY_RETRY_BYTES_MAX: usize = 16 << 10;

/// A replicated state machine as it is used from anywhere; clones share what they have learned of the leader.
pub struct Caller<S> {
    origin: CallerOrigin<S>,
    forward: Arc<dyn Forward>,
    pool: Arc<SessionPool>,
}

/// Where the caller is.
enum CallerOrigin<S> {
    /// On a node that has a replica of its own, and may be a member or not; and all who may be asked, this node among them.
    Member { me: NodeId, replica: Replica<S>, members: Arc<BTreeMap<NodeId, PeerName>> },
    /// Elsewhere.
    Client(Arc<LeaderCache>),
}

impl<S: StateMachine> Caller<S> {
    /// Requests that start at this node's own replica, and go to other `members` when that one knows no leader.
    pub(crate) fn member(
        me: NodeId,
        replica: Replica<S>,
        members: Arc<BTreeMap<NodeId, PeerName>>,
        forward: Arc<dyn Forward>,
        seed: u64,
    ) -> Self {
        Self { origin: CallerOrigin::Member { me, replica, members }, forward, pool: SessionPool::new(seed) }
    }

    /// Requests of a node or client without a replica.
    pub(crate) fn client(state: ClientState) -> Self {
        Self { origin: CallerOrigin::Client(state.leader), forward: state.forward, pool: state.sessions }
    }

    /// Executes a command once, however often it has to be sent.
    ///
    /// # Errors
    /// [`ReplicaError`] says whether the command may have taken effect.
    pub async fn execute(&self, command: &S::Command, deadline: Duration) -> Result<S::Reply, ReplicaError> {
        let (payload, effect) = (self.encode_command(command)?, PossibleEffect::begin());
        Self::counted(effect, self.execute_packed(payload, Instant::now() + deadline).await)
    }

    /// Executes a command that only [`StateMachine::apply_encoded`] reads, once among all requests with its tag.
    pub(crate) async fn execute_private(
        &self,
        tag: Option<SessionTag>,
        command: &impl Serialize,
        until: Instant,
    ) -> Result<S::Reply, ReplicaError> {
        let (payload, effect) = (encode(command)?, PossibleEffect::begin());
        let reply = match tag {
            Some(tag) => self.execute_tagged(tag, &payload, until).await,
            None => self.execute_packed(payload, until).await,
        };
        Self::counted(effect, reply)
    }

    async fn execute_packed(&self, payload: Bytes, until: Instant) -> Result<S::Reply, ReplicaError> {
        let Ok(mut session) = timeout_at(until, self.pool.take()).await else {
            return Err(ReplicaError::not_executed(ReplicaCause::Busy));
        };
        match self.execute_in(&mut session, &payload, until).await {
            // The replicas have forgotten the session before this request came: it goes on under another name.
            Err(ReplicaError { cause: ReplicaCause::SessionExpired, outcome: Outcome::NotExecuted }) => {
                session.renew();
                self.execute_in(&mut session, &payload, until).await
            }
            result => result,
        }
    }

    /// Lets a command take effect in a session that the replicas know: a retry that comes when they have forgotten it is refused then. They take the first
    /// request of a session for new, whatever became of it, so that is one which changes nothing, where there is such a command.
    async fn execute_in(
        &self,
        session: &mut PooledSession,
        payload: &Bytes,
        until: Instant,
    ) -> Result<S::Reply, ReplicaError> {
        if let (true, Some(blank)) = (session.is_new(), S::blank()) {
            session.begin();
            let begun = self.execute_by(Some(session.tag()), &encode(&blank)?, until).await;
            begun.map_err(|failure| ReplicaError::not_executed(failure.cause))?;
            session.advance();
        }
        let reply = self.execute_by(Some(session.tag()), payload, until).await?;
        session.confirm();
        Ok(reply)
    }

    /// Executes a command once among all requests with the same tag, of this handle or another.
    ///
    /// # Errors
    /// [`ReplicaError`] says whether the command may have taken effect.
    pub async fn execute_once(
        &self,
        tag: SessionTag,
        command: &S::Command,
        deadline: Duration,
    ) -> Result<S::Reply, ReplicaError> {
        let (payload, effect) = (self.encode_command(command)?, PossibleEffect::begin());
        Self::counted(effect, self.execute_tagged(tag, &payload, Instant::now() + deadline).await)
    }

    async fn execute_tagged(
        &self,
        tag: SessionTag,
        payload: &Bytes,
        until: Instant,
    ) -> Result<S::Reply, ReplicaError> {
        self.execute_by(Some(tag), payload, until).await.map_err(|failure| match failure.cause {
            // Whether the tag was used before this call nobody knows any more.
            ReplicaCause::SessionExpired => ReplicaError::unknown(ReplicaCause::SessionExpired),
            _ => failure,
        })
    }

    /// As `Replicated::execute_unsessioned`.
    pub(crate) async fn execute_unsessioned(
        &self,
        command: &S::Command,
        deadline: Duration,
    ) -> Result<S::Reply, ReplicaError> {
        let (payload, effect) = (self.encode_command(command)?, PossibleEffect::begin());
        Self::counted(effect, self.execute_by(None, &payload, Instant::now() + deadline).await)
    }

    /// Tells the current request whether its command has had an effect.
    fn counted(
        effect: PossibleEffect,
        reply: Result<S::Reply, ReplicaError>,
    ) -> Result<S::Reply, ReplicaError> {
        match &reply {
            Ok(reply) if S::is_without_effect(reply) => effect.rule_out(),
            Ok(_) => {}
            Err(error) => effect.fail(error.outcome),
        }
        reply
    }

    /// Answers a query from a state that reflects everything acknowledged before; with the last index it reflects.
    ///
    /// # Errors
    /// [`ReplicaError`]; a query changes nothing.
    pub async fn query(
        &self,
        query: &S::Query,
        deadline: Duration,
    ) -> Result<(S::Answer, LogIndex), ReplicaError> {
        self.query_by(Proof::Either, query, deadline).await
    }

    /// As `query`, with the caller's choice of what shows that the answer misses nothing.
    ///
    /// # Errors
    /// [`ReplicaError`]; a query changes nothing.
    pub async fn query_by(
        &self,
        proof: Proof,
        query: &S::Query,
        deadline: Duration,
    ) -> Result<(S::Answer, LogIndex), ReplicaError> {
        let request = LeaderRequest::Query(Ask { payload: encode(query)?, proof });
        self.ask(&mut self.search(Instant::now() + deadline), request).await?.0.queried()
    }

    /// As `Replicated::change_members`. The change says what shall be, so repeating it does no harm.
    pub(crate) async fn change(&self, change: Change, deadline: Duration) -> Result<LogIndex, ReplicaError> {
        self.ask(&mut self.search(Instant::now() + deadline), LeaderRequest::Change(change)).await?.0.index()
    }

    /// As `Replicated::transfer`.
    pub(crate) async fn transfer(
        &self,
        to: Option<NodeId>,
        deadline: Duration,
    ) -> Result<NodeId, ReplicaError> {
        let mut search = self.search(Instant::now() + deadline);
        match self.ask(&mut search, LeaderRequest::Transfer(to)).await {
            Ok((reply, _)) => reply.leader(),
            // The new leader may have been heard here before the answer of the old one.
            Err(failure) if failure.outcome == Outcome::Unknown => search.successor(to).ok_or(failure),
            Err(failure) => Err(failure),
        }
    }

    /// An index that reflects everything acknowledged before, of whoever leads.
    pub(crate) async fn read_index(&self, proof: Proof, until: Instant) -> Result<LogIndex, ReplicaError> {
        self.ask(&mut self.search(until), LeaderRequest::ReadIndex(proof)).await?.0.index()
    }

    pub(crate) fn forward(&self) -> &Arc<dyn Forward> {
        &self.forward
    }

    pub(crate) fn with_forward(self, forward: Arc<dyn Forward>) -> Self {
        Self { forward, ..self }
    }

    /// The same failure, with the cause behind it where no majority of the members can be reached from here.
    async fn explained(&self, mut failure: ReplicaError) -> ReplicaError {
        let is_lost = matches!(
            failure.cause,
            ReplicaCause::NoLeader
                | ReplicaCause::NotLeader { .. }
                | ReplicaCause::LeadershipMoves
                | ReplicaCause::Timeout
                | ReplicaCause::Link(_)
        );
        let Some(replica) = self.replica().filter(|_| is_lost) else { return failure };
        let Ok(Ok(status)) = timeout(STATUS_TIMEOUT, replica.status()).await else { return failure };
        let is_reached = |node| node == status.id || self.forward.reaches(node);
        let away = status.membership.voters().into_iter().filter(|&node| !is_reached(node));
        let name_of =
            |node: NodeId| self.forward.name_of(node).map_or(node.to_string(), |name| name.to_string());
        let mut away: Vec<String> = away.map(name_of).collect();
        away.sort_unstable();
        let tally = status.membership.quorum().tally(|node| Some(is_reached(node)));
        if tally == Tally::Lost && !away.is_empty() {
            let lacking = format!("no majority can be reached; there is no link to {}", away.join(", "));
            failure.cause = ReplicaCause::Link(lacking);
        }
        failure
    }

    /// A command as it is to stand in the log, where every member has to read it.
    fn encode_command(&self, command: &S::Command) -> Result<Bytes, ReplicaError> {
        ReplicaError::check_write(&|| S::is_open_to_readers(command))?;
        let payload = storing(|| encode(command))?;
        if S::VERIFIES
            && let Err(error) = decode::<S::Command>(body(&payload).unwrap_or_default(), usize::MAX)
        {
            return Err(ReplicaError::not_executed(ReplicaCause::Forbidden(format!(
                "the command does not read back ({error}): nest it less deeply, or change its serde attributes"
            ))));
        }
        Ok(payload)
    }

    async fn execute_by(
        &self,
        session: Option<SessionTag>,
        payload: &Bytes,
        until: Instant,
    ) -> Result<S::Reply, ReplicaError> {
        let is_shedding = self.pool.known_load().is_some_and(CallLoad::is_shedding);
        let request = LeaderRequest::Execute(Execute { session, payload: payload.clone(), is_shedding });
        let (reply, uncertain) = self.ask(&mut self.search(until), request).await?;
        let executed = reply.executed()?;
        if let Some(load) = self.pool.known_load().filter(|_| executed.is_overloaded) {
            load.note_shedding_elsewhere();
        }
        settle(&executed, uncertain)
    }

    /// Asks the leader, and retries while that is safe. Also returns whether an earlier attempt may have taken effect.
    async fn ask(
        &self,
        search: &mut LeaderSearch,
        request: LeaderRequest,
    ) -> Result<(LeaderReply<(S::Answer, LogIndex)>, bool), ReplicaError> {
        let mut uncertain = false;
        let began = Instant::now();
        let first_call = FirstCall::after_effect().filter(|_| matches!(request, LeaderRequest::Execute(_)));
        let open_call = first_call.map(|call| self.pool.load(type_name::<S>()).open(call));
        loop {
            let (target, time_limit) = (search.target(), search.time_limit());
            let attempt = self.attempt(target, request.clone(), time_limit);
            let mut failure = match search.attempt(target, attempt).await {
                Ok(reply) => {
                    self.forward.count(&request, None);
                    return Ok((reply, uncertain));
                }
                Err(failure) => failure,
            };
            uncertain |= failure.outcome == Outcome::Unknown && !request.is_read();
            failure.outcome = if uncertain { Outcome::Unknown } else { Outcome::NotExecuted };
            // A leader whose replicas are behind returns commands, so these wait here. One that may have had an effect is never refused.
            let is_waiting = failure.cause == ReplicaCause::Busy;
            let is_small =
                matches!(&request, LeaderRequest::Execute(it) if it.payload.len() <= EARLY_RETRY_BYTES_MAX);
            let waited = (is_waiting && is_small).then(|| began.elapsed());
            if (uncertain && !request.is_repeatable())
                || (is_waiting
                    && !uncertain
                    && open_call.as_ref().is_some_and(|call| call.shed(Duration::MAX)))
                || !self.doubting(target, self.pause(search, target, &failure, waited)).await
            {
                if let (Some(call), ReplicaCause::Busy | ReplicaCause::Timeout) = (&open_call, &failure.cause)
                {
                    call.note_failure();
                }
                self.forward.count(&request, Some(&failure));
                return Err(self.explained(failure).await);
            }
        }
    }

    /// Waits for the next attempt, and returns whether one is due. `waited` is the request's age, if it is a small command that a busy leader has returned.
    ///
    /// Pauses grow, so new requests would keep taking the room at the leader. A request that has waited long therefore retries early.
    async fn pause(
        &self,
        search: &mut LeaderSearch,
        target: Option<NodeId>,
        failure: &ReplicaError,
        waited: Option<Duration>,
    ) -> bool {
        // A deadline that ends an attempt, instead of a pause, leaves the outcome unknown.
        let is_early = waited.is_some_and(|waited| waited >= OverloadDetector::WAIT_OVERLOADED)
            && search.time_limit() > OverloadDetector::WAIT_TOLERATED;
        tokio::select! {
            biased;
            goes_on = search.goes_on(target, failure) => return goes_on,
            () = self.pool.early_retry(), if is_early => {}
        }
        !search.time_limit().is_zero()
    }

    /// Asks another node, or this node's replica.
    async fn attempt(
        &self,
        target: Option<NodeId>,
        request: LeaderRequest,
        time_limit: Duration,
    ) -> Result<LeaderReply<(S::Answer, LogIndex)>, ReplicaError> {
        // This program may encode a command, or read its own state, in another way than the leader.
        let admission = self.replica().and_then(|it| it.shared.admission.as_ref());
        if !matches!(request, LeaderRequest::Change(_) | LeaderRequest::Transfer(_))
            && let Some(suspension) = admission.and_then(Suspension::of_admission)
        {
            return Err(suspension.into_error());
        }
        match (target, self.replica()) {
            (Some(leader), _) => self.forward.ask(leader, request, time_limit).await?.try_map(answered),
            (None, Some(replica)) => replica.answer(Audience::Members, request).await,
            (None, None) => Err(ReplicaError::not_executed(ReplicaCause::NoLeader)),
        }
    }

    /// Waits as the search wants to, after this node's replica was told that the leader could not be reached: it may be asleep.
    async fn doubting(&self, leader: Option<NodeId>, goes_on: impl Future<Output = bool>) -> bool {
        if let (Some(_), Some(replica)) = (leader, self.replica()) {
            replica.wake();
        }
        goes_on.await
    }

    /// Learns who the members are by now, for requests that find no leader otherwise.
    pub(crate) fn meet(&self, members: &BTreeSet<NodeId>) {
        match &self.origin {
            CallerOrigin::Member { me, replica, members: told } => {
                let all = || told.keys().chain(members).copied().filter(|node| node != me);
                if let Some(cache) = replica.shared.others(all) {
                    cache.meet(&members.iter().copied().filter(|node| node != me).collect());
                }
            }
            CallerOrigin::Client(cache) => cache.meet(members),
        }
    }

    fn search(&self, until: Instant) -> LeaderSearch {
        let seed = self.pool.jitter_seed();
        match &self.origin {
            CallerOrigin::Member { me, replica, members } => {
                let others = replica.shared.others(|| members.keys().copied().filter(|node| node != me));
                let others = others.map(|cache| LeaderInquiry::new(self.forward.clone(), cache));
                LeaderSearch::at_member(*me, until, replica.shared.standing(), others, seed)
            }
            CallerOrigin::Client(cache) => LeaderSearch::at_client(cache.clone(), until, seed),
        }
    }

    const fn replica(&self) -> Option<&Replica<S>> {
        match &self.origin {
            CallerOrigin::Member { replica, .. } => Some(replica),
            CallerOrigin::Client(_) => None,
        }
    }
}

fn encode<T: Serialize>(value: &T) -> Result<Bytes, ReplicaError> {
    pack(value).map_err(|error| {
        tracing::error!(%error, "a request cannot be encoded");
        ReplicaError::not_executed(ReplicaCause::Unsupported)
    })
}

fn answered<A: DeserializeOwned>(queried: Queried) -> Result<(A, LogIndex), ReplicaError> {
    let answer = read(&queried.answer).ok_or(ReplicaError::not_executed(ReplicaCause::Unsupported))?;
    Ok((answer, queried.index))
}

/// The reply of a command that stands in the log; `uncertain` says that an earlier attempt may stand there too.
fn settle<R: DeserializeOwned>(executed: &Executed, uncertain: bool) -> Result<R, ReplicaError> {
    match LogResult::read(&executed.result) {
        LogResult::Reply(reply) => read(&reply).ok_or(ReplicaError::unknown(ReplicaCause::Unsupported)),
        LogResult::Unreadable => Err(ReplicaError::unknown(ReplicaCause::Unsupported)),
        LogResult::Expired if !uncertain => Err(ReplicaError::not_executed(ReplicaCause::SessionExpired)),
        LogResult::Reused if !uncertain => Err(ReplicaError::not_executed(ReplicaCause::TagReused)),
        LogResult::Reused => Err(ReplicaError::unknown(ReplicaCause::TagReused)),
        LogResult::NotKept => Err(ReplicaError::unknown(ReplicaCause::ReplyNotKept)),
        LogResult::Stale | LogResult::Expired => Err(ReplicaError::unknown(ReplicaCause::SessionExpired)),
    }
}

impl<S> Clone for Caller<S> {
    fn clone(&self) -> Self {
        let origin = match &self.origin {
            CallerOrigin::Member { me, replica, members } => {
                CallerOrigin::Member { me: *me, replica: replica.clone(), members: Arc::clone(members) }
            }
            CallerOrigin::Client(cache) => CallerOrigin::Client(cache.clone()),
        };
        Self { origin, forward: Arc::clone(&self.forward), pool: Arc::clone(&self.pool) }
    }
}

impl<S> fmt::Debug for Caller<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Remote({})", type_name::<S>())
    }
}
