//! Finds out whether the shards that a member of a cluster does not keep have hosts. `availability` covers those that it keeps.
//!
//! It asks about one shard each second, and again about those that had no host. So a large cluster pays one message for each node.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_cluster::backup_parts::pending::read_pending_row;
use synod_cluster::node::{Node, Problem, Service, Serving};
use synod_cluster::replicated::QUORUM_GRACE;
use synod_protocols::shard::ShardPlace;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{LogIndex, NodeId};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep};

use crate::control::fenced_shards::FencedShards;
use crate::routing::locator::status_on;
use crate::routing::placement_store::PlacementStore;

/// The pause between two probes at the start, and once one has succeeded or the pool may be new.
const INTERVALS: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// How long a shard may be without a host. Elections and handovers take less.
const GRACE: Duration = Duration::from_secs(5);
/// Maximum number of shards without a host that are followed.
const FOLLOWED_MAX: usize = 8;

struct HostProbe(Mutex<Findings>, Arc<PlacementStore>, ActorSystem);

#[derive(Default)]
struct Findings {
    /// When this node last kept a shard, or found the host of one.
    served: Option<Instant>,
    /// The shards without a host, and since when.
    hostless: VecMap<u32, Instant>,
    /// Whether the pool has never begun. A rollout may have yet to give it to its founders.
    is_new: bool,
    /// Whether the pool has ever let `/servingz` pass.
    has_served_callers: bool,
    /// A shard that has no host on this side of a broken link, and since when.
    severed: Option<(u32, Instant)>,
    /// Whether each break of a link separates this node from a shard, which may have a host in between.
    is_separated: bool,
}

impl Service for HostProbe {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        let is_new = self.0.lock().is_new;
        Box::pin(ready(if is_new { Ok(()) } else { self.check_served() }))
    }

    fn serving(&self) -> BoxFuture<'_, Result<Serving, Problem>> {
        Box::pin(ready(self.check_serving().map(|()| Serving::Independent)))
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let cause = if self.1.cluster.as_ref().is_some_and(|it| it.local.has_broken_link()) {
            "this node has a broken link, and may not reach their hosts. `synod status` names it"
        } else {
            "most of their nodes are down or lack their data"
        };
        let findings = self.0.lock();
        let late = findings.late();
        let text = if !late.is_empty() {
            format!("shards on other nodes have no host ({}): {cause}", late.join(", "))
        } else if findings.is_new && findings.served.is_none() {
            "no shard has had a host yet: start the nodes that host these entities".to_owned()
        } else {
            return Box::pin(ready(Vec::new()));
        };
        Box::pin(ready(vec![Problem::new("shards", self.1.pool.label(&text))]))
    }
}

impl HostProbe {
    fn check_serving(&self) -> Result<(), Problem> {
        if self.0.lock().lacks_shard() {
            let text = "a broken link separates this node from a shard: `synod status` names it";
            return Err(Problem::new("shards", self.1.pool.label(text)));
        }
        // Shards without a host then fail at all nodes alike, and callers need the rest of the program.
        if self.reaches_all_hosts() && self.0.lock().has_served_callers {
            return Ok(());
        }
        let mut own = Node::around(&self.2).map(|node| node.replica_summaries()).unwrap_or_default();
        own.retain(|replica| replica.shard().is_some());
        if !own.is_empty() && own.iter().all(|replica| replica.leader.is_none()) {
            return Err(Problem::new("shards", "none of this node's shards has a host"));
        }
        self.check_served().inspect(|()| self.0.lock().has_served_callers = true)
    }

    /// Whether this node has a link to each host of the pool that is not down.
    fn reaches_all_hosts(&self) -> bool {
        let Some(cluster) = &self.1.cluster else { return false };
        let (view, (_, placement)) = (cluster.view(), self.1.known());
        let is_fine = |name| cluster.local.is_linked(name) || !placement.hosts.contains_key(&node_id(name));
        view.number > 0 && view.present().all(|(name, _)| is_fine(name))
    }

    fn check_served(&self) -> Result<(), Problem> {
        let findings = self.0.lock();
        // Probes of nodes that are down take a while, so the time alone shows nothing.
        let is_late = |served: Instant| served.elapsed() >= GRACE && !findings.late().is_empty();
        let text = "this node finds no shard with a host: the hosts are starting, are out of reach, are down or lack their data";
        if findings.served.is_none_or(is_late) {
            Err(Problem::new("shards", self.1.pool.label(text)))
        } else {
            Ok(())
        }
    }
}

impl Findings {
    fn lacks_shard(&self) -> bool {
        self.is_separated || self.severed.is_some_and(|(_, since)| since.elapsed() >= GRACE)
    }

    fn late(&self) -> Vec<String> {
        let late = self.hostless.iter().filter(|(_, since)| since.elapsed() >= GRACE);
        late.map(|(shard, _)| shard.to_string()).collect()
    }
}

/// Reports the shards of other nodes to `node` from now on, if it is in a cluster. The future runs until it is dropped.
pub(crate) fn probe_hosts(node: &Node, placements: Arc<PlacementStore>) -> impl Future<Output = ()> + use<> {
    let probe = Arc::new(HostProbe(Mutex::default(), placements.clone(), node.system().clone()));
    let (system, own, is_disk_new) = (node.system().clone(), node.id(), node.is_disk_new());
    if placements.cluster.is_some() {
        node.add_service(probe.clone());
    }
    // One that is moving here may never arrive.
    let keeps = move |place: &ShardPlace| {
        place.on(own).is_some_and(|it| place.moving.is_none() || !it.leaves && it.since < place.epoch)
    };
    async move {
        let (mut turn, started) = (0, Instant::now());
        let (mut severed, mut fenced_shards, mut round) = (None, FencedShards::default(), 0);
        while placements.cluster.is_some() {
            round += 1;
            severed = find_severed(&system, &placements, &mut fenced_shards, severed, round).await;
            let is_separated = fenced_shards.is_separated();
            let (index, placement) = placements.known();
            let others: Vec<u32> =
                (0..).zip(&placement.shards).filter(|(_, it)| !keeps(it)).map(|(shard, _)| shard).collect();
            let mut hostless = probe.0.lock().hostless.clone();
            hostless.retain(|shard, _| others.contains(shard));
            let mut is_served = others.len() < placement.shards.len();
            if index != LogIndex::ZERO && !others.is_empty() {
                turn = (turn + 1) % others.len();
                hostless.entry(others[turn], Instant::now);
                let probes = hostless.keys().map(|&shard| has_host(&system, &placements, shard, &[]));
                let found = join_all(probes).await;
                is_served |= found.contains(&true);
                let missing = hostless.into_iter().zip(found).filter(|(_, has_host)| !has_host);
                let mut missing: Vec<_> = missing.map(|((shard, since), _)| (since, shard)).collect();
                missing.sort_unstable();
                hostless =
                    missing.into_iter().take(FOLLOWED_MAX).map(|(since, shard)| (shard, since)).collect();
            }
            let served = is_served.then(Instant::now).or(probe.0.lock().served);
            let may_be_new = !is_disk_new
                && started.elapsed() >= QUORUM_GRACE
                && placement.shards.iter().all(|place| placements.is_unfounded(place));
            let was_new = probe.0.lock().is_new;
            let is_new = may_be_new && (was_new || is_pool_new(&placements).await);
            let has_served_callers = probe.0.lock().has_served_callers;
            *probe.0.lock() =
                Findings { served, hostless, is_new, has_served_callers, severed, is_separated };
            sleep(if served.is_none() && !may_be_new { INTERVALS.0 } else { INTERVALS.1 }).await;
        }
    }
}

/// Probes the shard that was severed `before`, or the next one with a replica behind a broken link. Fenced nodes may have its majority.
async fn find_severed(
    system: &ActorSystem,
    placements: &PlacementStore,
    fenced_shards: &mut FencedShards,
    before: Option<(u32, Instant)>,
    round: usize,
) -> Option<(u32, Instant)> {
    let (now, own) = (Instant::now(), node_id(system.name()));
    // Otherwise one host with a bad network would close all other nodes.
    let Some(cluster) = placements.cluster.as_ref().filter(|_| has_better_peer(own, placements)) else {
        *fenced_shards = FencedShards::default();
        return None;
    };
    let (mut broken, placement) = (cluster.broken_links(), placements.known().1);
    // Of short breaks in one direction, only the other end may know.
    let row = cluster.local.fencing.row();
    broken.extend(cluster.fenced().into_iter().filter(|peer| !row.has_link(own, node_id(peer))));
    let mut exposed = Vec::new();
    for (shard, place) in (0_u32..).zip(&placement.shards) {
        if broken.iter().any(|peer| place.on(node_id(peer)).is_some()) {
            exposed.push((shard, place.voters().collect::<Vec<_>>()));
        }
    }
    let ids = |names: &[PeerName]| names.iter().map(node_id).collect::<Vec<_>>();
    fenced_shards.update(now, &exposed, own, &ids(&broken), &ids(&cluster.fenced()));
    let next = (fenced_shards.next_probe(&exposed, round)?, now);
    let (shard, since) = before.filter(|(shard, _)| exposed.iter().any(|it| it.0 == *shard)).unwrap_or(next);
    if has_host(system, placements, shard, &broken).await {
        return None;
    }
    fenced_shards.record_outage(now, shard, since);
    Some((shard, since))
}

/// Whether callers may fare better at another member. That never holds for all members.
fn has_better_peer(own: NodeId, placements: &PlacementStore) -> bool {
    let Some(cluster) = &placements.cluster else { return false };
    if cluster.local.is_disadvantaged() {
        return true;
    }
    let row = cluster.local.fencing.row();
    // One pool decides between members with equally many broken links. Two pools could close them all.
    if row.links.is_empty() || !placements.pool.is_default() {
        return false;
    }
    let (view, placement) = (cluster.view(), placements.known().1);
    let present = view.present().map(|(name, _)| node_id(name));
    let hosts: Vec<_> = present.filter(|it| placement.hosts.contains_key(it)).collect();
    row.misses_fenced_leader(own, &hosts, &placement.shards)
}

async fn has_host(
    system: &ActorSystem,
    placements: &PlacementStore,
    shard: u32,
    ignored: &[PeerName],
) -> bool {
    for node in placements.nodes(shard) {
        let is_ignored = ignored.iter().any(|it| it.as_str() == node);
        if !is_ignored
            && status_on(system, &placements.pool, &node, shard)
                .await
                .is_some_and(|status| status.host.as_ref() == Some(&node))
        {
            return true;
        }
    }
    false
}

/// Whether the first map confirms that no backup is being restored into the pool, and that no shard has had a leader.
async fn is_pool_new(placements: &PlacementStore) -> bool {
    let Some(cluster) = &placements.cluster else { return false };
    // Before the placement is read: a part stops being pending only after all its shards are marked as founded.
    matches!(read_pending_row(cluster.map(), &placements.pool.backup_part()).await, Ok(None))
        && placements
            .read()
            .await
            .is_ok_and(|it| it.shards.iter().all(|place| placements.is_unfounded(place)))
}
