//! [`Node::broadcast`]: one question to the actor with a name on every member.
//!
//! Not reliable or ordered broadcast: each member is asked once, by itself, and nothing is agreed on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_actors::actor::{Accepts, CloneMessage, Interface, RemoteMessage};
use synod_actors::boxed_join::join_all;
use synod_protocols::small_code::CollectMap;
use synod_wire::error::{AskError, Cause};
use tokio::time::{Instant, timeout};

use crate::members::handle::Cluster;
use crate::members::view::MemberState;
use crate::node::Node;

impl Node {
    /// Asks the actor called `name` on every member, this node included. Returns each one's answer or failure by node name, within `deadline`.
    ///
    /// The members are those of this node's view that were not removed, so it needs no majority. Without a view, they are the nodes that this
    /// one dials or is linked to. Each is asked once. A member without a link fails at once with [`Cause::Unreachable`], and one without the
    /// actor with [`Cause::NoSuchActor`].
    pub async fn broadcast<I, M>(
        &self,
        name: &str,
        message: M,
        deadline: Duration,
    ) -> BTreeMap<String, Result<M::Result, AskError>>
    where
        I: Interface + Accepts<M>,
        M: RemoteMessage + CloneMessage,
    {
        let mut asks = Vec::new();
        for member in self.member_names() {
            let message = message.clone();
            asks.push(async move {
                let answer = self.ask_member::<I, M>(&member, name, message, deadline).await;
                (member, answer)
            });
        }
        join_all(asks).await.into_iter().collect_map()
    }

    /// The part of [`Node::broadcast`] for one member.
    #[doc(hidden)]
    pub async fn ask_member<I, M>(
        &self,
        member: &str,
        name: &str,
        message: M,
        deadline: Duration,
    ) -> Result<M::Result, AskError>
    where
        I: Interface + Accepts<M>,
        M: RemoteMessage,
    {
        let start = Instant::now();
        let found = timeout(deadline, self.system().find_on::<I>(member, name)).await;
        let actor = found.unwrap_or(Err(Cause::Timeout)).map_err(AskError::not_executed)?;
        // The ask's own timer may be a little late.
        let left = deadline.saturating_sub(start.elapsed());
        let answer = timeout(left, actor.ask(message).deadline(left)).await;
        answer.unwrap_or(Err(AskError::unknown(Cause::Timeout)))
    }

    /// The nodes that [`Node::broadcast`] asks.
    #[doc(hidden)]
    #[must_use]
    pub fn member_names(&self) -> BTreeSet<String> {
        let view = self.service::<Cluster>().map(|cluster| cluster.view()).unwrap_or_default();
        let members = view.members.iter().filter(|(_, member)| member.state != MemberState::Removed);
        let mut names: BTreeSet<String> = members.map(|(name, _)| name.to_string()).collect();
        if names.is_empty() {
            names.extend(self.system().core.links.peers().keys().map(ToString::to_string));
        }
        names.insert(self.name().to_string());
        names
    }
}
