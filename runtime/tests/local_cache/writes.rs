//! Write-through, write-around and write-behind.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use synod::cache::{Cache, CacheWriteError, WriteBehind, WriteMode};
use synod::protocols::prng::Prng;
use tokio::time::{sleep, timeout};

use crate::local_cache::database::{Backed, Database, Fault, SECOND, backed, pass};

const BEHIND: WriteBehind = WriteBehind {
    delay: Duration::from_secs(10),
    keys_max: 3,
    concurrency: 2,
    retry_min: SECOND,
    retry_max: Duration::from_secs(8),
};
const MODES: [WriteMode; 3] = [WriteMode::Through, WriteMode::Around, WriteMode::Behind(BEHIND)];

fn behind() -> (Backed, Database) {
    backed(Cache::builder(), WriteMode::Behind(BEHIND))
}

#[tokio::test(start_paused = true)]
async fn each_mode_leaves_the_value_where_it_says_and_discards_an_older_load() {
    for (mode, expected) in MODES.into_iter().zip([(Some(1), 1), (None, 1), (Some(1), 0)]) {
        let (cache, database) = backed(Cache::builder(), mode);
        database.state().delay = 5 * SECOND;
        let (old, ()) = tokio::join!(biased; cache.get(&"a"), async {
            database.state().delay = SECOND;
            cache.put("a", 1).await.unwrap();
        });
        assert_eq!((cache.cache().get("a"), database.row("a")), expected, "{mode:?}");
        assert_eq!((old.unwrap(), cache.get(&"a").await.unwrap()), (0, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_failed_write_the_store_decides() {
    for (fault, stored) in [(Fault::Down, 1), (Fault::Panic, 1), (Fault::LostReply, 2)] {
        let (cache, database) = backed(Cache::builder(), WriteMode::Through);
        cache.put("a", 1).await.unwrap();
        database.state().fault = Some(fault);
        assert!(matches!(cache.put("a", 2).await, Err(CacheWriteError::Store(_))));
        database.state().fault = None;
        assert_eq!(cache.get(&"a").await.unwrap(), stored, "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_whose_caller_is_gone_finishes_before_the_next_one() {
    let (cache, database) = backed(Cache::builder(), WriteMode::Through);
    database.state().delay = 5 * SECOND;
    assert!(cache.put("a", 1).now_or_never().is_none() && cache.put("b", 1).now_or_never().is_none());
    pass(1).await;
    database.state().delay = SECOND;
    cache.put("a", 2).await.unwrap();
    pass(10).await;
    assert_eq!(
        ["a", "b"].map(|key| (cache.cache().get(key), database.row(key))),
        [(Some(2), 2), (Some(1), 1)]
    );
}

#[tokio::test(start_paused = true)]
async fn queued_writes_merge_and_outlive_the_handle() {
    let (cache, database) = behind();
    for value in 1..=9 {
        cache.put("a", value).await.unwrap();
        pass(1).await;
    }
    assert_eq!((cache.queued(), database.row("a")), (1, 0));
    drop(cache);
    pass(2).await;
    assert_eq!(database.state().writes, [("a", 9)]);
}

#[tokio::test(start_paused = true)]
async fn a_queued_value_is_read_after_its_entry_is_gone() {
    let (cache, database) = behind();
    cache.put("a", 1).await.unwrap();
    cache.cache().invalidate_all();
    assert_eq!((cache.get(&"a").await.unwrap(), database.state().loads), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_value_that_comes_during_a_write_is_written_next_and_delays_no_earlier_flush() {
    let (cache, database) = behind();
    database.state().delay = 3 * SECOND;
    cache.put("a", 1).await.unwrap();
    let (flushed, ()) = tokio::join!(timeout(4 * SECOND, cache.flush()), async {
        pass(1).await;
        cache.put("a", 2).await.unwrap();
    });
    flushed.unwrap().unwrap();
    assert_eq!((database.row("a"), cache.queued()), (1, 1));
    cache.flush().await.unwrap();
    assert_eq!((database.row("a"), cache.queued()), (2, 0));
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_writes_at_once_and_makes_new_keys_wait() {
    let (cache, database) = behind();
    database.state().delay = 3 * SECOND;
    for key in ["a", "b", "c", "a"] {
        cache.put(key, 1).now_or_never().unwrap().unwrap();
    }
    assert!(timeout(SECOND, cache.put("d", 1)).await.is_err());
    assert_eq!((cache.queued(), cache.cache().get("d"), database.state().writes.len()), (3, None, 2));
    timeout(3 * SECOND, cache.put("e", 1)).await.unwrap().unwrap();
    cache.flush().await.unwrap();
    assert_eq!(["a", "b", "c", "d", "e"].map(|key| database.row(key)), [1, 1, 1, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_is_retried_with_backoff_and_the_latest_value() {
    for fault in [Fault::Down, Fault::Panic] {
        let (cache, database) = behind();
        database.state().fault = Some(fault);
        cache.put("a", 1).await.unwrap();
        assert!(timeout(24 * SECOND, cache.flush()).await.is_err());
        assert_eq!(database.state().writes.len(), 6, "at 0, 1, 3, 7, 15 and 23 s");
        cache.put("a", 2).await.unwrap();
        database.state().fault = None;
        assert_eq!(cache.shutdown(SECOND).await, Ok(()), "a shutdown ends the pause");
        assert_eq!(database.state().writes[6..], [("a", 2)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_flushes_and_rejects_further_writes() {
    for mode in MODES {
        let (cache, database) = backed(Cache::builder(), mode);
        cache.put("a", 1).await.unwrap();
        assert_eq!(cache.shutdown(SECOND).await, Ok(()));
        assert!(matches!(cache.put("a", 2).await, Err(CacheWriteError::Closed)));
        assert_eq!((database.row("a"), cache.get(&"a").await.unwrap()), (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_returns_what_it_could_not_write() {
    let (cache, database) =
        backed(Cache::builder(), WriteMode::Behind(WriteBehind { concurrency: 1, ..BEHIND }));
    database.state().fault = Some(Fault::Rejects("a"));
    for key in ["a", "b", "c"] {
        cache.put(key, 1).await.unwrap();
    }
    let (waiting, flushed, left) =
        tokio::join!(biased; cache.put("d", 1), cache.flush(), cache.shutdown(5 * SECOND));
    assert!(matches!((waiting, flushed), (Err(CacheWriteError::Closed), Err(CacheWriteError::Closed))));
    assert_eq!(left, Err(vec![("a", 1)]));
    database.state().fault = None;
    pass(60).await;
    assert_eq!(["a", "b", "c", "d"].map(|key| database.row(key)), [0, 1, 1, 0]);
    assert_eq!(cache.get(&"a").await.unwrap(), 0);
}

/// Clients write growing values through a tiny cache with every option, while the store's delays and failures change.
#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn no_read_and_no_flush_misses_an_acknowledged_write() {
    const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
    for (seed, mode) in (0..40).flat_map(|seed| MODES.map(|mode| (seed, mode))) {
        let builder = Cache::builder().capacity(3).refresh_after(SECOND).time_to_live(3 * SECOND);
        let (cache, database) =
            backed(builder.stale_while_revalidate(SECOND).stale_if_error(9 * SECOND), mode);
        let (acknowledged, values) =
            (RefCell::new(BTreeMap::from(KEYS.map(|key| (key, 0)))), RefCell::new(1..));
        let client = async |number| {
            let mut chance = Prng::fork(seed, number);
            for _ in 0..60 {
                sleep(Duration::from_millis(1 + chance.below(900))).await;
                database.state().delay = Duration::from_millis(chance.below(3000));
                database.state().fault =
                    [Fault::Down, Fault::LostReply].get(chance.below(10) as usize).copied();
                let key = KEYS[chance.below(5) as usize];
                let (least, value) = (acknowledged.borrow()[key], values.borrow_mut().next().unwrap());
                let seen = match chance.below(10) {
                    0 => timeout(20 * SECOND, cache.flush()).await.ok().map(|_| database.row(key)),
                    1..4 => {
                        if let Ok(Ok(())) = timeout(2 * SECOND, cache.put(key, value)).await {
                            acknowledged.borrow_mut().insert(key, value);
                        }
                        continue;
                    }
                    _ => cache.get(&key).await.ok(),
                };
                assert!(seen.is_none_or(|seen| seen >= least), "seed {seed}, {mode:?}: {seen:?} < {least}");
                assert!(cache.queued() <= 3);
            }
        };
        join_all((0..4).map(|number| client(number).boxed_local())).await;
        database.state().fault = None;
        assert_eq!(cache.shutdown(60 * SECOND).await, Ok(()));
        for (key, least) in acknowledged.take() {
            assert!(database.row(key) >= least, "seed {seed}, {mode:?}: a write of {key} is lost");
        }
    }
}
