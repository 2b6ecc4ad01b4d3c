//! Waits for a condition that no event announces.

use std::time::{Duration, Instant};

/// Maximum time of a wait. It only ends a test that has failed, so it is long enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(300);

/// Repeats `attempt` until it returns a value. The pauses grow, because an attempt may cost a process.
#[track_caller]
pub fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = attempt() {
            return found;
        }
        std::thread::sleep(next_pause(start.elapsed(), what));
    }
}

/// Waits until `holds` returns true, on Tokio's clock.
pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let start = tokio::time::Instant::now();
    while !holds().await {
        tokio::time::sleep(next_pause(start.elapsed(), what)).await;
    }
}

/// Waits until `holds` returns true, and returns how long that took.
///
/// Only for virtual time, where `limit` is part of what the test checks.
pub async fn poll_every(
    interval: Duration,
    limit: Duration,
    what: &str,
    mut holds: impl AsyncFnMut() -> bool,
) -> Duration {
    let start = tokio::time::Instant::now();
    while !holds().await {
        assert!(start.elapsed() < limit, "not within {limit:?}: {what}");
        tokio::time::sleep(interval).await;
    }
    start.elapsed()
}

/// Awaits a future that has to end.
pub async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("the future has to end")
}

#[track_caller]
fn next_pause(waited: Duration, what: &str) -> Duration {
    assert!(waited < TIMEOUT, "not within {TIMEOUT:?}: {what}");
    (waited / 2).clamp(Duration::from_millis(5), Duration::from_millis(250))
}
