//! The changes of stored data that a node's program has accepted, and those that a node for development has waived.

use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::Value;
use synod_wire::schema_changes::accepted_changes::{AcceptedChanges, WaivedChanges};
use synod_wire::schema_changes::difference::SchemaDifference;

use crate::node::{Node, Service};

/// A node's list, and the changes that it has waived.
#[derive(Default)]
struct NodeAcceptance {
    accepted: Mutex<AcceptedChanges>,
    waived: Mutex<Vec<String>>,
}

impl Node {
    /// Says that these changes of stored data are meant. Call it before you start entities and state machines. Calls add up.
    ///
    /// A node refuses a change that may alter stored data, and prints its entry. An entry names one change. Delete it after the deploy.
    pub fn accept_changes(&self, entries: &[&str]) {
        NodeAcceptance::of(self).accepted.lock().add(entries);
    }

    /// The node starts with these changes, and lists them in its status as `waived_changes`.
    #[doc(hidden)]
    pub fn waive_changes(&self, waived: WaivedChanges) {
        NodeAcceptance::of(self).accepted.lock().waive(waived);
    }

    #[doc(hidden)]
    pub fn accepted_changes(&self) -> AcceptedChanges {
        self.service::<NodeAcceptance>().map(|it| it.accepted.lock().clone()).unwrap_or_default()
    }

    /// Logs the changes with which this node has started although its program does not accept them.
    #[doc(hidden)]
    pub fn report_waived(&self, changes: &[SchemaDifference]) {
        for change in changes {
            tracing::warn!(node = %self.name(), "only a node for development starts with this change: {change}");
            NodeAcceptance::of(self).waived.lock().push(change.to_string());
        }
    }
}

impl NodeAcceptance {
    fn of(node: &Node) -> Arc<Self> {
        node.service::<Self>().unwrap_or_else(|| {
            let new = Arc::<Self>::default();
            node.add_service(new.clone());
            new
        })
    }
}

impl Service for NodeAcceptance {
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let waived = self.waived.lock().clone();
        Box::pin(ready((!waived.is_empty()).then(|| ("waived_changes", waived.into()))))
    }
}
