//! The rows of the first map that decide about stores: one for each store, and one for each node's disk.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use synod::Node;
use synod::protocols::StoreId;
use synod::services::ServiceError;
use synod::services::rows::Rows;

use crate::definition::{Level, StoreDefinition};
use crate::protocol::quorum::Layout;

/// The rows of stores by their names, and of disks by the names of their nodes.
#[derive(Clone)]
pub(crate) struct Catalogue {
    pub(crate) stores: Rows<StoreRow>,
    pub(crate) disks: Rows<DiskRow>,
}

/// One store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreRow {
    pub(crate) definition: StoreDefinition,
    /// A random number, which tells the store from a dropped one of the same name.
    pub(crate) creation: u64,
    /// The identity of the cluster in which the store began empty. Records and contexts of another founding do not count.
    pub(crate) founding: String,
    /// The identity of the cluster that the layout is meant for. After a restore or a recovery it is outdated until the planner has decided.
    pub(crate) cluster: String,
    /// In epoch 0 before the first ring, and always at `strong`.
    pub(crate) layout: Layout,
    /// The names of the layout's nodes, for a node that restarts without a majority and so has no view.
    #[serde(default)]
    pub(crate) names: BTreeSet<String>,
    /// Whether the keys of a backup are still being written.
    pub(crate) is_restoring: bool,
    /// The siblings of the backup that exceeded the limits of their keys, until an operator accepts their loss.
    pub(crate) unrestored: usize,
    /// The hash of the id of the request that created it.
    #[serde(default)]
    pub(crate) request: Option<u64>,
}

/// A node's announcement that it runs the feature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskRow {
    /// The identity of the cluster. A restored map has the rows of nodes that do not exist.
    pub(crate) cluster: String,
    /// `None` for a node that keeps no keys: a witness, or one without a directory.
    pub(crate) disk: Option<StoreId>,
}

impl Catalogue {
    pub(crate) fn of(node: &Node) -> Result<Self, ServiceError> {
        Ok(Self { stores: node.rows("synod-stores")?, disks: node.rows("synod-store-disks")? })
    }
}

impl StoreRow {
    pub(crate) fn new(definition: StoreDefinition, creation: u64, cluster: String) -> Self {
        let (founding, layout, names) = (cluster.clone(), Layout::default(), BTreeSet::new());
        Self {
            definition,
            creation,
            founding,
            cluster,
            layout,
            names,
            is_restoring: false,
            unrestored: 0,
            request: None,
        }
    }

    /// The name of the machines of a store with this row.
    pub(crate) fn machine_name(&self, store: &str) -> String {
        format!("{store}/{}-{:x}", self.founding, self.creation)
    }

    /// Whether the store keeps its keys in machines of its own.
    pub(crate) fn has_machines(&self) -> bool {
        self.definition.level != Level::Strong
    }

    /// Whether the store waits for its first ring.
    pub(crate) fn is_starting(&self) -> bool {
        self.has_machines() && self.layout.epoch() == 0
    }
}
