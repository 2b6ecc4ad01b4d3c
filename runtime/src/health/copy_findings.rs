//! The findings about quorums and copies. Things with the same fault share one finding.

use std::collections::BTreeSet;

use synod_cluster::cluster_facts::{ClusterFacts, Contact};
use synod_cluster::node::{CopyState, ProblemKind};
use synod_protocols::vec_map::VecMap;

use crate::health::copies::CopyCondition::{Absent, BadDisk, Reported, Silent, Unknown};
use crate::health::copies::{CopyCondition, MergedSet};
use crate::health::finding::{Finding, listed};
use crate::health::link_graph::{LinkGraph, NETWORK_ADVICE};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum CopyFault {
    /// With the service's advice.
    NoQuorum(Option<String>),
    NoLeader,
    /// With the member and its command.
    Lost(String, Option<String>),
    Reverted,
    Missing,
    Behind,
}

pub(super) fn of_copies(facts: &ClusterFacts, sets: &[MergedSet], links: &LinkGraph) -> Vec<Finding> {
    if facts.is_unfounded {
        return vec![unfounded(facts)];
    }
    // A node without facts may have what no other node reports.
    let is_complete = !facts.members().any(|it| it.lacks_facts() || links.is_cut_off(&it.name));
    // An earlier release reports no links, and ignores `nodes replace`.
    let is_upgraded = facts.members().all(|it| it.facts.linked.is_some() || it.contact == Contact::Down);
    let mut alike = VecMap::<_, Vec<&MergedSet>>::new();
    for merged in sets.iter().filter(|it| is_complete || !it.set.quorums.is_empty()) {
        for fault in faults(merged, is_upgraded) {
            alike.entry((fault, &merged.set.service, &merged.set.pool), Vec::new).push(merged);
        }
    }
    let finding = |((fault, service, pool), sets): ((_, &String, &Option<String>), Vec<_>)| Finding {
        service: service.clone(),
        pool: pool.clone(),
        ..describe(fault, &sets)
    };
    alike.into_iter().map(finding).collect()
}

/// Names things of one service and pool.
pub(super) fn subject(sets: &[&MergedSet]) -> String {
    match (sets, sets.first().and_then(|it| it.set.pool.as_deref())) {
        ([_], _) | (_, None) => listed(&sets.iter().map(|it| it.set.name.clone()).collect::<Vec<_>>()),
        (_, Some("default")) => format!("{} shards", sets.len()),
        (_, Some(pool)) => format!("{} shards of the pool {pool}", sets.len()),
    }
}

pub(super) fn members(sets: &[&MergedSet], pick: fn(CopyCondition) -> bool) -> Vec<String> {
    let members: BTreeSet<String> = sets.iter().flat_map(|it| it.members_with(pick)).collect();
    members.into_iter().collect()
}

/// An empty founder has nothing to recover. It cannot tell a first start from a missing volume.
fn unfounded(facts: &ClusterFacts) -> Finding {
    let silent = facts.members().filter(|it| it.contact == Contact::NoAnswer).map(|it| it.name.clone());
    let what = "This node has no data, and has not formed a cluster with the other founders".to_owned();
    let advice = format!("Start all founders on their volumes, and check that {NETWORK_ADVICE}.");
    Finding::new(ProblemKind::NoQuorum, what, &advice, silent.collect())
}

fn faults(merged: &MergedSet, is_upgraded: bool) -> Vec<CopyFault> {
    let has = |pick: fn(CopyCondition) -> bool| merged.copies.values().any(|copy| pick(*copy));
    if merged.lacks_quorum() {
        return vec![CopyFault::NoQuorum(merged.set.recovery_advice.clone())];
    }
    if has(|it| it == Reported(CopyState::Leaderless)) && !has(|it| it.counts() || it == Unknown) {
        return vec![CopyFault::NoLeader];
    }
    let lost = merged.members_with(|it| it == Reported(CopyState::Lost)).into_iter().map(|member| {
        let command = merged.set.replace_command.as_deref().map(|it| command_for(it, &member, is_upgraded));
        CopyFault::Lost(member, command)
    });
    lost.chain(has(is_reverted).then_some(CopyFault::Reverted))
        .chain(has(is_missing).then_some(CopyFault::Missing))
        .chain(has(is_behind).then_some(CopyFault::Behind))
        .collect()
}

/// The command that makes a lost copy count again. One `nodes replace` covers all maps.
fn command_for(template: &str, member: &str, is_upgraded: bool) -> String {
    if is_upgraded && template.starts_with("synod member ") {
        return format!("synod nodes replace {member} {member}");
    }
    // The name of a group may contain the placeholder too.
    template.rsplit_once("NODE").map_or_else(|| template.to_owned(), |(a, b)| format!("{a}{member}{b}"))
}

fn describe(fault: CopyFault, sets: &[&MergedSet]) -> Finding {
    let subject = subject(sets);
    let has = capitalised(format!("{subject} {}", if sets.len() == 1 { "has" } else { "have" }));
    match fault {
        CopyFault::NoQuorum(recovery) => without_quorum(sets, &has, recovery),
        CopyFault::NoLeader => {
            let advice =
                "An election takes a few seconds. If this lasts, check the links and disks of the voters.";
            Finding::new(ProblemKind::NoLeader, format!("{has} no leader"), advice, Vec::new())
        }
        CopyFault::Lost(member, command) => {
            let what = format!("{member} lost its disk and has no vote in {subject}");
            let advice = command.as_ref().map_or("replace the member".to_owned(), |it| format!("run `{it}`"));
            let advice = format!("Start it on its volume, or {advice}.");
            Finding { command, ..Finding::new(ProblemKind::CopyLost, what, &advice, vec![member]) }
        }
        CopyFault::Reverted => {
            let nodes = members(sets, is_reverted);
            let what = format!("{has} a copy on {} that lacks writes which it acknowledged", listed(&nodes));
            let advice = "The disk was set back. Wait until `synod nodes may-stop --for-good` names no queue. \
                 Stop the node, move its directory aside, and start it empty.";
            Finding::new(ProblemKind::CopyLost, what, advice, nodes)
        }
        CopyFault::Missing => {
            let nodes = members(sets, is_missing);
            let what = format!("{has} no working copy on {}", listed(&nodes));
            Finding::new(ProblemKind::CopyMissing, what, &remedies(sets).join(" "), nodes)
        }
        CopyFault::Behind => {
            let nodes = members(sets, is_behind);
            let what = format!("{has} a copy that is catching up on {}", listed(&nodes));
            let advice = "Wait before you stop another node. If this lasts, check the node's links and disk.";
            Finding::new(ProblemKind::CopyBehind, what, advice, nodes)
        }
    }
}

fn without_quorum(sets: &[&MergedSet], has: &str, recovery: Option<String>) -> Finding {
    let (nodes, mut advice) = (members(sets, |it| !it.may_count()), remedies(sets));
    // A disk that is full or hangs still has its data.
    let lost = members(sets, |it| !it.may_count() && it != BadDisk);
    let (what, recovery) = if sets.iter().any(|it| it.set.pool.is_some()) {
        // A recovery goes on from another copy.
        let recovery = if sets.iter().all(|it| it.copies.len() == 1) {
            "If the only copy is damaged or lost for good, restore a backup.".to_owned()
        } else {
            shard_recovery(&lost, &members(sets, |it| it == Absent))
        };
        (format!("{has} no majority"), Some(recovery))
    } else if sets.iter().any(|it| it.set.is_first_map()) && lost == nodes {
        ("This node reaches no majority of the voters".to_owned(), recovery)
    } else {
        (format!("{has} no quorum"), recovery)
    };
    if sets.iter().any(|it| !it.unconnected(&[]).is_empty()) {
        advice.insert(0, "Mend the broken links.".to_owned());
    } else if nodes.is_empty() {
        advice.push("No node that answers has a copy. Start all nodes on their volumes.".to_owned());
    }
    let may_be_intact = sets.iter().any(|it| it.links.may_hide_copies());
    advice.extend(recovery.filter(|_| !lost.is_empty() && !may_be_intact));
    Finding::new(ProblemKind::NoQuorum, what, &advice.join(" "), nodes)
}

/// The nodes in `running` only lack their copies. They may be voters that the recovery needs, so they must not stop.
fn shard_recovery(lost: &[String], running: &[String]) -> String {
    let gone = Vec::from_iter(lost.iter().filter(|it| !running.contains(it)).map(String::as_str)).join(",");
    if running.is_empty() {
        return format!(
            "If the disks are lost for good, stop those nodes and run `synod recover --shards --lost {gone}`."
        );
    }
    let (others, option) = match gone.as_str() {
        "" => Default::default(),
        gone => (format!(", stop {gone} for good,"), format!(" --lost {gone}")),
    };
    format!(
        "If the copies there are damaged for good, keep {} running{others} and run `synod recover --shards{option}`.",
        listed(running)
    )
}

/// A sentence for each cause that keeps copies from working.
fn remedies(sets: &[&MergedSet]) -> Vec<String> {
    let remedy = |pick, before: &str, after: &str| {
        let nodes = members(sets, pick);
        (!nodes.is_empty()).then(|| format!("{before} {}{after}.", listed(&nodes)))
    };
    let lacks_data = |it| matches!(it, Absent | Reported(CopyState::Lost | CopyState::Reverted));
    let remedies = [
        remedy(|it| it == Silent, "Start", ", or mend the network"),
        remedy(|it| it == BadDisk, "Mend the disk of", ""),
        remedy(lacks_data, "Check that the right volume and program are on", ""),
        remedy(
            |it| it == Reported(CopyState::Failed),
            "Mend what has stopped the copy on",
            ": the other problems or the log name it",
        ),
    ];
    remedies.into_iter().flatten().collect()
}

const fn is_missing(copy: CopyCondition) -> bool {
    matches!(copy, Silent | BadDisk | Absent | Reported(CopyState::Failed | CopyState::Full))
}

const fn is_behind(copy: CopyCondition) -> bool {
    matches!(copy, Reported(CopyState::Behind | CopyState::Leaderless))
}

const fn is_reverted(copy: CopyCondition) -> bool {
    matches!(copy, Reported(CopyState::Reverted))
}

fn capitalised(mut text: String) -> String {
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}
