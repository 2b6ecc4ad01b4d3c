//! Merges the reports of all nodes on each replicated thing, and counts its copies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod_cluster::cluster_facts::{ClusterFacts, Contact, SurveyedNode};
use synod_cluster::node::{CopySet, CopyState, ProblemKind};
use synod_protocols::vec_map::VecMap;

use crate::health::link_graph::LinkGraph;

/// All that is known about one replicated thing.
#[derive(Clone, Debug, Default)]
pub(super) struct MergedSet {
    /// The reports of the highest epoch.
    pub(super) set: CopySet,
    /// The members that should have a copy.
    pub(super) copies: VecMap<String, CopyCondition>,
    /// The nodes that report a copy. They need not be members.
    pub(super) reported: VecMap<String, CopyState>,
    pub(super) last_copies: BTreeSet<String>,
    pub(super) links: Arc<LinkGraph>,
    /// The voters after a move, and how many of them are needed.
    planned: (BTreeSet<String>, usize),
    /// Those of them that are well, and had no vote when the nodes reported. They may have one by now.
    arriving: Vec<String>,
}

/// A copy, judged together with its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CopyCondition {
    Reported(CopyState),
    /// Its node runs, and lacks facts or a link to the asking node.
    Unknown,
    /// Its node runs, and does not have it.
    Absent,
    /// The disk of its node is full or hangs.
    BadDisk,
    /// Its node does not answer, or is no member.
    Silent,
}

pub(super) fn merge(facts: &ClusterFacts, links: &Arc<LinkGraph>) -> Vec<MergedSet> {
    let mut merged = BTreeMap::<(&str, &str, u64), MergedSet>::new();
    let reports = facts.nodes.iter().flat_map(|node| node.facts.sets.iter().map(|set| (&*node.name, set)));
    for (node, set) in facts.listed.iter().map(|set| ("", set)).chain(reports) {
        let first = || MergedSet { set: set.clone(), links: links.clone(), ..MergedSet::default() };
        merged.entry((&set.service, &set.name, set.variant)).or_insert_with(first).add(node, set);
    }
    let condition = |it: &SurveyedNode| {
        if links.is_cut_off(&it.name) { Some(CopyCondition::Unknown) } else { condition_of_node(it) }
    };
    let nodes: VecMap<&str, _> = facts.nodes.iter().map(|it| (&*it.name, condition(it))).collect();
    for plan in &facts.planned {
        let key = (plan.service.as_str(), plan.name.as_str(), plan.variant);
        let (Some(moved), Some(quorum)) = (merged.get_mut(&key), plan.quorums.first()) else { continue };
        for member in &quorum.0 {
            let votes = moved.set.quorums.iter().any(|(voters, _)| voters.contains(member));
            if !votes && matches!(nodes.get(&member.as_str()), Some(None)) {
                moved.arriving.push(member.clone());
            }
        }
        moved.planned.clone_from(quorum);
    }
    let mut merged: Vec<MergedSet> = merged.into_values().collect();
    for MergedSet { set, copies, reported, .. } in &mut merged {
        let voters = set.quorums.iter().flat_map(|(members, _)| members);
        for member in voters.chain(&set.expected).chain(set.others.keys()) {
            let of_node = nodes.get(&member.as_str()).copied().unwrap_or(Some(CopyCondition::Silent));
            // The nodes report at different moments, between which the replica of a shard can come or go.
            let is_moving = !set.expected.is_empty() && !set.expected.contains(member);
            let of_copy = match (reported.get(member).copied(), set.others.get(member).copied()) {
                (None, None | Some(CopyState::Behind)) => is_moving.then_some(CopyState::Behind),
                // A volume that returns after its replacement takes itself for set back.
                (Some(CopyState::Reverted), told @ Some(CopyState::Lost)) => told,
                (own, told) => own.max(told),
            };
            let of_copy = of_copy.map_or(CopyCondition::Absent, CopyCondition::Reported);
            copies.insert(member.clone(), of_node.unwrap_or(of_copy));
        }
    }
    merged
}

/// The condition of all copies of a node, unless the node is well.
fn condition_of_node(node: &SurveyedNode) -> Option<CopyCondition> {
    if matches!(node.contact, Contact::NoAnswer | Contact::Down) {
        return Some(CopyCondition::Silent);
    }
    if node.reports(ProblemKind::DiskHung) || node.reports(ProblemKind::DiskFull) || node.has_full_copy() {
        return Some(CopyCondition::BadDisk);
    }
    node.lacks_facts().then_some(CopyCondition::Unknown)
}

impl CopyCondition {
    pub(super) fn counts(self) -> bool {
        self == Self::Reported(CopyState::Current)
    }

    /// Whether nothing says that it needs an operator in order to count.
    pub(super) const fn may_count(self) -> bool {
        use CopyState::{Behind, Current, Leaderless};
        matches!(self, Self::Unknown | Self::Reported(Current | Leaderless | Behind))
    }
}

impl MergedSet {
    /// How many more copies may fail without the nodes in `absent`. `None` if too few are known to count.
    pub(super) fn spare(&self, absent: &[&str]) -> Option<usize> {
        let unconnected = self.unconnected(absent);
        let counts = |member: &str, copy: CopyCondition| {
            copy.counts() && !absent.contains(&member) && !unconnected.iter().any(|it| it == member)
        };
        let may_lead =
            |member: &String| !self.links.fenced.contains(member) && !self.set.witnesses.contains(member);
        self.margin(&counts)
            .filter(|_| self.copies.iter().any(|(it, copy)| counts(it, *copy) && may_lead(it)))
    }

    /// Whether a copy moves to a node in `absent`, and the new voters have no quorum without those nodes.
    pub(super) fn needs_after_move(&self, absent: &[&str]) -> bool {
        if !self.arriving.iter().any(|it| absent.contains(&it.as_str())) || self.lacks_quorum() {
            return false;
        }
        let ((voters, needed), unconnected) = (&self.planned, self.unconnected(absent));
        let has_copy =
            |it: &String| self.arriving.contains(it) || self.copies.get(it).is_some_and(|copy| copy.counts());
        let stays = |it: &String| !absent.contains(&it.as_str()) && !unconnected.contains(it);
        voters.iter().filter(|it| has_copy(it) && stays(it)).count() < *needed
    }

    /// The members whose copies do not count for lack of links, once the nodes in `absent` have stopped.
    pub(super) fn unconnected(&self, absent: &[&str]) -> Vec<String> {
        let holds = |member: &str| self.copies.lookup(member).is_some_and(|copy| copy.counts());
        self.copies.keys().filter(|it| !self.links.is_connected(it, &holds, absent)).cloned().collect()
    }

    /// Whether no copy reaches a quorum that works, even if all unknown and lagging ones do.
    pub(super) fn lacks_quorum(&self) -> bool {
        let reaches_quorum = |hub: &str| {
            self.margin(&|member, copy| copy.may_count() && !self.links.is_severed(hub, member)).is_some()
        };
        !self.copies.iter().any(|(hub, copy)| copy.may_count() && reaches_quorum(hub))
    }

    pub(super) fn members_with(&self, pick: impl Fn(CopyCondition) -> bool) -> Vec<String> {
        self.copies.iter().filter(|(_, copy)| pick(**copy)).map(|(member, _)| member.clone()).collect()
    }

    fn margin(&self, works: &dyn Fn(&str, CopyCondition) -> bool) -> Option<usize> {
        let of_quorum = |(members, needed): &(BTreeSet<String>, usize)| {
            let working =
                members.iter().filter(|it| self.copies.get(it).is_some_and(|copy| works(it, *copy)));
            let with_data = working.clone().filter(|it| !self.set.witnesses.contains(*it));
            working.count().checked_sub(*needed).min(with_data.count().checked_sub(1))
        };
        self.set.quorums.iter().map(of_quorum).min().flatten()
    }

    fn add(&mut self, node: &str, report: &CopySet) {
        self.reported.extend(report.own.map(|state| (node.to_owned(), state)));
        self.last_copies.extend(report.has_last_copy.then(|| node.to_owned()));
        let set = &mut self.set;
        set.replace_command = set.replace_command.take().or_else(|| report.replace_command.clone());
        set.recovery_advice = set.recovery_advice.take().or_else(|| report.recovery_advice.clone());
        set.differing_machine = set.differing_machine.take().or_else(|| report.differing_machine.clone());
        let rank = |set: &CopySet| (!set.quorums.is_empty(), set.epoch);
        if rank(report) < rank(set) {
            return;
        }
        if rank(report) > rank(set) {
            (set.quorums, set.witnesses, set.others) = Default::default();
            set.epoch = report.epoch;
        }
        set.quorums.extend(report.quorums.iter().cloned());
        set.witnesses.extend(report.witnesses.iter().cloned());
        for (member, state) in &report.others {
            let worst = set.others.entry(member.clone()).or_insert(*state);
            *worst = (*worst).max(*state);
        }
    }
}
