//! The leaders and lags of all replicas of a node, for the dashboard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod_macros::boxed;
use synod_protocols::NodeId;
use synod_protocols::small_code::CollectMap;
use synod_transport::PeerName;

use crate::node::Node;
use crate::replicated::hosting::replicas::Replicas;
use crate::replicated::membership::names::shard_of;

/// The leader that one replica knows.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReplicaSummary {
    /// The name of the replicated service.
    pub service: Arc<str>,
    /// The replica's term.
    pub term: u64,
    /// The leader of that term.
    pub leader: Option<PeerName>,
    /// Whether the replica has stopped.
    pub has_stopped: bool,
}

/// The position of one replica in its log.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReplicaProgress {
    /// The last committed index.
    pub commit: u64,
    /// The entries that each member lacks. Only a leader knows it of the others.
    pub lags: BTreeMap<String, u64>,
    /// The members whose vote does not count.
    pub uncounted: BTreeSet<String>,
    /// Whether the disk has no room for entries.
    pub is_disk_full: bool,
}

impl ReplicaSummary {
    /// The pool and number of the shard, if the service is one.
    #[must_use]
    pub fn shard(&self) -> Option<(&str, u32)> {
        shard_of(&self.service)
    }
}

impl Node {
    /// This node's replicas, ordered by name. It asks none of them.
    #[doc(hidden)]
    #[must_use]
    pub fn replica_summaries(&self) -> Vec<ReplicaSummary> {
        let all = self.service::<Replicas>().map(|replicas| replicas.standings()).unwrap_or_default();
        let mut summaries = Vec::with_capacity(all.len());
        for (service, standing) in all {
            let leader = standing.leader.and_then(|leader| self.name_of_member(leader));
            let (term, has_stopped) = (standing.term.0, standing.has_stopped);
            summaries.push(ReplicaSummary { service, term, leader, has_stopped });
        }
        summaries
    }

    /// Asks this node's replica of a service. `None` if it has none that runs.
    #[doc(hidden)]
    #[boxed]
    pub async fn replica_progress(&self, service: &str) -> Option<ReplicaProgress> {
        let asked = self.service::<Replicas>()?.replica(service)?.status();
        let status = asked.await.ok()?;
        let name = |id: NodeId| self.name_of_member(id).map_or_else(|| id.to_string(), |it| it.to_string());
        let matched = status.match_index.iter().chain([(&status.id, &status.durable_index)]);
        let lags = matched.map(|(id, index)| (name(*id), status.last_index.0.saturating_sub(index.0)));
        Some(ReplicaProgress {
            commit: status.commit.0,
            lags: lags.collect_map(),
            uncounted: status.flaws.keys().map(|id| name(*id)).collect(),
            is_disk_full: !status.space,
        })
    }

    fn name_of_member(&self, id: NodeId) -> Option<PeerName> {
        if id == self.id() { Some(self.name().clone()) } else { self.system().core.links.name_of(id) }
    }
}
