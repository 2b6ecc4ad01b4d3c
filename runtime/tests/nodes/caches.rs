//! The cluster's cache on three founders and two nodes without a directory, which come and go.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io;
use std::ops::Range;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use synod::cache::Eviction;
use synod::env::Env;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::caches::{
    ByteCache, CacheError, KeyCursor, Life, Mutation, Precondition, VALUE_BYTES_MAX,
};
use synod::services::members::Cluster;
use synod::sim::{Medium, simulate_on};
use tokio::time::{Instant, sleep, timeout};

use crate::setup::{self, Disturbance, disturb};
use crate::sim_nodes::{BoxedTest, SimNodes, boxed};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const FOUNDERS: usize = 3;
const KEYS: u32 = 40;
const SECOND: Duration = Duration::from_secs(1);
const MOMENT: Duration = Duration::from_millis(100);

type Prices = ClusterCache<u32, u64>;

struct World {
    nodes: SimNodes,
}

/// Runs a test with the first `count` nodes.
fn run(medium: Medium, seed: u64, count: usize, test: impl AsyncFnOnce(&World)) {
    run_boxed(medium, seed, count, boxed(|world| async move { test(&world).await }));
}

fn run_boxed(medium: Medium, seed: u64, count: usize, test: BoxedTest<'_, World>) {
    simulate_on(medium, seed, &NAMES, |simulation| async move {
        let world = World { nodes: SimNodes::new(simulation) };
        for node in 0..count {
            world.start(node).await;
        }
        for node in 0..count {
            world.prices(node).ready().await.unwrap();
        }
        sleep(SECOND).await;
        test(world).await;
    });
}

impl World {
    async fn start(&self, number: usize) {
        let env = self.nodes.simulation.boot(&self.name(number));
        let env = Env { disk: env.disk.filter(|_| number < FOUNDERS), ..env };
        let node = setup::start(&self.nodes.simulation, &self.name(number), env).await;
        match number {
            0..FOUNDERS => Cluster::found(&node, &NAMES[..FOUNDERS]).await.unwrap(),
            _ => Cluster::join(&node).await.unwrap(),
        };
        self.nodes.insert(NAMES[number], node);
        self.prices(number);
    }

    fn kill(&self, node: usize) {
        self.nodes.kill(NAMES[node]);
    }

    fn name(&self, node: usize) -> PeerName {
        self.nodes.simulation.names()[node].clone()
    }

    fn node(&self, node: usize) -> Node {
        self.nodes.node(NAMES[node])
    }

    fn prices(&self, node: usize) -> Prices {
        self.node(node).cache("prices", CacheOptions::default()).unwrap()
    }

    fn bytes(&self, node: usize) -> ByteCache {
        self.node(node).byte_cache("prices", CacheOptions::default()).unwrap()
    }

    async fn fill(&self, node: usize, price: u64) {
        for key in 0..KEYS {
            self.prices(node).insert(key, price).await.unwrap();
        }
    }

    /// How many keys a node finds with this price.
    async fn finds(&self, node: usize, price: u64) -> u64 {
        let prices = self.prices(node);
        let found = join_all((0..KEYS).map(async |key| prices.get(&key).await)).await;
        found.into_iter().flatten().filter(|found| *found == Some(price)).count() as u64
    }

    async fn metric(&self, node: usize, name: &str, label: &str) -> u64 {
        let metrics = self.node(node).metrics().clone();
        metrics.refresh().await;
        let (text, name) = (metrics.render(), format!("synod_cache_{name}"));
        let line = text.lines().find(|line| line.starts_with(&name) && line.contains(label));
        line.expect("the metric exists").rsplit(' ').next().unwrap().parse().unwrap()
    }
}

async fn slowly(price: u64) -> io::Result<u64> {
    sleep(SECOND).await;
    Ok(price)
}

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Mutation {
    Mutation { key: key.into(), value: Some(value.into()), life: Life::Unlimited }
}

#[test]
fn a_loader_that_reads_its_own_key_is_told_so() {
    run(Medium::Memory, 1, 3, async |world| {
        let prices = world.prices(0);
        let error = prices.get_with(&1, prices.get_with(&1, slowly(7))).await.unwrap_err();
        assert!(error.to_string().contains("reads its own key"), "{error}");
        assert_eq!(prices.get_with(&1, slowly(8)).await.unwrap(), 8);
    });
}

#[test]
fn all_callers_of_all_nodes_share_one_load() {
    run(Medium::Memory, 1, 5, async |world| {
        let loads = Cell::new(0);
        let load = async || slowly(loads.replace(loads.get() + 1) + 7).await;
        let ask = async |caller: usize| world.prices(caller % 5).get_with(&1, load()).await.unwrap();
        assert_eq!(join_all((0..50).map(ask)).await, [7; 50]);
        assert_eq!(loads.get(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn copies_answer_reads_until_they_are_invalidated_or_expire() {
    run(Medium::Memory, 2, 4, async |world| {
        world.fill(0, 1).await;
        let foreign = 40 - world.metric(3, "entries", "owned").await;
        assert!((1..40).contains(&foreign), "a node without a directory owns a share");
        for _ in 0..3 {
            assert_eq!(world.finds(3, 1).await, 40);
            sleep(2 * SECOND).await;
        }
        assert_eq!(world.metric(3, "reads", "remote").await, foreign);
        assert_eq!(world.metric(3, "reads", "near").await, 2 * foreign);
        world.fill(1, 2).await;
        sleep(MOMENT).await;
        assert_eq!(world.finds(3, 2).await, 40);
        world.prices(3).invalidate_all().await.unwrap();
        assert_eq!(world.finds(3, 2).await, 0);
        join_all((0..KEYS).map(async |key| world.prices(0).insert_for(key, 3, SECOND).await.unwrap())).await;
        assert_eq!(world.finds(3, 3).await, 40);
        sleep(SECOND).await;
        assert_eq!(world.finds(3, 3).await, 0);
        sleep(SECOND).await;
        assert_eq!(world.prices(1).count().await.unwrap(), 0);
        assert_eq!(world.metric(3, "gaps", "").await, 0);
    });
}

#[test]
fn a_load_from_before_an_invalidation_is_neither_stored_nor_given_to_later_callers() {
    run(Medium::Memory, 3, 3, async |world| {
        let prices = world.prices(0);
        let change = async {
            sleep(MOMENT).await;
            prices.invalidate(&1).await.unwrap();
            prices.get_with(&1, slowly(2)).await.unwrap()
        };
        let (early, late) = join(prices.get_with(&1, slowly(1)), change).await;
        assert_eq!((early.unwrap(), late, world.prices(1).get(&1).await.unwrap()), (1, 2, Some(2)));
        assert_eq!(world.metric(0, "loads", "discarded").await, 1);
    });
}

#[test]
#[ignore = "slow"]
fn another_node_loads_when_a_loader_fails_hangs_or_is_cancelled() {
    run(Medium::Memory, 4, 3, async |world| {
        let (first, second) = (world.prices(0), world.prices(1));
        let failing = async { slowly(0).await.and(Err(io::Error::other("the store is down"))) };
        let (failed, waited) = join(first.get_with(&1, failing), first.get_with(&1, slowly(1))).await;
        for error in [failed, waited].map(Result::unwrap_err) {
            assert_eq!(error.to_string(), "cannot load the value: the store is down");
        }
        let hung = first.get_with(&2, pending::<io::Result<u64>>()).await;
        assert!(matches!(hung, Err(CacheError::LoadTimeout)), "{hung:?}");
        assert!(timeout(MOMENT, first.get_with(&3, slowly(1))).await.is_err());
        for key in [3, 2, 1] {
            timeout(2 * SECOND, second.get_with(&key, slowly(9))).await.expect("no wait").unwrap();
            assert_eq!(first.get(&key).await.unwrap(), Some(9));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_caller_that_gives_up_returns_the_ticket_that_is_on_its_way() {
    run(Medium::Memory, 4, 3, async |world| {
        let (first, second) = (world.prices(0), world.prices(1));
        for key in 0..12 {
            assert!(first.get_with(&key, slowly(1)).now_or_never().is_none());
            sleep(MOMENT).await;
            assert_eq!(
                timeout(2 * SECOND, second.get_with(&key, slowly(9))).await.expect("no wait").unwrap(),
                9
            );
        }
    });
}

#[test]
fn a_full_node_keeps_what_was_written_last_and_what_is_read() {
    run(Medium::Memory, 8, 3, async |world| {
        // About 200 entries.
        let options = CacheOptions { capacity_bytes: 200 * 272, ..CacheOptions::default() };
        let cache = world.node(0).byte_cache("logins", options).unwrap();
        cache.ready().await.unwrap();
        let key = |number: u32| Bytes::from(number.to_string());
        let finds = async |number| cache.get(&key(number)).await.unwrap().is_some();
        for number in 0..1_000 {
            // Every second write is conditional, as `SET NX` and `INCR` are.
            let is_conditional = number % 2 == 1 && !finds(number).await;
            let absent = is_conditional.then(|| Precondition { key: key(number), stamp: None });
            assert!(cache.write(absent.into_iter().collect(), vec![put(key(number), "x")]).await.unwrap());
            assert!(number % 100 != 0 || finds(0).await);
        }
        let kept = async |numbers: Range<u32>| {
            join_all(numbers.map(&finds)).await.into_iter().filter(|it| *it).count()
        };
        assert!(kept(900..1_000).await >= 95 && kept(1..500).await <= 5);

        // Values that readers load compete by frequency, so a part of a loop stays.
        let mut hits = 0;
        for number in (0..4).flat_map(|_| 2_000..2_400) {
            if finds(number).await {
                hits += 1;
            } else {
                cache.write(vec![], vec![put(key(number), "x")]).await.unwrap();
            }
        }
        assert!(hits > 200, "{hits}");
    });
}

#[test]
#[ignore = "slow"]
fn only_the_keys_of_a_node_that_comes_or_goes_are_lost() {
    run(Medium::Memory, 5, 4, async |world| {
        world.fill(0, 1).await;
        world.start(4).await;
        timeout(2 * SECOND, world.prices(4).ready()).await.expect("no lease has to end").unwrap();
        let kept = world.finds(0, 1).await;
        world.fill(0, 2).await;
        assert!(kept < 40 && kept + world.metric(4, "entries", "owned").await == 40, "{kept}");

        world.node(4).shutdown(SECOND).await;
        assert!(matches!(world.prices(4).get(&1).await, Err(CacheError::Unavailable)));
        sleep(SECOND).await;
        assert_eq!((world.finds(0, 2).await, world.finds(0, 1).await), (kept, 0));
        timeout(SECOND, world.fill(0, 3)).await.expect("no lease has to end");

        let lost = world.metric(3, "entries", "owned").await;
        world.kill(3);
        for _ in 0..15 {
            assert_eq!(join(world.finds(1, 3), sleep(SECOND)).await.0, 40 - lost);
        }
        world.fill(1, 4).await;
        assert_eq!(world.metric(1, "hosts", "").await, 3);
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_cut_off_stops_serving_and_loads_for_itself() {
    run(Medium::Memory, 6, 4, async |world| {
        world.fill(0, 1).await;
        assert_eq!(world.finds(3, 1).await, 40);
        world.nodes.simulation.partition(&[world.name(3)]);
        sleep(SECOND).await;
        assert_eq!(world.finds(3, 1).await, world.metric(3, "entries", "owned").await);
        sleep(15 * SECOND).await;
        world.fill(0, 2).await;
        assert_eq!(timeout(MOMENT, world.finds(3, 1)).await, Ok(0));
        assert!(matches!(world.prices(3).invalidate(&1).await, Err(CacheError::Unavailable)));
        assert_eq!(world.prices(3).get_with(&1, slowly(5)).await.unwrap(), 5);
        world.nodes.simulation.weather(NetworkConfig::calm());
        sleep(20 * SECOND).await;
        assert_eq!((world.finds(3, 1).await, world.metric(3, "hosts", "").await), (0, 4));
        world.fill(3, 3).await;
    });
}

#[test]
fn conditional_writes_of_all_nodes_lose_no_increment() {
    run(Medium::Memory, 7, 3, async |world| {
        let key = Bytes::from("count");
        let add = async |node| {
            let before = world.bytes(node).latest(&key).await.unwrap();
            let condition = Precondition { key: key.clone(), stamp: before.as_ref().map(|hit| hit.stamp) };
            let sum = vec![before.map_or(0, |hit| hit.value[0]) + 1];
            world.bytes(node).write(vec![condition], vec![put(key.clone(), sum)]).await.unwrap()
        };
        join_all((0..30).map(async |caller: usize| while !add(caller % 3).await {})).await;
        assert_eq!(world.bytes(0).latest(&key).await.unwrap().unwrap().value, vec![30]);
        let all = |prefix: &str| (0..KEYS).map(|key| put(format!("{prefix}{key}"), "x")).collect();
        assert!(matches!(world.bytes(0).write(vec![], all("cart")).await, Err(CacheError::SeveralOwners)));
        assert!(world.bytes(0).write(vec![], all("{cart}")).await.unwrap());
    });
}

#[test]
#[ignore = "slow"]
fn full_nodes_evict_and_a_scan_finds_the_rest() {
    run(Medium::Memory, 8, 3, async |world| {
        for eviction in Eviction::ALL {
            let options = CacheOptions { capacity_bytes: 30_000, eviction, ..CacheOptions::default() };
            let [cache, _] =
                [0, 1].map(|node| world.node(node).byte_cache(eviction.name(), options.clone()).unwrap());
            sleep(SECOND).await;
            let (mut chance, mut written) = (Prng::new(8), BTreeMap::new());
            for _ in 0..600 {
                let entry = put(chance.below(300).to_string(), vec![7; chance.below(200) as usize]);
                written.insert(entry.key.clone(), entry.value.clone());
                cache.write(vec![], vec![entry]).await.unwrap();
            }
            let (mut keys, mut next) = (BTreeSet::new(), Some(KeyCursor::default()));
            while let Some(from) = next {
                let page;
                (page, next) = cache.scan(from, 7).await.unwrap();
                keys.extend(page);
            }
            assert_eq!(keys.len() as u64, cache.count().await.unwrap());
            for (key, value) in written {
                let found = cache.get(&key).await.unwrap().map(|hit| hit.value);
                assert_eq!(found, value.filter(|_| keys.contains(&key)));
            }
            let bytes = world.metric(1, "bytes", &format!("\"{eviction}\",kind=\"owned\"")).await;
            assert!((25_000..=30_000).contains(&bytes), "{eviction}: {bytes}");
            assert!(world.metric(1, "evictions", &format!("\"{eviction}\"")).await > 0);
        }
    });
}

#[test]
fn the_largest_values_travel_and_mistakes_are_refused() {
    run(Medium::Memory, 9, 3, async |world| {
        let write =
            async |key: Vec<u8>, size| world.bytes(0).write(vec![], vec![put(key, vec![0xFF; size])]).await;
        // Together they are more than a link takes at once.
        join_all((0..24).map(async |key| write(vec![key; 1_024], VALUE_BYTES_MAX).await.unwrap())).await;
        let read =
            async |key| world.bytes(1).get(&vec![key; 1_024].into()).await.unwrap().unwrap().value.len();
        assert_eq!(join_all((0..24).map(read)).await, [VALUE_BYTES_MAX; 24]);
        for refused in [write(vec![1], VALUE_BYTES_MAX + 1).await, write(vec![1; 1_025], 1).await] {
            assert!(matches!(refused, Err(CacheError::TooLarge)), "{refused:?}");
        }
        let open = |name, options| world.node(0).cache::<u32, String>(name, options);
        let texts = open("prices", CacheOptions::default()).unwrap();
        let long = texts.get_with(&2, async { io::Result::Ok("x".repeat(2 << 20)) }).await.unwrap();
        assert_eq!((long.len(), texts.get(&2).await.unwrap()), (2 << 20, None));
        world.prices(0).insert(1, 1).await.unwrap();
        assert_eq!(texts.get(&1).await.unwrap(), None);
        assert!(matches!(open("Prices/", CacheOptions::default()), Err(ServiceError::Name(_))));
        for (name, capacity_bytes) in [("prices", 1), ("empty", 0)] {
            let options = CacheOptions { capacity_bytes, ..CacheOptions::default() };
            assert!(matches!(open(name, options), Err(ServiceError::Settings(_))));
        }
    });
}

/// A store whose prices only rise, and the invalidations that have completed: key, price, node and time.
#[derive(Default)]
struct Shop {
    prices: RefCell<[u64; 10]>,
    invalidated: RefCell<Vec<(u32, u64, usize, Instant)>>,
    hits: Cell<u64>,
}

impl Shop {
    /// Changes a price or reads one.
    async fn visit(&self, prices: Prices, node: usize, chance: &mut Prng) {
        let (key, begun) = (chance.below(10) as u32, Instant::now());
        let stored = || self.prices.borrow()[key as usize];
        if chance.chance(0.1) {
            self.prices.borrow_mut()[key as usize] += 1;
            let price = stored();
            if prices.invalidate(&key).await.is_ok() {
                self.invalidated.borrow_mut().push((key, price, node, Instant::now()));
            }
            return;
        }
        let is_due = |(of, _, by, at): &&(u32, u64, usize, Instant)| {
            *of == key && (*by == node || *at + SECOND <= begun)
        };
        let least = self.invalidated.borrow().iter().filter(is_due).map(|change| change.1).max();
        let load = async {
            let price = stored();
            sleep(chance.duration(MOMENT / 10, 3 * MOMENT)).await;
            io::Result::Ok(price)
        };
        let price = prices.get_with(&key, load).await.unwrap();
        assert!(Some(price) >= least, "node {node} read {price} for key {key}, after {least:?}");
        self.hits.set(self.hits.get() + u64::from(begun.elapsed().is_zero()));
    }
}

async fn trouble(world: &World, mut chance: Prng) {
    for _ in 0..5 {
        sleep(chance.duration(SECOND, 4 * SECOND)).await;
        let (node, lasts) = (chance.below(5) as usize, chance.duration(MOMENT, 13 * SECOND));
        let how = match chance.below(6) {
            0 => Disturbance::Partition,
            1 => Disturbance::OneWay,
            2 => Disturbance::Pause,
            3 => Disturbance::Weather,
            _ => {
                world.kill(node);
                sleep(lasts).await;
                world.start(node).await;
                continue;
            }
        };
        join(disturb(&world.nodes.simulation, &mut chance, world.name(node), how, lasts), sleep(lasts)).await;
        world.nodes.simulation.weather(NetworkConfig::calm());
    }
}

#[test]
#[ignore = "slow"]
fn no_seed_reads_a_price_that_is_too_old() {
    for seed in crate::seeds::seeds_or(0..2) {
        println!("SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        run([Medium::Memory, Medium::Quic][seed as usize % 2], seed, 5, async |world| {
            let shop = Shop::default();
            let client = async |number: u64| {
                let (node, mut chance) = (number as usize % 5, Prng::fork(seed, number));
                loop {
                    sleep(chance.duration(Duration::ZERO, MOMENT)).await;
                    if world.nodes.living(NAMES[node]).is_some() {
                        shop.visit(world.prices(node), node, &mut chance).await;
                    }
                }
            };
            tokio::select! {
                biased;
                _ = join_all((0..10).map(client)) => {}
                () = trouble(world, Prng::new(seed)) => {}
            }
            assert!(shop.hits.get() > 10 && !shop.invalidated.borrow().is_empty());
            sleep(30 * SECOND).await;
            world.fill(4, u64::MAX).await;
            sleep(SECOND).await;
            for node in 0..5 {
                assert_eq!(
                    (world.finds(node, u64::MAX).await, world.metric(node, "hosts", "").await),
                    (40, 5)
                );
            }
        });
    }
}
