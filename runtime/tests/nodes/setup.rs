//! The setup that tests of whole nodes share: nodes that know each other, and the faults that disturb them.

use std::time::Duration;

use synod::Node;
use synod::env::Env;
use synod::node::{LogOptions, NodeBuilder, NodeOperations};
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::sim::Simulation;
use synod::transport::PeerName;
use tokio::time::sleep;

use crate::sim_nodes::{PORT, among};

/// What becomes a node that knows all others of the simulation.
pub(crate) fn builder(simulation: &Simulation, name: &PeerName, env: Env) -> NodeBuilder {
    let builder = Node::builder("test", name.as_str()).env(env).log(LogOptions::sim());
    among(simulation, simulation.names(), name, builder.bind(([0, 0, 0, 0], PORT).into()))
}

/// Such a node.
pub(crate) async fn start(simulation: &Simulation, name: &PeerName, env: Env) -> Node {
    builder(simulation, name, env).start().await.expect("a simulated node starts")
}

/// What a node lives through without dying.
pub(crate) enum Disturbance {
    Pause,
    Partition,
    OneWay,
    Weather,
}

/// Disturbs a node; a pause ends here, the rest with the weather.
pub(crate) async fn disturb(
    simulation: &Simulation,
    chance: &mut Prng,
    name: PeerName,
    how: Disturbance,
    lasts: Duration,
) {
    match how {
        Disturbance::Pause => {
            simulation.pause(&name);
            sleep(lasts).await;
            simulation.resume(&name);
        }
        Disturbance::Partition => simulation.partition(&[name]),
        Disturbance::OneWay => simulation.partition_one_way(&[name]),
        Disturbance::Weather => simulation.weather(foul(chance)),
    }
}

/// Weather in which messages are late, get lost, come twice and out of order.
pub(crate) fn foul(chance: &mut Prng) -> NetworkConfig {
    NetworkConfig {
        delay_mean: chance.duration(Duration::from_millis(1), Duration::from_millis(80)),
        delay_max: Duration::from_millis(500),
        loss: chance.unit() * 0.2,
        duplicate: chance.unit() * 0.1,
        reorder: chance.unit() * 0.1,
        ..NetworkConfig::calm()
    }
}
