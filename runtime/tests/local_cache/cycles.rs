//! A loader that waits for its own result gets an error.

use std::time::Duration;

use futures_util::future::{BoxFuture, join};
use synod::cache::{Cache, LoadError};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Reads the first key, whose loader reads the next one.
fn read(cache: &Cache<u8, u32>, keys: &'static [u8]) -> BoxFuture<'static, Result<u32, LoadError>> {
    let cache = cache.clone();
    Box::pin(async move {
        let Some((key, rest)) = keys.split_first() else { return Ok(7) };
        let loader = async {
            sleep(SECOND).await;
            read(&cache, rest).await
        };
        timeout(60 * SECOND, cache.get_with(key, loader)).await.expect("the read ends")
    })
}

#[tokio::test(start_paused = true)]
async fn a_loader_that_reads_its_own_key_fails_and_the_next_one_loads() {
    let cache = Cache::builder().capacity(10).build();
    for (keys, loads) in [(&[1, 1][..], 2), (&[1, 2, 3, 1], 4)] {
        let error = read(&cache, keys).await.unwrap_err().to_string();
        assert!(
            error.contains("reads its own key") && error.matches("load of u32").count() == loads,
            "{error}"
        );
    }
    assert_eq!(read(&cache, &[1, 2, 3]).await.unwrap(), 7);
}

#[tokio::test(start_paused = true)]
async fn loaders_of_two_tasks_fail_only_if_they_read_each_others_key() {
    let cache = Cache::builder().capacity(10).build();
    let both = async |one, other| {
        let (one, other) = join(tokio::spawn(read(&cache, one)), tokio::spawn(read(&cache, other))).await;
        [one.unwrap().is_ok(), other.unwrap().is_ok()]
    };
    assert_eq!(both(&[1, 2], &[2, 1]).await, [false; 2]);
    assert_eq!(both(&[1, 2, 3], &[2, 3]).await, [true; 2]);
}
