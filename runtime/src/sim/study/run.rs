//! One study from first start to judgement.

use std::fmt;
use std::time::Duration;

use synod_protocols::sim::{NetworkConfig, Tally};

use crate::sim::simulation::simulate_on;
use crate::sim::study::clients::client;
use crate::sim::study::cluster::StudyCluster;
use crate::sim::study::faults::strike;
use crate::sim::study::faulty_member::start_faulty_member;
use crate::sim::study::final_checks::check_final_state;
use crate::sim::study::options::Options;
use crate::sim::trace::Roll;

/// What a study came to.
#[derive(Clone, Debug, PartialEq)]
pub struct Studied {
    /// The seed.
    pub seed: u64,
    /// Everything that happened.
    pub events: Roll,
    /// Everything that the network was given to carry.
    pub packets: Roll,
    /// How much virtual time passed.
    pub simulated: Duration,
    /// Requests that took effect.
    pub ok: u64,
    /// Requests that did not and never will.
    pub refused: u64,
    /// Requests of which nobody knows.
    pub unknown: u64,
    /// The faults asked for and injected.
    pub faults: Tally,
    /// Frames of a member that lies which links took.
    pub lies: u64,
    /// What was broken, if anything was.
    pub failure: Option<String>,
}

/// Runs the study of one seed.
#[must_use]
pub fn study(seed: u64, options: &Options) -> Studied {
    let names: Vec<String> = (1..=options.nodes).map(|number| format!("node-{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let outcome = simulate_on(options.medium, seed, &names, |simulation| async {
        // What comes after the faults takes minutes.
        simulation.limit(options.duration + Duration::from_secs(3600));
        let cluster = StudyCluster::new(simulation);
        let failure = play(&cluster, options).await.err();
        (failure, cluster.simulation.faults(), cluster.history.take())
    });
    let (failure, faults, history) = outcome.value;
    Studied {
        seed,
        events: outcome.events,
        packets: outcome.packets,
        simulated: outcome.simulated,
        ok: history.ok,
        refused: history.refused,
        unknown: history.unknown,
        faults,
        lies: history.lies,
        failure,
    }
}

async fn play(cluster: &StudyCluster, options: &Options) -> Result<(), String> {
    for name in cluster.simulation.names() {
        cluster.start(name);
    }
    start_faulty_member(cluster);
    let clients: Vec<_> = (0..options.clients)
        .map(|number| tokio::task::spawn_local(client(cluster.clone(), number, options.duration)))
        .collect();
    strike(cluster, options.duration).await;
    cluster.simulation.weather(NetworkConfig::calm());
    for name in cluster.simulation.names() {
        cluster.simulation.resume(name);
        if !cluster.simulation.is_running(name) {
            cluster.start(name);
        }
    }
    for client in clients {
        client.await.map_err(|panic| panic.to_string())??;
    }
    check_final_state(cluster).await
}

impl fmt::Display for Studied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seed {} events {} ({:016x}) packets {} ({:016x}) ok {} refused {} unknown {}",
            self.seed,
            self.events.count,
            self.events.hash,
            self.packets.count,
            self.packets.hash,
            self.ok,
            self.refused,
            self.unknown
        )
    }
}
