//! Decides whether the network puts this node at a disadvantage. Only then do callers fare better at another node.

use crate::node::{Problem, ProblemKind};
use crate::services::members::local_view::LocalView;
use crate::services::members::view::{ClusterMember, MemberState};

impl LocalView {
    /// Why the cluster works around this node, if it does.
    pub(crate) fn exclusion(&self) -> Option<Problem> {
        let has_fallen = |own: ClusterMember| {
            own.state == MemberState::Down || own.state == MemberState::Joining && own.falls > 0
        };
        let text = if self.is_fenced() {
            "this node is fenced, because of a broken link: `synod status` names it"
        } else if self.has_lost_most_links()
            || self.own_row().is_some_and(has_fallen) && !self.reaches_all_members()
        {
            "other members cannot reach this node: `synod status` names the links"
        } else {
            return None;
        };
        Some(Problem::new("network", text).of_kind(ProblemKind::Network))
    }

    /// Whether this process has joined, and has a link to every member that is not down.
    pub(crate) fn reaches_all_members(&self) -> bool {
        self.own_row().is_some() && self.view().present().all(|(name, _)| self.is_linked(name))
    }

    /// Whether its links to most members are broken, and no fence covers them. Such a node may not learn of its own fence.
    fn has_lost_most_links(&self) -> bool {
        let fenced = self.fenced();
        let broken = self.broken_links().iter().filter(|it| !fenced.contains(it)).count();
        broken > 1 && 2 * broken >= self.view().present().count()
    }

    fn own_row(&self) -> Option<ClusterMember> {
        let own = self.view().members.get(self.system.name()).cloned();
        own.filter(|own| own.incarnation == self.system.incarnation())
    }
}
