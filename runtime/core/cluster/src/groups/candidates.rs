//! The nodes that may be members of a group: the configured ones, and the members of the cluster.

use std::collections::BTreeSet;

use synod_transport::PeerName;

use crate::members::Cluster;
use crate::node::Founders;

/// The nodes that may be members of groups.
#[derive(Clone, Debug)]
pub(super) struct Candidates {
    told: BTreeSet<PeerName>,
    /// `None` on a node without a cluster.
    cluster: Option<Cluster>,
}

impl Candidates {
    pub(super) const fn new(told: BTreeSet<PeerName>, cluster: Option<Cluster>) -> Self {
        Self { told, cluster }
    }

    /// The voters and witnesses of the first map, as the cluster reports them. `None` on a node without a cluster.
    pub(super) async fn electors(&self) -> Option<Founders> {
        let status = self.cluster.as_ref()?.status().await;
        Some(Founders {
            voters: status.voters.into_iter().collect(),
            witnesses: status.witnesses.into_iter().collect(),
        })
    }

    /// All of them now.
    pub(super) fn names(&self) -> BTreeSet<PeerName> {
        let view = self.cluster.as_ref().map(Cluster::view);
        let present = view.iter().flat_map(|view| view.present()).map(|(name, _)| name.clone());
        self.told.iter().cloned().chain(present).collect()
    }
}
