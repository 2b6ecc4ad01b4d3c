//! The findings about overloaded shards. They decide neither readiness nor repair.

use synod_cluster::cluster_facts::ClusterFacts;
use synod_cluster::node::ProblemKind;
use synod_telemetry::ShardFigures;

use crate::health::finding::Finding;

/// Maximum number of shards with a finding of their own.
const SHARDS_MAX: usize = 3;

pub(super) fn of_load(facts: &ClusterFacts) -> Vec<Finding> {
    let nodes: Vec<_> =
        facts.nodes.iter().filter_map(|it| Some((it.name.as_str(), it.facts.load.as_ref()?))).collect();
    let mut shards = ShardFigures::of(&nodes);
    shards.retain(|it| it.is_overloaded);
    let more = match shards.len() {
        ..=SHARDS_MAX => "`synod top` shows the methods and callers.".to_owned(),
        count => format!("{count} shards are overloaded: see `synod top`."),
    };
    let finding = |shard: &ShardFigures| {
        let advice = format!("{} {more}", shard.advice());
        let mut finding = Finding::new(
            ProblemKind::Overload,
            shard.complaint(),
            &advice,
            Vec::from_iter(shard.host.clone()),
        );
        // The text has an id. With this service and without a pool, `redact` hides it.
        "load".clone_into(&mut finding.service);
        finding
    };
    shards.iter().take(SHARDS_MAX).map(finding).collect()
}
