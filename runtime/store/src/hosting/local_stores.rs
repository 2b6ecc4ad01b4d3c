//! The state that the tasks and requests of one node share: each store's row, and the store as the node hosts it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use synod::Node;
use synod::actor::ActorSystem;
use synod::internal::wire::address::node_id;
use synod::protocols::NodeId;
use synod::protocols::vec_map::VecMap;
use synod::services::ServiceError;
use synod::services::members::Cluster;
use synod::transport::PeerName;

use crate::catalogue::{Catalogue, DiskRow, StoreRow};
use crate::definition::Level;
use crate::error::StoreError;
use crate::hosting::hosted_store::HostedStore;
use crate::hosting::status::ReplicaStatus;

pub(crate) struct LocalStores {
    pub(crate) system: ActorSystem,
    pub(crate) cluster: Cluster,
    pub(crate) catalogue: Catalogue,
    pub(crate) entries: RwLock<VecMap<String, StoreEntry>>,
    /// The announcements, from the time when the node first needs them.
    pub(crate) disks: RwLock<BTreeMap<String, DiskRow>>,
    /// Whether `entries` has followed the catalogue since the node started.
    pub(super) is_synced: AtomicBool,
}

/// One store as this node knows it.
#[derive(Clone)]
pub(crate) struct StoreEntry {
    pub(crate) row: StoreRow,
    /// Those of the row's ring, which take long to compute.
    pub(crate) quorums: Arc<[(Vec<NodeId>, usize)]>,
    /// The reason if the node does not serve it.
    pub(crate) store: Result<Arc<HostedStore>, String>,
    /// What its machine reported last.
    pub(crate) status: Option<Arc<ReplicaStatus>>,
    /// Whether the machine has stopped, or could not start on a node that should have one.
    pub(crate) has_failed: bool,
    /// Why this node, as the leader, cannot go on with the restore.
    pub(crate) restore_failure: Option<String>,
}

impl LocalStores {
    pub(crate) fn new(node: &Node) -> Result<Self, ServiceError> {
        Ok(Self {
            system: node.system().clone(),
            cluster: node.cluster()?,
            catalogue: Catalogue::of(node)?,
            entries: RwLock::default(),
            disks: RwLock::default(),
            is_synced: AtomicBool::new(false),
        })
    }

    pub(crate) fn id(&self) -> NodeId {
        node_id(self.system.name())
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.is_synced.load(Ordering::Acquire)
    }

    pub(crate) fn node(&self) -> Result<Node, StoreError> {
        self.cluster.node().ok_or_else(|| StoreError::unavailable("the node shuts down"))
    }

    pub(crate) fn is_witness(&self) -> bool {
        self.cluster.founders().witnesses.contains(self.system.name())
    }

    /// Why this node will never serve a store.
    pub(crate) fn obstacle(&self, row: &StoreRow) -> Option<&'static str> {
        match row.definition.level {
            Level::Strong => None,
            _ if self.system.env().disk.is_none() => Some("it has no directory"),
            Level::Causal if self.is_witness() => Some("it is a witness, and would have to keep all keys"),
            Level::Quorum | Level::Causal | Level::Eventual => None,
        }
    }

    pub(crate) fn entry(&self, name: &str) -> Option<StoreEntry> {
        self.entries.read().lookup(name).cloned()
    }

    pub(crate) fn rows(&self) -> Vec<(String, StoreRow)> {
        self.entries.read().iter().map(|(name, entry)| (name.clone(), entry.row.clone())).collect()
    }

    pub(crate) fn set_restore_failure(&self, name: &str, failure: Option<String>) {
        if let Some(entry) = self.entries.write().lookup_mut(name) {
            entry.restore_failure = failure;
        }
    }

    /// The name of a node, or its number if this node has never seen the name.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        let (view, linked) = (self.cluster.view(), self.system.members());
        let founders = &self.cluster.founders().voters;
        let mut known = view.members.keys().chain(&linked).chain(founders).chain([self.system.name()]);
        let saved = || {
            let entries = self.entries.read();
            let mut names = entries.values().flat_map(|entry| &entry.row.names);
            names.find(|name| PeerName::new(name).is_some_and(|name| node_id(&name) == node)).cloned()
        };
        let name = known.find(|name| node_id(name) == node).map(ToString::to_string);
        name.or_else(saved).unwrap_or_else(|| node.to_string())
    }
}
