//! The missing links between running members, and the findings about them.
//!
//! A link is *missing* if it is down at this moment, as after a start. It is *broken* if a member has confirmed that over time.

use std::collections::BTreeSet;

use synod_cluster::cluster_facts::{ClusterFacts, Contact, SurveyedNode};
use synod_cluster::node::ProblemKind;
use synod_protocols::vec_map::VecMap;

use crate::health::finding::{Finding, listed, with_verb};

/// Maximum number of findings about links of one sort.
const FINDINGS_MAX: usize = 8;
pub(super) const NETWORK_ADVICE: &str = "the network carries UDP both ways, with an MTU of at least 1,280";

/// Each link stands under both of its ends.
type LinkEnds = VecMap<String, BTreeSet<String>>;

#[derive(Debug, Default)]
pub(super) struct LinkGraph {
    missing: LinkEnds,
    broken: LinkEnds,
    /// The members that gave no answer, although a node has a link to them.
    unheard: BTreeSet<String>,
    /// The members that take no callers, because of their links.
    pub(super) fenced: BTreeSet<String>,
}

impl LinkGraph {
    pub(super) fn of(facts: &ClusterFacts) -> Self {
        let mut graph = Self::default();
        for subject in facts.members() {
            let name = &subject.name;
            let is_silent = matches!(subject.contact, Contact::NoAnswer | Contact::Down);
            // The links of a member without facts are unknown.
            let has_link = |it: &SurveyedNode| it.facts.linked.as_ref().map(|all| all.contains(name));
            if is_silent && !facts.members().any(|it| has_link(it) == Some(true)) {
                continue;
            }
            graph.unheard.extend(is_silent.then(|| name.clone()));
            if subject.facts.is_fenced || is_silent && facts.fenced.contains(name) {
                graph.fenced.insert(name.clone());
            }
            for observer in facts.members().filter(|it| it.name != *name) {
                let is_missing = has_link(observer) == Some(false);
                // No member probes one that is down.
                let is_broken = is_missing && subject.is_listed_down
                    || observer.facts.broken_links.contains(name)
                    || subject.contact == Contact::Answered && observer.facts.unreachable.contains(name);
                if is_broken {
                    add(&mut graph.broken, &observer.name, name);
                }
                if is_missing && (is_broken || subject.contact == Contact::Answered) {
                    add(&mut graph.missing, &observer.name, name);
                }
            }
        }
        graph
    }

    /// Whether a member runs, and broken links explain its silence.
    pub(super) fn is_cut_off(&self, member: &str) -> bool {
        self.unheard.contains(member) && self.broken.lookup(member).is_some()
    }

    /// Whether a link is broken, and down at this moment.
    pub(super) fn is_severed(&self, one: &str, other: &str) -> bool {
        [&self.broken, &self.missing]
            .iter()
            .all(|links| links.lookup(one).is_some_and(|it| it.contains(other)))
    }

    /// Whether data that seems lost may only be out of reach.
    pub(super) fn may_hide_copies(&self) -> bool {
        !self.unheard.is_empty() || !self.broken.is_empty()
    }

    /// Whether each node that `holds` another copy, or takes callers, reaches `member`. The `absent` ones need not.
    pub(super) fn is_connected(&self, member: &str, holds: &dyn Fn(&str) -> bool, absent: &[&str]) -> bool {
        let missing = self.missing.lookup(member).into_iter().flatten().filter(|it| holds(it));
        // If one end is fenced, only that end stops counting.
        let is_excused = |other: &String| {
            absent.contains(&other.as_str()) || self.fenced.contains(other) && !self.fenced.contains(member)
        };
        self.broken.lookup(member).into_iter().flatten().chain(missing).all(is_excused)
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let advice = format!("Check that {NETWORK_ADVICE}. This ends 30 s after the last break.");
        let mut findings = describe(self.broken.clone(), "broken", &advice);
        for finding in &mut findings {
            // Without the facts of both ends, a link is not known to be up.
            let is_up =
                |other: &String| !self.unheard.contains(other) && !self.is_severed(&finding.nodes[0], other);
            if finding.nodes.iter().all(is_up) {
                finding.advice = Some(format!(
                    "The ends are connected at this moment. This ends 30 s after the last break. If it lasts, check that {NETWORK_ADVICE}."
                ));
            }
        }
        let advice =
            format!("A node that starts needs a few seconds. If this lasts, check that {NETWORK_ADVICE}.");
        let mut notes =
            if findings.is_empty() { describe(self.missing.clone(), "down", &advice) } else { Vec::new() };
        if !self.fenced.is_empty() {
            let nodes = Vec::from_iter(self.fenced.iter().cloned());
            let advice =
                "A fenced node leads nothing and fails `/servingz`. It returns once its links are stable.";
            notes.push(of_network(with_verb(&nodes, "is fenced", "are fenced"), advice, nodes));
        }
        findings.extend(notes.into_iter().map(|note| Finding { needs_operator: false, ..note }));
        findings
    }
}

fn add(links: &mut LinkEnds, one: &str, other: &str) {
    links.entry(one.to_owned(), BTreeSet::new).insert(other.to_owned());
    links.entry(other.to_owned(), BTreeSet::new).insert(one.to_owned());
}

/// The links of one node share a finding. The node with most of them comes first.
fn describe(mut links: LinkEnds, state: &str, advice: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    while findings.len() < FINDINGS_MAX
        && let Some((worst, others)) = links.iter().min_by_key(|(_, others)| std::cmp::Reverse(others.len()))
        && !others.is_empty()
    {
        let nodes = Vec::from_iter([worst].into_iter().chain(others).cloned());
        let (noun, verb) = if others.len() == 1 { ("link", "is") } else { ("links", "are") };
        let what = format!("The {noun} between {worst} and {} {verb} {state}", listed(&nodes[1..]));
        links.take(nodes[0].as_str());
        links.values_mut().for_each(|others| _ = others.remove(&nodes[0]));
        findings.push(of_network(what, advice, nodes));
    }
    findings
}

fn of_network(what: String, advice: &str, nodes: Vec<String>) -> Finding {
    Finding { service: "network".to_owned(), ..Finding::new(ProblemKind::Network, what, advice, nodes) }
}
