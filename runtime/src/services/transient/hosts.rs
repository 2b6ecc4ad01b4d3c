//! The ring over those hosts of a kind that this node reaches.

use std::time::Duration;

use parking_lot::Mutex;
use synod_protocols::shard::{Ring, RingNode};
use tokio::time::Instant;

use crate::actor::{ActorRef, ActorSystem};
use crate::error::{AskError, Cause};
use crate::retry::Resolver;
use crate::services::names::NamedActors;
use crate::services::transient::words::LobbyApi;

/// For how long the same ring is used without a look at the hosts.
pub(super) const FRESH: Duration = Duration::from_millis(50);

/// The hosts of one kind.
pub(super) struct Hosts {
    system: ActorSystem,
    named: NamedActors<LobbyApi>,
    /// Those in reach, by the name of their node.
    lobbies: Vec<ActorRef<LobbyApi>>,
    ring: Option<Ring>,
    stale_at: Instant,
}

/// Resolves an entity's id to the lobby of its host.
pub(super) struct KeyOwner<'a> {
    pub(super) hosts: &'a Mutex<Hosts>,
    pub(super) id: &'a str,
}

impl Resolver for KeyOwner<'_> {
    type Target = ActorRef<LobbyApi>;

    async fn resolve(&mut self, _: Instant) -> Result<ActorRef<LobbyApi>, AskError> {
        self.hosts.lock().owner(self.id).ok_or(AskError::not_executed(Cause::NoSuchActor))
    }
}

impl Hosts {
    pub(super) fn new(system: ActorSystem, named: NamedActors<LobbyApi>) -> Self {
        Self { system, named, lobbies: Vec::new(), ring: None, stale_at: Instant::now() }
    }

    /// The lobby on the node that is to run an entity.
    pub(super) fn owner(&mut self, id: &str) -> Option<ActorRef<LobbyApi>> {
        if Instant::now() >= self.stale_at {
            self.refresh();
        }
        let owner = self.ring.as_ref()?.owner(id.as_bytes())?;
        self.lobbies.iter().find(|lobby| lobby.node().as_str() == owner.name).cloned()
    }

    fn refresh(&mut self) {
        self.stale_at = Instant::now() + FRESH;
        let mut lobbies = self.named.present().to_vec();
        lobbies.retain(|lobby| self.system.is_in_reach(lobby));
        lobbies.sort_by(|one, other| one.node().cmp(other.node()));
        lobbies.dedup_by(|one, other| one.node() == other.node());
        if lobbies != self.lobbies {
            let nodes = lobbies.iter().map(|lobby| RingNode::new(lobby.node().as_str()));
            self.ring = Ring::new(nodes, Ring::POINTS).ok();
            self.lobbies = lobbies;
        }
    }
}
