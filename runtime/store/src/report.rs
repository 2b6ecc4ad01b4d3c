//! The state of a store for operators: its nodes, and what is wrong with it.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod::internal::wire::address::node_id;
use synod::protocols::NodeId;
use synod::services::members::{MemberState, View};

use crate::catalogue::StoreRow;
use crate::definition::{Level, StoreDefinition};
use crate::error::StoreError;
use crate::hosting::{HostedStore, LocalStores, ReplicaStatus, StoreEntry, survey};
use crate::protocol::quorum::{Layout, RingMember};

/// One store, as its nodes report it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoreReport {
    /// Its level and quorums.
    pub definition: StoreDefinition,
    /// What it is doing.
    pub state: StoreState,
    /// Rises with each change of its ring. 0 at `strong`.
    pub epoch: u64,
    /// The nodes that keep it, by name.
    pub nodes: BTreeMap<String, NodeReport>,
    /// What needs an operator.
    pub problems: Vec<String>,
}

/// What a store is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum StoreState {
    /// It has no ring yet. Requests wait.
    Starting,
    /// It reads a backup. Requests wait.
    Restoring,
    /// Keys move to another ring. It serves requests.
    Moving,
    /// It serves requests.
    Ready,
}

/// One node's part in a store. The figures are 0 at `strong`, and for a node that does not answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeReport {
    /// What it is doing.
    pub state: NodeState,
    /// Its zone, or empty.
    pub zone: String,
    /// The keys with a value of which it is a replica.
    pub keys: u64,
    /// The deleted keys that it still remembers.
    pub tombstones: u64,
    /// The keys that it has for other nodes.
    pub hints: u64,
    /// The approximate size of all three. `None` at `causal`.
    pub bytes: Option<u64>,
}

/// What a node is doing for a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum NodeState {
    /// It did not answer, or has another disk than the ring names.
    #[default]
    Silent,
    /// It copies keys from other nodes.
    Copying,
    /// It gives its keys to other nodes.
    Leaving,
    /// Its disk is an older copy, which does not count.
    Outdated,
    /// It has its keys.
    Ready,
}

impl StoreState {
    /// The word in tables and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Restoring => "restoring",
            Self::Moving => "moving",
            Self::Ready => "ready",
        }
    }

    pub(crate) fn of(row: &StoreRow) -> Self {
        match row {
            _ if row.is_restoring => Self::Restoring,
            _ if row.is_starting() => Self::Starting,
            _ if row.layout.is_moving() => Self::Moving,
            _ => Self::Ready,
        }
    }
}

impl NodeState {
    /// The word in tables and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Silent => "silent",
            Self::Copying => "copying",
            Self::Leaving => "leaving",
            Self::Outdated => "outdated",
            Self::Ready => "ready",
        }
    }
}

/// Asks the nodes of a store.
pub(crate) async fn report(
    local: &LocalStores,
    name: &str,
    entry: &StoreEntry,
) -> Result<StoreReport, StoreError> {
    let (row, layout) = (&entry.row, &entry.row.layout);
    let statuses = survey(local, &row.machine_name(name), layout.holders().iter().map(|it| it.node)).await;
    let of_holder =
        |it: &RingMember| (local.name_of(it.node), node_report(layout, it, statuses.get(&it.node)));
    let mut nodes: BTreeMap<_, _> = layout.holders().iter().map(of_holder).collect();
    if let Ok(store) = &entry.store {
        let linked = local.system.members();
        for voter in store.voters().await? {
            // The registers know the names of linked nodes only.
            let voter = voter.parse().map_or(voter, |number| local.name_of(NodeId(number)));
            let is_linked = linked.iter().chain([local.system.name()]).any(|name| name.as_str() == voter);
            let state = if is_linked { NodeState::Ready } else { NodeState::Silent };
            nodes.insert(voter, NodeReport { state, ..NodeReport::default() });
        }
    }
    let mut problems = problems(local, name, entry, statuses.iter().map(|(node, status)| (*node, status)));
    problems.extend(lack_of_quorum(name, row.definition, &nodes));
    Ok(StoreReport {
        definition: row.definition,
        state: StoreState::of(row),
        epoch: layout.epoch(),
        nodes,
        problems,
    })
}

/// What is wrong with a store, by this node's view and these states of machines.
pub(crate) fn problems<'a>(
    local: &LocalStores,
    name: &str,
    entry: &StoreEntry,
    mut statuses: impl Iterator<Item = (NodeId, &'a ReplicaStatus)> + Clone,
) -> Vec<String> {
    let (row, view, mut texts) = (&entry.row, local.cluster.view(), Vec::from_iter(failure(name, entry)));
    let (members, n) = (row.layout.members(), usize::from(row.definition.n.unwrap_or(1)));
    let names = |nodes: &[RingMember], state| {
        let nodes = nodes.iter().filter(|it| state_of(&view, it.node) == Some(state));
        Some(nodes.map(|it| local.name_of(it.node)).collect::<Vec<_>>().join(", "))
            .filter(|it| !it.is_empty())
    };
    texts.extend(
        entry.restore_failure.iter().map(|reason| format!("cannot restore the store {name} yet: {reason}")),
    );
    if row.unrestored > 0 {
        texts.push(format!(
            "the restore of the store {name} left out siblings beyond the limits of their keys ({}). The log of the leader names the keys, and `synod store accept-loss {name}` clears this",
            row.unrestored
        ));
    }
    for (node, status) in statuses.clone().filter(|(_, it)| it.is_older_copy) {
        let node = local.name_of(node);
        texts.push(if status.is_set_aside {
            format!("{node} has keys of the store {name} from before it left the ring, and may have their only copies. To use them, although deleted keys may come back: `synod store accept-loss {name}`. To give them up, move its directory aside and start it empty")
        } else {
            format!("{node} runs on an older copy of its directory, so the store {name} does not use its keys. Wait until `synod nodes may-stop --for-good {node}` names no queue. Move the directory aside and start it empty. To use them, although deleted keys may come back: `synod store accept-loss {name}`")
        });
    }
    if statuses.any(|(_, status)| status.lacks_sources && !status.has_all_writes) {
        let lost = row.layout.previous().iter().filter(|it| !row.layout.has_records(it));
        let lost = lost.map(|it| local.name_of(it.node)).collect::<Vec<_>>().join(", ");
        texts.push(format!(
            "the store {name} has lost too many replicas to refill new ones. Bring the disks of {lost} back, or go on without the keys that only they had: `synod store accept-loss {name}`"
        ));
    }
    if let Some(down) = names(row.layout.holders(), MemberState::Down).filter(|_| row.layout.is_moving()) {
        texts.push(format!(
            "the keys of the store {name} cannot finish their move without {down}: start or remove them"
        ));
    }
    if (1..n).contains(&members.len()) {
        texts.push(format!(
            "the store {name} has {} of its {n} replicas: start or add nodes that run stores",
            members.len()
        ));
    }
    if let Some(leaving) = names(members, MemberState::Leaving).filter(|_| members.len() <= n) {
        texts.push(format!(
            "{leaving} cannot leave, because the store {name} needs {n} nodes: add one, or stop and remove {leaving} to go on with fewer"
        ));
    }
    texts
}

/// Why a node that should serve a store does not.
pub(crate) fn failure(name: &str, entry: &StoreEntry) -> Option<String> {
    let reason = entry.store.as_ref().err().map_or("its machine has stopped, see the log", String::as_str);
    entry.has_failed.then(|| format!("this node does not serve the store {name}: {reason}"))
}

/// The problem of a `quorum` store whose members are down. It goes by the view, and asks no node.
pub(crate) fn members_down(local: &LocalStores, name: &str, row: &StoreRow) -> Option<String> {
    let (view, members) = (local.cluster.view(), row.layout.members().iter());
    let down = members.filter(|it| state_of(&view, it.node) == Some(MemberState::Down));
    let silent = down
        .map(|it| (local.name_of(it.node), NodeReport { state: NodeState::Silent, ..NodeReport::default() }));
    lack_of_quorum(name, row.definition, &silent.collect())
}

/// The problem of a store that needs more answers than its nodes give.
fn lack_of_quorum(
    name: &str,
    definition: StoreDefinition,
    nodes: &BTreeMap<String, NodeReport>,
) -> Option<String> {
    let absent = nodes.iter().filter(|(_, it)| matches!(it.state, NodeState::Silent | NodeState::Outdated));
    let absent: Vec<&str> = absent.map(|(node, _)| node.as_str()).collect();
    let (spare, effect) = match definition.level {
        Level::Strong => (nodes.len().saturating_sub(1) / 2, "has no majority"),
        Level::Quorum => (
            usize::from(definition.n?.saturating_sub(definition.w.max(definition.r)?)),
            "may lack a quorum for some keys",
        ),
        Level::Causal | Level::Eventual => return None,
    };
    (absent.len() > spare)
        .then(|| format!("the store {name} {effect} without {}: start them", absent.join(", ")))
}

fn node_report(layout: &Layout, holder: &RingMember, status: Option<&ReplicaStatus>) -> NodeReport {
    let zone = holder.zone.clone();
    let Some(status) = status.filter(|status| status.disk == holder.disk) else {
        return NodeReport { zone, ..NodeReport::default() };
    };
    let state = match layout.members().iter().any(|member| member.node == holder.node) {
        _ if status.is_older_copy => NodeState::Outdated,
        false => NodeState::Leaving,
        true if layout.is_moving() && !status.is_done => NodeState::Copying,
        true => NodeState::Ready,
    };
    let ReplicaStatus { keys, tombstones, hints, bytes, .. } = *status;
    NodeReport { state, zone, keys, tombstones, hints, bytes }
}

fn state_of(view: &View, node: NodeId) -> Option<MemberState> {
    view.members.iter().find(|(name, _)| node_id(name) == node).map(|(_, member)| member.state)
}

/// The store if it takes requests, or the reason.
pub(crate) fn serving(entry: &StoreEntry) -> Result<Arc<HostedStore>, String> {
    if let Some(status) = entry.status.as_ref().filter(|_| entry.row.definition.level == Level::Causal) {
        if status.lacks_sources {
            return Err("all of its replicas are lost, see `synod store status`".to_owned());
        }
        if status.has_other_disk {
            return Err("its ring does not have this node's disk yet".to_owned());
        }
    }
    match StoreState::of(&entry.row) {
        StoreState::Starting if entry.store.is_ok() => Err("it has no ring yet".to_owned()),
        StoreState::Restoring => Err("it is being restored from a backup".to_owned()),
        StoreState::Starting | StoreState::Moving | StoreState::Ready => entry.store.clone(),
    }
}
