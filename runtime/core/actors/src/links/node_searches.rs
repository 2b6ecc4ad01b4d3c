//! The nodes whose names are being looked for, each by one search at a time.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use synod_protocols::NodeId;

/// How many are looked for at a time.
const SEARCHES_MAX: usize = 256;

/// Their numbers.
#[derive(Default)]
pub(crate) struct NodeSearches(Mutex<BTreeSet<NodeId>>);

impl NodeSearches {
    /// Whether the caller is to begin a search: nobody else has.
    pub(crate) fn begin(&self, node: NodeId) -> bool {
        let mut nodes = self.0.lock();
        nodes.len() < SEARCHES_MAX && nodes.insert(node)
    }

    /// The search is over, with or without success.
    pub(crate) fn end(&self, node: NodeId) {
        self.0.lock().remove(&node);
    }
}
