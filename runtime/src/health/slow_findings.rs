//! The findings about members that are slow, or drained of leaders.
//!
//! They are notes unless a disk is very slow, so that a distant node does not fail `status`.

use std::time::Duration;

use synod_cluster::cluster_facts::{ClusterFacts, SurveyedNode};
use synod_cluster::node::ProblemKind;
use synod_protocols::repair::SlowCause;

use crate::health::finding::{Finding, with_verb};

/// With longer syncs in its quorum, a request of a few commits misses the usual deadline.
pub(super) const SYNC_TIME_MAX: Duration = Duration::from_secs(1);

pub(super) fn of_slow_nodes(facts: &ClusterFacts) -> Vec<Finding> {
    let working = || facts.members().filter(|it| !it.reports(ProblemKind::DiskHung));
    let mut findings = Vec::new();
    for &cause in SlowCause::ALL {
        let is_marked = |node: &&SurveyedNode| node.facts.delays.slow == Some(cause);
        let (marked, unmarked): (Vec<_>, Vec<_>) =
            working().filter(|it| is_slow(it, cause)).partition(is_marked);
        findings.extend(slow(&marked, cause, "Other nodes lead where they can."));
        findings.extend(slow(
            &unmarked,
            cause,
            "Leaders move only away from a minority that is much slower than the rest.",
        ));
        findings.extend(
            working().filter(is_marked).filter(|it| !is_slow(it, cause)).map(|it| recovered(it, cause)),
        );
    }
    findings.extend(facts.members().filter(|it| it.facts.delays.is_drained_of_leaders).map(drained));
    findings
}

/// A slow processor also lengthens round trips and syncs, so it explains those up to a few times its own delay.
fn is_slow(node: &SurveyedNode, cause: SlowCause) -> bool {
    let delays = node.facts.lasting_delays;
    let wake_delay = delays.of(SlowCause::Processor);
    let is_explained = cause != SlowCause::Processor
        && wake_delay > SlowCause::Processor.floor()
        && node.facts.delays.slow != Some(cause)
        && delays.of(cause) <= wake_delay.saturating_mul(4).min(SYNC_TIME_MAX);
    delays.of(cause) > cause.floor() && !is_explained
}

fn slow(nodes: &[&SurveyedNode], cause: SlowCause, effect: &str) -> Option<Finding> {
    let worst = nodes.iter().map(|it| it.facts.lasting_delays.of(cause)).max()?;
    let (measured, advice) = match cause {
        SlowCause::Link => {
            ("a round trip to a majority takes", "Check the network, unless the distance is intended.")
        }
        SlowCause::Disk => ("a sync takes", "Check the volume, and what else writes to it."),
        _ => (
            "an idle thread wakes late by",
            "Check the CPU limit, swapping, and what else runs on the machine.",
        ),
    };
    let names: Vec<String> = nodes.iter().map(|it| it.name.clone()).collect();
    let subject = with_verb(&names, "has", "have");
    let bound = if names.len() > 1 { "up to " } else { "" };
    let what = format!("{subject} a slow {}: {measured} {bound}{} ms", cause.name(), worst.as_millis());
    let finding = Finding::new(ProblemKind::SlowNode, what, &format!("{effect} {advice}"), names);
    Some(Finding { needs_operator: cause == SlowCause::Disk && worst > SYNC_TIME_MAX, ..finding })
}

fn recovered(node: &SurveyedNode, cause: SlowCause) -> Finding {
    let what = format!("{} had a slow {} recently", node.name, cause.name());
    let advice = "It leads again after a minute without delays, or later if this has happened before.";
    Finding::new(ProblemKind::SlowNode, what, advice, vec![node.name.clone()])
}

fn drained(node: &SurveyedNode) -> Finding {
    let name = &node.name;
    let what = match node.facts.led_groups {
        0 => format!("{name} is drained of leaders"),
        count => format!("{name} is drained of leaders, and still leads {count} of its shards and groups"),
    };
    let advice = format!("`synod shards undrain --leaders {name}` lets it lead again.");
    Finding::new(ProblemKind::LeadersDrained, what, &advice, vec![name.clone()])
}
