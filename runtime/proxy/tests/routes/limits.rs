//! The rate limit across simulated nodes: its accuracy, the shares in a partition, and its memory.

use std::error::Error;
use std::time::Duration;

use futures_util::future::join_all;
use synod::node::LogOptions;
use synod::prelude::*;
use synod::sim::{Boot, SimCluster, for_each_seed};
use synod_proxy::internal::limits::{ClientLimiter, Quota};
use synod_testkit::poll_every;
use tokio::time::{Instant, sleep};

const NODES: [&str; 5] = ["a", "b", "c", "d", "e"];
const SECOND: Duration = Duration::from_secs(1);
/// Requests a second, and the burst.
const RATE: u32 = 20;
const WINDOW_SECONDS: u32 = 6;

type World = SimCluster<ClientLimiter>;

async fn start(boot: Boot) -> Result<ClientLimiter, Box<dyn Error>> {
    let node = boot.builder().log(LogOptions::sim()).start().await?;
    Cluster::found(&node, boot.names()).await?;
    ClientLimiter::start(&node).await
}

async fn all_in_reach(world: &World, names: &[&str]) {
    let end = Instant::now() + 120 * SECOND;
    for name in names {
        let reaches_all = async || world.node(name).await.status()["reached"] == names.len();
        poll_every(SECOND / 10, end - Instant::now(), &format!("{name} reaches all"), reaches_all).await;
    }
    sleep(SECOND).await;
}

/// The requests that these nodes admit in a window, of twice the limit at each. The 2 s before it use up the burst, and do not count.
async fn admitted(world: &World, names: &[&str], client: &str) -> u32 {
    let (quota, from) = (Quota::new(RATE, SECOND, RATE), Instant::now() + 2 * SECOND);
    let at_node = async |name: &&str| {
        let (limiter, mut count) = (world.node(name).await, 0);
        while Instant::now() < from + WINDOW_SECONDS * SECOND {
            count +=
                u32::from(limiter.acquire("route", client, quota).await.is_ok() && Instant::now() >= from);
            sleep(SECOND / RATE / 2).await;
        }
        count
    };
    join_all(names.iter().map(&at_node)).await.into_iter().sum()
}

#[test]
#[ignore = "slow"]
fn no_seed_breaks_the_limit_or_the_shares_of_a_partition() {
    for_each_seed(0..1, |seed| {
        let all = &NODES[..3 + seed as usize % 2 * 2];
        let (client, (few, most)) = (&format!("client-{seed}"), all.split_at(all.len() / 2));
        let assert_shares = |admitted: u32, side: &[&str]| {
            let expected = WINDOW_SECONDS * RATE * side.len() as u32 / all.len() as u32;
            assert!(
                admitted.abs_diff(expected) * 10 <= expected,
                "{side:?} admitted {admitted}, not {expected}"
            );
        };
        SimCluster::run(seed, all, start, async |world: World| {
            all_in_reach(&world, all).await;
            let (spread, at_one) =
                tokio::join!(admitted(&world, all, client), admitted(&world, &["c"], "other"));
            assert_shares(spread, all);
            assert_shares(at_one, all);

            world.partition(few);
            // After the second pause, the majority has dropped the others from the registry.
            for (pause, nodes) in [(2, NODES.len()), (65, 1)] {
                sleep(pause * SECOND).await;
                let [one, other] =
                    [few, most].map(|side| admitted(&world, &side[..nodes.min(side.len())], client));
                let sides = tokio::join!(one, other);
                assert_shares(sides.0, few);
                assert_shares(sides.1, most);
            }

            world.heal();
            all_in_reach(&world, all).await;
            assert_shares(admitted(&world, all, client).await, all);
        });
    });
}

#[test]
fn a_burst_at_all_nodes_at_once_passes_only_once() {
    SimCluster::run(1, &NODES[..3], start, async |world: World| {
        all_in_reach(&world, &NODES[..3]).await;
        let quota = Quota::new(50, 3_600 * SECOND, 50);
        let acquire =
            async |number: usize| world.node(NODES[number % 3]).await.acquire("route", "ann", quota).await;
        let results = join_all((0..300).map(&acquire)).await;
        assert_eq!(results.iter().flatten().count(), 50);
        assert!(
            results.iter().filter_map(|it| it.err()).all(|wait| wait > 70 * SECOND && wait <= 72 * SECOND)
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_flood_of_clients_takes_bounded_memory_and_frees_no_busy_one() {
    SimCluster::run(1, &NODES[..1], start, async |world: World| {
        let (limiter, quota) = (world.node("a").await, Quota::new(3, 30 * SECOND, 3));
        while limiter.acquire("route", "busy", quota).await.is_ok() {}
        for number in 0..100_100 {
            limiter.acquire("route", &number.to_string(), quota).await.unwrap();
        }
        assert_eq!(limiter.status()["clients"], 100_000);
        assert!(limiter.acquire("route", "busy", quota).await.is_err());
        sleep(31 * SECOND).await;
        assert_eq!(limiter.status()["clients"], 0);
    });
}
