//! The list in which a program says that a change of the class `alters` is meant.

use std::fmt;
use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::Value;

use crate::address::stable_hash;
use crate::node::{Node, Service};
use crate::services::entities::stored_schema::difference::{DifferenceClass, SchemaDifference};
use crate::services::entities::stored_schema::role::Role;

#[derive(Clone, Default)]
pub(crate) struct AcceptedChanges {
    entries: Vec<String>,
    waived: Option<WaivedChanges>,
}

/// The changes with which a node starts although its program does not accept them.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaivedChanges {
    /// For a cluster for development.
    OfApply,
    /// For tests that replace one program by an unrelated one.
    All,
}

/// Names one change: its path, and a hash of what was and what is.
pub(crate) struct ChangeEntry(String);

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
        NodeAcceptance::of(self).accepted.lock().waived = Some(waived);
    }

    /// Logs the changes with which this node has started although its program does not accept them.
    pub(crate) fn report_waived(&self, changes: &[SchemaDifference]) {
        for change in changes {
            tracing::warn!(node = %self.name(), "only a node for development starts with this change: {change}");
            NodeAcceptance::of(self).waived.lock().push(change.to_string());
        }
    }
}

impl AcceptedChanges {
    pub(crate) fn of(node: &Node) -> Self {
        node.service::<NodeAcceptance>().map(|it| it.accepted.lock().clone()).unwrap_or_default()
    }

    pub(crate) fn add(&mut self, entries: &[&str]) {
        self.entries.extend(entries.iter().map(|it| (*it).to_owned()));
    }

    /// With the entries of another list too.
    pub(crate) fn with(mut self, other: &Self) -> Self {
        self.entries.extend_from_slice(&other.entries);
        self
    }

    pub(crate) fn contains(&self, entry: &ChangeEntry) -> bool {
        self.entries.contains(&entry.0)
    }

    /// Whether a node starts in spite of a difference that stops others.
    pub(super) fn waives(&self, difference: &SchemaDifference) -> bool {
        let role = difference.path.split_once('/').map(|(_, inside)| Role::of(inside));
        let is_covered = match self.waived {
            Some(WaivedChanges::OfApply) => role == Some(Role::Apply),
            Some(WaivedChanges::All) => true,
            None => false,
        };
        is_covered && difference.class == DifferenceClass::Alters
    }
}

impl ChangeEntry {
    /// `what` is any text that tells this change from the others of its path. Programs keep the entry, so it must not change between releases.
    pub(crate) fn new(path: &str, what: &str) -> Self {
        Self(format!("{path} {:08x}", stable_hash(what.as_bytes()) as u32))
    }

    /// The sentence with the line to write.
    pub(crate) fn advice(&self) -> String {
        format!("If the change is meant, write `.accept_changes(&[{:?}])` on your App", self.0)
    }
}

impl fmt::Display for ChangeEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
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
