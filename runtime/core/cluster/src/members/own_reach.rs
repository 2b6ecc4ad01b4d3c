//! Decides whether the network puts this node at a disadvantage. Only then do callers fare better at another node.

use synod_wire::address::node_id;

use crate::members::local_view::LocalView;
use crate::members::view::MemberState;
use crate::node::{Problem, ProblemKind};

impl LocalView {
    /// Why the cluster works around this node, if it does.
    pub(crate) fn exclusion(&self) -> Option<Problem> {
        let text = if self.is_fenced() {
            "this node is fenced, because of a broken link: `synod status` names it"
        } else if self.has_lost_most_links() || self.has_fallen() || self.has_unfenced_break() {
            "other members cannot reach this node: `synod status` names the links"
        } else {
            return None;
        };
        Some(Problem::new("network", text).of_kind(ProblemKind::Network))
    }

    /// Whether a broken link may hide running members from this node. A fence outlasts a restart.
    pub fn has_broken_link(&self) -> bool {
        self.is_fenced() || !self.broken_links().is_empty()
    }

    /// Whether this process has joined, and has a link to every member that is not down.
    pub(crate) fn reaches_all_members(&self) -> bool {
        let view = self.view();
        view.members.get(self.system.name()).is_some_and(|own| own.incarnation == self.system.incarnation())
            && view.present().all(|(name, _)| self.is_linked(name))
    }

    /// Whether its links to most members are broken, and no fence covers them. Such a node may not learn of its own fence.
    fn has_lost_most_links(&self) -> bool {
        let fenced = self.fenced();
        let broken = self.broken_links().iter().filter(|it| !fenced.contains(it)).count();
        broken > 1 && 2 * broken >= self.view().present().count()
    }

    /// Whether this process was taken for dead, and is not admitted again. Its links may be back only for a moment.
    fn has_fallen(&self) -> bool {
        self.view().members.get(self.system.name()).is_some_and(|own| {
            (self.first_incarnation..=self.system.incarnation()).contains(&own.incarnation)
                && (own.state == MemberState::Down || own.state == MemberState::Joining && own.falls > 0)
        })
    }

    /// Whether the fences leave one of its broken links, for the sake of a quorum, and another member may do better.
    fn has_unfenced_break(&self) -> bool {
        let (fenced, broken) = (self.fenced(), self.broken_links());
        broken.iter().any(|it| !fenced.contains(it)) && self.is_disadvantaged()
    }

    /// Whether an unfenced member has better links. That never holds for all members.
    pub fn is_disadvantaged(&self) -> bool {
        self.fencing.row().disadvantaged.contains(&node_id(self.system.name()))
    }
}
