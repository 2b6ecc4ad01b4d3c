//! Draws handlers, loads and failovers, and checks that overload breaks no guarantee and stops no shard or other part.

use std::time::Duration;

use futures_util::future::join3;
use synod::protocols::prng::Prng;
use synod::sim::{SimCluster, for_each_seed};

use super::clients::{Action, Clients, Load};
use super::parts::{Part, PartBench};
use super::program::{SECOND, app, leader, run, tenures};

/// Cheap handlers get a smaller excess, so that a seed ends in reasonable time.
const PER_SECOND_MAX: f64 = 1_500.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaderFault {
    None,
    Kill,
    Pause,
    Partition,
}

impl LeaderFault {
    /// Strikes in the middle of the overload.
    async fn inject(self, cluster: &SimCluster, leader: &str) {
        cluster.sleep(7 * SECOND).await;
        match self {
            Self::None => {}
            Self::Kill => cluster.kill(leader),
            Self::Pause => cluster.pause(leader),
            Self::Partition => cluster.partition(&[leader]),
        }
        cluster.sleep(2 * SECOND).await;
        match self {
            Self::None => {}
            Self::Kill => cluster.restart(leader),
            Self::Pause => cluster.resume(leader),
            Self::Partition => cluster.heal(),
        }
    }
}

#[test]
#[ignore = "slow"]
fn no_seed_loses_or_reorders_a_call_under_overload() {
    for_each_seed(0..4, |seed| {
        let mut rng = Prng::new(seed);
        let fault = [LeaderFault::None, LeaderFault::Kill, LeaderFault::Pause, LeaderFault::Partition]
            [seed as usize % 4];
        let shards = *rng.pick(&[1, 12]).unwrap();
        let ledgers = *rng.pick(&[1, 200]).unwrap();
        let cost_us = *rng.pick(&[1_000, 5_000, 5_000, 10_000, 20_000]).unwrap();
        let action = *rng.pick(&[Action::Add, Action::AddAndCopy, Action::Transact]).unwrap();
        let threads = if shards > 1 && ledgers > 1 { 3.0 } else { 1.0 };
        let capacity = threads * 1e6 / cost_us as f64;
        let per_second = PER_SECOND_MAX.min(capacity * rng.pick(&[1.3, 3.0, 10.0]).unwrap());
        let load =
            Load { action, per_second, cost_us, ledgers, nodes: 3, attempts: *rng.pick(&[1, 2]).unwrap() };
        println!("seed {seed}: {shards} shards, {fault:?}, {load:?}");
        run(
            seed,
            move || app(shards),
            async |cluster| {
                let clients = Clients::new(cluster);
                let before = tenures(cluster).await;
                let leader = leader(cluster).await;
                let writes = clients.offer(load, 18..22);
                let reads = clients.offer(Load::cheap_reads(), 18..22);
                let (writes, reads, ()) = join3(writes, reads, fault.inject(cluster, &leader)).await;
                println!("  writes: {writes}\n  reads: {reads}");
                clients.check().await;
                assert_eq!(
                    tenures(cluster).await == before,
                    fault == LeaderFault::None,
                    "only a fault moves a shard"
                );
                // A transaction across shards holds the audit's lock for some commits, so its capacity is unknown.
                let least = if action == Action::Transact && shards > 1 {
                    1.0
                } else {
                    capacity.min(per_second) / 2.0
                };
                assert!(writes.served_share() * per_second >= least, "{writes}");
            },
        );
    });
}

#[test]
#[ignore = "slow"]
fn no_seed_costs_another_part_more_than_the_excess() {
    const PARTS: [Part; 8] = [
        Part::Actor,
        Part::Transient,
        Part::Pool,
        Part::Machine,
        Part::Row,
        Part::Register,
        Part::Loader,
        Part::BlockingActor,
    ];
    for_each_seed(0..8, |seed| {
        let mut rng = Prng::new(seed);
        let cost = Duration::from_millis(*rng.pick(&[5, 20, 50]).unwrap());
        let factor: f64 = *rng.pick(&[1.3, 3.0, 10.0]).unwrap();
        print!("seed {seed}: ");
        PartBench::run(seed, PARTS[seed as usize % PARTS.len()], cost, async |bench| {
            bench.expect_targets(factor.min(PER_SECOND_MAX / bench.capacity)).await;
        });
    });
}
