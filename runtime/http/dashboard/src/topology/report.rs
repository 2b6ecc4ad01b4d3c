//! [`Topology`]: the answer of `GET /topology`, from the lists of links that the members gave.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::figures::Figures;
use super::survey::Survey;

/// The network of a cluster, as far as one node can see it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Topology {
    /// The node that asked the others.
    pub observer: String,
    /// The members, by name.
    pub nodes: Vec<TopologyNode>,
    /// The pairs of members that one of the two reports on.
    pub edges: Vec<TopologyEdge>,
    /// The members in the state [`TopologyState::Unreachable`]. The figures leave them out.
    pub unreachable: Vec<String>,
    /// Whether each pair of the other members has an edge.
    pub is_complete: bool,
    /// The figures of those members.
    #[serde(flatten)]
    pub figures: Figures,
    /// The nodes that are articulation points even if all unknown pairs are linked.
    #[serde(skip)]
    pub(super) certain_points: Vec<String>,
}

/// One member.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TopologyNode {
    /// Its name.
    pub name: String,
    /// Whether it reported its links.
    pub state: TopologyState,
}

/// Whether a member reported its links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum TopologyState {
    /// It answered the observer.
    Answered,
    /// It answered through other nodes.
    Relayed,
    /// A node has a link to it, but it did not answer. It has an older version, is busy, or has just failed.
    Silent,
    /// No node that answered has a link to it. It is stopped, or in another partition.
    Unreachable,
}

/// The reports of two members on their link.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TopologyEdge {
    /// The name that sorts first.
    pub a: String,
    /// The other name.
    pub b: String,
    /// The report of `a`.
    pub a_to_b: Way,
    /// The report of `b`.
    pub b_to_a: Way,
    /// The smoothed round-trip time that `a` measures, in microseconds.
    pub a_rtt_us: Option<u64>,
    /// The same for `b`.
    pub b_rtt_us: Option<u64>,
}

/// One node's report on its link to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Way {
    /// It has a connection.
    Up,
    /// It tries to connect, and has no connection.
    Down,
    /// It did not answer, or does not try to connect.
    Unknown,
}

impl TopologyState {
    /// The word in tables and JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Answered => "answered",
            Self::Relayed => "relayed",
            Self::Silent => "silent",
            Self::Unreachable => "unreachable",
        }
    }
}

impl TopologyEdge {
    /// Whether the figures count it as a link: one end reports it up, and none down.
    #[must_use]
    pub fn is_link(&self) -> bool {
        let ways = [self.a_to_b, self.b_to_a];
        ways.contains(&Way::Up) && !ways.contains(&Way::Down)
    }
}

impl Topology {
    pub(super) fn of(survey: &Survey) -> Self {
        let nodes = states(survey);
        let names = |is_wanted: fn(TopologyState) -> bool| -> Vec<String> {
            nodes.iter().filter(|node| is_wanted(node.state)).map(|node| node.name.clone()).collect()
        };
        let reached = names(|state| state != TopologyState::Unreachable);
        let unreachable = names(|state| state == TopologyState::Unreachable);
        let places: Vec<_> =
            survey.members.iter().map(|name| (name, reached.binary_search(name).ok())).collect();
        let (mut edges, mut links, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
        for (index, &(a, place_of_a)) in places.iter().enumerate() {
            for &(b, place_of_b) in &places[index + 1..] {
                let (edge, pair) = (edge(survey, a, b), place_of_a.zip(place_of_b));
                match &edge {
                    None => unknown.extend(pair),
                    Some(edge) if edge.is_link() => links.extend(pair),
                    Some(_) => {}
                }
                edges.extend(edge);
            }
        }
        let (known, is_complete) = (Figures::of(&reached, &links), unknown.is_empty());
        links.extend(unknown);
        let possible = if is_complete { known.clone() } else { Figures::of(&reached, &links) };
        let certain_points = possible.articulation_points.clone().unwrap_or_default();
        let (observer, figures) = (survey.observer.clone(), known.shared_with(possible));
        Self { observer, nodes, edges, unreachable, is_complete, figures, certain_points }
    }
}

fn states(survey: &Survey) -> Vec<TopologyNode> {
    let mut linked = BTreeSet::from([&survey.observer]);
    for answer in survey.answers.values() {
        linked.extend(answer.links.iter().filter(|(_, time)| time.is_some()).map(|(peer, _)| peer));
    }
    let state = |name: &String| match survey.answers.get(name) {
        Some(answer) if answer.path.len() == 1 => TopologyState::Answered,
        Some(_) => TopologyState::Relayed,
        None if linked.contains(name) => TopologyState::Silent,
        None => TopologyState::Unreachable,
    };
    survey.members.iter().map(|name| TopologyNode { name: name.clone(), state: state(name) }).collect()
}

/// `None` if neither node reports on the other.
fn edge(survey: &Survey, a: &str, b: &str) -> Option<TopologyEdge> {
    let report = |from: &str, to: &str| match survey.answers.get(from).and_then(|it| it.links.get(to)) {
        Some(&Some(time)) => (Way::Up, Some(time)),
        Some(None) => (Way::Down, None),
        None => (Way::Unknown, None),
    };
    let ((a_to_b, a_rtt_us), (b_to_a, b_rtt_us)) = (report(a, b), report(b, a));
    let edge = || TopologyEdge { a: a.to_owned(), b: b.to_owned(), a_to_b, b_to_a, a_rtt_us, b_rtt_us };
    (a_to_b != Way::Unknown || b_to_a != Way::Unknown).then(edge)
}
