//! The status of the cluster, for operators: its members, those of the first map, and the unreachable ones.

use std::collections::{BTreeMap, BTreeSet};

use synod_macros::boxed;
use synod_protocols::small_code::CollectMap;
use synod_transport::PeerName;

use crate::members::handle::Cluster;
use crate::members::messages::MembersReply;
use crate::members::server::ask;
use crate::members::view::View;

/// The cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterStatus {
    /// Its members.
    pub view: View,
    /// Who leads the first map, if that is known.
    pub leader: Option<PeerName>,
    /// Who holds the first map and votes.
    pub voters: BTreeSet<PeerName>,
    /// Who votes and holds no data.
    pub witnesses: BTreeSet<PeerName>,
    /// Which members each node cannot reach.
    pub unreachable: BTreeMap<PeerName, BTreeSet<PeerName>>,
}

impl Cluster {
    /// How the cluster stands. A node without the first map's data asks one that has it.
    #[boxed]
    pub async fn status(&self) -> ClusterStatus {
        let local = &self.local;
        let mut best = None;
        if !local.receives_changes().await {
            let (voters, linked) = (local.core().voters, local.system.members());
            for voter in linked.iter().filter(|name| voters.iter().any(|voter| voter == name.as_str())) {
                best = ask(&local.system, voter, 0).await.or(best);
                if best.as_ref().is_some_and(|reply| reply.leader.is_some()) {
                    break;
                }
            }
        }
        ClusterStatus::of(&best.unwrap_or_else(|| local.reply("")))
    }

    /// The same from this node's memory. Only a voter knows the leader.
    #[doc(hidden)]
    #[must_use]
    pub fn known_status(&self) -> ClusterStatus {
        ClusterStatus::of(&self.local.reply(""))
    }
}

impl ClusterStatus {
    fn of(reply: &MembersReply) -> Self {
        let names = |names: &[String]| names.iter().filter_map(|name| PeerName::new(name)).collect();
        let reports = reply.unreachable.iter();
        Self {
            view: reply.view(),
            leader: reply.leader.as_deref().and_then(PeerName::new),
            voters: names(&reply.core.voters),
            witnesses: names(&reply.core.witnesses),
            unreachable: reports
                .filter_map(|(name, others)| Some((PeerName::new(name)?, names(others))))
                .collect_map(),
        }
    }

    /// How many further nodes may fail before the first map stops. `None` if it has no majority now.
    #[must_use]
    pub fn spare(&self) -> Option<usize> {
        let electors = self.voters.len() + self.witnesses.len();
        let runs =
            |name: &&PeerName| self.view.members.get(*name).is_none_or(|member| member.state.is_present());
        let running = self.voters.iter().chain(&self.witnesses).filter(runs).count();
        running.checked_sub(electors / 2 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::view::{ClusterMember, MemberState};

    #[test]
    fn the_spare_nodes_are_those_beyond_a_majority_of_the_voters() {
        for (voters, down, spare) in [
            (1, 0, Some(0)),
            (2, 0, Some(0)),
            (3, 0, Some(1)),
            (3, 1, Some(0)),
            (3, 2, None),
            (5, 1, Some(1)),
        ] {
            let name = |number: usize| PeerName::new(&format!("n{number}")).unwrap();
            let member = |number: usize| ClusterMember {
                incarnation: 1,
                state: if number < down { MemberState::Down } else { MemberState::Up },
                since_ms: 0,
                endpoint: String::new(),
                version: String::new(),
                zone: String::new(),
                roles: Vec::new(),
                http: String::new(),
                falls: 0,
            };
            let members = (0..voters + 4).map(|number| (name(number), member(number))).collect();
            let status = ClusterStatus {
                view: View { number: 1, members },
                voters: (0..voters).map(name).collect(),
                ..ClusterStatus::default()
            };
            assert_eq!(status.spare(), spare, "{down} of {voters} are down");
        }
    }
}
