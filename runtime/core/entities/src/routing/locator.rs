//! Finds the node that owns a shard, among those that keep it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::{ActorRef, ActorSystem, EntityTarget};
use synod_actors::retry::{Backoff, Pauses};
use synod_protocols::vec_map::VecMap;
use synod_transport::{PeerName, Role};
use synod_wire::address::node_id;
use synod_wire::error::AskError;
use tokio::time::{Instant, sleep, timeout};

use crate::messages::delivery::{
    BundleAnswers, BundleRequest, BundleRequestOfClient, Deliver, DeliverForClient, DeliverReply,
};
use crate::messages::interfaces::{ClientShardApi, ShardApi};
use crate::messages::placement::{AskStatus, ShardStatus};
use crate::messages::workflows::{AwaitForClient, AwaitReply, AwaitWorkflow};
use crate::naming::pool::PoolName;
use crate::routing::placement_store::PlacementStore;

/// The first pause between two nodes, and the longest.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(5), Duration::from_millis(100));
const TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// Where one node looks for the owner of one shard.
pub(crate) struct ShardLocator {
    system: ActorSystem,
    shard: u32,
    placements: Arc<PlacementStore>,
    /// The node that is asked now.
    node: String,
    region: Option<RegionRef>,
    pauses: Pauses,
    /// The end of the first failed attempt since an owner answered.
    missed_since: Option<Instant>,
}

/// The node that last answered for each shard, and its region. For callers that have no queue with a locator.
pub(crate) type KnownOwners = Mutex<VecMap<u32, (String, RegionRef)>>;

/// The same by thread, for callers that ask all shards.
pub(crate) type OwningThreads = Mutex<Vec<OwningThread>>;

/// A thread of a node, one of its regions, and the shards for which it last answered.
#[derive(Clone)]
pub(crate) struct OwningThread {
    pub(crate) node: String,
    pub(crate) thread: u32,
    pub(crate) region: RegionRef,
    pub(crate) shards: Vec<u32>,
}

/// A region, by the interface that this node may call.
#[derive(Clone)]
pub(crate) enum RegionRef {
    Member(ActorRef<ShardApi>),
    Client(ActorRef<ClientShardApi>),
}

impl ShardLocator {
    pub(crate) fn new(system: ActorSystem, shard: u32, placements: Arc<PlacementStore>) -> Self {
        let node = placements.nodes(shard).into_iter().next().unwrap_or_default();
        Self {
            pauses: system.pauses(BACKOFF),
            system,
            shard,
            placements,
            node,
            region: None,
            missed_since: None,
        }
    }

    pub(super) const fn shard(&self) -> u32 {
        self.shard
    }

    /// Begins with the known owner, if there is one.
    pub(crate) fn recall(self, owners: &KnownOwners) -> Self {
        match owners.lock().get(&self.shard).cloned() {
            Some((node, region)) => Self { node, region: Some(region), ..self },
            None => self,
        }
    }

    pub(crate) fn remember(self, owners: &KnownOwners) {
        owners.lock().extend(self.region.map(|region| (self.shard, (self.node, region))));
    }

    /// The region of the node that is asked now; `None` if that cannot be reached.
    ///
    /// A first attempt skips a silent host. Otherwise each queue of this node would need its own timeout to learn of a crash.
    pub(crate) async fn region(&mut self) -> Option<RegionRef> {
        if self.pauses.is_reset() && self.placements.is_silent(&self.node) {
            let mut nodes = self.placements.nodes(self.shard).into_iter();
            let other = nodes.find(|it| !self.placements.is_silent(it));
            (self.node, self.region) = (other.unwrap_or_else(|| self.next()), None);
        }
        if self.region.is_none() {
            let began = Instant::now();
            self.region = RegionRef::on(&self.system, &self.placements.pool, &self.node, self.shard).await;
            let has_timed_out = self.region.is_none() && began.elapsed() >= TIMEOUT_MIN;
            self.placements.set_silent(&self.node, has_timed_out);
        }
        self.region.clone()
    }

    /// The node that is asked now, and its region if that was found.
    pub(crate) fn current(&self) -> Option<(&str, &RegionRef)> {
        Some((&self.node, self.region.as_ref()?))
    }

    /// Calls wait for the node that is asked now, so a missing link to it is a fault.
    pub(crate) fn expect_link(&self) {
        if let (Some(cluster), Some(name)) = (&self.placements.cluster, PeerName::new(&self.node)) {
            cluster.local.fencing.needed_peers.lock().insert(node_id(&name));
        }
    }

    /// The node that was asked owns the shard.
    pub(crate) fn confirm(&mut self) {
        self.pauses.reset();
        self.note_owner();
    }

    /// An owner has answered, even if it took no message.
    pub(super) fn note_owner(&mut self) {
        if self.missed_since.take().is_some() {
            self.placements.end_outage(self.shard);
        }
    }

    /// An attempt has failed. After `limit` without an owner, no shard on this node takes further locks for this one.
    pub(super) fn note_miss(&mut self, limit: Duration) {
        if self.missed_since.get_or_insert_with(Instant::now).elapsed() >= limit {
            self.placements.note_outage(self.shard);
        }
    }

    /// The node that was asked does not own the shard: asks the one it named, or the next one.
    pub(crate) async fn try_next(&mut self, host: Option<String>) {
        self.region = None;
        let (is_first, pause) = (self.pauses.is_reset(), self.pauses.take());
        match host.filter(|host| *host != self.node) {
            Some(host) if is_first => self.node = host,
            // Two that name each other are not asked in a circle without a pause.
            named => {
                sleep(pause).await;
                self.node = named.unwrap_or_else(|| self.next());
            }
        }
    }

    fn next(&self) -> String {
        let nodes = self.placements.nodes(self.shard);
        let after = nodes.iter().skip_while(|node| **node != self.node).nth(1);
        after.or(nodes.first()).cloned().unwrap_or_default()
    }

    /// Another node that owns the shard by now, as it says itself. Call it when the node that is asked now does not answer.
    pub(crate) async fn other_host(&self) -> Option<String> {
        for node in self.placements.nodes(self.shard).into_iter().filter(|node| *node != self.node) {
            let status = status_on(&self.system, &self.placements.pool, &node, self.shard).await;
            if status.is_some_and(|status| status.host.as_ref() == Some(&node)) {
                self.placements.set_silent(&self.node, true);
                return Some(node);
            }
        }
        None
    }
}

impl RegionRef {
    pub(crate) async fn on(system: &ActorSystem, pool: &PoolName, node: &str, shard: u32) -> Option<Self> {
        let (name, limit) = (pool.region(node, shard), timeout_for(system, node));
        if system.role() == Role::Client {
            timeout(limit, system.lookup_on(node, &name)).await.ok()?.map(Self::Client)
        } else {
            timeout(limit, system.lookup_on(node, &name)).await.ok()?.map(Self::Member)
        }
    }

    pub(crate) async fn deliver(
        &self,
        deliver: Deliver,
        deadline: Duration,
    ) -> Result<DeliverReply, AskError> {
        match self {
            Self::Member(region) => region.ask(deliver).deadline(deadline).await,
            Self::Client(region) => region.ask(DeliverForClient(deliver)).deadline(deadline).await,
        }
    }

    pub(crate) async fn ask_for_thread(
        &self,
        request: BundleRequest,
        deadline: Duration,
    ) -> Result<BundleAnswers, AskError> {
        match self {
            Self::Member(region) => region.ask(request).deadline(deadline).await,
            Self::Client(region) => region.ask(BundleRequestOfClient(request)).deadline(deadline).await,
        }
    }

    /// `caller` says whether the request comes from outside the cluster.
    pub(crate) async fn await_workflow(
        &self,
        request: AwaitWorkflow,
        caller: &EntityTarget,
        deadline: Duration,
    ) -> Result<AwaitReply, AskError> {
        match self {
            Self::Member(region) if !caller.is_foreign => region.ask(request).deadline(deadline).await,
            Self::Member(region) => region.ask(AwaitForClient(request)).deadline(deadline).await,
            Self::Client(region) => region.ask(AwaitForClient(request)).deadline(deadline).await,
        }
    }
}

/// How a shard stands on a node, if that answers soon.
pub(crate) async fn status_on(
    system: &ActorSystem,
    pool: &PoolName,
    node: &str,
    shard: u32,
) -> Option<ShardStatus> {
    let ask = match RegionRef::on(system, pool, node, shard).await? {
        RegionRef::Member(region) => region.ask(AskStatus),
        RegionRef::Client(region) => region.ask(AskStatus),
    };
    ask.deadline(timeout_for(system, node)).await.ok()
}

/// How long a node may take to say where its region is, or who owns the shard. It grows for a far or congested link.
fn timeout_for(system: &ActorSystem, node: &str) -> Duration {
    let round_trip = system.core.links.member(node).map(|session| session.link().round_trip());
    TIMEOUT_MIN.max(4 * round_trip.unwrap_or_default())
}
