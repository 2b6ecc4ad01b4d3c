//! Simulated nodes with a registry, and short ways to read their metrics.

use std::time::Duration;

use synod::Node;
use synod_discovery::registry::{Instance, Registry};

use crate::world::{StartError, run};

pub(super) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub(super) async fn start(node: Node) -> Result<Node, StartError> {
    Registry::start(&node).await?;
    Ok(node)
}

/// Runs a test on a cluster of one node.
pub(super) fn on_one_node(test: impl AsyncFnOnce(Node, Registry)) {
    run(1, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        let registry = Registry::of(&node).unwrap();
        registry.synced().await;
        test(node, registry).await;
    });
}

/// An instance of the service `stock`. Nothing connects to its address.
pub(super) fn stock(id: &str) -> Instance {
    Instance::new("stock", id).at(format!("{id}.test"), 80)
}

/// The value of one series, such as `synod_calls_in_progress{callee="db"}`.
pub(super) fn metric(node: &Node, series: &str) -> Option<i64> {
    node.metrics().render().lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
}
