//! Entities that exceed memory: the time for a start of all hosts, and events for random ones.

use std::cell::RefCell;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use tokio::time::Instant;

use crate::bench::closed_loop;
use crate::bench::entities::host::{Raise, TALLY, TallyApi, Touch};
use crate::bench::entities::memory::{HOSTS, resident_bytes};
use crate::bench::figure::{Figure, Figures};
use crate::bench::latency::Latencies;
use crate::bench::messaging::remote::add_asks;
use crate::bench::runs::Runs;
use crate::failure::Failure;
use crate::output::note;
use crate::processes::{Children, Place};

const TIMEOUT: Duration = Duration::from_secs(300);

/// Kills all hosts, and measures from their start until these entities, which cover all shards, have answered.
pub(super) async fn restart_all(
    entities: &[ActorRef<TallyApi>],
    hosts: &[Place],
    children: &mut Children,
    command: &dyn Fn(&Place) -> Command,
    figures: &mut Figures,
) -> Result<(), Failure> {
    note("killing all hosts, and starting them again");
    for host in 0..hosts.len() {
        children.kill(host);
    }
    let began = Instant::now();
    for (host, place) in hosts.iter().enumerate() {
        children.restart(host, place, command(place))?;
    }
    let asks = entities.iter().map(|it| it.ask(Touch { payload: Bytes::new() }).deadline(TIMEOUT));
    try_join_all(asks).await.map_err(Failure::of)?;
    figures.add(Figure::of("entity_hosts_started_in", "s", vec![began.elapsed().as_secs_f64()]))
}

/// Events for all entities, and for so few that they stay awake.
pub(super) async fn measure_random(
    node: &Node,
    counts: [u32; 2],
    (clients, runs): (u32, Runs),
    children: &Children,
    figures: &mut Figures,
) -> Result<(), Failure> {
    for (name, count) in ["entity_event_random", "entity_event_awake"].into_iter().zip(counts) {
        add_asks(name, &random_events(node, count, clients, runs).await?, figures)?;
    }
    let mib = resident_bytes(children)? / f64::from(HOSTS) / f64::from(1 << 20);
    figures.add(Figure::of("entity_host_memory_after_events", "MiB", vec![mib]))
}

/// Each event goes to one of the first `count` entities.
async fn random_events(
    node: &Node,
    count: u32,
    clients: u32,
    runs: Runs,
) -> Result<Vec<(Duration, Latencies)>, Failure> {
    let (node, rng) = (node.clone(), Rc::new(RefCell::new(Prng::new(1))));
    let ask = move || {
        let id = format!("tally-{}", rng.borrow_mut().below(count.into()));
        node.entity::<TallyApi>(TALLY, &id)
            .expect("the node has reached it before")
            .ask(Raise)
            .deadline(TIMEOUT)
    };
    let run = |duration| closed_loop::asks(clients as usize, duration, ask.clone());
    run(runs.before).await.map_err(Failure::of)?;
    let mut results = Vec::new();
    for _ in 0..runs.times {
        results.push(run(runs.each).await.map_err(Failure::of)?);
    }
    Ok(results)
}
