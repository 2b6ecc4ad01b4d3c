//! Finds the replicated groups in which a node that leaves the cluster still has a place. Self-repair takes it out of them.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocols::NodeId;
use synod_protocols::raft::{Member, Status};
use synod_protocols::vec_map::VecMap;

use crate::replicated::hosting::replicas::Replicas;
use crate::replicated::membership::names::SHARD_GROUPS;
use crate::replicated::routing::leader_probe::has_other_leader;

impl Replicas {
    /// The number of groups in which this node has a place itself.
    pub(crate) async fn own_places(&self, going: &BTreeSet<NodeId>) -> usize {
        let mut places = 0;
        for service in self.services() {
            // Their placement moves shards, and ends a replica when its group can do without it.
            if service.starts_with(SHARD_GROUPS) {
                places += 1;
                continue;
            }
            let Some(replica) = self.replica(&service) else { continue };
            let Ok(status) = replica.status().await else { continue };
            // A member that was removed while it was down knows no leader, although there is one.
            if has_place(&status)
                && !(going.contains(&status.id)
                    && status.leader.is_none()
                    && has_other_leader(&self.system, &self.refs, &service).await)
            {
                places += 1;
            }
        }
        places
    }

    /// The names of those `nodes` that may still be members of a service. Files and programs go on naming a founder that has left.
    pub(crate) async fn without_former_members(
        &self,
        service: &str,
        mut nodes: BTreeMap<NodeId, String>,
    ) -> Vec<String> {
        let Some(replica) = self.replica(service) else { return Vec::new() };
        if let Ok(Status { id, membership, .. }) = replica.status().await {
            // A replica that is no member knows only the founders. In a cluster the members warn for it.
            let is_member = membership.member(id).is_some();
            nodes.retain(|node, _| match is_member {
                true => membership.member(*node).is_some(),
                false => self.records.get().is_none(),
            });
        }
        nodes.into_values().collect()
    }
}

/// Whether a replica is a member, or is needed until its group has left the old members behind. A group that has done so tells it nothing, so
/// that it knows no leader.
fn has_place(status: &Status) -> bool {
    let is_in = |members: &VecMap<NodeId, Member>| members.contains_key(&status.id);
    let membership = &status.membership;
    is_in(membership.members()) || status.leader.is_some() && membership.outgoing().is_some_and(is_in)
}
