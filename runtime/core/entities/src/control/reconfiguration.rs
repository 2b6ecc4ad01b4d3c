//! Applies the placement to the shards that this node leads: changes the voters, reports that, and hands over to the preferred host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_actors::boxed_join::join_all;
use synod_cluster::replicated::{Audience, Change, LeaderRequest, Proof, Replicated};
use synod_protocols::NodeId;
use synod_protocols::raft::{Flaw, Role, Status};
use synod_protocols::shard::{Placement, ShardPlace};
use tokio::time::{Instant, sleep, timeout};

use crate::control::gauges::ShardGauges;
use crate::control::local_replicas::LocalReplicas;
use crate::control::replica_health::is_impaired;
use crate::persistence::journal::Journal;
use crate::routing::locator::status_on;

/// How often leaders look while there is something to do, and otherwise.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_millis(500));
/// How long a request is waited for. A change of members goes on afterwards.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a new leader stays. The time doubles with each attempt to hand over, up to the second one.
const HANDOVER_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(16));
/// After this time without an attempt, earlier ones no longer count.
const RESET_AFTER: Duration = Duration::from_secs(30);
/// Maximum number of entries that a successor has still to apply.
const BEHIND_MAX: u64 = 64;
/// How many shards a slow or drained node hands over at a time. Each takes several of its round trips.
const DEMOTED_HANDOVERS: usize = 64;
/// How long such a node waits for the successor that the placement prefers. Then any fit voter will do.
const PLACEMENT_WAIT: Duration = Duration::from_secs(3);
/// How long a handover that only restores balance waits for a moment without outside calls.
const CALLS_WAIT_MAX: Duration = Duration::from_secs(600);

/// A shard that this node leads.
struct LedShard {
    shard: u32,
    journal: Replicated<Journal>,
    status: Status,
}

/// When leadership of a shard may be handed over.
struct HandoverTiming {
    /// When this node last was no leader, or tried.
    since: Instant,
    tried: Instant,
    wait: Duration,
    /// Since when this node leads although it is slow or drained.
    demoted: Option<Instant>,
    /// Since when a handover for balance is due.
    postponed: Option<Instant>,
}

/// What a handover does about the outside calls of workflows, which the successor would repeat.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RunningCalls {
    Await,
    Interrupt,
}

/// Runs until it is dropped.
pub(crate) async fn reconfigure(replicas: &LocalReplicas, gauges: ShardGauges) {
    let (host, mut paces) = (&replicas.host, BTreeMap::<u32, HandoverTiming>::new());
    let [mut kept, mut hosted, mut moving, mut outbox, mut receipts] = gauges.shares();
    loop {
        let (placement, journals, now) = (host.placements.known().1, replicas.journals(), Instant::now());
        kept.set(journals.len() as i64);
        moving.set(placement.moves().len() as i64);
        let sum = |count: fn(&mut Journal) -> usize| {
            journals.iter().map(|(_, it)| it.inspect(count)).sum::<usize>()
        };
        outbox.set(sum(|journal| journal.outbox().bytes()) as i64);
        receipts.set(sum(|journal| journal.receipts().total()) as i64);
        let mut leading = Vec::new();
        for (shard, journal) in journals {
            let pace = paces.entry(shard).or_insert(HandoverTiming {
                since: now,
                tried: now,
                wait: HANDOVER_DELAYS.0,
                demoted: None,
                postponed: None,
            });
            let standing = journal.replica().shared.standing().get();
            if standing.role == Role::Leader {
                leading.push(async move {
                    Some(LedShard { shard, status: journal.status().await.ok()?, journal })
                });
            } else {
                pace.since = now;
                pace.demoted = None;
                pace.postponed = None;
                if standing.leader.is_none() && placement.shards[shard as usize].moving.is_some() {
                    journal.replica().wake();
                }
            }
        }
        let led: Vec<LedShard> = join_all(leading).await.into_iter().flatten().collect();
        hosted.set(led.len() as i64);
        host.hosted.store(led.len(), Ordering::Relaxed);
        let has_handed_over = hand_over(replicas, &placement, &led, &mut paces).await;
        change_voters(replicas, &placement, &led).await;
        sleep(if has_handed_over || placement.is_moving() { POLL_INTERVALS.0 } else { POLL_INTERVALS.1 })
            .await;
    }
}

/// Hands a few shards to the nodes that are to host them. Says whether there were any.
async fn hand_over(
    replicas: &LocalReplicas,
    placement: &Placement,
    led: &[LedShard],
    paces: &mut BTreeMap<u32, HandoverTiming>,
) -> bool {
    let (now, linked, mut attempts) = (Instant::now(), replicas.node.system().members(), Vec::new());
    let (unfit, chosen) = (replicas.host.placements.unfit(), hosts_beside_fences(replicas, placement));
    // A member that was down has lost its fence, and gets it again while it waits for admission.
    let admitted = replicas.host.placements.reachable().ok();
    let is_linked = |to: NodeId| {
        linked.iter().any(|name| name.as_str() == placement.name_of(to))
            && admitted.as_ref().is_none_or(|admitted| admitted.contains(&to))
    };
    let own = replicas.node.id();
    let demoted = replicas.host.placements.demoted();
    let is_demoted = demoted.contains(&own);
    let avoided = &unfit | &demoted;
    let moves_max = replicas.host.options.moves_max;
    let attempts_max = if is_demoted { moves_max.max(DEMOTED_HANDOVERS) } else { moves_max };
    for led in led {
        let (place, Some(pace)) = (&placement.shards[led.shard as usize], paces.get_mut(&led.shard)) else {
            continue;
        };
        pace.demoted = is_demoted.then(|| pace.demoted.unwrap_or(now));
        let takes_any = pace.demoted.is_some_and(|since| now >= since + PLACEMENT_WAIT);
        let can_take = |to: &NodeId| led.may_hand_to(*to) && is_linked(*to);
        let forced = chosen.get(led.shard as usize).copied().flatten();
        let mut candidates = place.voters().take(if takes_any { usize::MAX } else { 1 });
        let wanted = forced.or_else(|| candidates.find(|to| !avoided.contains(to) && can_take(to)));
        if place.voters().next() == Some(own) {
            pace.postponed = None;
        }
        let Some(to) = wanted.filter(can_take) else {
            continue;
        };
        let may_stay = forced.is_none() && !avoided.contains(&own) && place.voters().any(|it| it == own);
        let may_wait = may_stay && now < *pace.postponed.get_or_insert(now) + CALLS_WAIT_MAX;
        let calls = if may_wait { RunningCalls::Await } else { RunningCalls::Interrupt };
        if led.is_held_by(calls, replicas) {
            continue;
        }
        if now > pace.tried + RESET_AFTER {
            pace.wait = HANDOVER_DELAYS.0;
        }
        if now >= pace.since + pace.wait && attempts.len() < attempts_max {
            pace.since = now;
            pace.tried = now;
            pace.wait = HANDOVER_DELAYS.1.min(pace.wait * 2);
            attempts.push(led.hand_to(replicas, placement, to, calls));
        }
    }
    !join_all(attempts).await.is_empty()
}

/// The host of each shard while a fenced node has to lead one of them. Otherwise it is empty.
fn hosts_beside_fences(replicas: &LocalReplicas, placement: &Placement) -> Vec<Option<NodeId>> {
    let row = replicas.host.placements.cluster.as_ref().map(|cluster| cluster.local.fencing.row());
    let Some(row) = row.filter(|row| !row.links.is_empty()) else { return Vec::new() };
    let (leaders, mut fenced) = (row.fenced_leaders(&placement.shards), Vec::new());
    for &leader in leaders.iter().flatten() {
        if !fenced.contains(&leader) {
            fenced.push(leader);
        }
    }
    if fenced.is_empty() {
        return Vec::new();
    }
    let host = |(place, leader): (&ShardPlace, Option<NodeId>)| {
        let voters: Vec<_> = place.voters().collect();
        leader.filter(|_| place.moving.is_none()).or_else(|| row.leader_beside(&fenced, &voters))
    };
    placement.shards.iter().zip(leaders).map(host).collect()
}

/// Gives shards the voters that the placement names, and reports the moves that have ended.
async fn change_voters(replicas: &LocalReplicas, known: &Placement, led: &[LedShard]) {
    let is_due = |led: &&LedShard| {
        let place = &known.shards[led.shard as usize];
        place.moving.is_some() || change_for(place, &led.status).is_some()
    };
    let (due, placements): (Vec<&LedShard>, _) =
        (led.iter().filter(is_due).collect(), &replicas.host.placements);
    if due.is_empty() {
        return;
    }
    // Read after the members, so that it is not older than the last change of them.
    let Ok(placement) = placements.read().await else { return };
    let steps = due.into_iter().map(|led| led.follow(replicas, &placement));
    let ended: Vec<u32> = join_all(steps).await.into_iter().flatten().collect();
    let report = |present: &mut Placement| {
        ended.iter().for_each(|shard| present.settle(*shard, placement.shards[*shard as usize].epoch));
        Ok(())
    };
    if !ended.is_empty() && placements.amend(report).await.is_ok() {
        tracing::info!(node = %replicas.node.name(), shards = ?ended, "shards have moved");
    }
}

impl LedShard {
    /// Takes the next step towards the placement. Gives the shard if its move has ended.
    async fn follow(&self, replicas: &LocalReplicas, placement: &Placement) -> Option<u32> {
        let place = &placement.shards[self.shard as usize];
        if place.voters().all(|voter| voter != self.status.id) {
            // A leader that removes itself does not learn what became of its last writes, and their senders would wait.
            let successor = place.voters().find(|to| self.may_hand_to(*to));
            if let Some(to) = successor
                && self.hand_to(replicas, placement, to, RunningCalls::Interrupt).await
            {
                return None;
            }
        }
        if let Some(change) = change_for(place, &self.status) {
            self.request(LeaderRequest::Change(change)).await?;
        }
        // A leader that was replaced may know members that are out of date.
        self.request(LeaderRequest::ReadIndex(Proof::Round)).await?;
        let status = self.journal.status().await.ok()?;
        let has_ended = change_for(place, &status).is_none() && status.membership_index <= status.commit;
        (has_ended && place.moving.is_some()).then_some(self.shard)
    }

    fn may_hand_to(&self, to: NodeId) -> bool {
        let Status { voters, flaws, match_index, commit, .. } = &self.status;
        // A node whose disk hangs has acknowledged nothing to the leader that it handed over to.
        let keeps_up =
            match_index.get(&to).is_some_and(|index| index.0 > 0 && index.0 + BEHIND_MAX >= commit.0);
        keeps_up && voters.contains(&to) && !flaws.contains_key(&to)
    }

    fn is_held_by(&self, calls: RunningCalls, replicas: &LocalReplicas) -> bool {
        calls == RunningCalls::Await && replicas.host.workflows.has_running_calls(self.shard)
    }

    /// Hands over if the node answers and is ready. The group takes no writes during an attempt.
    async fn hand_to(
        &self,
        replicas: &LocalReplicas,
        placement: &Placement,
        to: NodeId,
        calls: RunningCalls,
    ) -> bool {
        let there = status_on(
            replicas.node.system(),
            &replicas.host.placements.pool,
            placement.name_of(to),
            self.shard,
        )
        .await;
        there.is_some_and(|there| there.applied + BEHIND_MAX >= self.status.commit.0)
            && is_impaired(replicas, placement.name_of(to), self.shard).await != Some(true)
            && !self.is_held_by(calls, replicas)
            && self.request(LeaderRequest::Transfer(Some(to))).await.is_some()
    }

    async fn request(&self, request: LeaderRequest) -> Option<()> {
        timeout(REQUEST_TIMEOUT, self.journal.replica().answer(Audience::Members, request))
            .await
            .ok()?
            .ok()
            .map(drop)
    }
}

/// What has to change for a group to be as placed. A voter that came back with an empty disk is filled again.
fn change_for(place: &ShardPlace, status: &Status) -> Option<Change> {
    let (voters, membership): (BTreeSet<NodeId>, _) = (place.voters().collect(), &status.membership);
    let has_other_disk = |node: &NodeId| status.flaws.get(node) == Some(&Flaw::OtherDisk { rejoins: false });
    let replace: BTreeSet<NodeId> = place.voters().filter(has_other_disk).collect();
    let rests = !membership.is_joint() && membership.goal().is_none();
    let is_placed = rests && status.voters == voters && membership.members().len() == voters.len();
    let since = Some(status.membership_index);
    (!is_placed || !replace.is_empty()).then(|| Change { voters, replace, since, ..Change::default() })
}
