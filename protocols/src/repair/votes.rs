//! Chooses the members that get the votes of lost ones in one group. A vote is only ever exchanged, never dropped.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use crate::types::NodeId;
use crate::vec_map::VecMap;

/// What self-repair makes of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RepairStanding {
    /// It can take votes.
    Up,
    /// It is joining, leaving, or not down for long.
    Absent,
    /// It has been down for too long.
    Lost,
    /// It was lost, and is up but not stable yet.
    Returned,
}

/// A member of the cluster.
#[derive(Clone, Debug)]
pub struct RepairMember {
    standing: RepairStanding,
    zone: String,
    roles: Vec<String>,
}

/// All members of the cluster.
#[derive(Clone, Debug)]
pub struct RepairRoster(VecMap<NodeId, RepairMember>);

/// The votes that one group is to have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct VotePlan {
    /// The members that vote and hold the data.
    pub voters: BTreeSet<NodeId>,
    /// The members that only vote.
    pub witnesses: BTreeSet<NodeId>,
    /// Voters that repair put into a zone with other votes. They give way to a member in a better zone.
    pub stand_ins: BTreeSet<NodeId>,
}

impl RepairMember {
    /// A member without a zone has an empty one.
    #[must_use]
    pub fn new(standing: RepairStanding, zone: &str, roles: &[String]) -> Self {
        Self { standing, zone: zone.to_owned(), roles: roles.to_vec() }
    }
}

impl FromIterator<(NodeId, RepairMember)> for RepairRoster {
    fn from_iter<I: IntoIterator<Item = (NodeId, RepairMember)>>(members: I) -> Self {
        Self(members.into_iter().collect())
    }
}

impl RepairRoster {
    /// The members with this standing.
    #[must_use]
    pub fn with(&self, standing: RepairStanding) -> BTreeSet<NodeId> {
        self.0.iter().filter(|(_, member)| member.standing == standing).map(|(node, _)| *node).collect()
    }

    fn zone(&self, node: NodeId) -> &str {
        self.0.get(&node).map_or("", |member| &member.zone)
    }

    fn roles(&self, node: NodeId) -> &[String] {
        self.0.get(&node).map_or(&[], |member| &member.roles)
    }
}

impl VotePlan {
    /// A group as it is.
    #[must_use]
    pub fn new(voters: BTreeSet<NodeId>, witnesses: BTreeSet<NodeId>, stand_ins: &BTreeSet<NodeId>) -> Self {
        Self { stand_ins: stand_ins & &voters, voters, witnesses }
    }

    /// Voters and witnesses.
    #[must_use]
    pub fn electors(&self) -> BTreeSet<NodeId> {
        &self.voters | &self.witnesses
    }

    /// The group with `spares` in the places of `lost` members. A lost member for which there is no spare keeps its vote.
    #[must_use]
    pub fn repaired(
        &self,
        roster: &RepairRoster,
        lost: &BTreeSet<NodeId>,
        spares: &BTreeSet<NodeId>,
    ) -> Self {
        let mut plan = self.clone();
        for &old in self.voters.intersection(lost).chain(self.witnesses.intersection(lost)) {
            let Some((new, spread)) = plan.successor(roster, old, spares) else { continue };
            // A witness in its own zone breaks ties between the others, and could not get that vote back.
            if !(spread.is_gt() && self.witnesses.contains(&old)) {
                plan.exchange(old, new, spread);
            }
        }
        if self.electors().is_subset(&roster.with(RepairStanding::Up)) {
            for &old in self.stand_ins.difference(lost) {
                if let Some((new, Ordering::Less)) = plan.successor(roster, old, spares) {
                    plan.exchange(old, new, Ordering::Less);
                }
            }
        }
        let shares_zone = |node: &NodeId| plan.votes_in_zone(roster, *node, *node) > 0;
        plan.stand_ins = plan.stand_ins.iter().copied().filter(shares_zone).collect();
        plan
    }

    /// Gives votes to `spares` until the group has `wanted` ones, each in the zone with the fewest.
    pub fn fill(&mut self, roster: &RepairRoster, wanted: usize, spares: &BTreeSet<NodeId>) {
        for _ in self.electors().len()..wanted {
            let is_unlike = |node| self.voters.iter().all(|voter| roster.roles(*voter) != roster.roles(node));
            let rank = |node: &NodeId| (self.votes_in_zone(roster, *node, *node), is_unlike(*node));
            let new = spares.difference(&self.electors()).copied().min_by_key(rank);
            let crowding = new.filter(|node| self.votes_in_zone(roster, *node, *node) > 0);
            self.voters.extend(new);
            self.stand_ins.extend(crowding);
        }
    }

    /// The best spare for the vote of `old`, and whether its zone has fewer or more of the other votes than the zone of `old`.
    fn successor(
        &self,
        roster: &RepairRoster,
        old: NodeId,
        spares: &BTreeSet<NodeId>,
    ) -> Option<(NodeId, Ordering)> {
        let electors = self.electors();
        let votes_beside = |node| self.votes_in_zone(roster, node, old);
        let rank = |node: &NodeId| {
            (
                votes_beside(*node),
                roster.roles(*node) != roster.roles(old),
                roster.zone(*node) != roster.zone(old),
            )
        };
        let new = spares.difference(&electors).copied().min_by_key(rank)?;
        Some((new, votes_beside(new).cmp(&votes_beside(old))))
    }

    /// The number of votes in the zone of `node`, without that of `except`.
    fn votes_in_zone(&self, roster: &RepairRoster, node: NodeId, except: NodeId) -> usize {
        let (zone, electors) = (roster.zone(node), self.voters.iter().chain(&self.witnesses));
        electors.filter(|it| **it != except && !zone.is_empty() && roster.zone(**it) == zone).count()
    }

    fn exchange(&mut self, old: NodeId, new: NodeId, spread: Ordering) {
        self.voters.remove(&old);
        self.witnesses.remove(&old);
        self.voters.insert(new);
        // The zone of `old` may have been crowded only by an earlier repair.
        if spread.is_gt() || spread.is_eq() && !self.stand_ins.is_empty() {
            self.stand_ins.insert(new);
        }
        self.stand_ins.remove(&old);
    }
}
