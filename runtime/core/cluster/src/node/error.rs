//! The failure of a running node.

use std::path::PathBuf;

use synod_storage::StoreFailure;

/// Why a node that has started has to be started again. Its replicas answer no more, or one of them does not; what it acknowledged is on
/// its disk, and only a new start finds out what else is.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{source}; the node has to be started again: {}", directory.display())]
pub struct NodeFailure {
    /// The node's directory; empty when it was given another world than the operating system's.
    pub directory: PathBuf,
    /// What has ended.
    pub source: StoreFailure,
}
