//! Takes nodes that leave the cluster out of the replicated groups that this node leads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use synod_protocols::NodeId;
use synod_protocols::raft::{Member, Role, Status};
use synod_protocols::roll::Roll;
use tokio::time::timeout;

use crate::address::node_id;
use crate::node::KV;
use crate::services::replicated::audience::Audience;
use crate::services::replicated::change::Change;
use crate::services::replicated::door::Doors;
use crate::services::replicated::forward::Forward;
use crate::services::replicated::names::SHARD_GROUPS;
use crate::services::replicated::proof::Proof;
use crate::services::replicated::replicas::Replicas;
use crate::services::replicated::request::LeaderRequest;

/// How long a change of members is waited for. It goes on afterwards, and a later one may have to replace it.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long another node may take to show that it leads.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

impl Replicas {
    /// Lets others take the places of nodes that go, in every group that this node leads. The maps of the command line run on every node, so any
    /// `free` one can take a place there. Gives the number of groups in which this node has a place itself.
    pub(crate) async fn relieve(&self, going: &BTreeSet<NodeId>, free: &BTreeSet<NodeId>) -> usize {
        let mut places = 0;
        for service in self.services() {
            // Their placement moves shards, and ends a replica when its group can do without it.
            if service.starts_with(SHARD_GROUPS) {
                places += 1;
                continue;
            }
            let Some(replica) = self.replica(&service) else { continue };
            let Ok(status) = replica.status().await else { continue };
            if has_place(&status)
                && !(going.contains(&status.id) && self.was_removed(&service, &status).await)
            {
                places += 1;
            }
            let runs_everywhere = service.split('/').next() == Some(KV);
            let free = if runs_everywhere { free } else { &BTreeSet::new() };
            if status.role == Role::Leader
                // A change that waits for a node that goes would never end.
                && status.membership.goal().is_none_or(|goal| goal.keys().any(|node| going.contains(node)))
                && let Some(change) =
                    Change::relieving((&status.membership, status.membership_index), going, free)
            {
                tracing::info!(node = %self.system.name(), service, "other nodes take the places of those that leave");
                let changed =
                    timeout(CHANGE_TIMEOUT, replica.answer(Audience::Members, LeaderRequest::Change(change)));
                if let Ok(Err(error)) = changed.await {
                    tracing::warn!(node = %self.system.name(), service, %error, "the members stay as they are");
                }
            }
        }
        places
    }

    /// Whether a group has a leader that answers this node and sends it nothing. A member that was removed while it was down sees that.
    async fn was_removed(&self, service: &str, status: &Status) -> bool {
        if status.leader.is_some() {
            return false;
        }
        let linked: BTreeMap<NodeId, _> =
            self.system.members().into_iter().map(|name| (node_id(&name), name)).collect();
        let nodes: Vec<NodeId> = linked.keys().copied().collect();
        let doors = Doors::new(self.system.clone(), service, linked).sharing(self.ways.clone());
        let ask = |node| doors.ask(node, LeaderRequest::ReadIndex(Proof::Round), PROBE_TIMEOUT);
        join_all(nodes.into_iter().map(ask)).await.iter().any(Result::is_ok)
    }
}

/// Whether a replica is a member, or is needed until its group has left the old members behind. A group that has done so tells it nothing, so
/// that it knows no leader.
fn has_place(status: &Status) -> bool {
    let is_in = |members: &Roll<NodeId, Member>| members.contains_key(&status.id);
    let membership = &status.membership;
    is_in(membership.members()) || status.leader.is_some() && membership.outgoing().is_some_and(is_in)
}
