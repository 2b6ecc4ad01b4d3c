//! This node's copy of the placement of shards, and the row of the first map that stores it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::retry::Backoff;
use synod_cluster::kv::{Consistency, Read};
use synod_cluster::members::{Cluster, MemberState};
use synod_cluster::replicated::DEADLINE;
use synod_cluster::row_requests::compare_and_set;
use synod_protocols::raft::Restoration;
use synod_protocols::shard::{Placement, ShardPlace};
use synod_protocols::{LogIndex, NodeId};
use synod_wire::address::node_id;
use synod_wire::{decode, encode_body};
use tokio::time::{Instant, sleep};

use crate::naming::pool::PoolName;
use crate::routing::placement_error::PlacementError;

/// The pauses from the second conflict on. Hosts that start together all write the row, and each conflict costs a log entry of its size.
const CONFLICT_BACKOFF: Backoff =
    Backoff::between(Duration::from_millis(20), Duration::from_secs(4)).jitter(100);
/// How long a node must be suspected before its replicas count as lost. The suspicion itself takes about 2 s.
const SILENCE_MIN: Duration = Duration::from_secs(3);
/// How long a failed search for an owner counts. A search that goes on renews it.
const OUTAGE_LIFETIME: Duration = Duration::from_secs(2);
const COUNT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The placement as this node has last seen it.
pub(crate) struct PlacementStore {
    /// Without one, this node changes no placement.
    pub(crate) cluster: Option<Cluster>,
    pub(crate) pool: PoolName,
    shards: AtomicU32,
    is_counted: AtomicBool,
    /// With the index of its row; zero for the placement of the founders before it is written.
    known: Mutex<(LogIndex, Arc<Placement>)>,
    /// The shards for which an outbox on this node finds no owner, each with its last attempt.
    outages: Mutex<Vec<(u32, Instant)>>,
    /// The hosts for which a caller on this node has waited in vain, until a lookup on them ends in time.
    silent_hosts: Mutex<Vec<String>>,
}

impl PlacementStore {
    pub(crate) fn new(pool: PoolName, founding: Placement, cluster: Option<Cluster>) -> Arc<Self> {
        let shards = AtomicU32::new(founding.shards.len() as u32);
        let known = Mutex::new((LogIndex::ZERO, Arc::new(founding)));
        Arc::new(Self {
            cluster,
            pool,
            shards,
            is_counted: AtomicBool::new(false),
            known,
            outages: Mutex::default(),
            silent_hosts: Mutex::default(),
        })
    }

    /// For a pool whose founders this node does not know. Its shards have no nodes until the placement is read.
    pub(crate) fn unplaced(pool: PoolName, shards: u32, cluster: Option<Cluster>) -> Arc<Self> {
        let place = ShardPlace { replicas: Vec::new(), epoch: 0, has_moved: false, moving: None };
        Self::new(pool, Placement { shards: vec![place; shards as usize], ..Placement::default() }, cluster)
    }

    /// The program's number until the cluster's is known. It never changes after the row was read, and so while shards run here.
    pub(crate) fn shards(&self) -> u32 {
        self.shards.load(Ordering::Acquire)
    }

    /// Whether the number of shards is more than the program's guess. Calls and lists wait for that.
    pub(crate) fn is_counted(&self) -> bool {
        self.is_counted.load(Ordering::Acquire)
    }

    /// The same, after a wait that ends at `until`.
    pub(crate) async fn is_counted_by(&self, until: Instant) -> bool {
        while !self.is_counted() && Instant::now() < until {
            sleep(COUNT_POLL_INTERVAL).await;
        }
        self.is_counted()
    }

    pub(crate) fn confirm_count(&self) {
        self.is_counted.store(true, Ordering::Release);
    }

    /// Takes the number of a restore or of a host in place of the program's, unless the row was read.
    pub(crate) fn expect_shards(&self, shards: u32) {
        let mut known = self.known.lock();
        if known.0 != LogIndex::ZERO || shards == self.shards() || known.1.hosts.is_empty() {
            return self.confirm_count();
        }
        let founders = known.1.hosts.iter().map(|(node, host)| (*node, host.name.clone()));
        let mut founding = Placement::founding(founders, shards);
        founding.deal_leaders();
        known.1 = Arc::new(founding);
        self.shards.store(shards, Ordering::Release);
        self.confirm_count();
    }

    pub(crate) fn known(&self) -> (LogIndex, Arc<Placement>) {
        self.known.lock().clone()
    }

    /// The nodes that keep a shard, the preferred owner first.
    pub(crate) fn nodes(&self, shard: u32) -> Vec<String> {
        self.known().1.names(shard)
    }

    /// Whether a shard has had no owner or no reachable majority for seconds, as far as this node can tell.
    pub(crate) fn is_down(&self, shard: u32) -> bool {
        if self.outages.lock().iter().any(|it| it.0 == shard && it.1.elapsed() < OUTAGE_LIFETIME) {
            return true;
        }
        let placement = self.known().1;
        let (Some(cluster), Some(place)) = (&self.cluster, placement.shards.get(shard as usize)) else {
            return false;
        };
        let is_lost = |node: &str| {
            cluster.local.detector.is_silent_for(node, SILENCE_MIN)
                && cluster.system().core.links.member(node).is_none()
        };
        let lost = place.replicas.iter().filter(|it| is_lost(placement.name_of(it.node))).count();
        // During a move, some replicas have no vote.
        lost > 0 && 2 * lost >= place.replicas.len() + usize::from(place.moving.is_some())
    }

    pub(super) fn note_outage(&self, shard: u32) {
        self.end_outage(shard);
        self.outages.lock().push((shard, Instant::now()));
    }

    pub(super) fn end_outage(&self, shard: u32) {
        self.outages.lock().retain(|it| it.0 != shard);
    }

    /// Whether callers should ask other replicas before this host. A link to a crashed host stays open for seconds.
    pub(super) fn is_silent(&self, host: &str) -> bool {
        self.silent_hosts.lock().iter().any(|it| it == host)
    }

    pub(super) fn set_silent(&self, host: &str, is_silent: bool) {
        let mut hosts = self.silent_hosts.lock();
        hosts.retain(|it| it != host);
        hosts.extend(is_silent.then(|| host.to_owned()));
    }

    /// Whether a shard is known never to have had a leader. A backup that is being restored may still have data for it.
    pub(crate) fn is_unfounded(&self, place: &ShardPlace) -> bool {
        // Only a cluster records which shards have had a leader. Release 0.1.1 did not, and had no named pools.
        let Some(cluster) = &self.cluster else { return false };
        (!cluster.may_have_unmarked_shards() || !self.pool.is_default()) && !place.has_moved
    }

    /// Takes an encoded placement, unless a later one is known.
    pub(crate) fn learn(&self, index: LogIndex, encoded: &[u8]) -> Result<(), PlacementError> {
        if index <= self.known().0 {
            return Ok(());
        }
        let placement: Placement = decode(encoded, usize::MAX).map_err(|_| PlacementError::Unreadable)?;
        let (mut known, found) = (self.known.lock(), placement.shards.len());
        if found == 0 || (known.0 != LogIndex::ZERO && found != self.shards() as usize) {
            return Err(PlacementError::OtherShards { found, told: self.shards() });
        }
        if index > known.0 {
            self.silent_hosts.lock().retain(|name| placement.hosts.values().any(|it| it.name == *name));
            self.shards.store(found as u32, Ordering::Release);
            *known = (index, Arc::new(placement));
            self.confirm_count();
        }
        Ok(())
    }

    /// The placement with every change that was made before this call.
    pub(crate) async fn read(&self) -> Result<Arc<Placement>, PlacementError> {
        if self.cluster.is_some() {
            self.fetch().await?;
        }
        Ok(self.known().1)
    }

    /// Changes the placement by compare-and-set, and gives the result. `change` runs again after a conflict.
    pub(crate) async fn amend(
        &self,
        mut change: impl FnMut(&mut Placement) -> Result<(), PlacementError>,
    ) -> Result<Arc<Placement>, PlacementError> {
        let mut pauses = None;
        loop {
            if let Some(placement) = self.try_amend(&mut change).await? {
                return Ok(placement);
            }
            match &mut pauses {
                None => pauses = Some(self.cluster()?.system().pauses(CONFLICT_BACKOFF)),
                Some(pauses) => sleep(pauses.take()).await,
            }
        }
    }

    /// One attempt of [`Self::amend`]. Gives `None` after a conflict, so a polling loop can retry in its next round.
    pub(crate) async fn try_amend(
        &self,
        change: impl FnOnce(&mut Placement) -> Result<(), PlacementError>,
    ) -> Result<Option<Arc<Placement>>, PlacementError> {
        let found = self.fetch().await?;
        let (index, before) = self.known();
        let mut after = (*before).clone();
        change(&mut after)?;
        if index != LogIndex::ZERO && after == *before {
            return Ok(Some(before));
        }
        let (key, value) = (self.pool.placement_key(), Some(encode_body(&after)));
        if compare_and_set(self.cluster()?.map(), &key, found, value, DEADLINE).await? {
            return self.read().await.map(Some);
        }
        Ok(None)
    }

    /// The members that run and have a link with this node, itself included.
    pub(crate) fn reachable(&self) -> Result<BTreeSet<NodeId>, PlacementError> {
        let cluster = self.cluster()?;
        let (view, mut linked) = (cluster.view(), cluster.system().members());
        linked.push(cluster.system().name().clone());
        let runs = |state| matches!(state, MemberState::Up | MemberState::Leaving);
        let up = linked.iter().filter(|name| view.members.get(name).is_some_and(|it| runs(it.state)));
        Ok(up.map(node_id).collect())
    }

    /// The members that are fenced or cannot store.
    pub(crate) fn unfit(&self) -> BTreeSet<NodeId> {
        self.cluster.as_ref().map(|cluster| cluster.local.fencing.unfit()).unwrap_or_default()
    }

    /// The members that are slow or drained of leaders.
    pub(crate) fn demoted(&self) -> BTreeSet<NodeId> {
        self.cluster.as_ref().map(|cluster| cluster.local.fencing.demoted()).unwrap_or_default()
    }

    /// Reads the row; gives its index.
    async fn fetch(&self) -> Result<Option<LogIndex>, PlacementError> {
        let (cluster, key, known) = (self.cluster()?, self.pool.placement_key(), self.known().0);
        if known != LogIndex::ZERO && cluster.is_latest(&key, known).await {
            return Ok(Some(known));
        }
        let Read { value, index } = cluster.map().get(&key, Consistency::Linearizable).await?;
        let Some(row) = value else { return Ok(None) };
        // A row from before a restore is about the disks of another cluster.
        if !Restoration::parts(row.index, index) {
            self.learn(row.index, &row.value)?;
        }
        Ok(Some(row.index))
    }

    fn cluster(&self) -> Result<&Cluster, PlacementError> {
        self.cluster.as_ref().ok_or(PlacementError::NoCluster)
    }
}
