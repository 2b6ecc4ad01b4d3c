//! The findings about whole nodes: silence, disks, clocks, versions, and the problems of their services.

use std::collections::{BTreeMap, BTreeSet};

use synod_cluster::cluster_facts::{ClusterFacts, Contact, SurveyedNode};
use synod_cluster::node::ProblemKind;
use synod_protocols::vec_map::VecMap;

use crate::health::copies::MergedSet;
use crate::health::finding::{Finding, listed, with_verb};
use crate::health::link_graph::{LinkGraph, NETWORK_ADVICE};

/// More nodes with the same fault share one finding.
const SEPARATE_NODES_MAX: usize = 3;
/// Maximum offset of a clock from the median. Reminders, expiry and the order of writes to stores are off by as much.
const CLOCK_OFFSET_MAX_MS: i64 = 1_000;

pub(super) fn of_nodes(facts: &ClusterFacts, sets: &[MergedSet], links: &LinkGraph) -> Vec<Finding> {
    let mut all = Vec::new();
    let mut add = |pick: fn(&SurveyedNode) -> bool, describe: &dyn Fn(Vec<String>) -> Finding| {
        let nodes = facts.members().filter(|it| pick(it) && !links.is_cut_off(&it.name));
        let nodes: Vec<String> = nodes.map(|it| it.name.clone()).collect();
        let size = if nodes.len() > SEPARATE_NODES_MAX { nodes.len() } else { 1 };
        all.extend(nodes.chunks(size).map(|nodes| describe(nodes.to_vec())));
    };
    add(|it| it.contact == Contact::Down, &|nodes| down(nodes, sets));
    add(|it| it.contact == Contact::NoAnswer, &|nodes| {
        let what = with_verb(&nodes, "does not answer", "do not answer");
        let advice = format!("Check that the node runs and is not overloaded, and that {NETWORK_ADVICE}.");
        Finding::new(ProblemKind::NodeDown, what, &advice, nodes)
    });
    add(|it| it.contact == Contact::Unsupported, &|nodes| {
        let what = with_verb(&nodes, "runs, but reports no facts", "run, but report no facts");
        let advice = "The node is starting. Until it reports, go by its `/readyz`.";
        Finding::new(ProblemKind::NoFacts, what, advice, nodes)
    });
    add(|it| it.has_full_copy() && !it.reports(ProblemKind::DiskFull), &|nodes| {
        let what = format!("On {} the disk is full", listed(&nodes));
        Finding::new(ProblemKind::DiskFull, what, "Make room. The node takes no writes until then.", nodes)
    });
    if facts.lacks_placements {
        let what = "This node cannot read where the shards are".to_owned();
        all.push(Finding::new(ProblemKind::NoFacts, what, "Ask a voter of the first map.", Vec::new()));
    }
    all.extend(links.findings());
    all.extend(of_clocks(facts));
    all.extend(of_versions(facts));
    all.extend(of_problems(facts));
    all
}

/// Whether a node reports that it hosts no shards, because its program would misread them.
pub(super) fn is_misreading(finding: &Finding) -> bool {
    finding.service == "shards" && finding.what.contains("would misread")
}

/// The copies on such a node seem to be missing, but are intact. A recovery or a restore would give up their writes.
pub(super) fn blame_misreading(findings: &mut [Finding]) {
    let nodes =
        Vec::from_iter(findings.iter().filter(|it| is_misreading(it)).flat_map(|it| it.nodes.clone()));
    for finding in findings {
        let lacks_copies = matches!(finding.kind, ProblemKind::NoQuorum | ProblemKind::CopyMissing);
        let blamed = Vec::from_iter(finding.nodes.iter().filter(|it| nodes.contains(it)).cloned());
        if lacks_copies && finding.pool.is_some() && !blamed.is_empty() {
            finding.advice = Some(format!(
                "First run a program on {} that reads the stored data, such as the earlier one.",
                listed(&blamed)
            ));
        }
    }
}

fn down(nodes: Vec<String>, sets: &[MergedSet]) -> Finding {
    // A replacement needs the first map, and moves only what has a quorum.
    let is_stuck = |it: &MergedSet| {
        (it.set.is_first_map() || nodes.iter().any(|node| it.copies.contains_key(node))) && it.lacks_quorum()
    };
    let name = if let [name] = &nodes[..] { name } else { "NODE" };
    let advice = if sets.iter().any(is_stuck) {
        "Start the node again, and keep its disk.".to_owned()
    } else {
        format!(
            "Start the node again, or mend its network. \
             If it is lost for good, start a new node and run `synod nodes replace {name} NEW`. \
             If you need no new one, run `synod nodes remove {name}`."
        )
    };
    Finding::new(ProblemKind::NodeDown, with_verb(&nodes, "is down", "are down"), &advice, nodes)
}

fn of_clocks(facts: &ClusterFacts) -> impl Iterator<Item = Finding> {
    let is_off =
        |(_, offset, error): &(&str, i64, i64)| offset.saturating_abs() - error > CLOCK_OFFSET_MAX_MS;
    facts.clock_offsets_ms().into_iter().filter(is_off).map(|(name, offset, _)| {
        let (seconds, side) = ((offset as f64 / 1e3).abs(), if offset > 0 { "ahead of" } else { "behind" });
        let what = format!("The clock of {name} is {seconds:.1} s {side} the others");
        Finding::new(
            ProblemKind::ClockOffset,
            what,
            "Synchronise the clocks with NTP.",
            vec![name.to_owned()],
        )
    })
}

fn of_versions(facts: &ClusterFacts) -> Option<Finding> {
    let running = facts.members().filter(|it| it.contact != Contact::Down && !it.version.is_empty());
    let versions = Vec::from_iter(running.map(|it| it.version.clone()).collect::<BTreeSet<_>>());
    let what = format!("The members run the versions {}", listed(&versions));
    let advice = "Upgrade the remaining nodes. `synod nodes` shows the version of each.";
    (versions.len() > 1).then(|| Finding::new(ProblemKind::MixedVersions, what, advice, Vec::new()))
}

/// A problem that several nodes report appears once.
fn of_problems(facts: &ClusterFacts) -> Vec<Finding> {
    let (mut positions, mut findings) = (BTreeMap::<String, usize>::new(), Vec::<Finding>::new());
    for node in facts.members() {
        let distinct: VecMap<_, _> = node.facts.problems.iter().map(|it| (it.to_string(), it)).collect();
        for (text, problem) in distinct {
            let position = *positions.entry(text).or_insert(findings.len());
            if position == findings.len() {
                let (kind, service, what) = (problem.kind, problem.service.clone(), problem.text.clone());
                let needs_operator = kind != ProblemKind::CopyBehind;
                findings.push(Finding { kind, service, what, needs_operator, ..Finding::default() });
            }
            findings[position].nodes.push(node.name.clone());
        }
    }
    findings
}
