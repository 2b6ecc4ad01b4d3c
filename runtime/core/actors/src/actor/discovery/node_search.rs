//! Asks the linked members for the name and address of a node of which only the number is known.
//!
//! So a node that was configured before another one came finds it, and both can be members of one group.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::NodeId;
use synod_transport::{Peer, PeerName, Role, check_endpoint};
use synod_wire::address::node_id;
use synod_wire::{Head, decode, encode_body};
use tokio::time::sleep;

use super::messages::{LookupReply, LookupRequest, NODE, NodeLocation};
use crate::actor::core::Core;
use crate::actor::sending::route::request;
use crate::boxed_join::join_all;
use crate::links::Session;
use crate::retry::{Backoff, Pauses};

/// The first and the longest wait between two rounds of questions.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(50), Duration::from_secs(5));
/// How many rounds a search has. The next message to the node begins another one.
const ROUNDS: u32 = 10;

/// Looks for a node that is not known here, in the background, and keeps a link to it from then on.
pub fn seek(core: &Core, node: NodeId) {
    if core.links.name_of(node).is_some() || !core.links.searches.begin(node) {
        return;
    }
    let (me, pauses) = (core.me(), BACKOFF.pauses(core.settings.env.seed ^ node.0));
    core.run(0, async move {
        search(&me, node, pauses).await;
        if let Some(core) = me.upgrade() {
            core.links.searches.end(node);
        }
    });
}

async fn search(core: &Weak<Core>, node: NodeId, mut pauses: Pauses) {
    for _ in 0..ROUNDS {
        let Some(core) = core.upgrade() else { return };
        if core.links.name_of(node).is_some() {
            // It has come by itself.
            return;
        }
        let members = core.links.members();
        let answers = join_all(members.iter().map(|member| location_of(&core, member, node))).await;
        let told = answers.into_iter().flatten().flatten();
        let found = told.filter_map(|seen| Some((PeerName::new(&seen.name)?, seen.endpoint?)));
        let mut found =
            found.filter(|(name, endpoint)| node_id(name) == node && check_endpoint(endpoint).is_ok());
        if let Some((name, endpoint)) = found.next() {
            tracing::info!(node = %core.name(), peer = %name, endpoint, "learned of a member from the others");
            core.links.learn(&name, &endpoint);
            return;
        }
        drop(core);
        sleep(pauses.take()).await;
    }
}

/// What another member knows of a node: nothing inside if it does not know it, nothing at all if it does not say.
pub async fn location_of(core: &Core, member: &Arc<Session>, node: NodeId) -> Option<Option<NodeLocation>> {
    let question = LookupRequest { name: node.0.to_string(), interface: NODE.to_owned() };
    let deadline = core.deadline(core.settings.limits.connect_timeout);
    let body = request(core, member, Head::Lookup, encode_body(&question), deadline).await.ok()?;
    match decode(&body, core.settings.limits.message_bytes_max).ok()? {
        LookupReply::Node(seen) => Some(seen),
        LookupReply::Found(_)
        | LookupReply::NotFound
        | LookupReply::WrongInterface(_)
        | LookupReply::Denied => None,
    }
}

/// Answers a member or client that looks for a node. If a member asks for an unknown node, this node starts to look for it too.
pub(crate) fn answer(core: &Core, from: &Peer, question: &LookupRequest) -> Bytes {
    let Some(node) = question.name.parse().ok().map(NodeId) else {
        return encode_body(&LookupReply::NotFound);
    };
    let seen = core.links.location_of(node);
    if seen.is_none() && from.role == Role::Member {
        seek(core, node);
    }
    let seen =
        seen.map(|(name, endpoint, is_linked)| NodeLocation { name: name.to_string(), endpoint, is_linked });
    encode_body(&LookupReply::Node(seen))
}
