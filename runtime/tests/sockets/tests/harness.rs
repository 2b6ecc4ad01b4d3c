//! Starts a program on simulated nodes, and opens sockets to it.

use std::time::Duration;

use serde_json::Value;
use synod::sim::SimCluster;
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::sockets::SimSocket;
use tokio::time::sleep;

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// Runs `test` when all nodes have started and are linked. It may take an hour of virtual time.
pub(crate) fn run(seed: u64, names: &[&str], app: fn() -> App, test: impl AsyncFnOnce(SimCluster)) {
    SimCluster::run(
        seed,
        names,
        move |boot| app().start_simulated(boot, ""),
        async |cluster: SimCluster| {
            cluster.simulation().limit(3_600 * SECOND);
            for name in names {
                cluster.node(name).await;
            }
            sleep(2 * SECOND).await;
            test(cluster).await;
        },
    );
}

/// A socket to the present start of a node. The route has to accept it.
pub(crate) async fn open(cluster: &SimCluster, name: &str, path: &str) -> SimSocket {
    let opened = SimClient::of(&cluster.node(name).await).socket(path).await;
    opened.unwrap_or_else(|refusal| panic!("{path} at {name}: {refusal}"))
}

/// Waits for a second, and takes all messages that have arrived.
pub(crate) async fn settled(socket: &mut SimSocket) -> Vec<Value> {
    sleep(SECOND).await;
    socket.received()
}

/// The value of a series with its labels, such as `synod_app_socket_closes_total{code="1013"}`. A missing one is 0.
pub(crate) fn metric(node: &Node, series: &str) -> i64 {
    let text = node.metrics().render();
    let value = text.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    value.map_or(0, |value| value.parse().unwrap())
}
