//! The ring over those hosts of a kind that this node reaches.

use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::{ActorRef, ActorSystem};
use synod_actors::retry::Resolver;
use synod_protocols::shard::{Ring, RingNode};
use synod_protocols::small_code::SortCold;
use synod_wire::error::{AskError, Cause};
use tokio::time::Instant;

use crate::names::NamedActors;
use crate::node::Node;
use crate::transient::messages::TransientApi;

/// For how long the same ring is used without a look at the hosts.
pub(super) const RING_LIFETIME: Duration = Duration::from_millis(50);

/// The hosts of one kind.
pub(super) struct Hosts {
    system: ActorSystem,
    named: NamedActors<TransientApi>,
    /// Those in reach, by the name of their node.
    kind_hosts: Vec<ActorRef<TransientApi>>,
    ring: Option<Ring>,
    stale_at: Instant,
}

/// Resolves an entity's id to the actor of its host.
pub(super) struct KeyOwner<'a> {
    pub(super) hosts: &'a Mutex<Hosts>,
    pub(super) id: &'a str,
}

impl Resolver for KeyOwner<'_> {
    type Target = ActorRef<TransientApi>;

    async fn resolve(&mut self, _: Instant) -> Result<ActorRef<TransientApi>, AskError> {
        self.hosts.lock().owner(self.id).ok_or(AskError::not_executed(Cause::NoSuchActor))
    }
}

impl Hosts {
    pub(super) fn new(system: ActorSystem, named: NamedActors<TransientApi>) -> Self {
        Self { system, named, kind_hosts: Vec::new(), ring: None, stale_at: Instant::now() }
    }

    /// The kind's actor on the node that is to run an entity.
    pub(super) fn owner(&mut self, id: &str) -> Option<ActorRef<TransientApi>> {
        if Instant::now() >= self.stale_at {
            self.refresh();
        }
        let owner = self.ring.as_ref()?.owner(id.as_bytes())?;
        self.kind_hosts.iter().find(|host| host.node().as_str() == owner.name).cloned()
    }

    fn refresh(&mut self) {
        self.stale_at = Instant::now() + RING_LIFETIME;
        let mut kind_hosts = self.named.present().to_vec();
        kind_hosts
            .retain(|host| self.system.is_in_reach(host) && !is_silent(&self.system, host.node().as_str()));
        // Some nodes do not reach a fenced host, and would run its entities a second time.
        let fenced =
            Node::around(&self.system).and_then(|it| Some(it.cluster().ok()?.fenced())).unwrap_or_default();
        if kind_hosts.iter().any(|host| !fenced.contains(host.node())) {
            kind_hosts.retain(|host| !fenced.contains(host.node()));
        }
        kind_hosts.sort_cold_by(|one, other| one.node().cmp(other.node()));
        kind_hosts.dedup_by(|one, other| one.node() == other.node());
        if kind_hosts != self.kind_hosts {
            let nodes = kind_hosts.iter().map(|host| RingNode::new(host.node().as_str()));
            self.ring = Ring::new(nodes, Ring::POINTS).ok();
            self.kind_hosts = kind_hosts;
        }
    }
}

/// Whether the failure detector suspects a node.
pub(super) fn is_silent(system: &ActorSystem, node: &str) -> bool {
    let detector = Node::around(system).and_then(|it| it.failure_detector().ok());
    detector.is_some_and(|detector| detector.is_silent_for(node, Duration::ZERO))
}
