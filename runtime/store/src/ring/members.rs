//! Derives the ring that a store should have from the view and the announced disks. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod::internal::wire::address::node_id;
use synod::protocols::{NodeId, StoreId};
use synod::services::members::{ClusterMember, MemberState, View};
use synod::transport::PeerName;

use crate::catalogue::{DiskRow, StoreRow};
use crate::protocol::quorum::{Layout, RingMember};

/// The members of a cluster at one moment, with their disks.
pub(super) struct Candidates {
    pub(super) cluster: String,
    pub(super) view: Arc<View>,
    pub(super) disks: BTreeMap<String, DiskRow>,
}

impl Candidates {
    /// Whether every member that runs has announced itself. Those without the feature never do.
    pub(super) fn are_complete(&self) -> bool {
        self.view
            .present()
            .all(|(name, member)| member.state != MemberState::Joining && self.announced(name).is_some())
    }

    /// The members that have ever announced themselves. Others would let a question time out.
    pub(super) fn with_feature(&self) -> impl Iterator<Item = NodeId> {
        self.view.members.keys().filter(|name| self.disks.contains_key(name.as_str())).map(node_id)
    }

    pub(super) fn names_in(&self, layout: &Layout) -> BTreeSet<String> {
        let holders: BTreeSet<NodeId> = layout.holders().iter().map(|it| it.node).collect();
        self.view
            .members
            .keys()
            .filter(|name| holders.contains(&node_id(name)))
            .map(ToString::to_string)
            .collect()
    }

    /// The first ring, unless no member can be in it.
    pub(super) fn first_layout(&self) -> Option<Layout> {
        let members = self.target(&Layout::default(), 0);
        (!members.is_empty()).then(|| Layout::new(members))
    }

    /// The beginning of a move, or its new target, if the members have changed.
    pub(super) fn changed_layout(&self, row: &StoreRow) -> Option<Layout> {
        let layout = &row.layout;
        let target = self.target(layout, row.definition.n.unwrap_or(1).into());
        let gone: Vec<NodeId> =
            layout.holders().iter().filter(|it| self.is_gone(it)).map(|it| it.node).collect();
        let facts = |it: &RingMember| (it.node, it.disk, it.zone.clone());
        let is_same = target.iter().map(facts).eq(layout.members().iter().map(facts)) && gone.is_empty();
        (!is_same && !target.is_empty()).then(|| layout.begin(target, &gone))
    }

    /// The announcements of nodes that are no members any more.
    pub(super) fn outdated_rows(&self) -> Vec<String> {
        let is_member = |name: &str| {
            self.view
                .members
                .iter()
                .any(|(it, member)| it.as_str() == name && member.state != MemberState::Removed)
        };
        self.disks.keys().filter(|name| !is_member(name)).cloned().collect()
    }

    /// The members by node. A node that is down keeps its place, and one that leaves keeps it while fewer than `least` others exist.
    fn target(&self, layout: &Layout, least: usize) -> Vec<RingMember> {
        let (mut staying, mut leaving) = (Vec::new(), Vec::new());
        for (name, ClusterMember { state, zone, .. }) in &self.view.members {
            let node = node_id(name);
            let held = layout.holders().iter().find(|it| it.node == node).map(|it| it.disk);
            let Some(disk) = self.announced(name).unwrap_or(held) else { continue };
            let is_member = layout.members().iter().any(|it| it.node == node);
            let member = RingMember::new(node, disk, zone);
            match state {
                MemberState::Up => staying.push(member),
                MemberState::Joining | MemberState::Down if is_member => staying.push(member),
                MemberState::Leaving if held.is_some() => leaving.push(member),
                MemberState::Joining | MemberState::Down | MemberState::Leaving | MemberState::Removed => {}
            }
        }
        leaving.truncate(least.saturating_sub(staying.len()));
        staying.append(&mut leaving);
        staying.sort_by_key(|member| member.node);
        staying
    }

    /// Whether a node will never serve its records again: it was removed, or has another disk or none.
    fn is_gone(&self, holder: &RingMember) -> bool {
        let member = self.view.members.iter().find(|(name, _)| node_id(name) == holder.node);
        member.is_none_or(|(name, it)| {
            it.state == MemberState::Removed
                || self.announced(name).is_some_and(|disk| disk != Some(holder.disk))
        })
    }

    /// `None` without an announcement in this cluster, and `Some(None)` for a node that keeps no keys.
    fn announced(&self, name: &PeerName) -> Option<Option<StoreId>> {
        self.disks.get(name.as_str()).filter(|row| row.cluster == self.cluster).map(|row| row.disk)
    }
}
