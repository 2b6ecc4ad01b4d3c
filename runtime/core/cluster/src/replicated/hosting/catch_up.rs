//! Follows each replica from its start until it has its leader's log and its vote counts, for the node's readiness.
//!
//! A replica cannot decide that alone: an empty one does not know whether it is a member. Later lag is not tracked here.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_protocols::raft::Status;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use synod_wire::error::Cause;
use tokio::time::{Instant, sleep, timeout};

use crate::node::{Node, Problem, ProblemKind};
use crate::replicated::hosting::progress_server::{LogProgress, PeerReplica, SERVICES_MAX, progress_on};
use crate::replicated::hosting::server::OpenReplicas;

/// How long a replica with data waits for a quorum. The rollout that it holds up may be what repairs its group.
pub const QUORUM_GRACE: Duration = Duration::from_secs(20);
/// The shortest and the longest pause between two checks.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(2));
/// How long a probe waits for a new check.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

const BEHIND: &str = "has not caught up with its leader, or has no vote yet. If it lost its disk, `synod status` shows what to do";
const LEADERLESS: &str = "waits for a leader";
const EMPTY: &str =
    "lacks its data and has no leader. Another node may have the last copy: do not replace more disks";

/// The replicas of a node that have not caught up since their start.
pub struct CatchUp {
    system: ActorSystem,
    services: Arc<OpenReplicas>,
    state: Mutex<State>,
    checking: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    lagging: BTreeMap<Arc<str>, Lag>,
    has_task: bool,
}

#[derive(Clone, Copy)]
struct Lag {
    started: Instant,
    /// The leader's log at its first answer in its term. A busy replica never reaches the latest end.
    target: Option<LogProgress>,
    /// Why the node is not ready. `None` if the replica does not hold it up.
    reason: Option<&'static str>,
}

/// One replica, and the answers of other members about its group.
struct GroupSurvey {
    service: Arc<str>,
    lag: Lag,
    own: Status,
    copies: Vec<LogProgress>,
    has_silent_peer: bool,
    /// Whether a member has no replica at all, as one that is starting.
    has_peer_without_replicas: bool,
}

impl CatchUp {
    pub fn new(system: ActorSystem, services: Arc<OpenReplicas>) -> Self {
        Self { system, services, state: Mutex::default(), checking: tokio::sync::Mutex::default() }
    }

    /// Whether the replica has caught up and counted since its start, or was no member then.
    pub(crate) fn is_done(&self, service: &str) -> bool {
        !self.state.lock().lagging.contains_key(service)
    }

    /// Fails if the node has to wait for one of the selected services.
    pub async fn readiness(&self, selects: &(dyn Fn(&str) -> bool + Sync)) -> Result<(), Problem> {
        if self.state.lock().lagging.keys().any(|service| selects(service)) {
            let _late = timeout(PROBE_TIMEOUT, self.check()).await;
        }
        let state = self.state.lock();
        let selected = state.lagging.iter().filter(|(service, _)| selects(service));
        let mut waiting = selected.filter_map(|(service, lag)| Some((service, lag.reason?)));
        let Some((service, reason)) = waiting.next() else { return Ok(()) };
        let text = match waiting.count() {
            0 => format!("this node's replica of {service} {reason}"),
            more => format!("{} replicas are not ready. That of {service} {reason}", more + 1),
        };
        Err(Problem::new("replicas", text).of_kind(ProblemKind::CopyBehind))
    }

    pub(super) fn add(self: &Arc<Self>, service: Arc<str>) {
        let mut state = self.state.lock();
        state
            .lagging
            .insert(service, Lag { started: Instant::now(), target: None, reason: Some(LEADERLESS) });
        if !std::mem::replace(&mut state.has_task, true) {
            self.system.core.run(0, self.clone().follow());
        }
    }

    pub(super) fn remove(&self, service: &str) {
        self.state.lock().lagging.remove(service);
    }

    async fn follow(self: Arc<Self>) {
        while let Some(pause) = self.next_pause() {
            sleep(pause).await;
            self.check().await;
        }
    }

    /// `None` ends the task.
    fn next_pause(&self) -> Option<Duration> {
        let is_running = Node::around(&self.system).is_some();
        let mut state = self.state.lock();
        let youngest = state.lagging.values().map(|lag| lag.started).max().filter(|_| is_running);
        state.has_task = youngest.is_some();
        Some((youngest?.elapsed() / 4).clamp(POLL_INTERVALS.0, POLL_INTERVALS.1))
    }

    async fn check(&self) {
        let _checking = self.checking.lock().await;
        let is_disk_new = Node::around(&self.system).is_none_or(|node| node.is_disk_new());
        let lagging: Vec<_> =
            self.state.lock().lagging.iter().map(|(name, lag)| (name.clone(), *lag)).collect();
        for batch in lagging.chunks(SERVICES_MAX) {
            let surveys = join_all(batch.iter().map(|(service, lag)| self.begin(service, *lag))).await;
            let mut surveys: Vec<GroupSurvey> = surveys.into_iter().flatten().collect();
            for peers in self.peers() {
                self.ask(&peers, &mut surveys).await;
            }
            let lagging = &mut self.state.lock().lagging;
            // A replica may have been erased and started again meanwhile.
            surveys.retain(|it| lagging.get(&it.service).is_some_and(|lag| lag.started == it.lag.started));
            for survey in surveys {
                match survey.remaining_lag(is_disk_new) {
                    Some(lag) => lagging.insert(survey.service, lag),
                    None => lagging.remove(&survey.service),
                };
            }
        }
    }

    async fn begin(&self, service: &Arc<str>, lag: Lag) -> Option<GroupSurvey> {
        let own = self.status(service).await?;
        let copies = Vec::from_iter(Some(LogProgress::of(&own, own.id)).filter(|it| it.is_leader));
        let service = service.clone();
        Some(GroupSurvey {
            service,
            lag,
            own,
            copies,
            has_silent_peer: false,
            has_peer_without_replicas: false,
        })
    }

    async fn status(&self, service: &str) -> Option<Status> {
        let replica = self.services.0.lock().get(service)?.replica.clone();
        replica.status().await.ok()
    }

    /// The voters of the first map, which lead most groups, and then the other members.
    fn peers(&self) -> [Vec<PeerName>; 2] {
        let core = &self.system.core;
        let (mut members, voters) = core.greetings.with(|it| (it.members.clone(), it.core.clone()));
        let has_view = !members.is_empty();
        let known = core.links.peers().into_iter().filter(|(_, is_linked)| *is_linked || !has_view);
        members.extend(known.map(|(name, _)| name));
        members.remove(self.system.name());
        let votes = |name: &PeerName| voters.as_ref().is_some_and(|voters| voters.contains(&node_id(name)));
        members.into_iter().partition::<Vec<_>, _>(votes).into()
    }

    /// Asks about the groups whose leader has not answered. A replica that knows its leader asks only that one.
    async fn ask(&self, peers: &[PeerName], surveys: &mut [GroupSurvey]) {
        let mut requests = Vec::new();
        for peer in peers {
            let concerns = |it: &GroupSurvey| {
                it.leader().is_none() && it.own.leader.is_none_or(|it| it == node_id(peer))
            };
            let places: Vec<usize> = (0..surveys.len()).filter(|place| concerns(&surveys[*place])).collect();
            let services: Vec<String> =
                places.iter().map(|place| surveys[*place].service.to_string()).collect();
            if !places.is_empty() {
                requests.push(async move { (places, progress_on(&self.system, peer, services).await) });
            }
        }
        for (places, answer) in join_all(requests).await {
            for (number, place) in places.into_iter().enumerate() {
                let survey = &mut surveys[place];
                match answer.as_ref().map(|answer| answer.replicas.get(number)) {
                    Ok(Some(PeerReplica::Empty)) => {}
                    Ok(Some(PeerReplica::Running(copy))) => survey.copies.push(*copy),
                    Err(Cause::NoSuchActor) => survey.has_peer_without_replicas = true,
                    Ok(Some(PeerReplica::Unknown) | None) | Err(_) => survey.has_silent_peer = true,
                }
            }
        }
    }
}

impl GroupSurvey {
    fn leader(&self) -> Option<LogProgress> {
        self.copies
            .iter()
            .filter(|copy| copy.is_leader)
            .max_by_key(|copy| (copy.lists_sender, copy.term))
            .copied()
    }

    /// `None` once the replica has caught up and counts, or is no member.
    fn remaining_lag(&self, is_disk_new: bool) -> Option<Lag> {
        let Self { own, lag, .. } = self;
        if let Some(leader) = self.leader() {
            let target = lag.target.filter(|target| target.term == leader.term).unwrap_or(leader);
            let is_current =
                has_reached(own, target.last_index) && counts(own) && own.membership_index <= own.commit;
            let lag = Lag { target: Some(target), reason: Some(BEHIND), ..*lag };
            return (leader.lists_sender && !is_current).then_some(lag);
        }
        let waits = (lag.started.elapsed() < QUORUM_GRACE).then_some(LEADERLESS);
        let reason = if own.leader.is_some() {
            Some(BEHIND)
        } else if own.last_index.0 > 0 && counts(own) {
            waits
        } else if self.copies.iter().any(|copy| copy.lists_sender) {
            Some(EMPTY)
        } else if self.copies.is_empty() && (self.has_silent_peer || self.has_peer_without_replicas) {
            if is_disk_new && self.has_silent_peer { Some(EMPTY) } else { waits }
        } else {
            None
        };
        Some(Lag { reason, ..*lag })
    }
}

fn has_reached(own: &Status, index: u64) -> bool {
    let applies = own.membership.member(own.id).is_none_or(|member| member.duty.holds_data());
    own.durable_index.max(own.snapshot_index).0 >= index && (!applies || own.applied.0 >= index)
}

/// Whether the configuration has this replica on this disk, with the vote that it is to have.
fn counts(own: &Status) -> bool {
    let Some(member) = own.membership.member(own.id) else { return false };
    let is_to_vote = own.membership.goal().and_then(|goal| goal.get(&own.id)).is_some_and(|it| it.votes());
    let voted_before = own.membership.outgoing().is_none_or(|voters| voters.contains_key(&own.id));
    !own.flaws.contains_key(&own.id) && if member.votes() { voted_before } else { !is_to_vote }
}
