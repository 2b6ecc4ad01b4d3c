//! The faults of a study: drawn from the seed, one after another, until the time is over.

use std::time::Duration;

use synod_protocols::prng::Prng;
use synod_protocols::sim::NetworkConfig;
use synod_transport::PeerName;
use tokio::time::{Instant, sleep};

use crate::sim::network::Medium;
use crate::sim::network_faults::Datagrams;
use crate::sim::study::cluster::StudyCluster;

/// Lets faults strike for so long.
pub(crate) async fn strike(cluster: &StudyCluster, duration: Duration) {
    let simulation = &cluster.simulation;
    let mut rng = Prng::fork(simulation.seed(), 0xFA);
    let mut rough = Prng::fork(simulation.seed(), 0xDA);
    let until = Instant::now() + duration;
    while Instant::now() < until {
        sleep(rng.duration(Duration::from_millis(200), Duration::from_secs(3))).await;
        let names = simulation.names();
        let Some(name) = rng.pick(names).cloned() else { return };
        let lasts = rng.duration(Duration::from_millis(50), Duration::from_secs(6));
        match rng.below(5) {
            0 => kill(cluster, &name, lasts).await,
            1 => {
                simulation.pause(&name);
                sleep(lasts).await;
                simulation.resume(&name);
            }
            2 => {
                simulation.partition(&group(&mut rng, names));
                sleep(lasts).await;
                simulation.weather(NetworkConfig::calm());
            }
            3 => {
                simulation.partition_one_way(&group(&mut rng, names));
                sleep(lasts).await;
                simulation.weather(NetworkConfig::calm());
            }
            _ => {
                let weather = bad_weather(&mut rng);
                match simulation.medium() {
                    Medium::Memory => simulation.weather(weather),
                    Medium::Quic => {
                        let (duplicate, reorder) = (rough.unit() * 0.2, rough.unit() * 0.3);
                        simulation.weather(NetworkConfig { duplicate, reorder, ..weather });
                        simulation.datagrams(bad_datagrams(&mut rough));
                    }
                }
                sleep(lasts).await;
                simulation.weather(NetworkConfig::calm());
            }
        }
    }
}

async fn kill(cluster: &StudyCluster, name: &PeerName, lasts: Duration) {
    cluster.handles.borrow_mut().remove(name);
    cluster.simulation.kill(name);
    sleep(lasts).await;
    cluster.start(name);
}

/// Some of the nodes, neither none nor all.
fn group(rng: &mut Prng, names: &[PeerName]) -> Vec<PeerName> {
    let mut rest: Vec<_> = names.to_vec();
    let size = rng.between(1, names.len().saturating_sub(1).max(1) as u64);
    (0..size).map(|_| rest.swap_remove(rng.below(rest.len() as u64) as usize)).collect()
}

/// Bytes that change in half of all bad weather, and paths that get narrow in a third.
fn bad_datagrams(rng: &mut Prng) -> Datagrams {
    let corruption = if rng.chance(0.5) { rng.unit() * 0.1 } else { 0.0 };
    Datagrams { corruption, largest: rng.chance(0.3).then_some(1_200) }
}

fn bad_weather(rng: &mut Prng) -> NetworkConfig {
    NetworkConfig {
        delay_mean: rng.duration(Duration::from_millis(1), Duration::from_millis(80)),
        delay_max: Duration::from_millis(500),
        loss: rng.unit() * 0.2,
        clog: rng.unit() * 0.01,
        clog_max: Duration::from_millis(500),
        ..NetworkConfig::calm()
    }
}
