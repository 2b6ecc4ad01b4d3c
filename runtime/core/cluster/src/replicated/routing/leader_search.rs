//! One request's search for the leader: whom to ask, when to stop waiting, when and whom to ask again.
//!
//! Does not judge whether asking again is safe; that is the caller's business.

use std::collections::BTreeMap;
use std::future::{Future, pending};
use std::sync::Arc;
use std::time::Duration;

use synod_actors::retry::{Backoff, Pauses};
use synod_protocols::NodeId;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::proof::Proof;
use crate::replicated::request::LeaderRequest;
use crate::replicated::routing::forward::Forward;
use crate::replicated::routing::leader_cache::LeaderCache;
use crate::replicated::watched::WatchedReceiver;

/// The first and the longest wait between two attempts when nothing else happens. With jitter, the minimum is 10 ms.
const BACKOFF: Backoff = Backoff::between(Duration::from_micros(12_500), Duration::from_millis(200));
/// How many hints in a row are followed without a wait: nodes that take each other for the leader must not make a storm.
const HOPS_MAX: u32 = 3;
/// How often in a row a node's own replica knows no leader before others are asked: an election is over by then, most of the time.
const LEADERLESS_TRIES: u32 = 3;
/// How long a silent node is waited for before others are asked: a client asks them for the same, and leaves the silent one alone for as long; a
/// node with a replica asks them who leads, and waits on meanwhile. Longer than a disk takes to flush, and than an election.
const INQUIRY_DELAY: Duration = Duration::from_millis(500);

/// The state of one search.
pub(crate) struct LeaderSearch {
    origin: SearchOrigin,
    until: Instant,
    standing: WatchedReceiver<LeaderStatus>,
    /// Whom the last node asked takes for the leader.
    hint: Option<NodeId>,
    hops: u32,
    /// Of the jitter.
    seed: u64,
    pauses: Pauses,
    /// The node asked last, and who was known to lead then.
    last: (Option<NodeId>, Option<NodeId>),
}

/// From where the search starts.
enum SearchOrigin {
    /// From a node with a replica, which knows what that one knows. It may know no leader, as it is no member or hears nobody: then
    /// others are asked for one.
    Member { me: NodeId, others: Option<LeaderInquiry> },
    /// From a client, which knows what it was told, or from a node whose replica has stopped.
    Client { cache: Arc<LeaderCache>, round: usize, silence: Duration, suspects: BTreeMap<NodeId, Instant> },
}

/// Those whom a node asks for a leader that its own replica does not know. They are asked for a read, which does nothing, so that
/// the request itself only goes to whom a quorum follows.
pub(crate) struct LeaderInquiry {
    forward: Arc<dyn Forward>,
    cache: Arc<LeaderCache>,
    round: usize,
    lost: u32,
    /// Who did not answer this search. A replica whose disk does not keep up hears late that another one leads.
    unreached: Option<NodeId>,
}

impl LeaderInquiry {
    pub(crate) fn new(forward: Arc<dyn Forward>, cache: Arc<LeaderCache>) -> Self {
        let round = cache.begin();
        Self { forward, cache, round, lost: 0, unreached: None }
    }

    /// Asks the next one, and whom that one takes for the leader, while this node's replica knows as much as `known`. Not those who have the request
    /// itself already (`asked`).
    async fn find(&mut self, asked: &[NodeId], known: LeaderStatus, until: Instant) {
        let is_silent = |node| asked.contains(&node) || self.unreached == Some(node);
        let mut node = self.cache.next(&mut self.round, is_silent);
        if asked.contains(&node) {
            // There is nobody else.
            return;
        }
        for _ in 0..=HOPS_MAX {
            let time_limit = until.saturating_duration_since(Instant::now());
            let asking = self.forward.ask(node, LeaderRequest::ReadIndex(Proof::Either), time_limit);
            let Ok(answer) = timeout_at(until, asking).await else { return };
            match answer.map_err(|failure| failure.cause) {
                Ok(_) => return self.cache.learn_beside(node, known),
                Err(ReplicaCause::NotLeader { leader: Some(leader) })
                    if leader != node && !asked.contains(&leader) =>
                {
                    node = leader;
                }
                Err(_) => return,
            }
        }
    }
}

impl LeaderSearch {
    pub(crate) fn at_member(
        me: NodeId,
        until: Instant,
        standing: WatchedReceiver<LeaderStatus>,
        others: Option<LeaderInquiry>,
        seed: u64,
    ) -> Self {
        let mut search = Self::new(SearchOrigin::Member { me, others }, until, standing, seed);
        search.leave_stopped();
        search
    }

    pub(crate) fn at_client(cache: Arc<LeaderCache>, until: Instant, seed: u64) -> Self {
        let standing = cache.standing();
        let origin =
            SearchOrigin::Client { cache, round: 0, silence: INQUIRY_DELAY, suspects: BTreeMap::new() };
        Self::new(origin, until, standing, seed)
    }

    fn new(origin: SearchOrigin, until: Instant, standing: WatchedReceiver<LeaderStatus>, seed: u64) -> Self {
        Self {
            origin,
            until,
            standing,
            hint: None,
            hops: 0,
            seed,
            pauses: BACKOFF.pauses(seed),
            last: (None, None),
        }
    }

    /// The other node to ask; `None` for this one, which also answers while nobody is known to lead.
    pub(crate) fn target(&mut self) -> Option<NodeId> {
        // What changes from here on is noticed by whoever waits for the target.
        self.standing.see();
        let known = self.leader();
        let leader = self.hint.or(known);
        let target = match &mut self.origin {
            SearchOrigin::Member { me, .. } => leader.filter(|leader| leader != me),
            SearchOrigin::Client { cache, round, suspects, .. } => {
                let now = Instant::now();
                suspects.retain(|_, until| now < *until);
                let trusted = leader.filter(|leader| !suspects.contains_key(leader));
                Some(trusted.unwrap_or_else(|| cache.next(round, |node| suspects.contains_key(&node))))
            }
        };
        self.last = (target, known);
        target
    }

    /// Who leads in place of the other node that was asked last, if it is the `wanted` one.
    pub(crate) fn successor(&self, wanted: Option<NodeId>) -> Option<NodeId> {
        let (asked, before) = self.last;
        let heard = self.leader().filter(|&leader| asked.is_some() && before != Some(leader));
        heard.filter(|&leader| wanted.map_or(asked != Some(leader), |wanted| leader == wanted))
    }

    /// Who leads, as far as is known here, or was found.
    fn leader(&self) -> Option<NodeId> {
        let known = self.standing.get();
        let found = match &self.origin {
            SearchOrigin::Member { others: Some(others), .. } => others.cache.leader_beside(known),
            SearchOrigin::Member { others: None, .. } | SearchOrigin::Client { .. } => None,
        };
        found.or(known.leader)
    }

    /// How long an attempt may take.
    pub(crate) fn time_limit(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Waits for an attempt to ask `target`, until the deadline, until another node is known or found to lead than when the target was chosen, or,
    /// at a client, until the silence is too long.
    pub(crate) async fn attempt<T>(
        &mut self,
        target: Option<NodeId>,
        attempt: impl Future<Output = Result<T, ReplicaError>>,
    ) -> Result<T, ReplicaError> {
        let standing = self.standing.clone();
        let silent = self.until_silent(target);
        let result = tokio::select! {
            biased;
            result = attempt => result,
            () = replaced(target, standing) => return Err(ReplicaError::unknown(ReplicaCause::LeadershipMoves)),
            () = self.another_is_found(target) => return Err(ReplicaError::unknown(ReplicaCause::LeadershipMoves)),
            () = silent => {
                let late = Instant::now() >= self.until;
                let cause = if late { ReplicaCause::Timeout } else { ReplicaCause::LeadershipMoves };
                self.suspect(target);
                self.bear_more();
                return Err(ReplicaError::unknown(cause));
            }
        };
        if let (SearchOrigin::Client { cache, .. }, Some(node)) = (&self.origin, target) {
            match &result {
                Ok(_) => {
                    cache.note_answer(node);
                    cache.learn(node);
                }
                Err(ReplicaError { cause: ReplicaCause::Busy, .. }) => cache.note_answer(node),
                Err(_) => {}
            }
        }
        result
    }

    /// Completes at the deadline. At a client, it also completes when the target has answered none of the handle's requests for too long.
    fn until_silent(&self, target: Option<NodeId>) -> impl Future<Output = ()> + use<> {
        let until = self.until;
        let client = match &self.origin {
            SearchOrigin::Member { .. } => None,
            SearchOrigin::Client { cache, silence, .. } => Some((Arc::clone(cache), *silence)),
        };
        async move {
            let Some(((cache, silence), node)) = client.zip(target) else { return sleep_until(until).await };
            let _late = timeout_at(until, cache.until_silent(node, silence)).await;
        }
    }

    /// Waits until another attempt is worth while; says whether there is time for one, and any sense in it.
    pub(crate) async fn goes_on(&mut self, target: Option<NodeId>, failure: &ReplicaError) -> bool {
        self.disbelieve(target, failure);
        let has_left = self.leave_stopped();
        // Whoever has stopped is replaced by its neighbours, unless the service has ended on this node.
        let elsewhere = failure.cause == ReplicaCause::Stopped && (target.is_some() || has_left);
        if !failure.is_passing() && !elsewhere {
            return false;
        }
        if elsewhere || matches!(failure.cause, ReplicaCause::Link(_)) {
            self.suspect(target);
        }
        if let ReplicaCause::NotLeader { leader: Some(leader) } = failure.cause
            && self.is_worth_a_hop(target, leader)
        {
            (self.hint, self.hops) = (Some(leader), self.hops + 1);
            return Instant::now() < self.until;
        }
        (self.hint, self.hops) = (None, 0);
        let wake = (Instant::now() + self.pauses.take()).min(self.until);
        let busy = self.asked(target).filter(|_| failure.cause == ReplicaCause::Busy);
        tokio::select! {
            biased;
            () = self.another_leads(busy) => {}
            () = sleep_until(wake) => {}
        }
        self.inquire().await;
        Instant::now() < self.until
    }

    /// Completes when a leader is heard of whom it makes sense to ask at once: neither one that is left alone, nor the one that has too much
    /// to do. Otherwise all who wait would come back together, as often as one of them doubts the leader.
    async fn another_leads(&mut self, busy: Option<NodeId>) {
        loop {
            self.standing.changed().await;
            let leader = self.standing.get().leader;
            if leader.is_some_and(|leader| Some(leader) != busy && !self.is_suspect(leader)) {
                return;
            }
        }
    }

    /// Goes on as a client of the other members, if there are any, once this node's replica has stopped: it knows nothing of them any more. Says
    /// whether that is so since now.
    fn leave_stopped(&mut self) -> bool {
        match &self.origin {
            SearchOrigin::Member { others: Some(others), .. } if self.standing.get().has_stopped => {
                *self = Self::at_client(Arc::clone(&others.cache), self.until, self.seed);
                true
            }
            SearchOrigin::Member { .. } | SearchOrigin::Client { .. } => false,
        }
    }

    /// Completes when another node than the one asked answers as the leader: others are asked for one as long as that one is silent. A link takes
    /// seconds to notice that nobody is there, and a replica whose disk does not keep up hears late of an election.
    async fn another_is_found(&mut self, target: Option<NodeId>) {
        let (began, mut silence) = (Instant::now(), INQUIRY_DELAY.min(self.time_limit() / 2));
        let SearchOrigin::Member { me, others: Some(others) } = &mut self.origin else {
            return pending().await;
        };
        let asked = target.unwrap_or(*me);
        loop {
            sleep(silence).await;
            let known = self.standing.get();
            if target.is_none() && known.leader != Some(*me) {
                // This node's replica is about to say what became of the request, or knows whom to ask.
                return pending().await;
            }
            let is_found =
                |cache: &LeaderCache| cache.leader_beside(known).is_some_and(|leader| leader != asked);
            if !is_found(&others.cache) {
                others.find(&[*me, asked], known, Instant::now() + INQUIRY_DELAY).await;
            }
            if is_found(&others.cache) {
                return;
            }
            // Ever more rarely: a leader that has too much to do is silent to many.
            silence = began.elapsed();
        }
    }

    /// Asks others for the leader when the one that this node's replica knows does not answer, or when it has not known one for a while.
    async fn inquire(&mut self) {
        let known = self.standing.get();
        let SearchOrigin::Member { me, others: Some(others) } = &mut self.origin else { return };
        others.lost = match known.leader {
            Some(leader) if others.unreached != Some(leader) => 0,
            Some(_) => LEADERLESS_TRIES,
            None => others.lost + 1,
        };
        if others.cache.leader_beside(known).is_some() {
            return;
        }
        if others.lost == 0 {
            others.cache.forget();
        } else if others.lost >= LEADERLESS_TRIES {
            let (asked, silent) = ([*me], (Instant::now() + INQUIRY_DELAY).min(self.until));
            tokio::select! {
                biased;
                () = others.find(&asked, known, silent) => {}
                () = self.standing.changed() => {}
            }
        }
    }

    /// Whether the node that `target` takes for the leader is to be asked at once.
    fn is_worth_a_hop(&self, target: Option<NodeId>, leader: NodeId) -> bool {
        Some(leader) != self.asked(target) && !self.is_suspect(leader) && self.hops < HOPS_MAX
    }

    /// The node that was asked.
    fn asked(&self, target: Option<NodeId>) -> Option<NodeId> {
        match &self.origin {
            SearchOrigin::Member { me, .. } => Some(target.unwrap_or(*me)),
            SearchOrigin::Client { .. } => target,
        }
    }

    /// Leaves a node alone for a while that a client could not reach.
    fn suspect(&mut self, target: Option<NodeId>) {
        if let (SearchOrigin::Client { cache, suspects, .. }, Some(node)) = (&mut self.origin, target) {
            suspects.insert(node, Instant::now() + INQUIRY_DELAY);
            cache.doubt(node);
        }
    }

    /// Takes a node for the leader no longer that answered as one before, or that others had taken for it, and which does not answer as one.
    fn disbelieve(&mut self, target: Option<NodeId>, failure: &ReplicaError) {
        let Some(node) = target else { return };
        let is_away = matches!(failure.cause, ReplicaCause::Link(_) | ReplicaCause::Stopped);
        let leads_not = matches!(failure.cause, ReplicaCause::NotLeader { .. });
        match &mut self.origin {
            SearchOrigin::Member { others: Some(others), .. } => {
                if is_away {
                    others.unreached = Some(node);
                }
                if is_away || leads_not {
                    others.cache.doubt(node);
                }
            }
            // It may have left the group, and know of no other leader.
            SearchOrigin::Client { cache, .. } if leads_not => cache.doubt(node),
            SearchOrigin::Member { others: None, .. } | SearchOrigin::Client { .. } => {}
        }
    }

    /// Waits longer for the next silent node: this one may have been busy, and asking again makes it no less so.
    fn bear_more(&mut self) {
        if let SearchOrigin::Client { silence, .. } = &mut self.origin {
            *silence = (*silence * 2).min(INQUIRY_DELAY * 4);
        }
    }

    fn is_suspect(&self, node: NodeId) -> bool {
        match &self.origin {
            SearchOrigin::Member { .. } => false,
            SearchOrigin::Client { suspects, .. } => {
                suspects.get(&node).is_some_and(|until| Instant::now() < *until)
            }
        }
    }
}

/// Completes when another node than the one asked is known to lead. An attempt at this node hears of that by itself.
async fn replaced(target: Option<NodeId>, mut standing: WatchedReceiver<LeaderStatus>) {
    let Some(target) = target else { return pending().await };
    loop {
        standing.changed().await;
        if standing.see().leader.is_some_and(|leader| leader != target) {
            return;
        }
    }
}
