//! Refresh before expiry, stale while revalidating, and stale on error.

use std::future::ready;
use std::time::Duration;

use futures_util::FutureExt;
use synod::cache::{Cache, CacheBuilder, WriteMode};

use crate::local_cache::database::{Backed, Database, Fault, Key, SECOND, backed, pass};

/// The cache has 1 for the key "a". The database has 2, and takes 3 s for a load.
fn outdated(builder: CacheBuilder<Key, u64>) -> (Backed, Database) {
    let (cache, database) = backed(builder, WriteMode::Through);
    cache.cache().insert("a", 1);
    database.state().rows.insert("a", 2);
    database.state().delay = 3 * SECOND;
    (cache, database)
}

/// What a read returns without waiting.
fn at_once(cache: &Backed) -> Option<u64> {
    cache.get(&"a").now_or_never().map(Result::unwrap)
}

#[tokio::test(start_paused = true)]
async fn one_refresh_runs_while_readers_get_the_old_value() {
    let (cache, database) = outdated(Cache::builder().refresh_after(10 * SECOND).time_to_live(15 * SECOND));
    pass(9).await;
    assert_eq!((at_once(&cache), cache.cache().statistics().refreshes), (Some(1), 0));
    for _ in 0..3 {
        pass(1).await;
        assert_eq!([at_once(&cache), at_once(&cache)], [Some(1); 2]);
    }
    pass(8).await;
    assert_eq!(at_once(&cache), Some(2), "the new value has a time to live of its own");
    let statistics = cache.cache().statistics();
    assert_eq!((database.state().loads, statistics.refreshes, statistics.stale_reads), (1, 1, 0));
}

/// A known failure of other caches: a refresh writes an old value back, or survives an invalidation.
#[tokio::test(start_paused = true)]
async fn a_refresh_replaces_only_the_version_it_began_from() {
    type Change = fn(&Cache<Key, u64>);
    for (name, change, kept) in [
        ("nothing", (|_| {}) as Change, Some(2)),
        ("another key", |cache| cache.invalidate("b"), Some(2)),
        ("insert", |cache| cache.insert("a", 7), Some(7)),
        ("insert of an equal value", |cache| cache.insert("a", 1), Some(1)),
        ("invalidate", |cache| cache.invalidate("a"), None),
        ("prefix", |cache| cache.invalidate_prefix("a"), None),
        ("tag of the old value", |cache| cache.invalidate_tag("1"), None),
        ("tag of the new value", |cache| cache.invalidate_tag("2"), Some(1)),
        ("all", |cache| cache.invalidate_all(), None),
    ] {
        for has_begun in [false, true] {
            let builder =
                Cache::builder().refresh_after(SECOND).tags(|_, value: &u64| vec![value.to_string()]);
            let (cache, _) = outdated(builder);
            pass(1).await;
            assert_eq!(at_once(&cache), Some(1));
            if has_begun {
                pass(1).await;
            }
            change(cache.cache());
            pass(4).await;
            assert_eq!(cache.cache().get("a"), kept, "{name}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_discarded_refresh_does_not_pass_for_the_next_one() {
    let (cache, database) = outdated(Cache::builder().refresh_after(SECOND));
    pass(1).await;
    assert_eq!(at_once(&cache), Some(1));
    pass(1).await;
    cache.cache().insert("a", 3);
    database.state().rows.insert("a", 4);
    pass(1).await;
    assert_eq!(at_once(&cache), Some(3));
    for expected in [3, 4] {
        pass(2).await;
        assert_eq!(cache.cache().get("a"), Some(expected));
    }
}

/// A known failure of other caches: the value stays stale for ever.
#[tokio::test(start_paused = true)]
async fn refreshes_that_are_slower_than_their_period_take_effect() {
    let (cache, database) = outdated(Cache::builder().refresh_after(SECOND));
    for second in 2..60 {
        database.state().rows.insert("a", second);
        assert!(at_once(&cache).unwrap() + 8 >= second, "second {second}");
        pass(1).await;
    }
    assert!(database.state().loads <= 15);
}

/// A known failure of other caches: the refresh is lost.
#[tokio::test(start_paused = true)]
async fn a_refresh_that_outlasts_its_entry_serves_the_readers_that_wait() {
    let (cache, database) = outdated(Cache::builder().refresh_after(SECOND).time_to_live(2 * SECOND));
    pass(1).await;
    assert_eq!(at_once(&cache), Some(1));
    pass(2).await;
    assert!(cache.cache().is_empty());
    assert_eq!(cache.get(&"a").await.unwrap(), 2);
    assert_eq!((cache.cache().get("a"), database.state().loads), (Some(2), 1));
}

#[tokio::test(start_paused = true)]
async fn a_refresh_that_fails_panics_or_hangs_keeps_the_value_and_is_repeated() {
    for (fault, delay) in [(Some(Fault::Down), 1), (Some(Fault::Panic), 1), (None, 1000)] {
        let (cache, database) = outdated(Cache::builder().refresh_after(SECOND).refresh_timeout(5 * SECOND));
        for (fault, delay) in [(fault, delay), (None, 1)] {
            database.state().fault = fault;
            database.state().delay = delay * SECOND;
            pass(1).await;
            assert_eq!(at_once(&cache), Some(1));
            pass(6).await;
        }
        assert_eq!(at_once(&cache), Some(2), "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_remembered_error_pauses_refreshes() {
    let (cache, database) = outdated(Cache::builder().refresh_after(SECOND).remember_errors(10 * SECOND));
    database.state().fault = Some(Fault::Down);
    for _ in 0..20 {
        pass(1).await;
        assert_eq!(at_once(&cache), Some(1));
    }
    assert_eq!(database.state().loads, 2);
}

#[tokio::test(start_paused = true)]
async fn a_stale_value_is_served_during_its_window_only() {
    for (age, served) in [(10, Some(1)), (14, Some(1)), (15, None)] {
        let builder = Cache::builder().time_to_live(10 * SECOND).stale_if_error(60 * SECOND);
        let (cache, _) = outdated(builder.stale_while_revalidate(5 * SECOND));
        pass(age).await;
        assert_eq!((cache.cache().get("a"), at_once(&cache)), (None, served), "age {age}");
        assert_eq!(cache.cache().statistics().stale_reads, u64::from(served.is_some()));
        pass(4).await;
        assert_eq!(cache.cache().get("a"), served.map(|_| 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_stale_value_replaces_an_error_during_its_window_only() {
    for (age, served) in [(10, Some(1)), (14, Some(1)), (15, None)] {
        let builder = Cache::builder().time_to_live(10 * SECOND).stale_while_revalidate(60 * SECOND);
        let (cache, _) = outdated(builder.stale_if_error(5 * SECOND));
        pass(age).await;
        assert_eq!(cache.cache().get_with(&"a", ready(Err("down"))).await.ok(), served, "age {age}");
        pass(62).await;
        assert!(cache.cache().is_empty(), "it leaves memory without a further call");
    }
}

#[tokio::test(start_paused = true)]
async fn a_value_that_is_invalidated_or_idle_is_never_served_stale() {
    for (age, invalidated, served) in [(2, "b", Some(1)), (2, "a", None), (7, "b", None)] {
        let builder = Cache::builder().time_to_live(SECOND).time_to_idle(10 * SECOND);
        let (cache, database) = outdated(builder.stale_if_error(60 * SECOND));
        database.state().fault = Some(Fault::Down);
        pass(age).await;
        let (read, ()) =
            tokio::join!(biased; cache.get(&"a"), async { cache.cache().invalidate(invalidated) });
        assert_eq!(read.ok(), served, "age {age}, {invalidated} invalidated");
    }
}

#[tokio::test(start_paused = true)]
async fn the_longest_times_mean_never() {
    let builder = Cache::builder().time_to_live(Duration::MAX).time_to_idle(Duration::MAX);
    let (cache, _) = outdated(builder.refresh_after(Duration::MAX).stale_if_error(Duration::MAX));
    pass(1000).await;
    assert_eq!((at_once(&cache), cache.cache().statistics().refreshes), (Some(1), 0));
}
