//! Drains members that leave: calls [`Service::drain`](crate::node::Service::drain) of every service, and removes this node once all are done.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::NodeId;
use synod_wire::address::node_id;
use tokio::time::{Instant, timeout};

use crate::kv::KvError;
use crate::members::local_view::LocalView;
use crate::members::rows;
use crate::members::view::{ClusterMember, MemberState};
use crate::node::{Drain, Node};

/// How often the services are drained while nodes leave, or were removed.
const PAUSE: Duration = Duration::from_secs(1);
/// How often in a row all services of a leaving node have to be drained before it is removed.
const EMPTY_POLLS: u32 = 3;
/// How often otherwise.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(60);

/// Drains the services while members leave. A leaving node removes itself once its services are drained and its queues are empty.
pub(crate) async fn replace_leavers(local: Arc<LocalView>) {
    let (mut views, mut free) = (local.views(), 0);
    let mut drain = Drain { leaving: BTreeSet::new(), up: BTreeSet::new(), since: Instant::now() };
    loop {
        let view = views.borrow_and_update().clone();
        let with = |states: &[MemberState]| -> BTreeSet<NodeId> {
            let members = view.members.iter().filter(|(_, member)| states.contains(&member.state));
            members.map(|(name, _)| node_id(name)).collect()
        };
        let leaving = with(&[MemberState::Leaving, MemberState::Removed]);
        let since = if leaving == drain.leaving { drain.since } else { Instant::now() };
        drain = Drain { leaving, up: with(&[MemberState::Up]), since };
        let mut is_drained = true;
        if !drain.leaving.is_empty() {
            let Some(services) = Node::around(&local.system).map(|node| node.services()) else { return };
            for service in services {
                is_drained &= service.drain(&drain).await;
            }
        }
        let own = view.members.get(local.system.name());
        let leaves = own.is_some_and(|member| member.state == MemberState::Leaving);
        free = if leaves && is_drained { free + 1 } else { 0 };
        // An election in the middle of a change looks the same for a moment.
        if free >= EMPTY_POLLS
            && let Some(node) = Node::around(&local.system)
            && node.close_empty_queues().await
            && let Err(error) = remove_leavers(&local).await
        {
            tracing::debug!(node = %local.system.name(), %error, "still a member");
        }
        if !drain.leaving.contains(&node_id(local.system.name()))
            && let Some(node) = Node::around(&local.system)
        {
            node.reopen_queues().await;
        }
        // A change of members may have to be asked for again.
        let _ =
            timeout(if drain.leaving.is_empty() { IDLE_POLL_INTERVAL } else { PAUSE }, views.changed()).await;
    }
}

/// Removes this node itself, which has no place any more.
async fn remove_leavers(local: &LocalView) -> Result<(), KvError> {
    let own = local.system.name();
    let Some((member, index)) = rows::find(&local.map, own).await? else { return Ok(()) };
    if member.state == MemberState::Leaving {
        let removed = ClusterMember { state: MemberState::Removed, since_ms: local.wall_ms(), ..member };
        rows::write(&local.map, own, &removed, Some(index)).await?;
    }
    Ok(())
}
