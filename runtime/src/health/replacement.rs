//! Replaces one member by another. The services move their copies, and the verdict shows what is left.

use std::collections::BTreeSet;
use std::fmt::Display;

use synod_cluster::members::{DepartureError, MemberState};
use synod_cluster::node::{KV, Node};
use synod_cluster::replicated::VOTER_MACHINES;
use synod_entities::stored_placements;
use synod_macros::boxed;
use synod_protocols::NodeId;
use synod_protocols::shard::{MoveReason, Placement, REPLICAS, ShardHost};
use synod_transport::PeerName;
use synod_wire::address::node_id;

use crate::health::copies::MergedSet;
use crate::health::finding::listed;
use crate::health::judgement::Verdict;
use crate::health::survey::verdict;

/// Takes the next step to replace the member `old` by `new`, and gives what is left, a sentence each. Repeat it until nothing is.
///
/// Nothing changes until `new` can take over. With equal names, the groups accept the member's new disk.
#[boxed]
pub async fn replace_member(node: &Node, old: &str, new: &str) -> Result<Vec<String>, DepartureError> {
    let unknown = |name: &str| DepartureError::Unknown(name.to_owned());
    let cluster = node.cluster().map_err(|_none| unknown(old))?;
    let view = cluster.read_view().await?;
    let old = PeerName::new(old).filter(|it| view.members.contains_key(it)).ok_or_else(|| unknown(old))?;
    let (new, state) = (PeerName::new(new).ok_or_else(|| unknown(new))?, view.members[&old].state);
    let unfit = cluster.local.fencing.unfit();
    if view.members.get(&new).is_none_or(|it| it.state != MemberState::Up) {
        return Ok(vec![format!("{new} is not up: start it")]);
    }
    if unfit.contains(&node_id(&new)) {
        return Ok(vec![format!("{new} has a broken link or a bad disk: see `synod status`")]);
    }
    let Some(pools) = stored_placements(node).await else {
        return Ok(vec!["this node cannot read where the shards are".to_owned()]);
    };
    if let Some((pool, _)) = pools.iter().find(|(_, it)| is_host(it, &old) && !is_host(it, &new)) {
        return Ok(vec![format!("{new} does not host the pool {pool}: give it the roles of {old}")]);
    }
    let verdict = verdict(node).await;
    let is_on_old = |it: &MergedSet| it.copies.lookup(old.as_str()).is_some();
    if let Some(sets) = verdict.names(&|it| old != new && is_on_old(it) && it.lacks_quorum()) {
        return Ok(vec![format!("{sets} cannot move without a quorum: keep the disk of {old}")]);
    }
    if old != new
        && !matches!(state, MemberState::Leaving | MemberState::Removed)
        && let Some(sets) = verdict.names(&|it| is_moved_by_program(it) && is_on_old(it))
    {
        let verb = if state == MemberState::Down { "remove" } else { "drain" };
        return Ok(vec![format!(
            "only the program can move {sets}, with `change_members`: \
                 to go on with one copy less, run `synod nodes {verb} {old}`"
        )]);
    }
    if old != new && matches!(state, MemberState::Joining | MemberState::Up) {
        if let Some(reason) = verdict.differing_copy(old.as_str()) {
            return Ok(vec![reason]);
        }
        let hosts = |it: &Placement| it.hosts.values().filter(|host| host.is_wanted()).count();
        let short = pools.iter().find(|(_, it)| is_host(it, &old) && hosts(it) == REPLICAS);
        let short = short.map(|(pool, _)| format!("the pool {pool} would have only two hosts"));
        if let Some(loss) = loss_by_drain(node, &verdict, &old, &new).await.or(short) {
            return Ok(vec![format!("{loss}: to go on anyway, run `synod nodes drain {old}`")]);
        }
    }
    let lacks_votes = cluster.name_successor(&view, &old, &new).await?;
    let is_behind = |it: &MergedSet| match it.copies.lookup(new.as_str()) {
        Some(copy) => !copy.counts(),
        None => lacks_votes && it.set.is_first_map(),
    };
    let mut left =
        Vec::from_iter(verdict.names(&is_behind).map(|sets| format!("{new} has no current copy of {sets}")));
    if old == new {
        return Ok(left);
    }
    match state {
        MemberState::Joining | MemberState::Up => drop(cluster.drain(old.as_str()).await?),
        MemberState::Down => drop(cluster.remove(old.as_str()).await?),
        MemberState::Leaving | MemberState::Removed => {}
    }
    let is_leaving = (state != MemberState::Removed).then(|| format!("{old} is leaving"));
    left.extend(verdict.names(&is_on_old).map(|sets| format!("{old} has a place in {sets}")).or(is_leaving));
    let up = view.present().map(|(name, _)| node_id(name)).collect();
    for (pool, placement) in pools.iter().filter(|(_, it)| is_host(it, &new)) {
        left.extend(moves_left(pool, placement, &up, &unfit));
    }
    Ok(left)
}

/// A copy on `old` that `new` would not get. A drain counts as deliberate, so no problem would show the loss.
async fn loss_by_drain(node: &Node, verdict: &Verdict, old: &PeerName, new: &PeerName) -> Option<String> {
    if let Some(data) = verdict.unreplicated.lookup(old.as_str()).filter(|it| !it.is_empty()) {
        return Some(format!("{old} may hold the last copy of writes to {}", listed(data)));
    }
    let is_on = |it: &MergedSet, node: &PeerName| it.copies.lookup(node.as_str()).is_some();
    let map = verdict.sets.iter().find(|it| it.set.is_first_map() && is_on(it, old))?;
    let is_lost = if is_on(map, new) {
        map.set.quorums.iter().any(|(votes, _)| votes.contains(new.as_str()) && votes.len() % 2 == 1)
    } else if new == node.name() {
        node.drivers().is_none()
    } else {
        node.replicas().first_without_replica(KV, [node_id(new)].into()).await.is_some()
    };
    is_lost.then(|| format!("{new} votes already or has no directory, so it cannot take the vote of {old}"))
}

impl Verdict {
    /// Lists the replicated things that `pick` chooses, if there are any.
    fn names(&self, pick: &dyn Fn(&MergedSet) -> bool) -> Option<String> {
        let names: Vec<String> =
            self.sets.iter().filter(|it| pick(it)).map(|it| it.set.name.clone()).collect();
        (!names.is_empty()).then(|| listed(&names))
    }
}

/// Balancing waits for a host that is down, so a replacement ends without it then.
fn moves_left(
    pool: &dyn Display,
    placement: &Placement,
    up: &BTreeSet<NodeId>,
    unfit: &BTreeSet<NodeId>,
) -> Option<String> {
    let down = placement.awaited(up).next().map(|node| placement.name_of(node));
    let moves = placement.moves().into_iter().chain(placement.forecast(up, unfit).0);
    let count = moves.filter(|it| down.is_none() || it.reason != MoveReason::Balance).count();
    let hint =
        down.map(|name| format!(", which may wait until you start or replace {name}")).unwrap_or_default();
    (count > 0).then(|| format!("moves left in the pool {pool}: {count}{hint}"))
}

/// Whether it is a service of `Node::replicated`. It gets no successor for a member that goes.
fn is_moved_by_program(merged: &MergedSet) -> bool {
    let set = &merged.set;
    set.service == "replicas" && set.replace_command.is_none() && !set.name.contains(VOTER_MACHINES)
}

fn is_host(placement: &Placement, node: &PeerName) -> bool {
    placement.hosts.get(&node_id(node)).is_some_and(ShardHost::is_wanted)
}
