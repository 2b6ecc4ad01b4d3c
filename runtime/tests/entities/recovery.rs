//! Shards that lost their majority for good go on from one replica, or empty, and regain three.

use std::time::Duration;

use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::protocols::sim::NetworkConfig;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{LostShard, PlacementError, ShardFate, WithoutReplica};
use synod::services::members::Cluster;
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::transfers::{Open, Pay, Purse, Purses};
use crate::entities::world::{HOSTS, NAMES, TIMEOUT, World, id_in, run_cluster, with_run_seeds};
use crate::sim_nodes::named;

const STRIDE: u64 = 1 << 40;
/// Longer than an election, and than messages and reminders take.
const PAUSE: Duration = Duration::from_secs(6);

/// A purse in shard 0, which pays to one in another shard.
struct Payments {
    world: World,
    /// The nodes of shard 0. The other shard keeps a majority without the first two.
    nodes: [&'static str; 3],
    other: u32,
}

impl Payments {
    async fn new(world: &World) -> Self {
        world.rest().await;
        let shards = world.entities().shards().await;
        let mut nodes: Vec<_> =
            HOSTS.into_iter().filter(|it| shards[0].nodes.contains(&it.to_string())).collect();
        let shared = |shard: u32| {
            nodes.iter().filter(|it| shards[shard as usize].nodes.contains(&it.to_string())).count()
        };
        let other = (1..shards.len() as u32).min_by_key(|shard| shared(*shard)).expect("there are more");
        nodes.sort_by_key(|it| shards[other as usize].nodes.contains(&it.to_string()));
        Self { world: world.clone(), nodes: nodes.try_into().expect("three replicas"), other }
    }

    fn purse(&self, shard: u32) -> ActorRef<Purses> {
        self.world.entity("writer", "purse", &id_in("purse", "purse", shard))
    }

    async fn pay(&self, coins: usize) {
        for _ in 0..coins {
            let pay = Pay { to: id_in("purse", "purse", self.other) };
            self.purse(0).ask(pay).deadline(TIMEOUT).await.expect("the shard works");
        }
        sleep(PAUSE).await;
    }

    /// How many coins the payer has sent, and the other one has got.
    async fn counts(&self) -> (usize, usize) {
        let open = async |shard| -> Purse { self.purse(shard).ask(Open).deadline(TIMEOUT).await.unwrap() };
        (open(0).await.sent.len(), open(self.other).await.got.len())
    }

    /// The index of a shard, which its next fencing token exceeds.
    async fn index(&self, shard: u32) -> u64 {
        self.world.entities().shards().await[shard as usize].applied
    }
}

fn cluster(world: &World) -> Cluster {
    world.node("writer").cluster().expect("it is a member")
}

fn fate(shards: &[LostShard]) -> Option<ShardFate> {
    shards.iter().find(|it| it.shard == 0).map(|it| it.fate)
}

/// Waits until all shards are in their places, each on so many nodes, and all nodes are ready.
async fn is_whole(world: &World, replicas: usize) {
    world.rest().await;
    let shards = world.entities().shards().await;
    assert!(shards.iter().all(|it| it.nodes.len() == replicas && it.moves < 100), "{shards:?}");
    assert_eq!(cluster(world).lost_shards(&[]).await, Ok(Vec::new()));
    for node in world.running() {
        assert_eq!(node.readiness().await, Ok(()), "{}", node.name());
    }
}

#[test]
#[ignore = "slow"]
fn a_shard_goes_on_from_a_replica_that_lags_and_its_new_sends_arrive() {
    run_cluster(&HOSTS, 1, |world| async move {
        let (payments, cluster) = (Payments::new(&world).await, cluster(&world));
        let [lost @ .., survivor] = payments.nodes;
        payments.pay(2).await;
        world.simulation.partition(&[named(survivor)]);
        payments.pay(3).await;
        world.simulation.weather(NetworkConfig::calm());
        lost.iter().for_each(|name| world.kill(name));
        sleep(TIMEOUT).await;

        let unnamed = cluster.recover_shards(&lost[..1], WithoutReplica::BeginEmpty).await.unwrap();
        assert_eq!(
            (unnamed[0].fate, &*unnamed[0].waiting_for),
            (ShardFate::Waiting, &[lost[1].to_owned()][..])
        );
        assert_eq!(cluster.lost_shards(&["z"]).await, Err(PlacementError::Unknown("z".to_owned())));
        let shown = cluster.lost_shards(&lost).await.unwrap();
        assert_eq!((shown[0].fate, shown[0].node.as_deref()), (ShardFate::Recoverable, Some(survivor)));
        for _ in 0..2 {
            let begun = cluster.recover_shards(&lost, WithoutReplica::Wait).await.unwrap();
            assert!(begun.iter().all(|it| it.fate == ShardFate::Recovering), "{begun:?}");
            assert!(begun.iter().all(|it| it.floor == Some(STRIDE)), "{begun:?}");
        }
        assert_eq!(payments.counts().await, (2, 5));
        payments.pay(1).await;
        assert_eq!(payments.counts().await, (3, 6));
        is_whole(&world, 3).await;
        assert_eq!([payments.index(0).await / STRIDE, payments.index(payments.other).await / STRIDE], [1, 0]);

        for name in lost {
            world.start(name).await;
        }
        is_whole(&world, 3).await;
        world.kill(survivor);
        payments.pay(1).await;
        assert_eq!(payments.counts().await, (4, 7));
    });
}

#[test]
#[ignore = "slow"]
fn hosts_that_were_only_cut_off_give_their_shard_up_and_hosts_that_answer_keep_it() {
    run_cluster(&HOSTS, 2, |world| async move {
        let (payments, cluster) = (Payments::new(&world).await, cluster(&world));
        let [lost @ .., _] = payments.nodes;
        payments.pay(2).await;
        assert_eq!(cluster.recover_shards(&HOSTS, WithoutReplica::BeginEmpty).await, Ok(Vec::new()));
        world.simulation.partition(&lost.map(named));
        sleep(TIMEOUT).await;
        let begun = cluster.recover_shards(&lost, WithoutReplica::Wait).await.unwrap();
        assert_eq!(fate(&begun), Some(ShardFate::Recovering));
        payments.pay(1).await;
        world.simulation.weather(NetworkConfig::calm());
        sleep(TIMEOUT).await;
        is_whole(&world, 3).await;
        assert_eq!(payments.counts().await, (3, 3));
    });
}

#[test]
#[ignore = "slow"]
fn a_survivor_that_is_killed_during_its_recovery_keeps_its_whole_log() {
    for seed in with_run_seeds(crate::seeds::seeds_or(0..2)) {
        run_cluster(&HOSTS, seed, |world| async move {
            let payments = Payments::new(&world).await;
            let [emptied @ .., survivor] = payments.nodes;
            payments.pay(4).await;
            payments.nodes.iter().for_each(|name| world.kill(name));
            emptied.iter().for_each(|name| assert!(world.simulation.replace_disk(&named(name))));
            for name in payments.nodes {
                world.start(name).await;
            }
            sleep(TIMEOUT).await;
            let begun = cluster(&world).recover_shards(&[], WithoutReplica::Wait).await.unwrap();
            assert_eq!(fate(&begun), Some(ShardFate::Recovering));
            for life in 0..12 {
                world.kill(survivor);
                world.start(survivor).await;
                sleep(Duration::from_millis(3 * life + seed % 3)).await;
            }
            payments.pay(1).await;
            is_whole(&world, 3).await;
            assert_eq!(payments.counts().await, (5, 5));
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_shard_without_a_replica_begins_empty_only_on_request_and_above_all_its_old_numbers() {
    run_cluster(&HOSTS, 3, |world| async move {
        let payments = Payments::new(&world).await;
        payments.pay(3).await;
        let lost = payments.nodes;
        lost.iter().for_each(|name| world.kill(name));
        sleep(TIMEOUT).await;
        let kept = cluster(&world).recover_shards(&lost, WithoutReplica::Wait).await.unwrap();
        assert_eq!(fate(&kept), Some(ShardFate::NoReplica));
        assert!(payments.purse(0).ask(Open).await.is_err());
        let begun = cluster(&world).recover_shards(&lost, WithoutReplica::BeginEmpty).await.unwrap();
        assert_eq!(fate(&begun), Some(ShardFate::Recovering));
        payments.pay(1).await;
        is_whole(&world, 2).await;
        assert_eq!(payments.counts().await, (1, 4));

        // A restore forgets the placement, and with it the epochs.
        let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let world =
            world.restore_apart(&["app"], &["e"], &["app", "e"], &file, &RestoreOptions::default()).await;
        let payments = Payments { world: world.clone(), ..payments };
        is_whole(&world, 1).await;
        let before = payments.index(0).await;
        world.kill("e");
        world.simulation.replace_disk(&named("e"));
        world.start("e").await;
        sleep(TIMEOUT).await;
        cluster(&world).recover_shards(&[], WithoutReplica::BeginEmpty).await.unwrap();
        is_whole(&world, 1).await;
        assert!(payments.index(0).await / STRIDE > before / STRIDE);
    });
}

#[test]
#[ignore = "slow"]
fn a_survivor_whose_disk_is_lost_after_the_decision_does_not_begin_empty() {
    run_cluster(&HOSTS, 4, |world| async move {
        let payments = Payments::new(&world).await;
        let [lost @ .., survivor] = payments.nodes;
        payments.pay(1).await;
        lost.iter().for_each(|name| world.kill(name));
        sleep(TIMEOUT).await;
        cluster(&world).recover_shards(&lost, WithoutReplica::Wait).await.unwrap();
        world.kill(survivor);
        world.simulation.replace_disk(&named(survivor));
        world.start(survivor).await;
        sleep(TIMEOUT).await;
        assert!(payments.purse(0).ask(Open).await.is_err());
        assert_eq!(fate(&cluster(&world).lost_shards(&lost).await.unwrap()), Some(ShardFate::NoReplica));
    });
}

#[test]
#[ignore = "slow"]
fn shards_are_recovered_after_the_first_map() {
    run_cluster(&NAMES, 5, |world| async move {
        let payments = Payments::new(&world).await;
        payments.pay(2).await;
        NAMES.iter().for_each(|name| world.kill(name));
        let env = world.simulation.boot(&named("c"));
        let remains = synod::sim::recover(&env, &named("c"), "default").await.unwrap();
        assert_eq!((remains.shards_without_majority, remains.shards_without_replica), (4, 0));
        world.simulation.kill(&named("c"));
        for name in ["c", "d", "e"] {
            world.start(name).await;
        }
        sleep(TIMEOUT).await;
        let begun = cluster(&world).recover_shards(&["a", "b"], WithoutReplica::Wait).await.unwrap();
        assert_eq!(begun.len(), 4);
        payments.pay(1).await;
        is_whole(&world, 3).await;
        assert_eq!(payments.counts().await, (3, 3));
    });
}

#[test]
#[ignore = "slow"]
fn a_replica_that_the_recovered_map_does_not_list_is_found_on_its_disk() {
    // The recovered map may also say that d has to erase replicas, which it did before the shards came back.
    for is_marked in [false, true] {
        run_cluster(&NAMES, 6, |world| async move {
            let (payments, entities) = (Payments::new(&world).await, world.entities());
            world.start("d").await;
            sleep(PAUSE).await;
            if is_marked {
                world.rest().await;
                world.kill("d");
            }
            entities.drain("d").await.unwrap();
            world.rest().await;
            payments.pay(2).await;
            // The shards move from c to d, and the map of c does not record that.
            world.kill("c");
            if is_marked {
                world.start("d").await;
            }
            sleep(PAUSE).await;
            entities.undrain("d").await.unwrap();
            entities.drain("c").await.unwrap();
            world.rest().await;
            payments.pay(3).await;
            ["a", "b", "d"].iter().for_each(|name| world.kill(name));
            synod::sim::recover(&world.simulation.boot(&named("c")), &named("c"), "default").await.unwrap();
            world.simulation.kill(&named("c"));
            for name in ["c", "d"] {
                world.start(name).await;
            }
            sleep(TIMEOUT).await;
            let begun = cluster(&world).recover_shards(&["a", "b"], WithoutReplica::Wait).await.unwrap();
            assert!(
                begun.len() == 4
                    && begun.iter().all(|it| (it.node.as_deref(), it.replicas.len()) == (Some("d"), 2)),
                "{begun:?}"
            );
            assert_eq!(payments.counts().await, (5, 5));
        });
    }
}

#[test]
#[ignore = "slow"]
fn no_shard_begins_empty_while_a_host_runs_that_does_not_report_its_disk() {
    run_cluster(&HOSTS, 7, |world| async move {
        let (payments, cluster) = (Payments::new(&world).await, cluster(&world));
        let lost = payments.nodes;
        let mute = HOSTS.into_iter().find(|it| !lost.contains(it)).expect("there are five");
        lost.iter().chain([&mute]).for_each(|name| world.kill(name));
        // It has a link and answers no question of a recovery.
        let node = world.boot(mute).await;
        Cluster::join(&node).await.expect("it joins");
        sleep(TIMEOUT).await;
        let kept = cluster.recover_shards(&lost, WithoutReplica::BeginEmpty).await.unwrap();
        assert_eq!((kept[0].fate, &*kept[0].waiting_for), (ShardFate::Waiting, &[mute.to_owned()][..]));
        world.kill(mute);
        world.start(mute).await;
        sleep(TIMEOUT).await;
        let begun = cluster.recover_shards(&lost, WithoutReplica::BeginEmpty).await.unwrap();
        assert_eq!(fate(&begun), Some(ShardFate::Recovering));
    });
}
