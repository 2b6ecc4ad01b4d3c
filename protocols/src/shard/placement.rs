//! The placement that a cluster agrees on: the nodes of each shard, and the shards that move.
//!
//! The current voters are in the log of each shard. Its leader changes them to match this value. `rebalancing` decides what moves next.
//!
//! A move has three steps. The new node is listed and starts an empty replica. The shard's leader changes the members and reports that. The
//! old node erases its replica and reports that too. Only then may the shard come back to it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::ring::{Ring, RingNode};
use crate::small_code::CollectMap;
use crate::types::NodeId;

/// How many nodes keep a shard, if there are so many.
pub const REPLICAS: usize = 3;

/// Where the shards of a cluster are. It is stored, so new fields go last and have defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The nodes that host entities, or did.
    pub hosts: BTreeMap<NodeId, ShardHost>,
    /// Each shard, by its number.
    pub shards: Vec<ShardPlace>,
    /// The last view of the cluster that changed a host. Older views change none.
    pub view: u64,
}

/// A node that hosts entities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardHost {
    /// Its name.
    pub name: String,
    /// Its zone, or nothing.
    pub zone: String,
    /// Its share of the shards, in percent of a usual node's.
    pub weight: u16,
    /// Whether an operator wants it without shards.
    pub is_drained: bool,
    /// The view in which it was found to leave the cluster.
    pub left: Option<u64>,
    /// Shards that have moved away, and that it has not erased yet.
    pub leftovers: BTreeSet<u32>,
}

/// The nodes of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardPlace {
    /// Every node that runs a replica. The first one is to host the entities.
    pub replicas: Vec<ShardReplica>,
    /// Grows whenever the shard is to have other voters. Zero while it is where it was founded.
    pub epoch: u64,
    /// Whether the shard is known to have had a leader, because a move has ended or its leader said so. Empty replicas do not found it then.
    pub has_moved: bool,
    /// Why it moves, while it does.
    pub moving: Option<MoveReason>,
}

/// One stay of a shard on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardReplica {
    /// The node.
    pub node: NodeId,
    /// The epoch in which the stay began. A later stay knows nothing of what an earlier one promised.
    pub since: u64,
    /// Whether the stay ends with the present move.
    pub leaves: bool,
}

/// Why a shard moves, the most urgent reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MoveReason {
    /// It has fewer replicas than it should.
    Repair,
    /// One of its nodes is drained, or leaves the cluster.
    Drain,
    /// The ring gives it to another node.
    Balance,
}

impl ShardHost {
    /// The weight of a usual node.
    pub const WEIGHT: u16 = 100;
    /// Maximum weight.
    pub const WEIGHT_MAX: u16 = 1_000;

    /// A usual node without a zone.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        let (name, zone, leftovers) = (name.into(), String::new(), BTreeSet::new());
        Self { name, zone, weight: Self::WEIGHT, is_drained: false, left: None, leftovers }
    }

    /// Whether it is to keep shards.
    #[must_use]
    pub const fn is_wanted(&self) -> bool {
        !self.is_drained && self.left.is_none()
    }
}

impl ShardPlace {
    /// The replica on a node.
    #[must_use]
    pub fn on(&self, node: NodeId) -> Option<ShardReplica> {
        self.replicas.iter().find(|replica| replica.node == node).copied()
    }

    /// The nodes that are to vote, the preferred host first.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.replicas.iter().filter(|replica| !replica.leaves).map(|replica| replica.node)
    }
}

impl MoveReason {
    /// The word in tables and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Repair => "repair",
            Self::Drain => "drain",
            Self::Balance => "balance",
        }
    }
}

impl Placement {
    /// So many shards on the nodes that found them. Every node computes the same.
    #[must_use]
    pub fn founding(founders: impl IntoIterator<Item = (NodeId, String)>, shards: u32) -> Self {
        let hosts = founders.into_iter().map(|(node, name)| (node, ShardHost::new(name))).collect_map();
        let mut placement = Self { hosts, ..Self::default() };
        let place = |nodes: Vec<NodeId>| {
            let replicas = nodes.into_iter().map(|node| ShardReplica { node, since: 0, leaves: false });
            ShardPlace { replicas: replicas.collect(), epoch: 0, has_moved: false, moving: None }
        };
        placement.shards = placement.ring_owners(shards as usize, REPLICAS).into_iter().map(place).collect();
        placement
    }

    /// A node that is up in this view hosts entities, with the zone and weight of `host`. A drained one stays drained.
    pub fn enrol(&mut self, view: u64, node: NodeId, host: ShardHost) {
        let is_known = |it: &ShardHost| (&it.zone, it.weight, it.left) == (&host.zone, host.weight, None);
        if view < self.view || self.hosts.get(&node).is_some_and(is_known) {
            return;
        }
        self.view = view;
        let known = self.hosts.entry(node).or_insert_with(|| host.clone());
        (known.zone, known.weight, known.left) = (host.zone, host.weight, None);
    }

    /// A node leaves the cluster in this view, or was removed.
    pub fn dismiss(&mut self, view: u64, node: NodeId) {
        if let Some(host) = self.hosts.get_mut(&node).filter(|host| host.left.is_none() && view >= self.view)
        {
            (host.left, self.view) = (Some(view), view);
        }
    }

    /// The voters of a shard are those of this epoch, and that is committed. A report about an earlier epoch changes nothing.
    pub fn settle(&mut self, shard: u32, epoch: u64) {
        let Some(place) = self.shards.get_mut(shard as usize).filter(|place| place.epoch == epoch) else {
            return;
        };
        place.has_moved |= place.moving.take().is_some();
        for replica in place.replicas.extract_if(.., |replica| replica.leaves) {
            if let Some(host) = self.hosts.get_mut(&replica.node) {
                host.leftovers.insert(shard);
            }
        }
    }

    /// A node has erased what it had of a shard.
    pub fn erased(&mut self, node: NodeId, shard: u32) {
        if let Some(host) = self.hosts.get_mut(&node) {
            host.leftovers.remove(&shard);
        }
    }

    /// The name of a host.
    #[must_use]
    pub fn name_of(&self, node: NodeId) -> &str {
        self.hosts.get(&node).map_or("", |host| &host.name)
    }

    /// The names of the nodes that run a shard, the preferred host first.
    #[must_use]
    pub fn names(&self, shard: u32) -> Vec<String> {
        let replicas = self.shards.get(shard as usize).into_iter().flat_map(|place| &place.replicas);
        replicas.map(|replica| self.name_of(replica.node).to_owned()).collect()
    }

    /// Whether a shard moves.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        self.shards.iter().any(|place| place.moving.is_some())
    }

    /// The first `count` nodes that the ring gives each shard. Empty if no host is wanted.
    pub(super) fn ring_owners(&self, shards: usize, count: usize) -> Vec<Vec<NodeId>> {
        let wanted = || self.hosts.iter().filter(|(_, host)| host.is_wanted());
        let nodes: BTreeMap<&str, NodeId> = wanted().map(|(node, host)| (&*host.name, *node)).collect_map();
        let ring = wanted().map(|(_, host)| RingNode {
            name: host.name.clone(),
            weight: f64::from(host.weight) / f64::from(ShardHost::WEIGHT),
            zone: host.zone.clone(),
        });
        let Some(ring) = Ring::new(ring, Ring::POINTS).ok().filter(|_| !nodes.is_empty()) else {
            return Vec::new();
        };
        let of = |shard| {
            let owners = ring.owners(format!("shard {shard}").as_bytes(), count);
            owners.into_iter().map(|owner| nodes[&*owner.name]).collect()
        };
        (0..shards).map(of).collect()
    }
}
