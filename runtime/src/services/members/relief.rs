//! Relieves nodes that leave: others take their places in replicated groups. What a node has besides ends with it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::NodeId;
use tokio::time::{Instant, timeout};

use crate::address::node_id;
use crate::services::kv::KvError;
use crate::services::members::known::Known;
use crate::services::members::rows;
use crate::services::members::view::{ClusterMember, MemberState};
use crate::services::registers::Stores;
use crate::services::replicated::Replicas;

/// How often places are looked for while nodes leave, or were removed.
const PAUSE: Duration = Duration::from_secs(1);
/// How often in a row a node that leaves finds no place of its own before it is removed.
const LOOKS: u32 = 3;
/// How often otherwise.
const CALM: Duration = Duration::from_secs(60);
/// How long a store of registers keeps a member that goes. One that follows the voters gets a new member meanwhile, and never has fewer.
const STORE_DELAY: Duration = Duration::from_secs(4);

/// Lets others take the places of nodes that leave. A node that leaves and has no place any more is removed, by itself.
pub(super) async fn relieve(known: Arc<Known>, replicas: Arc<Replicas>, stores: Arc<Stores>) {
    let (mut views, mut free) = (known.views(), 0);
    let mut went = (BTreeSet::new(), Instant::now());
    loop {
        let view = views.borrow_and_update().clone();
        let with = |states: &[MemberState]| -> BTreeSet<NodeId> {
            let members = view.members.iter().filter(|(_, member)| states.contains(&member.state));
            members.map(|(name, _)| node_id(name)).collect()
        };
        let going = with(&[MemberState::Leaving, MemberState::Removed]);
        if going != went.0 {
            went = (going.clone(), Instant::now());
        }
        let mut places = 0;
        if !going.is_empty() {
            places = replicas.relieve(&going, &with(&[MemberState::Up])).await + stores.places(&going).await;
            if went.1.elapsed() >= STORE_DELAY {
                stores.relieve(&going).await;
            }
        }
        let own = view.members.get(known.system.name());
        let leaves = own.is_some_and(|member| member.state == MemberState::Leaving);
        free = if leaves && places == 0 { free + 1 } else { 0 };
        // An election in the middle of a change looks the same for a moment.
        if free >= LOOKS
            && let Err(error) = strike_off(&known).await
        {
            tracing::debug!(node = %known.system.name(), %error, "still a member");
        }
        // A change of members may have to be asked for again.
        let _ = timeout(if going.is_empty() { CALM } else { PAUSE }, views.changed()).await;
    }
}

/// Removes this node itself, which has no place any more.
async fn strike_off(known: &Known) -> Result<(), KvError> {
    let own = known.system.name();
    let Some((member, index)) = rows::find(&known.map, own).await? else { return Ok(()) };
    if member.state == MemberState::Leaving {
        let removed = ClusterMember { state: MemberState::Removed, since_ms: known.wall_ms(), ..member };
        rows::write(&known.map, own, &removed, Some(index)).await?;
    }
    Ok(())
}
