//! Keeps the members of a cluster-wide store of registers equal to the voters of the first map.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::NodeId;
use synod_protocols::raft::{Duty, Role};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::timeout;

use crate::members::{Cluster, LocalView};
use crate::registers::Registers;

/// How often the voters are compared with the members of the store.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Cluster {
    /// Lets the voters of the first map keep a store of registers, also when they change. Every node that may become a voter has to
    /// call [`Node::registers`](crate::node::Node::registers) for it.
    pub fn entrust(&self, registers: &Registers) {
        let (local, registers) = (self.local.clone(), registers.clone());
        let tended = local.clone();
        self.local.system.core.run(0, async move { local.until_end(tend(tended, registers)).await });
    }
}

/// The leader of the first map changes the members of the store when others vote.
async fn tend(local: Arc<LocalView>, registers: Registers) {
    let mut views = local.views();
    loop {
        let _ = timeout(POLL_INTERVAL, views.changed()).await;
        // This reads the voters again. With those of some seconds ago, a leader would move the store back.
        local.receives_changes().await;
        let voters = local.core().voters;
        let mut voters: BTreeSet<NodeId> =
            voters.iter().filter_map(|name| PeerName::new(name)).map(|name| node_id(&name)).collect();
        if !voters.contains(&node_id(local.system.name())) {
            continue;
        }
        let (Ok(map), Ok(status)) = (local.map.status().await, registers.stand().await) else { continue };
        // A voter has no vote while its disk is replaced. Without it, the store would not survive the loss of the next disk.
        let wanted = map.membership.goal().unwrap_or(map.membership.members());
        let is_to_vote = |node: &NodeId| wanted.get(node).is_some_and(|member| member.duty == Duty::Voter);
        voters.extend(status.members.nodes().filter(is_to_vote));
        // A founder that joins again on an empty disk does not count itself among the first members, while the others still do.
        let is_overlooked = status.members.epoch() == 0 && status.standing.is_none();
        if !(map.role == Role::Leader || is_overlooked)
            || !status.is_settled
            || status.members.nodes().eq(voters.iter().copied())
        {
            continue;
        }
        match registers.replace_members(voters).await {
            Ok(()) => {
                tracing::info!(node = %local.system.name(), "the voters of the first map keep the registers")
            }
            // A new voter may not have the store yet.
            Err(error) => {
                tracing::debug!(node = %local.system.name(), %error, "the registers stay where they are")
            }
        }
    }
}
