//! A protected call allocates nothing.

use std::error::Error;
use std::future::ready;
use std::time::Duration;

use stats_alloc::Region;
use synod::Node;
use synod::services::members::Cluster;
use synod::sim::{Boot, SimCluster};
use synod_discovery::calls::{
    BalancerConfig, CallOptions, CallTarget, Dependency, Failure, Policy, ServiceClient, Strategy,
};
use synod_discovery::registry::{Instance, Registry};

use crate::isolation::{ALLOCATOR, alone};

async fn start(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    Cluster::found(&node, boot.names()).await?;
    Ok(node)
}

/// The attempts are ready at once, so no other task runs while it counts.
#[test]
fn policy_and_balancer_allocate_nothing() {
    alone(|| {
        SimCluster::run(1, &["n1"], start, async |cluster| {
            let node = cluster.node("n1").await;
            let registry = Registry::start(&node).await.unwrap();
            for port in 0..10 {
                registry
                    .register(Instance::new("stock", format!("s{port}")).at("stock.test", port))
                    .await
                    .unwrap();
            }
            let policy = Policy::default().rate_limit(1, Duration::from_secs(1), 10_000);
            let database = Dependency::new(&node, "db", policy.clone()).unwrap();
            for strategy in [
                Strategy::PeakEwma,
                Strategy::RoundRobin,
                Strategy::WeightedRoundRobin,
                Strategy::LeastConnections,
                Strategy::ConsistentHash,
            ] {
                let policy = policy.clone().balancer(BalancerConfig::new(strategy));
                let stock = ServiceClient::new(&node, "stock", policy).unwrap();
                let region = Region::new(ALLOCATOR);
                for number in 0..1_000_u32 {
                    let options = CallOptions::new().repeatable().key(number.to_le_bytes());
                    let attempt = |to: CallTarget| ready(Ok::<_, Failure<()>>(to.port()));
                    stock.call_with(options, attempt).await.unwrap();
                    database.call(|_| ready(Ok::<_, Failure<()>>(()))).await.unwrap();
                }
                let change = region.change();
                assert_eq!(change.allocations + change.reallocations, 0, "{strategy:?}");
            }
        });
    });
}
