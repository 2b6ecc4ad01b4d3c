//! The interface between a workload on real processes and the runner.
//!
//! The runner starts the nodes, injects the faults of `--faults`, draws operations on keys, and checks that they are linearizable.

use std::sync::atomic::AtomicBool;

use clap::{Arg, ArgMatches};
use serde_json::{Map, Value};
use synod_app::App;
use synod_store::StoreDefinition;

use super::fault::Fault;
use super::operation::{KeyOperation, Reply};
use crate::client::{Answer, Endpoint, Request};

/// The result of an operation, and the version of the key if the answer has one.
pub(crate) type VersionedReply = (Reply, Option<u64>);

/// The clients, further faults and further checks of one run. All threads share it.
pub(crate) trait ChaosWorkload: Sync {
    /// The request for an operation. It goes to a second node after an unknown outcome only if it is repeatable.
    fn request(&self, key: &str, operation: KeyOperation, idempotency_key: &str) -> Request;

    /// The store `chaos` that the run creates. Its clients are then sessions, and the checker is that of its level.
    fn store(&self) -> Option<StoreDefinition> {
        None
    }

    /// The meaning of an answer. With `None`, its status and body are read as those of the map.
    fn interpret(&self, _question: KeyOperation, _answer: &Answer) -> Option<Reply> {
        None
    }

    /// Calls `perform` once. A checker notes here what was known before the operation, and its response.
    fn observe(
        &self,
        _key: &str,
        _question: KeyOperation,
        perform: &dyn Fn() -> VersionedReply,
    ) -> VersionedReply {
        perform()
    }

    /// Injects the workload's own faults into the named nodes until `stop` is set. Has a thread of its own.
    fn disturb(&self, _names: &[String], _endpoints: &[Endpoint], _stop: &AtomicBool) {}

    /// Further settings of each node, as `KEY=VALUE`.
    fn node_settings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether the service gets over this kind of fault without an operator. A run leaves out the others.
    fn tolerates(&self, _fault: Fault) -> bool {
        true
    }

    /// The findings so far.
    fn assess(&self) -> Assessment {
        Assessment::default()
    }
}

/// The findings of a workload's own checks.
#[derive(Default)]
pub(crate) struct Assessment {
    /// Broken rules. Each fails the run.
    pub(crate) violations: Vec<String>,
    /// Why the run proves nothing yet. Clients go on for a while. If it stays, the verdict is unknown.
    pub(crate) inconclusive: Option<&'static str>,
    /// Further lines of the report.
    pub(crate) text: String,
    /// Further fields of its JSON.
    pub(crate) json: Map<String, Value>,
}

/// The part for real processes of a row in the table of workloads.
pub(crate) struct ChaosEntry {
    /// Its line in the help of `--workload`.
    pub(crate) about: &'static str,
    /// Whether `--NAME` is an alias of `--workload NAME`.
    pub(crate) has_alias: bool,
    /// Its own options. Other workloads refuse them.
    pub(crate) options: Vec<Arg>,
    /// Minimum number of nodes, and the reason.
    pub(crate) nodes_min: Option<(u16, &'static str)>,
    /// The set-up, in the process of each node.
    pub(crate) host: fn(App) -> App,
    pub(crate) create: fn(&ArgMatches) -> Box<dyn ChaosWorkload>,
}

impl ChaosEntry {
    /// A workload without options that any plain nodes serve.
    pub(crate) fn new(about: &'static str, create: fn(&ArgMatches) -> Box<dyn ChaosWorkload>) -> Self {
        Self { about, has_alias: false, options: Vec::new(), nodes_min: None, host: |app| app, create }
    }
}
