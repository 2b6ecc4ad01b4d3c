//! A change of a group's members on its way to the leader.
//!
//! Says what shall be, not how to come there: asking again does no harm.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use synod_protocols::raft::{Command, Duty, Membership};
use synod_protocols::small_code::CollectMap;
use synod_protocols::{LogIndex, NodeId};

/// Every member that a group shall have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Wire)]
pub struct Change {
    /// Those who hold the data and vote.
    pub voters: BTreeSet<NodeId>,
    /// Those who vote and keep positions only.
    pub witnesses: BTreeSet<NodeId>,
    /// Those who hold the data and have no vote.
    pub learners: BTreeSet<NodeId>,
    /// Those among them who have lost their disk and shall be taken in with the one they have.
    pub replace: BTreeSet<NodeId>,
    /// The index of the configuration from which this was reckoned (`Status::membership_index`): the change is refused if another was
    /// asked for since. Without it the last wish counts.
    #[serde(default)]
    pub since: Option<LogIndex>,
}

impl Change {
    /// The members without those that go. `None` if nobody goes, or no voter would be left.
    pub(crate) fn without(
        (membership, index): (&Membership, LogIndex),
        going: &BTreeSet<NodeId>,
    ) -> Option<Self> {
        let members = membership.members();
        if !members.keys().any(|node| going.contains(node)) {
            return None;
        }
        let with = |duties: &[Duty]| -> BTreeSet<NodeId> {
            let members = members.iter().filter(|(_, member)| duties.contains(&member.duty));
            members.map(|(&node, _)| node).filter(|node| !going.contains(node)).collect()
        };
        let (voters, witnesses) = (with(&[Duty::Voter]), with(&[Duty::Witness, Duty::JoiningWitness]));
        let (learners, since) = (with(&[Duty::Learner]), Some(index));
        (!voters.is_empty()).then_some(Self { voters, witnesses, learners, replace: BTreeSet::new(), since })
    }

    /// The node that stands in two of the lists, if one does.
    #[must_use]
    pub fn listed_twice(&self) -> Option<NodeId> {
        let mut seen = BTreeSet::new();
        self.duties().map(|(node, _)| node).find(|&node| !seen.insert(node))
    }

    pub(crate) fn command(&self) -> Command {
        let members: BTreeMap<NodeId, Duty> = self.duties().collect_map();
        Command::ChangeMembers { members, replace: self.replace.clone(), since: self.since }
    }

    fn duties(&self) -> impl Iterator<Item = (NodeId, Duty)> {
        let lists =
            [(&self.voters, Duty::Voter), (&self.witnesses, Duty::Witness), (&self.learners, Duty::Learner)];
        lists.into_iter().flat_map(|(nodes, duty)| nodes.iter().map(move |&node| (node, duty)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_members_keep_their_duties() {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let membership = Membership::founding(&nodes(&[1, 2, 3]), &nodes(&[3]));
        let without = |going: &[u64]| {
            let change = Change::without((&membership, LogIndex(7)), &nodes(going))?;
            Some((change.voters, change.witnesses))
        };
        assert_eq!(without(&[4]), None, "it is no member");
        assert_eq!(without(&[1, 2]), None, "nobody would be left");
        assert_eq!(without(&[2]), Some((nodes(&[1]), nodes(&[3]))));
        assert_eq!(without(&[3]), Some((nodes(&[1, 2]), nodes(&[]))));
    }
}
