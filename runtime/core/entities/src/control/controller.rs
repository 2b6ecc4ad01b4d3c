//! Keeps the shards of this node as the placement has them, and the placement as the views of the cluster ask.
//!
//! Every host runs it, and the first one that is up also begins moves. Each step is a compare-and-set, so two of those do no harm.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use synod_cluster::backup_parts::pending::pending_part;
use synod_cluster::members::{Cluster, MemberState, RepairProgress, View};
use synod_protocols::raft::Restoration;
use synod_protocols::shard::{Move, MoveReason, Placement, REPLICAS, ShardHost};
use synod_protocols::{LogIndex, NodeId};
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep};

use crate::control::local_replicas::{DamagedReplica, LocalReplicas};
use crate::control::replica_health::{has_whole_copy, is_impaired};
use crate::operations::admin::status_and_calls::CONCURRENT_MAX;
use crate::persistence::recovery_epoch::is_recovering;
use crate::routing::locator::status_on;
use crate::routing::placement_error::PlacementError;

/// How often the placement is read while shards move, and otherwise.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// The time between two reads for each host, at a host that no move concerns. So all of them together read about 200 times a second.
const POLL_INTERVAL_PER_HOST: Duration = Duration::from_millis(5);
/// How long the same hosts have to be reachable before shards move. Nodes that start together get their shards in one go.
const STABLE_PERIOD: Duration = Duration::from_secs(2);
/// After this time, a move holds up only other moves to the same host.
const SLOW_AFTER: Duration = Duration::from_secs(30);
/// A host that has lost its shards so often because of its disk takes none until it restarts. They would fill it again.
const EVICTIONS_MAX: usize = 2;

struct Controller<'a> {
    replicas: &'a LocalReplicas,
    cluster: &'a Cluster,
    /// The hosts that can be reached, and since when.
    up: (BTreeSet<NodeId>, Instant),
    /// The members that are fenced or cannot store.
    unfit: BTreeSet<NodeId>,
    /// The members that are slow or drained of leaders.
    demoted: BTreeSet<NodeId>,
    /// The views in which this host lost its shards because of its disk.
    evictions: Vec<u64>,
    /// The moves that are under way, and when this node first saw each.
    moves: Vec<(Move, Instant)>,
    /// A placement in which no move could begin with these hosts and so many slow moves. Finding that out takes the whole ring.
    settled: Option<(Placement, usize)>,
}

/// Runs until it is dropped.
pub(crate) async fn control(replicas: &LocalReplicas, cluster: &Cluster) {
    let (node, mut busy) = (replicas.node.name(), Instant::now());
    // Before the placement is read: a part stops being pending only after all its shards are marked as founded.
    let placements = &replicas.host.placements;
    let Ok(pending) = pending_part(cluster.map(), &placements.pool.backup_part()).await else { return };
    if let Some(pending) = pending {
        placements.expect_shards(pending.sections);
        if pending.sections != placements.shards() {
            let error =
                PlacementError::OtherShards { found: pending.sections as usize, told: placements.shards() };
            return tracing::error!(%node, %error, "this node takes no shards");
        }
        replicas.pending.get_or_init(|| pending);
    }
    let mut controller = Controller {
        replicas,
        cluster,
        up: (BTreeSet::new(), busy),
        unfit: BTreeSet::new(),
        demoted: BTreeSet::new(),
        evictions: Vec::new(),
        moves: Vec::new(),
        settled: None,
    };
    loop {
        match controller.look().await {
            Ok(true) => busy = Instant::now(),
            Ok(false) => {}
            Err(PlacementError::Map(error)) => tracing::debug!(%node, %error, "the placement was not read"),
            Err(error) => return tracing::error!(%node, %error, "this node takes no shards"),
        }
        sleep(if busy.elapsed() < POLL_INTERVALS.1 { controller.busy_interval() } else { POLL_INTERVALS.1 })
            .await;
    }
}

impl Controller<'_> {
    /// Says whether shards move.
    async fn look(&mut self) -> Result<bool, PlacementError> {
        let replicas = self.replicas;
        let placement = self.amend().await?;
        // Opening or erasing a replica can wait for a long merge, which must not hold up the moves of other shards.
        let deciding = async {
            loop {
                sleep(POLL_INTERVALS.1).await;
                // The next look reports an error that lasts.
                let _ = self.amend().await;
            }
        };
        tokio::select! {
            biased;
            adjusted = Self::adjust_replicas(replicas, &placement) => adjusted?,
            () = deciding => {}
        }
        Ok(placement.is_moving())
    }

    async fn amend(&mut self) -> Result<Arc<Placement>, PlacementError> {
        let Self { replicas, cluster, .. } = *self;
        replicas.host.placements.amend(|placement| self.decide(placement, &cluster.view())).await
    }

    /// Opens and erases this node's replicas, as the placement asks.
    async fn adjust_replicas(replicas: &LocalReplicas, placement: &Placement) -> Result<(), PlacementError> {
        let (placements, node, own) = (&replicas.host.placements, replicas.node.name(), replicas.node.id());
        if let Err(error) = replicas.open_missing(placement).await {
            tracing::error!(%node, %error, "a shard does not run on this node");
        }
        for damaged in replicas.damaged().iter().filter(|it| it.needs_other_replica) {
            leave_damaged(replicas, placement, damaged).await?;
        }
        let mut erased = Vec::new();
        let leftovers = placement.hosts.get(&own).map(|host| host.leftovers.clone()).unwrap_or_default();
        let checks = stream::iter(leftovers).map(|shard| spare(replicas, placement, shard));
        for shard in checks.buffered(CONCURRENT_MAX).collect::<Vec<_>>().await.into_iter().flatten() {
            match replicas.erase(shard).await {
                Ok(()) => erased.push(shard),
                Err(error) => {
                    tracing::warn!(%node, shard, %error, "a shard that has moved away is not erased yet")
                }
            }
        }
        if !erased.is_empty() {
            let report = |placement: &mut Placement| {
                erased.iter().for_each(|shard| placement.erased(own, *shard));
                Ok(())
            };
            placements.amend(report).await?;
        }
        Ok(())
    }

    /// How often to read the placement while shards move.
    fn busy_interval(&self) -> Duration {
        let (own, placement) = (self.replicas.node.id(), self.replicas.host.placements.known().1);
        let takes_part = self.first_host(&placement) == Some(own)
            || placement.shards.iter().any(|place| place.moving.is_some() && place.on(own).is_some());
        let hosts = if takes_part { 0 } else { placement.hosts.len() as u32 };
        (POLL_INTERVAL_PER_HOST * hosts).clamp(POLL_INTERVALS.0, POLL_INTERVALS.1)
    }

    /// The host that begins moves.
    fn first_host(&self, placement: &Placement) -> Option<NodeId> {
        let wanted =
            self.up.0.iter().filter(|node| placement.hosts.get(node).is_some_and(ShardHost::is_wanted));
        wanted.min_by_key(|node| (self.unfit.contains(node), self.demoted.contains(node))).copied()
    }

    fn decide(&mut self, placement: &mut Placement, view: &View) -> Result<(), PlacementError> {
        let LocalReplicas { node, host, .. } = self.replicas;
        self.cluster.local.fencing.needed_peers.lock().extend(placement.hosts.keys().copied());
        let unfit = host.placements.unfit();
        let demoted = host.placements.demoted();
        if unfit != self.unfit || demoted != self.demoted {
            self.unfit = unfit;
            self.demoted = demoted;
            self.settled = None;
        }
        if self.cluster.local.fencing.row().bad_disks.contains(&node.id())
            && let Some(left) = placement.hosts.get(&node.id()).and_then(|own| own.left)
            && !self.evictions.contains(&left)
        {
            self.evictions.push(left);
        }
        let is_fit = !self.unfit.contains(&node.id()) && self.evictions.len() < EVICTIONS_MAX;
        let may_return = self.cluster.local.repair.may_host_again();
        let may_enrol = match placement.hosts.get(&node.id()) {
            Some(own) => own.left.is_none() || is_fit && may_return == Some(true),
            // The placement forgets a replaced host once that has erased its replicas.
            None => is_fit && may_return != Some(false),
        };
        for (name, member) in &view.members {
            match member.state {
                MemberState::Up if name == node.name() && may_enrol => {
                    let (zone, weight) = (member.zone.clone(), host.options.weight);
                    placement.enrol(
                        view.number,
                        node.id(),
                        ShardHost { zone, weight, ..ShardHost::new(name.as_str()) },
                    );
                }
                MemberState::Leaving | MemberState::Removed => placement.dismiss(view.number, node_id(name)),
                MemberState::Up | MemberState::Joining | MemberState::Down => {}
            }
        }
        // A fenced host runs, so moves do not wait for it.
        let mut up = &host.placements.reachable()? | &self.unfit;
        up.retain(|node| placement.hosts.contains_key(node));
        self.replace_lost(placement, view, &up);
        let slow = self.slow_moves(placement);
        if up != self.up.0 {
            (self.up, self.settled) = ((up, Instant::now()), None);
        } else if self.first_host(placement) == Some(node.id())
            && self.up.1.elapsed() >= STABLE_PERIOD
            && self
                .settled
                .as_ref()
                .is_none_or(|(settled, count)| settled != placement || *count != slow.len())
        {
            let before = placement.clone();
            placement.advance(&up, host.options.moves_max, &self.unfit, &slow);
            placement.demote(&self.demoted, &self.unfit);
            self.settled = (*placement == before).then_some((before, slow.len()));
        }
        Ok(())
    }

    fn slow_moves(&mut self, placement: &Placement) -> Vec<Move> {
        let since =
            |next| self.moves.iter().copied().find(|(it, _)| *it == next).unwrap_or((next, Instant::now()));
        self.moves = placement.moves().into_iter().map(since).collect();
        self.moves.iter().filter(|(_, since)| since.elapsed() >= SLOW_AFTER).map(|(it, _)| *it).collect()
    }

    /// Lets shards move away from the hosts that self-repair names, and reports what is left.
    fn replace_lost(&self, placement: &mut Placement, view: &View, up: &BTreeSet<NodeId>) {
        let (repair, pool) = (&self.cluster.local.repair, &self.replicas.host.placements.pool);
        let down = view.members.iter().filter(|(_, member)| member.state == MemberState::Down);
        let mut lost =
            &repair.lost_hosts() & &down.map(|(name, _)| node_id(name)).chain(self.unfit.clone()).collect();
        let has_spare = placement.replace_hosts(view.number, &lost, &(up - &self.unfit));
        let kept = |node: &NodeId| placement.shards.iter().filter(|place| place.on(*node).is_some()).count();
        lost.retain(|node| kept(node) > 0);
        let (pending, mut shortages) = (lost.iter().map(kept).sum::<usize>(), Vec::new());
        if !has_spare && pending > 0 {
            let nodes = lost.iter().map(|node| placement.name_of(*node)).collect::<Vec<_>>().join(", ");
            let text =
                format!("no spare host can take the shards of {nodes}: start or mend {nodes}, or add a host");
            shortages.push(pool.label(&text));
        }
        if self.evictions.len() >= EVICTIONS_MAX {
            shortages.push(pool.label(
                "this node takes no shards, because its disk failed twice: enlarge it, and restart the node",
            ));
        }
        shortages.extend(missing_host(placement, view).map(|text| pool.label(&text)));
        shortages.extend(drained_host(placement).map(|text| pool.label(&text)));
        let progress = RepairProgress { pending, short_shards: short_shards(placement), shortages };
        let before = repair.report_pool(pool.placement_key(), progress);
        if before != pending && self.first_host(placement) == Some(self.replicas.node.id()) {
            let text = pool.label("self-repair: replicas left to move");
            tracing::info!(node = %self.replicas.node.name(), pending, "{text}");
        }
    }
}

/// Counts the shards that lack a replica for which there is a host.
fn short_shards(placement: &Placement) -> usize {
    let wanted = placement.hosts.values().filter(|host| host.is_wanted()).count().min(REPLICAS);
    let places = placement.shards.iter();
    places.filter(|it| it.replicas.len() < wanted || it.moving == Some(MoveReason::Repair)).count()
}

/// The problem of a pool that has too few hosts since a dead one was removed. A drained host erases its replicas, and is forgotten.
fn missing_host(placement: &Placement, view: &View) -> Option<String> {
    let hosts = placement.hosts.values().filter(|host| host.is_wanted()).count();
    let is_missed = |host: &&ShardHost| {
        let is_removed = match view.members.iter().find(|(name, _)| name.as_str() == host.name) {
            Some((_, member)) => member.state == MemberState::Removed,
            // The view forgets a removed member after a day, and all members at a recovery.
            None => host.left.is_some_and(|left| {
                view.number > left && !Restoration::parts(LogIndex(left), LogIndex(view.number))
            }),
        };
        is_removed && host.left.is_some() && !host.is_drained
    };
    let name = &placement.hosts.values().filter(|_| hosts < REPLICAS).find(is_missed)?.name;
    Some(format!(
        "shards have {hosts} of {REPLICAS} replicas since {name} was removed: add a host, or accept that with `synod shards drain {name}`"
    ))
}

/// The problem of a pool that has too few hosts while a member is drained.
fn drained_host(placement: &Placement) -> Option<String> {
    let hosts = placement.hosts.values().filter(|host| host.is_wanted()).count();
    let name = &placement.hosts.values().find(|host| host.is_drained && host.left.is_none())?.name;
    (hosts < REPLICAS).then(|| {
        format!(
            "shards have {hosts} of {REPLICAS} replicas while {name} is drained, so no host may fail: \
             add a host, or run `synod shards undrain {name}`"
        )
    })
}

/// Takes this node out of a shard, if two other replicas run and the shard's host has a whole one. An ordinary move brings it back.
async fn leave_damaged(
    replicas: &LocalReplicas,
    placement: &Placement,
    damaged: &DamagedReplica,
) -> Result<(), PlacementError> {
    let (own, shard, placements) = (replicas.node.id(), damaged.shard, &replicas.host.placements);
    let (known, up) = (&placement.shards[shard as usize], placements.reachable()?);
    let nodes = known.replicas.iter().map(|replica| replica.node);
    let others: Vec<NodeId> = nodes.filter(|node| *node != own && up.contains(node)).collect();
    // The move that adds this replica would wait for it forever.
    let awaits_move = known.moving.is_some() && damaged.since != known.epoch;
    if others.len() < 2 || awaits_move || known.on(own).is_none_or(|it| it.since != damaged.since) {
        return Ok(());
    }
    for node in others {
        if is_impaired(replicas, placement.name_of(node), shard).await.is_none() {
            return Ok(());
        }
    }
    let Some(host) = host_of(replicas, placement, shard).await else { return Ok(()) };
    if !has_whole_copy(replicas, &host, shard).await {
        return Ok(());
    }
    let leave = |placement: &mut Placement| {
        let place = &mut placement.shards[shard as usize];
        if (place.epoch, place.moving) == (known.epoch, known.moving) {
            (place.epoch, place.moving) = (place.epoch + 1, Some(MoveReason::Repair));
            for replica in &mut place.replicas {
                // The replica that this one was to replace stays if it runs.
                replica.leaves = replica.node == own || (replica.leaves && !up.contains(&replica.node));
            }
        }
        Ok(())
    };
    placements.amend(leave).await.map(drop)
}

/// Gives the shard if it does not need the replica that this node has left of it.
async fn spare(replicas: &LocalReplicas, placement: &Placement, shard: u32) -> Option<u32> {
    let Some(place) = placement.shards.get(shard as usize) else { return Some(shard) };
    // This replica may be needed if the chosen one is lost too.
    if is_recovering(place) {
        return None;
    }
    // A recovered first map may have forgotten that the shard moved back here. Only its host is sure to have all of it.
    let host = host_of(replicas, placement, shard).await?;
    // A replica that has taken this one's place has just verified its snapshot.
    (place.replicas.len() >= REPLICAS || has_whole_copy(replicas, &host, shard).await).then_some(shard)
}

/// The node that reports that it hosts a shard.
async fn host_of(replicas: &LocalReplicas, placement: &Placement, shard: u32) -> Option<String> {
    for node in placement.names(shard) {
        let status = status_on(replicas.node.system(), &replicas.host.placements.pool, &node, shard).await;
        if status.is_some_and(|status| status.host.as_ref() == Some(&node)) {
            return Some(node);
        }
    }
    None
}
