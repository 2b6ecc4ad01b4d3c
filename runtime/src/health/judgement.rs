//! [`Verdict`]: the problems that follow from the facts of all members, and the nodes that may stop. It does no I/O.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use synod_cluster::cluster_facts::{ClusterFacts, Contact, SurveyedNode};
use synod_cluster::node::ProblemKind;
use synod_protocols::small_code::SortCold;
use synod_protocols::vec_map::VecMap;

use crate::health::copies::{CopyCondition, MergedSet, merge};
use crate::health::copy_findings::{members, of_copies, subject};
use crate::health::finding::{Finding, listed};
use crate::health::link_graph::LinkGraph;
use crate::health::load_findings::of_load;
use crate::health::node_findings::{blame_misreading, is_misreading, of_nodes};
use crate::health::slow_findings::{SYNC_TIME_MAX, of_slow_nodes};

/// A stop may lengthen the syncs of a quorum that is slow already by at most this factor.
const SLOWDOWN_MAX: u32 = 4;

/// The state of the cluster at one moment, as far as one node reaches it.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// The problems. Those that need an operator come first, and causes before their effects.
    pub findings: Vec<Finding>,
    /// How many more nodes may fail, whichever they are. `None` if something is not known to have a quorum.
    pub spare: Option<usize>,
    /// The same for the first map alone.
    pub spare_voters: Option<usize>,
    /// The same for the weakest shard. Also `None` without shards.
    pub spare_shards: Option<usize>,
    #[serde(skip)]
    pub(super) sets: Vec<MergedSet>,
    #[serde(skip)]
    pub(super) clock_offsets_ms: Vec<(String, i64)>,
    #[serde(skip)]
    pub(super) contacts: VecMap<String, Contact>,
    #[serde(skip)]
    pub(super) unreplicated: VecMap<String, Vec<String>>,
    #[serde(skip)]
    start_obstacles: VecMap<String, String>,
    #[serde(skip)]
    pub(super) links: Arc<LinkGraph>,
    /// The nodes whose syncs take longer than [`SYNC_TIME_MAX`] now, with that time.
    #[serde(skip)]
    slow_disks: VecMap<String, Duration>,
    #[serde(skip)]
    led_groups: VecMap<String, usize>,
}

/// For how long nodes stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Absence {
    /// They come back with their disks.
    Temporary,
    /// Their disks are given up.
    Permanent,
}

/// The verdict that follows from these facts.
#[must_use]
pub fn judge(facts: &ClusterFacts) -> Verdict {
    let links = Arc::new(LinkGraph::of(facts));
    let sets = merge(facts, &links);
    let (mut findings, mut of_nodes) = (of_copies(facts, &sets, &links), of_nodes(facts, &sets, &links));
    // A leader also reports lost members as its own problem, for programs that read no verdict.
    let is_lost_member = |it: &Finding| it.kind == ProblemKind::CopyLost && it.service == "replicas";
    of_nodes.retain(|own| !(is_lost_member(own) && findings.iter().any(is_lost_member)));
    findings.extend(of_slow_nodes(facts));
    findings.extend(of_nodes);
    findings.extend(of_load(facts));
    blame_misreading(&mut findings);
    findings.sort_cold_by_key(|it| {
        (!it.needs_operator, causal_rank(it), it.kind, it.service != "cluster", it.pool.is_none())
    });
    let spare = |pick: fn(&&MergedSet) -> bool| sets.iter().filter(pick).map(|it| it.spare(&[])).min()?;
    let contact = |it: &SurveyedNode| if it.lacks_facts() { Contact::Unsupported } else { it.contact };
    let obstacle = |it: &SurveyedNode| Some((it.name.clone(), it.facts.start_obstacle.clone()?));
    let sync_time = |it: &SurveyedNode| (it.name.clone(), Duration::from_micros(it.facts.delays.sync_us));
    Verdict {
        findings,
        spare: spare(|_| true),
        spare_voters: spare(|it| it.set.is_first_map()),
        spare_shards: spare(|it| it.set.pool.is_some()),
        clock_offsets_ms: facts.clock_offsets_ms().iter().map(|it| (it.0.to_owned(), it.1)).collect(),
        contacts: facts.nodes.iter().map(|it| (it.name.clone(), contact(it))).collect(),
        unreplicated: facts.nodes.iter().map(|it| (it.name.clone(), it.facts.unreplicated.clone())).collect(),
        start_obstacles: facts.nodes.iter().filter_map(obstacle).collect(),
        sets,
        links,
        slow_disks: facts.nodes.iter().map(sync_time).filter(|(_, time)| *time > SYNC_TIME_MAX).collect(),
        led_groups: facts.nodes.iter().map(|it| (it.name.clone(), it.facts.led_groups)).collect(),
    }
}

impl Verdict {
    /// Whether there is a problem that does not end by itself.
    #[must_use]
    pub fn needs_operator(&self) -> bool {
        self.findings.iter().any(|finding| finding.needs_operator)
    }

    /// Whether everything that these nodes keep has a connected quorum of current copies without them. It reserves nothing.
    ///
    /// That quorum must not need a disk whose syncs take over a second, unless the present one needs a similar disk.
    /// The nodes must have no replica of a state machine whose replicas differ, because a restart computes it again.
    /// For [`Absence::Temporary`], the nodes must know of nothing that keeps them from starting again.
    /// For [`Absence::Permanent`], everything else needs its quorum too, and the nodes must report that they hold no last copy.
    ///
    /// # Errors
    /// The reasons against it, a sentence each.
    pub fn may_stop(&self, nodes: &[&str], absence: Absence) -> Result<(), Vec<String>> {
        let is_final = absence == Absence::Permanent;
        let mut reasons: Vec<String> = nodes.iter().filter_map(|node| self.doubt(node, absence)).collect();
        for node in nodes.iter().filter(|_| !is_final) {
            let obstacle = self.start_obstacles.lookup(*node);
            reasons.extend(obstacle.map(|it| format!("{node} would not start again: {it}")));
        }
        for reason in nodes.iter().filter_map(|node| self.differing_copy(node)) {
            reasons.push(format!("{reason}. To deploy the mend after that, give --allow-differing"));
        }
        let mut weak = VecMap::<_, Vec<&MergedSet>>::new();
        for merged in &self.sets {
            let keeps =
                |it: &&str| merged.copies.lookup(*it).is_some() || merged.reported.lookup(*it).is_some();
            let is_weak = (is_final || nodes.iter().any(keeps)) && merged.spare(nodes).is_none();
            if is_weak || merged.needs_after_move(nodes) {
                weak.entry((&merged.set.service, &merged.set.pool), Vec::new).push(merged);
            }
        }
        reasons.extend(weak.values().map(|sets| too_few(sets, nodes, &self.slow_disks)));
        for node in nodes.iter().filter(|_| is_final) {
            let held = self.sets.iter().filter(|it| it.last_copies.contains(*node));
            let unreplicated = self.unreplicated.lookup(*node).into_iter().flatten();
            let held: Vec<String> = unreplicated.chain(held.map(|it| &it.set.name)).cloned().collect();
            if !held.is_empty() {
                reasons.push(format!("{node} may hold the last copy of writes to {}", listed(&held)));
            }
        }
        reasons.extend(self.slow_quorums(nodes, &|it| self.is_slowed_by_stop(it, nodes)));
        if reasons.is_empty() { Ok(()) } else { Err(reasons) }
    }

    /// Why a stop or a drain of a node may lose the only right copy of a state machine.
    #[doc(hidden)]
    #[must_use]
    pub fn differing_copy(&self, node: &str) -> Option<String> {
        let is_kept =
            |it: &&MergedSet| it.reported.lookup(node).is_some() && !it.set.witnesses.contains(node);
        let name = self.sets.iter().filter(is_kept).find_map(|it| it.set.differing_machine.as_ref())?;
        Some(format!(
            "the replicas of the state machine {name} differ, and {node} may have the only right copy: first keep one, as `synod status` says"
        ))
    }

    /// Lets [`Verdict::may_stop`] give up such copies.
    #[doc(hidden)]
    pub fn allow_differing(&mut self) {
        self.sets.iter_mut().for_each(|it| it.set.differing_machine = None);
    }

    /// Whether the replicas of this declared state machine differ.
    pub(crate) fn differs(&self, machine: &str) -> bool {
        self.sets.iter().any(|it| it.set.differing_machine.as_deref() == Some(machine))
    }

    /// What an operator should know although these nodes may stop. A refusal would keep a rollout on slow disks from ever ending.
    #[doc(hidden)]
    #[must_use]
    pub fn stop_warnings(&self, nodes: &[&str]) -> Vec<String> {
        self.slow_quorums(nodes, &|it| !self.has_quick_quorum(it, &[]))
    }

    /// How many groups a node leads, shards included. `None` if that is unknown.
    #[doc(hidden)]
    #[must_use]
    pub fn led_groups(&self, node: &str) -> Option<usize> {
        let is_known = matches!(self.contacts.lookup(node)?, Contact::Answered | Contact::Down);
        self.led_groups.lookup(node).copied().filter(|_| is_known)
    }

    /// Whether the verdict knows a node of this name.
    #[doc(hidden)]
    #[must_use]
    pub fn has_node(&self, node: &str) -> bool {
        self.contacts.lookup(node).is_some()
    }

    /// A sentence for the picked things of each service whose quorum needs a very slow disk without the nodes in `absent`.
    fn slow_quorums(&self, absent: &[&str], pick: &dyn Fn(&MergedSet) -> bool) -> Vec<String> {
        let mut slowed = VecMap::<_, Vec<&MergedSet>>::new();
        for merged in self.sets.iter().filter(|_| !self.slow_disks.is_empty()) {
            if merged.spare(absent).is_some() && !self.has_quick_quorum(merged, absent) && pick(merged) {
                slowed.entry((&merged.set.service, &merged.set.pool), Vec::new).push(merged);
            }
        }
        let sentence = |sets: &Vec<&MergedSet>| {
            let mut disks = members(sets, CopyCondition::counts);
            disks.retain(|it| self.slow_disks.contains_key(it) && !absent.contains(&it.as_str()));
            let limit = SYNC_TIME_MAX.as_secs();
            format!(
                "{} would wait for the disk of {}, where a sync takes over {limit} s",
                subject(sets),
                listed(&disks)
            )
        };
        slowed.values().map(sentence).collect()
    }

    fn has_quick_quorum(&self, merged: &MergedSet, absent: &[&str]) -> bool {
        self.has_quorum_within(SYNC_TIME_MAX, merged, absent)
    }

    /// Whether the present quorum is quick, or much quicker than the slow one that remains without `absent`.
    fn is_slowed_by_stop(&self, merged: &MergedSet, absent: &[&str]) -> bool {
        let present = self.slow_disks.values().filter(|it| self.has_quorum_within(**it, merged, &[])).min();
        let limit = present.map_or(Duration::MAX, |it| it.saturating_mul(SLOWDOWN_MAX));
        self.has_quick_quorum(merged, &[]) || !self.has_quorum_within(limit, merged, absent)
    }

    fn has_quorum_within(&self, sync_time: Duration, merged: &MergedSet, absent: &[&str]) -> bool {
        let slower = self.slow_disks.iter().filter(|(_, time)| **time > sync_time);
        let left_out: Vec<&str> =
            slower.map(|(node, _)| node.as_str()).chain(absent.iter().copied()).collect();
        merged.spare(&left_out).is_some()
    }

    /// Why it is unknown what a node keeps.
    fn doubt(&self, node: &str, absence: Absence) -> Option<String> {
        let cause = match self.contacts.lookup(node) {
            None => return Some(format!("the cluster has no member {node}")),
            Some(Contact::Answered) => return None,
            Some(_) if self.links.is_cut_off(node) => "has no link to the node that you asked",
            Some(Contact::Down) if absence == Absence::Temporary => return None,
            Some(Contact::Down | Contact::NoAnswer) => "does not answer",
            Some(Contact::Unsupported) => "is starting or overloaded",
        };
        Some(format!("{node} {cause}, so it is unknown what it keeps"))
    }
}

/// A broken link or a wrong program can cause most other findings, and failing requests or purges can follow from any.
fn causal_rank(finding: &Finding) -> u8 {
    let is_link = finding.kind == ProblemKind::Network && finding.advice.is_some();
    let is_effect = finding.kind == ProblemKind::FailingRequests || finding.service == "erasure";
    u8::from(!is_link && !is_misreading(finding)) + u8::from(is_effect)
}

fn too_few(sets: &[&MergedSet], absent: &[&str], slow_disks: &VecMap<String, Duration>) -> String {
    let mut slow = members(sets, |it| !it.counts());
    slow.retain(|it| slow_disks.contains_key(it));
    let unconnected: BTreeSet<String> = sets.iter().flat_map(|it| it.unconnected(absent)).collect();
    let mut reason = format!("{} would have no quorum", subject(sets));
    if sets.iter().all(|it| it.spare(absent).is_some()) {
        reason.push_str(" after a move that has begun");
    }
    for (cause, nodes) in [
        ("links are missing at", unconnected.into_iter().collect()),
        ("no current copy is on", members(sets, |it| !it.counts() && it != CopyCondition::Unknown)),
        ("the disk is slow on", slow),
        ("no facts come from", members(sets, |it| it == CopyCondition::Unknown)),
    ] {
        if !nodes.is_empty() {
            reason.push_str(&format!("; {cause} {}", listed(&nodes)));
        }
    }
    reason
}
