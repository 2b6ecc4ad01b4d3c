//! Follows the views: from this node's replica of the first map where it holds the data, and from other nodes elsewhere.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use synod_protocols::prng::Prng;
use synod_wire::address::node_id;
use tokio::time::{sleep, timeout};

use crate::kv::{Consistency, MEMBER_KEYS, receives_entries};
use crate::members::local_view::LocalView;
use crate::members::rows;
use crate::members::server::{DIRECT_TIMEOUT, ask, next_view};
use crate::members::view::{MemberState, View};

/// How long to wait for a change before looking whether this node still receives changes.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How often a node that asks others looks whether it is told by itself.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait when nobody could be asked.
const PAUSE: Duration = Duration::from_millis(200);
/// After so many answers in a row without a leader, a node checks whether the votes have moved. An answer without news takes seconds.
const LEADERLESS_ANSWERS: u32 = 2;

/// Follows the views until the node ends.
pub(crate) async fn follow(local: Arc<LocalView>) {
    let mut rng = Prng::fork(local.system.env().seed, node_id(local.system.name()).0);
    let mut leaderless = 0;
    loop {
        // Before the look, so that no change falls between the two.
        let changes = local.map.watch(MEMBER_KEYS, None).ok();
        let told = match changes {
            Some(_) => is_told(&local).await,
            None => false,
        };
        let view = if told {
            rows::read(&local.map, Consistency::Stale).await.ok()
        } else {
            tokio::select! {
                biased;
                view = ask_around(&local, &mut rng) => view,
                // A node that has just started knows no leader yet, and others may take long to answer.
                () = until_told(&local) => None,
            }
        };
        let found = view.is_some();
        if let Some(view) = view {
            local.learn(view);
            connect(&local);
            leaderless = if told || local.knows_leader() { 0 } else { leaderless + 1 };
        }
        if leaderless == LEADERLESS_ANSWERS {
            leaderless = 0;
            let _silent = timeout(DIRECT_TIMEOUT, find_new_voters(&local, &mut rng)).await;
        }
        match changes {
            Some(mut changes) if told => drop(timeout(POLL_INTERVAL, changes.next()).await),
            // Whom it asks waits for news.
            Some(_) | None if found => {}
            Some(_) | None => sleep(PAUSE).await,
        }
    }
}

async fn is_told(local: &LocalView) -> bool {
    local.receives_changes().await && local.map.status().await.is_ok_and(|status| receives_entries(&status))
}

/// Completes when this node's replica is told the changes.
async fn until_told(local: &LocalView) {
    loop {
        sleep(RECHECK_INTERVAL).await;
        if is_told(local).await {
            return;
        }
    }
}

/// Asks a node that holds the first map, or any other one while none of those is known or linked.
async fn ask_around(local: &LocalView, rng: &mut Prng) -> Option<View> {
    let voters = local.linked_voters();
    let candidates = if voters.is_empty() { local.system.members() } else { voters };
    let last = candidates.len().checked_sub(1)?;
    next_view(local, &candidates[usize::try_from(rng.between(0, last as u64)).unwrap_or_default()]).await
}

/// Asks a member that is not known as a voter, and then a new voter that it names.
///
/// A node starts with the founders as its voters. If none of them votes any more, they would otherwise ask only each other.
async fn find_new_voters(local: &LocalView, rng: &mut Prng) {
    if local.linked_voters().is_empty() {
        // `ask_around` asks any member already.
        return;
    }
    let (known, mut candidates) = (local.core().founders().voters, local.system.members());
    for _ in 0..2 {
        candidates.retain(|name| !known.contains(name));
        let Some(peer) = rng.pick(&candidates) else { return };
        let Some(reply) = ask(&local.system, peer, 0).await else { return };
        candidates = reply.core.founders().voters;
        if candidates.iter().all(|name| known.contains(name)) {
            return;
        }
        // The view has the addresses of the new voters.
        local.learn(reply.view());
        connect(local);
        // A list without a leader may be older than this node's.
        if reply.leader.is_some() {
            return local.set_core(reply.core, reply.leader);
        }
    }
}

/// Keeps links to all members, and to none that was removed and has gone. An address that was configured stays.
fn connect(local: &LocalView) {
    let (view, system) = (local.view(), &local.system);
    let links = &system.core.links;
    for (name, member) in view.members.iter().filter(|(name, _)| *name != system.name()) {
        if member.state != MemberState::Removed {
            links.learn(name, &member.endpoint);
        } else if links.member(name.as_str()).is_none() {
            links.forget(name);
        }
    }
}
