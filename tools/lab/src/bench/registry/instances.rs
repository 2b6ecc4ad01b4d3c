//! The instances of the benchmark. All belong to one service, whose list is then as long as it can be.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::{select_all, try_join_all};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use crate::bench::registry::cluster::RegistryCluster;
use crate::failure::Failure;

pub(super) const SERVICE: &str = "/services/bench";
/// Connections that register instances and send their heartbeats, spread over the nodes.
const CONNECTIONS: usize = 32;
/// It is long, so that a slow machine expires nobody. The cost of a heartbeat does not depend on it.
const TTL_MIN: Duration = Duration::from_secs(60);

/// Outside programs at addresses that nobody calls.
pub(super) struct Instances<'a> {
    pub(super) cluster: &'a RegistryCluster,
    pub(super) count: u32,
    /// Registrations with a check so far.
    pub(super) checked: Cell<u32>,
    /// Acknowledged heartbeats so far.
    pub(super) heartbeats: Cell<u64>,
}

impl Instances<'_> {
    /// Registers all without a check.
    pub(super) async fn register(&self) -> Result<(), Failure> {
        let share = async |connection| {
            let mut node = self.cluster.client(connection);
            for number in self.share(connection) {
                node.call("PUT", &format!("{SERVICE}/bench-{number}"), &body(number, None)).await?;
            }
            Ok(())
        };
        try_join_all((0..CONNECTIONS).map(share)).await.map(drop)
    }

    /// Gives each a time to live, and then sends its heartbeat once in each `interval`, evenly spread. Ends only with an error.
    pub(super) async fn beat(&self, interval: Duration) -> Result<Infallible, Failure> {
        let ttl = TTL_MIN.max(interval.saturating_mul(3));
        let share = async |connection| {
            let (mut node, mut due) = (self.cluster.client(connection), Instant::now());
            let pause = interval / u32::try_from(self.share(connection).count()).unwrap_or(u32::MAX).max(1);
            due += pause.mul_f64(connection as f64 / CONNECTIONS as f64);
            for (position, number) in self.share(connection).cycle().enumerate() {
                sleep_until(due).await;
                let path = format!("{SERVICE}/bench-{number}");
                if position * CONNECTIONS + connection < self.count as usize {
                    node.call("PUT", &path, &body(number, Some(ttl))).await?;
                    self.checked.set(self.checked.get() + 1);
                } else {
                    node.call("PUT", &format!("{path}/heartbeat"), "").await?;
                    self.heartbeats.set(self.heartbeats.get() + 1);
                }
                // A connection that is late does not catch up.
                due = (due + pause).max(Instant::now());
            }
            std::future::pending().await
        };
        select_all((0..CONNECTIONS).map(|connection| Box::pin(share(connection)))).await.0
    }

    fn share(&self, connection: usize) -> impl Iterator<Item = u32> + Clone {
        (0..self.count).skip(connection).step_by(CONNECTIONS)
    }
}

fn body(number: u32, ttl: Option<Duration>) -> String {
    let check = ttl.map(|ttl| json!({ "ttl_ms": ttl.as_millis(), "initial": "passing" }));
    let instance = json!({
        "address": format!("bench-{number}.invalid"), "port": 8000, "tags": ["primary"], "zone": "a",
        "metadata": { "version": "1.0.0" }, "checks": Vec::from_iter(check),
    });
    instance.to_string()
}
