//! Lists the actors of one node for operators: the five built-in roles, and the program's own.
//!
//! It reads what the node keeps anyway, and asks no other node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join;
use serde::{Deserialize, Serialize};
use synod_actors::boxed_join::join_all;
use synod_macros::boxed;
use synod_protocols::paxos::registers::Standing;
use synod_protocols::raft::{Role, Status};
use tokio::time::timeout;

use crate::caches::cache_names;
use crate::node::Node;
use crate::registers::{Registers, register_stores};
use crate::replicated::{ReplicaSummary, Replicas};

/// How long a replica or a store of registers may take to report its state.
const STATE_TIMEOUT: Duration = Duration::from_millis(500);

/// The answer of [`Node::list_actors`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorList {
    /// The node's name.
    pub node: String,
    /// The built-in actors, then the program's named ones. Of these, failed ones and long queues come first.
    pub actors: Vec<ListedActor>,
    /// The number of rows without a limit.
    pub total: usize,
    /// The number of the program's actors without a name, such as workers and transient entities.
    pub unnamed: usize,
    /// The number of actors through which synod serves other nodes. They have no rows.
    pub internal: usize,
}

/// One actor, or all shards of one pool.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedActor {
    /// `Raft`, `Paxos`, `failure detector`, `cache`, `shard` or `program`.
    pub role: String,
    /// The name of the group, store, cache, pool or actor.
    pub name: String,
    /// Words for people, such as `leader` or `running`.
    pub state: String,
    /// The Rust type of a living actor of the program.
    #[serde(rename = "type")]
    pub type_name: Option<String>,
    /// The messages in the mailbox of such an actor.
    pub queued: Option<u32>,
}

impl Node {
    /// The actors of this node, with at most `limit` rows for each role. It needs no majority, and visits every actor once.
    #[boxed]
    pub async fn list_actors(&self, limit: usize) -> ActorList {
        let mut list = ActorList { node: self.name().to_string(), ..ActorList::default() };
        let mut replicas = self.replica_summaries();
        let pools = shard_rows(self, &replicas);
        replicas.retain(|replica| replica.shard().is_none());
        let groups = join_all(replicas.into_iter().map(|replica| raft_row(self, replica)));
        let stores = join_all(register_stores(self).into_iter().map(|(name, store)| paxos_row(name, store)));
        let (groups, stores) = join(groups, stores).await;
        let detector = self.cluster().ok().map(|_| row("failure detector", "members", "running"));
        let caches = Vec::from_iter(cache_names(self).iter().map(|name| row("cache", name, "running")));
        for rows in [groups, stores, Vec::from_iter(detector), caches, pools] {
            list.total += rows.len();
            list.actors.extend(rows.into_iter().take(limit));
        }
        add_program(self, &mut list, limit);
        list
    }
}

fn shard_rows(node: &Node, replicas: &[ReplicaSummary]) -> Vec<ListedActor> {
    let mut pools = BTreeMap::<&str, [usize; 3]>::new();
    for replica in replicas {
        let Some((pool, _)) = replica.shard() else { continue };
        let [all, led, stopped] = pools.entry(pool).or_default();
        *all += 1;
        *led += usize::from(!replica.has_stopped && replica.leader.as_ref() == Some(node.name()));
        *stopped += usize::from(replica.has_stopped);
    }
    let rows = pools.into_iter().map(|(pool, [all, led, stopped])| {
        let stopped = if stopped > 0 { format!(", {stopped} stopped") } else { String::new() };
        row("shard", pool, &format!("leads {led} of {all} here{stopped}"))
    });
    rows.collect()
}

async fn raft_row(node: &Node, summary: ReplicaSummary) -> ListedActor {
    let Some(replica) = node.service::<Replicas>().and_then(|all| all.replica(&summary.service)) else {
        return row("Raft", &summary.service, "stopped");
    };
    let state = match timeout(STATE_TIMEOUT, replica.status()).await {
        Ok(Ok(status)) => raft_state(&status),
        Ok(Err(_)) => "stopped",
        Err(_late) => "no answer",
    };
    row("Raft", &summary.service, state)
}

fn raft_state(status: &Status) -> &'static str {
    match status.membership.member(status.id) {
        _ if status.role == Role::Leader => "leader",
        None => "outsider",
        Some(_) if status.leader.is_none() => "no leader",
        Some(member) if !member.duty.holds_data() => "witness",
        Some(member) if !member.votes() => "learner",
        Some(_) => "follower",
    }
}

async fn paxos_row(name: String, store: Registers) -> ListedActor {
    let state = match timeout(STATE_TIMEOUT, store.stand()).await {
        Ok(Ok(status)) if status.standing == Some(Standing::Voter) => "voter",
        Ok(Ok(_)) => "no vote",
        Ok(Err(_)) => "stopped",
        Err(_late) => "no answer",
    };
    row("Paxos", &name, state)
}

fn add_program(node: &Node, list: &mut ActorList, limit: usize) {
    let core = &node.system().core;
    let mut failures = core.failures.by_name(core.now());
    // Holds only the rows that are shown, however many actors there are.
    let mut first = BTreeSet::new();
    for (name, mailbox) in core.registry.occupants() {
        match name {
            _ if !mailbox.offer.is_of_the_program => list.internal += 1,
            None => list.unnamed += 1,
            Some(name) => {
                let urgency = Reverse((failures.remove(&name), Some(mailbox.queued())));
                list.total += 1;
                first.insert((urgency, name, Some(mailbox.offer.type_name)));
                if first.len() > limit {
                    first.pop_last();
                }
            }
        }
    }
    list.total += failures.len();
    for (name, failure) in failures {
        first.insert((Reverse((Some(failure), None)), name, None));
    }
    for (Reverse((failure, queued)), name, type_name) in first.into_iter().take(limit) {
        let actor = row("program", &name, failure.as_deref().unwrap_or("running"));
        list.actors.push(ListedActor { type_name: type_name.map(str::to_owned), queued, ..actor });
    }
}

fn row(role: &str, name: &str, state: &str) -> ListedActor {
    ListedActor { role: role.into(), name: name.into(), state: state.into(), type_name: None, queued: None }
}
