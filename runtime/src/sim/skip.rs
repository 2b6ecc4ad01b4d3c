//! Skips idle time, from one timer that the nodes announce to the next.

use std::time::Duration;

use synod_actors::idle_time::TimeSkips;
use tokio::time::{Instant, sleep};

/// Shards and schedules have owners again this long after a start or a crash. Only owners announce timers.
const SETTLE_TIME: Duration = Duration::from_secs(15);
/// All owners have polled within this time.
const POLL_TIME: Duration = Duration::from_millis(1_100);
/// A skip ends this long before a timer, so that its owner has followed the skip by then.
const LEAD_TIME: Duration = Duration::from_secs(3);

/// Completes when the wall clocks have advanced by `time`.
pub(super) async fn skip_idle_time(skips: &TimeSkips, time: Duration) {
    let start = Instant::now();
    let skipped_before = skips.skipped();
    let left = || time.saturating_sub(start.elapsed() + (skips.skipped() - skipped_before));
    sleep(SETTLE_TIME.min(left())).await;
    while !left().is_zero() {
        let _outdated = skips.take_idle_time();
        // Two polls, because work may pass from a shard that polls late to one that has polled early.
        sleep((2 * POLL_TIME).min(left())).await;
        let seconds = skips.take_idle_time().min(left()).saturating_sub(LEAD_TIME).as_secs();
        if seconds > 0 {
            skips.add(Duration::from_secs(seconds));
            sleep(POLL_TIME).await;
        }
    }
}
