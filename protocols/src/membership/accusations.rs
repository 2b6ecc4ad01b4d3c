//! Reports that one node cannot reach another, with the time of each.

use std::collections::BTreeMap;

use crate::types::{NodeId, Timestamp};

/// The reports of observers that still hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accusations {
    by_subject: BTreeMap<NodeId, BTreeMap<NodeId, Timestamp>>,
}

impl Accusations {
    /// An observer cannot reach a node. A report that is repeated keeps its time.
    pub fn accuse(&mut self, now: Timestamp, observer: NodeId, subject: NodeId) {
        self.by_subject.entry(subject).or_default().entry(observer).or_insert(now);
    }

    /// An observer reaches a node again.
    pub fn acquit(&mut self, observer: NodeId, subject: NodeId) {
        if let Some(observers) = self.by_subject.get_mut(&subject) {
            observers.remove(&observer);
        }
        self.by_subject.retain(|_, observers| !observers.is_empty());
    }

    /// A node has left: neither its reports count any more nor those about it.
    pub fn forget(&mut self, node: NodeId) {
        self.by_subject.remove(&node);
        self.by_subject.retain(|_, observers| {
            observers.remove(&node);
            !observers.is_empty()
        });
    }

    /// Whether an observer cannot reach a node.
    #[must_use]
    pub fn holds(&self, observer: NodeId, subject: NodeId) -> bool {
        self.by_subject.get(&subject).is_some_and(|observers| observers.contains_key(&observer))
    }

    /// The nodes that an observer cannot reach, each with its observers and the times of their reports.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &BTreeMap<NodeId, Timestamp>)> {
        self.by_subject.iter().map(|(&subject, observers)| (subject, observers))
    }
}
