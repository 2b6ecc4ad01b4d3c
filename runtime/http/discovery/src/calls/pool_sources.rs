//! [`PoolSources`]: where a pool gets its instances and its own zone.

use std::sync::Arc;

use synod::Node;
use synod::services::members::View;
use synod::transport::PeerName;
use tokio::sync::watch;

use crate::calls::error::ClientError;
use crate::registry::{Registry, ServiceFollower};

pub(super) enum PoolSources {
    Member { registry: Registry, views: watch::Receiver<Arc<View>>, node: PeerName },
    Detached { follower: ServiceFollower, zone: String },
}

impl PoolSources {
    pub(super) fn of(node: &Node) -> Result<Self, ClientError> {
        let (registry, cluster) =
            Registry::of(node).zip(node.cluster().ok()).ok_or(ClientError::NoRegistry)?;
        Ok(Self::Member { registry, views: cluster.views(), node: node.name().clone() })
    }
}
