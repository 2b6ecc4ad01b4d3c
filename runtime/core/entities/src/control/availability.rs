//! Watches whether the shards of a host have leaders and have caught up, and notes in the placement which shards have had one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_cluster::node::{Problem, ProblemKind, Service, Serving};
use synod_cluster::replicated::{CatchUp, QUORUM_GRACE};
use synod_protocols::LogIndex;
use synod_protocols::raft::{Role, Status};
use synod_protocols::shard::Placement;
use synod_protocols::small_code::CollectMap;
use tokio::time::{Instant, sleep};

use crate::control::local_replicas::LocalReplicas;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a shard may be without a leader once the host has been ready. Elections and handovers take less.
const GRACE: Duration = Duration::from_secs(5);
/// Maximum number of shards that a message lists.
const LISTED_MAX: usize = 8;
const NOT_STARTED: &str = "the shards have not started yet";

/// The shards of one pool on this host.
pub(crate) struct Availability {
    catch_up: Arc<CatchUp>,
    state: Mutex<State>,
}

struct State {
    /// Names the shards without a leader.
    problem: Option<Problem>,
    /// Whether one of them holds up readiness. One that is new or has data does so only for a while.
    is_blocked: bool,
    /// The groups that the placement had here at the start, once they run. Shards that move here later do not count.
    initial: Option<Arc<BTreeSet<String>>>,
}

impl Service for Availability {
    /// Some shards without a host must not close all nodes to callers. `HostProbe` judges that.
    fn serving(&self) -> BoxFuture<'_, Result<Serving, Problem>> {
        Box::pin(ready(Ok(Serving::Neutral)))
    }

    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        let state = self.state.lock();
        let (problem, initial) = (state.problem.clone().filter(|_| state.is_blocked), state.initial.clone());
        Box::pin(async move {
            problem.map_or(Ok(()), Err)?;
            let initial = initial
                .ok_or_else(|| Problem::new("shards", NOT_STARTED).of_kind(ProblemKind::CopyBehind))?;
            self.catch_up.readiness(&|group| initial.contains(group)).await
        })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let state = self.state.lock();
        Box::pin(ready(Vec::from_iter(state.problem.clone().filter(|_| !state.is_blocked))))
    }
}

/// Reports the shards of `replicas` to their node from now on. The future runs until it is dropped.
pub(crate) fn monitor(replicas: Arc<LocalReplicas>) -> impl Future<Output = ()> {
    let pool = replicas.host.placements.pool.clone();
    let problem = Some(Problem::new("shards", pool.label(NOT_STARTED)));
    let state = Mutex::new(State { problem, is_blocked: true, initial: None });
    let availability = Arc::new(Availability { catch_up: replicas.node.replicas().catch_up.clone(), state });
    replicas.node.add_service(availability.clone());
    async move {
        let (mut since, mut grace) = (BTreeMap::<u32, Instant>::new(), Duration::ZERO);
        loop {
            let ((index, placement), now) = (replicas.host.placements.known(), Instant::now());
            if index != LogIndex::ZERO || replicas.host.placements.cluster.is_none() {
                let missing = without_leader(&replicas, &placement);
                since = missing
                    .iter()
                    .map(|shard| (*shard, since.get(shard).copied().unwrap_or(now)))
                    .collect_map();
                let late: Vec<u32> =
                    missing.into_iter().filter(|shard| now >= since[shard] + grace).collect();
                if late.is_empty() {
                    grace = GRACE;
                }
                replicas.host.metrics.hostless_shards.set(late.len() as i64);
                let cause = || likely_cause(&replicas, &placement, &late);
                let problem =
                    (!late.is_empty()).then(|| Problem::new("shards", pool.label(&explain(&late, cause()))));
                let begun = late.iter().copied().filter(|shard| !is_new(&replicas, &placement, *shard));
                let begun: Vec<u32> = begun.collect();
                let is_blocked = late.iter().any(|shard| now < since[shard] + QUORUM_GRACE)
                    || !have_entries(&replicas, &begun).await;
                let initial = availability
                    .state
                    .lock()
                    .initial
                    .clone()
                    .or_else(|| running_groups(&replicas, &placement));
                *availability.state.lock() = State { problem, is_blocked, initial };
                mark_founded(&replicas, &placement).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// The shards that this node is to keep, and that do not run here or know no leader. One that is moving here or away does not count.
fn without_leader(replicas: &LocalReplicas, placement: &Placement) -> Vec<u32> {
    let (own, journals) = (replicas.node.id(), replicas.journals().into_iter().collect_map());
    let has_leader =
        |shard| journals.get(&shard).is_some_and(|it| it.replica().shared.standing().get().leader.is_some());
    let kept = (0..).zip(&placement.shards).filter(|(_, place)| {
        place
            .on(own)
            .is_some_and(|replica| place.moving.is_none() || !replica.leaves && replica.since < place.epoch)
    });
    kept.map(|(shard, _)| shard).filter(|shard| !has_leader(*shard)).collect()
}

/// The groups of all shards that the placement has on this node. `None` if one does not run.
fn running_groups(replicas: &LocalReplicas, placement: &Placement) -> Option<Arc<BTreeSet<String>>> {
    let running: BTreeSet<u32> = replicas.journals().into_iter().map(|(shard, _)| shard).collect();
    let placed = (0..).zip(&placement.shards).filter(|(_, place)| place.on(replicas.node.id()).is_some());
    let groups =
        placed.map(|(shard, _)| running.contains(&shard).then(|| replicas.host.placements.pool.group(shard)));
    groups.collect::<Option<_>>().map(Arc::new)
}

/// Whether the shard has no data that this node could lack. A rollout may have yet to give the other founders its pool.
fn is_new(replicas: &LocalReplicas, placement: &Placement, shard: u32) -> bool {
    replicas.host.placements.is_unfounded(&placement.shards[shard as usize])
        && replicas.pending.get().is_none()
        && !replicas.node.is_disk_new()
}

async fn have_entries(replicas: &LocalReplicas, shards: &[u32]) -> bool {
    let journals = if shards.is_empty() { Vec::new() } else { replicas.journals() };
    for shard in shards {
        let Some((_, journal)) = journals.iter().find(|(running, _)| running == shard) else { return false };
        if !journal.status().await.is_ok_and(|status| status.last_index != LogIndex::ZERO) {
            return false;
        }
    }
    true
}

fn likely_cause(replicas: &LocalReplicas, placement: &Placement, shards: &[u32]) -> &'static str {
    let has_never_begun = |shard: &u32| !placement.shards[*shard as usize].has_moved;
    if replicas.pending.get().is_some() && shards.iter().any(has_never_begun) {
        "they are starting, or most of their nodes are down or were not restored. If this lasts while all run, `synod recover --shards` lets them go on from a restored node"
    } else if replicas.host.placements.cluster.as_ref().is_some_and(|it| it.local.has_broken_link()) {
        "this node has a broken link, and may not reach their hosts. `synod status` names it"
    } else {
        "they are starting, or most of their nodes are down or lost their disks"
    }
}

fn explain(shards: &[u32], cause: &str) -> String {
    let listed: Vec<String> = shards.iter().take(LISTED_MAX).map(ToString::to_string).collect();
    let more = if shards.len() > LISTED_MAX { ", …" } else { "" };
    format!("{} of this node's shards have no host ({}{more}): {cause}", shards.len(), listed.join(", "))
}

/// Keeps empty replicas from founding the shards that this node leads once more.
async fn mark_founded(replicas: &LocalReplicas, placement: &Placement) {
    let mut founded = Vec::new();
    for (shard, journal) in replicas.journals() {
        if replicas.host.placements.cluster.is_some()
            && !placement.shards[shard as usize].has_moved
            && journal.replica().shared.standing().get().role == Role::Leader
            && journal.status().await.is_ok_and(|status| names_disks(&status))
        {
            founded.push(shard as usize);
        }
    }
    if founded.is_empty() {
        return;
    }
    let mark = |placement: &mut Placement| {
        founded.iter().for_each(|shard| placement.shards[*shard].has_moved = true);
        Ok(())
    };
    if let Err(error) = replicas.host.placements.try_amend(mark).await {
        tracing::debug!(node = %replicas.node.name(), %error, "the shards are not marked as founded yet");
    }
}

/// Whether a committed configuration names the disks of most voters. From the mark on, only those vote without being added again.
fn names_disks(status: &Status) -> bool {
    let members = status.membership.members();
    let named = members.values().filter(|member| member.votes() && member.store.is_some()).count();
    status.membership_index <= status.commit && named > status.voters.len() / 2
}
