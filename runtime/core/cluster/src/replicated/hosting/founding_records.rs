//! The interface to the cluster's records of founded services. `founding` uses it, so that no service is founded twice.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use synod_protocols::NodeId;
use synod_wire::address::MachineId;

/// Names a service and its founders to an operator. Other founders may have another service of the same name.
pub(crate) fn founding_label(MachineId(number): MachineId) -> String {
    format!("{number:016x}")
}

/// The keys of the rows with the schemas of a service that `Node::replicated` has started, and with their facts.
pub(crate) fn founding_schema_keys(label: &str) -> [String; 2] {
    let key = format!("synod/names/synod-state_machines/founded/{label}");
    let facts_key = format!("{key}/facts");
    [key, facts_key]
}

/// The cluster's records of which nodes have had which service. Each call gives `None` if the cluster does not answer.
pub(crate) trait FoundingRecords: Send + Sync {
    /// The nodes that have a record of the service.
    fn holders(&self, machine: MachineId) -> BoxFuture<'_, Option<BTreeSet<NodeId>>>;

    /// Whether a part of a restored backup waits for its service.
    fn is_pending<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Option<bool>>;

    /// Writes this node's record.
    fn record(&self, machine: MachineId) -> BoxFuture<'_, Option<()>>;

    /// Notes for backups that this node has the service alone. That is no record: the node may found the service again.
    fn note_alone(&self, machine: MachineId) -> BoxFuture<'_, Option<()>>;

    /// Deletes this node's record and note. The service's schemas go with its last record.
    fn forget(&self, machine: MachineId) -> BoxFuture<'_, Option<()>>;
}
