//! The values that other nodes keep for one topic. The presence of channels is built on them.

use bytes::Bytes;
use parking_lot::Mutex;
use synod_protocols::NodeId;
use synod_protocols::vec_map::VecMap;
use tokio::sync::Notify;

/// The latest value of each connected peer, while the topic has subscribers on this node. A value ends with its connection.
#[derive(Default)]
pub struct PeerValues {
    by_node: Mutex<VecMap<NodeId, Bytes>>,
    /// Wakes one task after each change.
    pub changed: Notify,
}

impl PeerValues {
    /// The values, none of which is empty.
    #[must_use]
    pub fn all(&self) -> Vec<Bytes> {
        let mut all = Vec::new();
        for value in self.by_node.lock().values() {
            all.push(value.clone());
        }
        all
    }

    /// An empty value removes the peer's.
    pub fn set(&self, peer: NodeId, value: &[u8]) {
        let mut by_node = self.by_node.lock();
        if !value.is_empty() {
            // A slice would keep the whole receive buffer in memory.
            by_node.insert(peer, Bytes::copy_from_slice(value));
        } else if by_node.remove(&peer).is_none() {
            return;
        }
        self.changed.notify_one();
    }

    pub(super) fn clear(&self) {
        self.by_node.lock().clear();
    }
}
