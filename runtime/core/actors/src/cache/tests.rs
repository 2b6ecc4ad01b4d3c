//! The local cache in virtual time, against a simple map, and on several threads.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::{pending, ready};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use synod_protocols::prng::Prng;
use tokio::sync::oneshot;
use tokio::time::{advance, sleep};

use super::{Cache, Eviction, LoadError, RemovalCause};

const SECOND: Duration = Duration::from_secs(1);

type Loaded<T> = Result<T, Infallible>;

fn words() -> Cache<String, String> {
    Cache::builder().build()
}

fn value(text: &str) -> Loaded<String> {
    Ok(text.to_owned())
}

#[tokio::test(start_paused = true)]
async fn one_loader_serves_all_that_ask() {
    let (cache, loads) = (words(), AtomicUsize::new(0));
    let ask = || {
        cache.get_with("key", async {
            loads.fetch_add(1, Ordering::Relaxed);
            sleep(SECOND).await;
            value("loaded")
        })
    };
    for answer in join_all((0..100).map(|_| ask())).await {
        assert_eq!(answer.unwrap(), "loaded");
    }
    assert_eq!(ask().await.unwrap(), "loaded");
    let statistics = cache.statistics();
    assert_eq!((loads.into_inner(), statistics.loads, statistics.load_time), (1, 1, SECOND));
    assert_eq!((statistics.hits, statistics.misses), (1, 100));
}

#[tokio::test]
async fn a_loader_that_is_cancelled_or_panics_lets_the_next_one_load() {
    let cache = words();
    let mut cancelled = Box::pin(cache.get_with("key", pending::<Loaded<String>>()));
    assert!((&mut cancelled).now_or_never().is_none());
    let panicking = cache.get_with("key", async { if true { panic!("on purpose") } else { value("") } });
    let mut panicking = Box::pin(AssertUnwindSafe(panicking).catch_unwind());
    assert!((&mut panicking).now_or_never().is_none());
    let mut last = Box::pin(cache.get_with("key", ready(value("loaded"))));
    assert!((&mut last).now_or_never().is_none());
    drop(cancelled);
    assert!(panicking.await.is_err());
    assert_eq!(last.await.unwrap(), "loaded");
    let mut forsaken = Box::pin(cache.get_with("other", pending::<Loaded<String>>()));
    assert!((&mut forsaken).now_or_never().is_none());
    drop(forsaken);
    assert_eq!(cache.get_with("other", ready(value("loaded"))).await.unwrap(), "loaded");
}

#[tokio::test(start_paused = true)]
async fn an_error_reaches_all_that_waited_and_is_remembered_for_its_time() {
    for remembered in [Duration::ZERO, SECOND] {
        let cache: Cache<u32, u32> = Cache::builder().remember_errors(remembered).build();
        let loads = AtomicUsize::new(0);
        let ask = || {
            cache.get_with(&1, async {
                sleep(SECOND).await;
                Err::<u32, _>(format!("failure {}", loads.fetch_add(1, Ordering::Relaxed)))
            })
        };
        let text = |answer: Result<u32, LoadError>| answer.unwrap_err().to_string();
        let first: BTreeSet<String> = join_all((0..10).map(|_| ask())).await.into_iter().map(text).collect();
        assert_eq!(first.into_iter().collect::<Vec<_>>(), ["cannot load the value: failure 0"]);
        let again = if remembered.is_zero() { "failure 1" } else { "failure 0" };
        assert!(text(ask().await).ends_with(again));
        advance(SECOND).await;
        assert!(!text(ask().await).ends_with("failure 0"));
        cache.invalidate(&1);
        assert_eq!(cache.get_with(&1, ready(Ok::<_, Infallible>(7))).await.unwrap(), 7);
    }
}

/// What a program may do while a value is loaded, and what a read finds afterwards.
#[tokio::test]
async fn a_load_never_overwrites_what_came_after_it_began() {
    type Change = fn(&Cache<String, String>);
    for (name, change, kept) in [
        ("nothing", (|_| {}) as Change, Some("old")),
        ("invalidate", |cache| cache.invalidate("key-1"), None),
        ("another key", |cache| cache.invalidate("key-2"), Some("old")),
        ("all", |cache| cache.invalidate_all(), None),
        ("prefix", |cache| cache.invalidate_prefix("key-"), None),
        ("another prefix", |cache| cache.invalidate_prefix("key-2"), Some("old")),
        ("tag", |cache| cache.invalidate_tag("tag of old"), None),
        ("another tag", |cache| cache.invalidate_tag("tag of new"), Some("old")),
        ("insert", |cache| cache.insert("key-1".to_owned(), "new".to_owned()), Some("new")),
    ] {
        let cache: Cache<String, String> =
            Cache::builder().tags(|_, value| vec![format!("tag of {value}")]).build();
        let (answer, loaded) = oneshot::channel();
        let mut first = Box::pin(cache.get_with("key-1", loaded));
        assert!((&mut first).now_or_never().is_none());
        change(&cache);
        let mut later = Box::pin(cache.get_with("key-1", ready(value("fresh"))));
        let mut given = (&mut later).now_or_never().map(Result::unwrap);
        answer.send("old".to_owned()).unwrap();
        assert_eq!(first.await.unwrap(), "old", "{name}: who asked before gets what was loaded");
        if given.is_none() {
            given = Some(later.await.unwrap());
        }
        assert_eq!(given.as_deref(), Some(kept.unwrap_or("fresh")), "{name}");
        assert_eq!(cache.get("key-1"), given, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn expired_entries_are_not_returned_and_leave_by_themselves() {
    let gone = Arc::new(Mutex::new(Vec::new()));
    let listener = gone.clone();
    let cache: Cache<&str, u64> = Cache::builder()
        .time_to_live(10 * SECOND)
        .time_to_idle(4 * SECOND)
        .lifetime(|_, seconds| (*seconds > 0).then(|| Duration::from_secs(*seconds)))
        .on_removal(move |key, _, cause| listener.lock().unwrap().push((key, cause)))
        .build();
    for (key, seconds) in [("unread", 0), ("read", 0), ("short", 2)] {
        cache.insert(key, seconds);
    }
    for second in 1..=12 {
        advance(SECOND).await;
        let expected = (second < 10).then_some(0);
        assert_eq!(cache.get("read"), expected, "second {second}");
        assert_eq!(cache.get("short").is_some(), second < 2, "second {second}");
    }
    sleep(2 * SECOND).await;
    let gone: Vec<_> = gone.lock().unwrap().drain(..).collect();
    assert_eq!(gone, ["short", "unread", "read"].map(|key| (key, RemovalCause::Expired)));
    assert!(cache.is_empty());
}

#[test]
fn expired_entries_leave_without_a_runtime_too() {
    struct Hand(Mutex<u64>);
    impl crate::env::Clock for Hand {
        fn now(&self) -> synod_protocols::Timestamp {
            synod_protocols::Timestamp(*self.0.lock().unwrap())
        }

        fn wall(&self) -> Duration {
            Duration::ZERO
        }
    }
    let clock = Arc::new(Hand(Mutex::new(0)));
    let builder = Cache::builder().capacity(1000).clock(clock.clone());
    let cache: Cache<u32, u32> = builder.time_to_live(SECOND).jitter(0.5).seed(1).build();
    (0..1000).for_each(|key| cache.insert(key, key));
    let left = |nanos| {
        *clock.0.lock().unwrap() = nanos;
        (0..1000).filter(|key| cache.get(key).is_some()).count()
    };
    let counts = [400_000_000, 750_000_000, 1_000_000_000].map(left);
    assert!(counts[0] == 1000 && (400..600).contains(&counts[1]) && counts[2] == 0, "{counts:?}");
    (1000..1020).for_each(|key| cache.insert(key, key));
    assert_eq!(cache.len(), 20, "inserts clear what has expired");
    *clock.0.lock().unwrap() = 9_000_000_000;
    cache.remove_expired();
    assert_eq!((cache.len(), cache.weight()), (0, 0));
}

#[test]
fn listeners_learn_why_and_may_use_the_cache() {
    let told = Arc::new(Mutex::new(Vec::new()));
    let shared: Arc<Mutex<Option<Cache<String, u32>>>> = Arc::default();
    let (listener, inside) = (told.clone(), shared.clone());
    let cache = Cache::builder()
        .capacity(10)
        .eviction(Eviction::Lru)
        .weigher(|_, weight| *weight)
        .tags(|key: &String, _| vec![key[..1].to_owned()])
        .on_removal(move |key, value, cause| {
            let cache = inside.lock().unwrap().clone().unwrap();
            assert_eq!(cache.get("absent"), None);
            listener.lock().unwrap().push((key, value, cause));
        })
        .build();
    *shared.lock().unwrap() = Some(cache.clone());
    let insert = |key: &str, weight| cache.insert(key.to_owned(), weight);
    insert("a1", 4);
    insert("a1", 4);
    insert("a1", 5);
    insert("b1", 5);
    insert("b2", 3);
    insert("heavy", 11);
    cache.invalidate_tag("b");
    insert("c1", 1);
    cache.invalidate_prefix("c");
    insert("d1", 1);
    cache.invalidate_all();
    *shared.lock().unwrap() = None;
    use RemovalCause::{Invalidated, Replaced, Size};
    let expected = [
        ("a1", 4, Replaced),
        ("a1", 4, Replaced),
        ("a1", 5, Size),
        ("heavy", 11, Size),
        ("b2", 3, Invalidated),
        ("b1", 5, Invalidated),
        ("c1", 1, Invalidated),
        ("d1", 1, Invalidated),
    ];
    let told = told.lock().unwrap();
    let told: Vec<_> = told.iter().map(|(key, value, cause)| (key.as_str(), *value, *cause)).collect();
    assert_eq!(told, expected);
    assert_eq!((cache.statistics().evictions, cache.weight()), (2, 0));
}

#[test]
fn a_shadow_tells_what_another_policy_would_have_hit() {
    let replay = |eviction, shadow: Option<Eviction>| {
        let builder = Cache::builder().capacity(500).eviction(eviction).seed(1);
        let cache = match shadow {
            Some(shadow) => builder.shadow(shadow).build(),
            None => builder.build(),
        };
        let mut rng = Prng::new(1);
        for _ in 0..50_000 {
            // A product of two numbers is more often small.
            let key = rng.below(80) * rng.below(80);
            if cache.get(&key).is_none() {
                cache.insert(key, ());
            }
        }
        cache.statistics()
    };
    let (lru, fifo) = (replay(Eviction::Lru, None), replay(Eviction::Fifo, None));
    assert!(lru.hits > fifo.hits && lru.shadow_hits == 0);
    let both = replay(Eviction::Lru, Some(Eviction::Fifo));
    assert_eq!((both.hits, both.shadow_hits), (lru.hits, fifo.hits));
    assert_eq!(both.shadow_hit_ratio(), fifo.hit_ratio());
}

/// Random calls against a map that forgets nothing: a cache with room agrees with it, a full one only lacks entries.
#[test]
#[ignore = "slow"]
fn a_cache_is_a_map_that_may_forget() {
    for (seed, eviction) in (0..60).flat_map(|seed| Eviction::ALL.map(|eviction| (seed, eviction))) {
        let mut rng = Prng::new(seed);
        let has_room = rng.chance(0.5);
        let capacity = if has_room { 1000 } else { rng.between(1, 30) };
        let cache: Cache<String, u64> = Cache::builder()
            .capacity(capacity)
            .eviction(eviction)
            .weigher(|_, value| *value as u32 % 3)
            .tags(|_, value: &u64| vec![(value % 7).to_string()])
            .seed(seed)
            .build();
        let mut model: BTreeMap<String, u64> = BTreeMap::new();
        for step in 0..500 {
            let key = format!("{:02}", rng.below(40));
            match rng.below(20) {
                0 => {
                    cache.invalidate(&key);
                    model.remove(&key);
                }
                1 => {
                    cache.invalidate_prefix(&key[..1]);
                    model.retain(|other, _| other[..1] != key[..1]);
                }
                2 => {
                    let tag = rng.below(7);
                    cache.invalidate_tag(&tag.to_string());
                    model.retain(|_, value| *value % 7 != tag);
                }
                3 if rng.chance(0.1) => {
                    cache.invalidate_all();
                    model.clear();
                }
                4..=10 => {
                    let value = rng.next_u64() >> 32;
                    cache.insert(key.clone(), value);
                    model.insert(key, value);
                }
                _ => {
                    let (found, expected) = (cache.get(&key), model.get(&key).copied());
                    let is_right = found == expected || (!has_room && found.is_none());
                    assert!(is_right, "{eviction}, seed {seed}, step {step}: {found:?}, not {expected:?}");
                }
            }
            assert!(cache.weight() <= capacity && cache.len() <= model.len());
            assert!(!has_room || cache.len() == model.len(), "{eviction}, seed {seed}, step {step}");
        }
    }
}

#[test]
fn threads_load_each_key_once() {
    const KEYS: usize = 2000;
    let cache: Cache<usize, usize> = Cache::builder().capacity(100_000).build();
    let loads: Vec<AtomicUsize> = (0..KEYS).map(|_| AtomicUsize::new(0)).collect();
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
                runtime.block_on(async {
                    for (key, count) in loads.iter().enumerate() {
                        let load = async {
                            count.fetch_add(1, Ordering::Relaxed);
                            tokio::task::yield_now().await;
                            Ok::<_, Infallible>(key * 2)
                        };
                        assert_eq!(cache.get_with(&key, load).await.unwrap(), key * 2);
                    }
                });
            });
        }
    });
    assert!(loads.iter().all(|count| count.load(Ordering::Relaxed) == 1));
}

/// Threads that insert, read and invalidate at once leave the books of every part in order.
#[test]
fn threads_that_change_everything_leave_order() {
    let cache: Cache<u64, u64> = Cache::builder().capacity(8192).time_to_live(SECOND).build();
    thread::scope(|scope| {
        for seed in 0..4 {
            let cache = &cache;
            scope.spawn(move || {
                let mut rng = Prng::new(seed);
                for _ in 0..50_000 {
                    let key = rng.below(20_000);
                    match rng.below(10) {
                        0 => cache.invalidate(&key),
                        1..5 => cache.insert(key, key + 1),
                        _ => assert!(cache.get(&key).is_none_or(|value| value == key + 1)),
                    }
                }
                cache.invalidate_all();
            });
        }
    });
    cache.invalidate_all();
    assert_eq!((cache.len(), cache.weight()), (0, 0));
}
