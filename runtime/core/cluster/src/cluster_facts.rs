//! The input of the verdict: the facts of each node, or the reason why they are missing.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use synod_protocols::repair::{Delays, SlowCause};
use synod_protocols::small_code::SortCold;
use synod_telemetry::NodeLoad;

use crate::node::{CopySet, CopyState, Problem, ProblemKind};

/// The result of asking all nodes once. Tests write it as JSON.
#[doc(hidden)]
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ClusterFacts {
    /// Ordered by name.
    pub nodes: Vec<SurveyedNode>,
    /// What the view and the placements list, so that data is missed when all its nodes are silent.
    pub listed: Vec<CopySet>,
    /// The voters that those are to have, as known after the last answer. Copies can move while a member is silent.
    pub planned: Vec<CopySet>,
    pub lacks_placements: bool,
    /// The fenced members, as the asking node knows them.
    pub fenced: BTreeSet<String>,
    /// Whether the asking node is an empty founder that has never met a cluster.
    pub is_unfounded: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct SurveyedNode {
    pub name: String,
    /// It has a link, and the view does not list it.
    pub is_outsider: bool,
    /// The view lists it as down. It may answer nevertheless.
    pub is_listed_down: bool,
    pub version: String,
    pub contact: Contact,
    pub facts: NodeFacts,
    /// The least and the most by which its clock can be ahead of the asking node's.
    pub clock_ms: Option<(i64, i64)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Contact {
    #[default]
    Answered,
    /// It has not entered the cluster yet, or its answer is unreadable.
    Unsupported,
    /// It is dead, cut off from the asking node, or too busy.
    NoAnswer,
    /// It does not answer, and the cluster has agreed that it is down.
    Down,
}

/// The answer of one node. It travels as JSON, so that later versions can add fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeFacts {
    pub sets: Vec<CopySet>,
    /// The names of data that is not replicated, and that only this node's disk has.
    pub unreplicated: Vec<String>,
    pub problems: Vec<Problem>,
    /// Its queues and its busy shards, if it has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<NodeLoad>,
    /// The members that its failure detector suspects, and to which it has no link.
    pub unreachable: BTreeSet<String>,
    /// The members to which it has a link now. `None` if it has sent no facts.
    pub linked: Option<BTreeSet<String>>,
    /// The members to which its link is broken or flaps, while others reach them.
    pub broken_links: BTreeSet<String>,
    /// Whether it takes no callers, because of its links.
    pub is_fenced: bool,
    /// Why it would not start again.
    pub start_obstacle: Option<String>,
    /// Its clock when it received the question, and when it answered.
    pub wall_ms: (i64, i64),
    pub delays: NodeDelays,
    /// The least of each delay during the last ten seconds.
    pub lasting_delays: Delays,
    /// How many groups it leads, shards included.
    pub led_groups: usize,
}

/// How quick one node's link, disk and processor are, and whether it is kept from leading.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeDelays {
    /// The round trip to the nearest majority of the voters.
    pub round_trip_us: u64,
    /// The time of recent syncs of the log, or the age of the running one.
    pub sync_us: u64,
    /// How late a thread without handlers wakes.
    pub wake_delay_us: u64,
    /// Why the cluster has marked the node as slow.
    pub slow: Option<SlowCause>,
    /// Whether an operator has taken its leaders away.
    pub is_drained_of_leaders: bool,
}

impl ClusterFacts {
    pub fn members(&self) -> impl Iterator<Item = &SurveyedNode> {
        self.nodes.iter().filter(|node| !node.is_outsider)
    }

    /// Each member's offset from the median clock, and the most by which that can be wrong.
    pub fn clock_offsets_ms(&self) -> Vec<(&str, i64, i64)> {
        let mut clocks = Vec::new();
        for node in self.members() {
            if let Some((least, most)) = node.clock_ms {
                clocks.push((node.name.as_str(), least.midpoint(most), (least.abs_diff(most) / 2) as i64));
            }
        }
        clocks.sort_cold_by_key(|(_, offset, _)| *offset);
        let (_, median, median_error) = clocks.get(clocks.len() / 2).copied().unwrap_or_default();
        for (_, offset, error) in &mut clocks {
            (*offset, *error) = (offset.saturating_sub(median), error.saturating_add(median_error));
        }
        clocks
    }
}

impl SurveyedNode {
    pub fn reports(&self, kind: ProblemKind) -> bool {
        self.facts.problems.iter().any(|problem| problem.kind == kind)
    }

    pub fn has_full_copy(&self) -> bool {
        self.facts.sets.iter().any(|set| set.own == Some(CopyState::Full))
    }

    /// Whether it runs, and some or all of its facts are missing.
    pub fn lacks_facts(&self) -> bool {
        self.contact == Contact::Unsupported || self.reports(ProblemKind::NoFacts)
    }
}
