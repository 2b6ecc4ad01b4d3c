//! The verdict as gauges. Only the voters of the first map show it, so a scrape of all nodes costs a few surveys.

use std::sync::Arc;

use synod_cluster::node::{Node, ProblemKind};
use synod_telemetry::{FloatGaugeFamily, GaugeFamily};

use crate::health::copies::CopyCondition;
use crate::health::judgement::Verdict;
use crate::health::survey::{RecentVerdict, recent_verdict};

#[derive(Clone)]
struct VerdictGauges {
    problems: GaugeFamily,
    shards: GaugeFamily,
    fenced: GaugeFamily,
    clocks: FloatGaugeFamily,
}

/// Computes the gauges whenever the node's metrics are read.
pub(crate) fn show_verdict(node: &Node) {
    let recent = Arc::new(RecentVerdict { system: node.system().clone(), last: None.into() });
    let (metrics, measured) = (node.metrics(), Arc::downgrade(&recent));
    node.add_service(recent);
    let gauges = VerdictGauges {
        problems: metrics.gauges(
            "synod_cluster_problems",
            "Problems of the whole cluster, by kind and service; told by voters",
        ),
        shards: metrics.gauges(
            "synod_shards_under_replicated",
            "Shards with a missing or lagging replica, by pool; told by voters",
        ),
        fenced: metrics
            .gauges("synod_cluster_fenced", "Whether a member is fenced, by member; told by voters"),
        clocks: metrics.float_gauges(
            "synod_clock_offset_seconds",
            "How far a clock is ahead of the median, by member; told by voters",
        ),
    };
    metrics.source(move || {
        let (node, gauges) = (measured.upgrade().and_then(|it| Node::around(&it.system)), gauges.clone());
        Box::pin(async move {
            let votes =
                |node: &Node| node.cluster().is_ok_and(|it| it.known_status().voters.contains(node.name()));
            match node.filter(votes) {
                Some(node) => gauges.show(&*recent_verdict(&node).await),
                None => gauges.clear(),
            }
        })
    });
}

impl VerdictGauges {
    fn clear(&self) {
        self.problems.clear();
        self.shards.clear();
        self.fenced.clear();
        self.clocks.clear();
    }

    fn show(&self, verdict: &Verdict) {
        self.clear();
        for (kind, name) in ProblemKind::NAMED {
            let labels = |service: &str| vec![("kind", (*name).to_owned()), ("service", service.to_owned())];
            self.problems.get_or_create(&labels("cluster")).set(0);
            for finding in verdict.findings.iter().filter(|it| it.kind == *kind) {
                self.problems.get_or_create(&labels(&finding.service)).inc();
            }
        }
        for merged in &verdict.sets {
            let Some(pool) = merged.set.pool.clone() else { continue };
            let is_short = merged.copies.values().any(|it| !it.counts() && *it != CopyCondition::Unknown);
            self.shards.get_or_create(&vec![("pool", pool)]).inc_by(is_short.into());
        }
        for member in verdict.contacts.keys() {
            let is_fenced = verdict.links.fenced.contains(member);
            self.fenced.get_or_create(&vec![("member", member.clone())]).set(is_fenced.into());
        }
        for (member, offset_ms) in &verdict.clock_offsets_ms {
            self.clocks.get_or_create(&vec![("member", member.clone())]).set(*offset_ms as f64 / 1e3);
        }
    }
}
