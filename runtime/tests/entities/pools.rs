//! Pools of shards on different hosts: coins pass between them once and in order, and a kind stays in its pool.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use synod::Node;
use synod::env::Env;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::backup::ClusterBackupOptions;
use synod::services::kv::{Call, Expect};
use synod::services::members::MemberState;
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::division::dividing;
use crate::entities::pool_site::{CORE, Pool, Site, give, run, show};
use crate::entities::world::TIMEOUT;
use crate::seeds::seeds_or;
use crate::setup::{Disturbance, disturb};
use crate::sim_nodes::{among, named};

const DEFAULT: Pool = Pool { name: "default", founders: &["a", "b", "c"], kinds: &["account"], shards: 2 };
const BANK: Pool = Pool { name: "bank", ..DEFAULT };
const SHOP: Pool = Pool { name: "shop", founders: &["d", "e", "f"], kinds: &["cart", "till"], shards: 3 };
const WALLETS: [&str; 5] = ["account/ann", "account/bob", "cart/cid", "cart/dot", "till/eve"];

const fn on(founders: &'static [&'static str], pool: Pool) -> Pool {
    Pool { founders, ..pool }
}

async fn pause(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

/// Lets all wallets pay each other during `work`.
async fn paying<T>(site: &Site, pace: Duration, work: impl Future<Output = T>) -> T {
    let (is_over, core) = (&Cell::new(false), &site.node(CORE));
    let pay = |(number, from)| async move {
        let mut rng = Prng::fork(site.simulation.seed(), number);
        while !is_over.get() {
            // Whether it was paid shows in the end.
            let _ = give(core, from, rng.pick(&WALLETS).unwrap()).await;
            sleep(rng.duration(Duration::ZERO, pace)).await;
        }
    };
    let working = async {
        let result = work.await;
        is_over.set(true);
        result
    };
    tokio::join!(biased; working, join_all((100..).zip(WALLETS).map(pay))).0
}

async fn problems(node: &Node) -> String {
    let problems = node.problems().await.into_iter().filter(|it| it.service == "shards");
    problems.map(|it| it.text).collect::<Vec<_>>().join("\n")
}

async fn refusal(node: &Node, pool: Pool) -> String {
    pause(3).await;
    pool.host(node).await.expect_err("it is refused").to_string()
}

#[test]
#[ignore = "slow"]
fn each_coin_passes_between_pools_once_and_in_order_while_hosts_fail() {
    for seed in seeds_or(0..1) {
        run(seed, &[DEFAULT, SHOP], |site| async move {
            let trouble = async {
                let mut rng = Prng::fork(seed, 77);
                for name in ["a", "d", "b", "e", "c", "f"] {
                    let lasts = rng.duration(Duration::from_millis(500), Duration::from_secs(3));
                    let hows = [Disturbance::Partition, Disturbance::Pause, Disturbance::Weather];
                    if let Some(how) = hows.into_iter().nth(rng.below(6) as usize) {
                        disturb(&site.simulation, &mut rng, named(name), how, lasts).await;
                        sleep(lasts).await;
                        site.simulation.weather(NetworkConfig::calm());
                    } else {
                        site.kill(name);
                        sleep(lasts).await;
                        site.start(name, &[DEFAULT, SHOP]).await;
                    }
                    pause(1).await;
                }
            };
            paying(&site, Duration::from_millis(200), trouble).await;
            assert!(site.count(&WALLETS).await > 50);
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_pool_works_and_its_sends_wait_while_all_hosts_of_another_are_down() {
    let pools = [on(&["a"], BANK), on(&["d"], SHOP)];
    run(1, &pools, |site| async move {
        let core = site.node(CORE);
        give(&core, "cart/cid", "account/ann").await.unwrap();
        site.kill("d");
        for to in ["cart/cid", "account/bob", "till/eve", "cart/cid"] {
            give(&core, "account/ann", to).await.unwrap();
        }
        pause(10).await;
        assert_eq!(show(&core, "account/bob").await.unwrap().transfers.len(), 1);
        assert_eq!(problems(&site.node("a")).await, "");
        assert_eq!(show(&core, "stranger/one").await.err(), Some(AskError::not_executed(Cause::Unsupported)));
        site.start("d", &pools).await;
        assert_eq!(site.count(&WALLETS).await, 5);

        // It knows a host of one pool, and asks before it has a link.
        let env = Env { disk: None, ..site.simulation.boot(&named("app")) };
        let client =
            among(&site.simulation, &[named("a")], &named("app"), Node::client("test", "app").env(env));
        let client = client.start().await.unwrap();
        let reached = client.reach_pools();
        assert_eq!(show(&client, "till/eve").await.unwrap().transfers.len(), 1);
        assert_eq!(reached.all().await.iter().map(|it| it.name()).collect::<Vec<_>>(), ["bank", "shop"]);
        assert_eq!(reached.kinds("shop"), SHOP.kinds);
    });
}

#[test]
#[ignore = "medium"]
fn a_send_waits_for_its_pool_also_under_an_owner_with_an_old_directory() {
    let (bank, shop) = (Pool { shards: 1, ..BANK }, Pool { founders: &["d"], shards: 1, ..SHOP });
    run(2, &[bank, Pool { kinds: &["cart"], ..shop }], |site| async move {
        // The send to the cart overtakes that to a kind without a pool, for the same shard.
        for to in ["till/eve", "cart/cid", "till/eve"] {
            give(&site.node(CORE), "account/ann", to).await.unwrap();
        }
        site.kill("d");
        let host = site.start("d", &[]).await;
        pause(3).await;
        let pool = site.node("a").entities().unwrap();
        assert_eq!(pool.failed_sends().await.sends.len(), 2);

        // Only the owner learns the pool of the till, which is down.
        let nodes = pool.shards().await.remove(0).nodes;
        site.simulation.partition(&[named(&nodes[1]), named(&nodes[2])]);
        shop.host(&host).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        site.kill("d");
        sleep(Duration::from_millis(1500)).await;
        site.kill(CORE);
        site.simulation.weather(NetworkConfig::calm());
        pause(10).await;
        give(&site.node(&nodes[0]), "account/ann", "account/bob").await.unwrap();
        pause(2).await;
        site.kill(&nodes[0]);
        pause(8).await;
        assert_eq!(site.node(&nodes[1]).entities().unwrap().failed_sends().await.sends.len(), 2);

        site.start_all(&[bank, shop]).await;
        assert_eq!(site.count(&WALLETS).await, 4);
    });
}

#[test]
#[ignore = "slow"]
fn a_backup_of_two_pools_restores_every_coin_on_other_hosts_and_each_kind_keeps_its_pool() {
    run(3, &[on(&["a"], DEFAULT), on(&["d", "e"], SHOP)], |site| async move {
        let backing_up = async {
            pause(1).await;
            back_up(&site.node(CORE), ClusterBackupOptions::default()).await.unwrap()
        };
        site.restore(&paying(&site, Duration::from_millis(20), backing_up).await).await;
        site.start(CORE, &[]).await;
        let refused = refusal(&site.start("f", &[]).await, Pool { name: "other", ..on(&["f"], SHOP) }).await;
        assert!(refused.contains("the kind \"cart\" belongs to the pool shop"), "{refused}");
        site.start_all(&[on(&["b", "c"], DEFAULT), on(&["b"], SHOP)]).await;
        assert!(site.count(&WALLETS).await > 100);
    });
}

#[test]
#[ignore = "slow"]
fn coins_between_pools_arrive_once_when_one_pool_is_divided() {
    run(3, &[on(&["a"], DEFAULT), on(&["d", "e"], SHOP)], |site| async move {
        let backing_up = async {
            pause(1).await;
            back_up(&site.node(CORE), ClusterBackupOptions::default()).await.unwrap()
        };
        let file = paying(&site, Duration::from_millis(20), backing_up).await;
        site.restore_with(&file, &dividing("shop", 9)).await;
        site.start(CORE, &[]).await;
        site.start_all(&[on(&["b", "c"], DEFAULT), on(&["b"], SHOP)]).await;
        assert!(site.count(&WALLETS).await > 100);
    });
}

#[test]
fn a_restore_skips_all_pools_or_none() {
    run(3, &[on(&["a"], DEFAULT), on(&["d"], SHOP)], |site| async move {
        let file = back_up(&site.node(CORE), ClusterBackupOptions::default()).await.unwrap();
        let (name, mut options, mut results) = (named("f"), RestoreOptions::default(), Vec::new());
        for part in ["entities/shop", "entities/default"] {
            options.skip.insert(part.to_owned());
            let env = site.simulation.boot(&name);
            let restored = synod::sim::restore(&env, (&name, &[named("f")]), &file, &options).await;
            results.push(restored.map_err(|error| error.to_string()));
            site.simulation.kill(&name);
            site.simulation.replace_disk(&name);
        }
        let refusal = "cannot skip entities/shop alone: skip all pools of entities, or none";
        assert_eq!(results, [Err(refusal.to_owned()), Ok(())]);
    });
}

#[test]
fn a_kind_never_starts_in_a_second_pool() {
    let (default, shop) = (on(&["a"], DEFAULT), on(&["d"], SHOP));
    run(4, &[default], |site| async move {
        let (core, host) = (site.node(CORE), site.start("d", &[]).await);
        give(&core, "account/ann", "account/bob").await.unwrap();
        let taken =
            "the kind \"account\" belongs to the pool default, and would start empty in the pool bank";
        assert!(refusal(&host, on(&["d"], BANK)).await.starts_with(taken));

        // Release dea9174 writes no directory. The refusal comes late if its shards are down.
        let map = core.cluster().unwrap().map().clone();
        map.delete("synod/entities/kinds", Expect::Any, Call::default()).await.unwrap();
        site.kill("a");
        let late = site.start("a", &[]).await;
        on(&["d"], BANK).host(&host).await.unwrap();
        pause(5).await;
        assert!(problems(&host).await.contains("when shard 0 of the pool default has a host"));
        Pool { kinds: &["other"], ..default }.host(&late).await.unwrap();
        pause(5).await;
        assert!(problems(&host).await.contains(taken), "{}", problems(&host).await);

        shop.host(&host).await.unwrap();
        give(&host, "cart/cid", "till/eve").await.unwrap();
        site.kill_all();
        synod::sim::recover(&site.simulation.boot(&named(CORE)), &named(CORE), "registers").await.unwrap();
        site.kill(CORE);
        site.start(CORE, &[]).await;
        let refused = refusal(&site.start("b", &[]).await, Pool { kinds: &["till"], ..default }).await;
        assert!(refused.contains("the kind \"till\" belongs to the pool shop"), "{refused}");
    });
}

#[test]
fn a_new_pool_waits_for_its_founders() {
    let (bank, shop) = (on(&["a"], BANK), on(&["d", "e"], SHOP));
    run(5, &[bank], |site| async move {
        let host = site.start("d", &[shop]).await;
        pause(10).await;
        assert!(problems(&host).await.contains("when its founder e has joined"), "{}", problems(&host).await);
        assert_eq!(site.node(CORE).reach_pools().all().await.len(), 1);
        site.start("e", &[shop]).await;
        pause(5).await;
        assert_eq!(problems(&host).await, "");
        give(&site.node("a"), "account/ann", "till/eve").await.unwrap();
        assert_eq!(site.count(&WALLETS).await, 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_host_of_two_pools_counts_both_and_leaves_both() {
    run(6, &[on(&["a", "b"], BANK), on(&["a", "d"], SHOP)], |site| async move {
        paying(&site, Duration::from_millis(50), pause(2)).await;
        let (core, metrics) = (site.node(CORE), site.node("a").metrics().render());
        let kept: Vec<&str> = metrics.lines().filter(|line| line.starts_with("synod_shards_kept")).collect();
        assert_eq!(kept, ["synod_shards_kept 5"]);
        assert!(on(&["a"], SHOP).host(&site.node("a")).await.is_err());

        give(&core, "cart/stray", "stranger/one").await.unwrap();
        let cluster = core.cluster().unwrap();
        cluster.drain("a").await.unwrap();
        pause(25).await;
        assert_eq!(cluster.view().members[&named("a")].state, MemberState::Removed);
        site.kill("a");
        assert!(site.count(&WALLETS).await > 50);

        let shop = core.reach_pools().of_kind("till").await.unwrap();
        let failed = shop.failed_sends().await.sends.remove(0);
        assert_eq!(failed.entity, "stranger/one");
        assert_eq!(shop.drop_send(failed.shard, failed.number, TIMEOUT).await, Ok(true));
    });
}
