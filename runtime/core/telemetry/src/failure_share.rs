//! Decides whether a large share of some work keeps failing.
//!
//! A success takes no lock, and is counted only while there are recent failures.

use std::fmt::Display;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use synod_wire::error::Cause;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(30);
const BUCKET: Duration = Duration::from_secs(1);
/// A share above this is large.
const PERCENT_MAX: u64 = 5;
/// Minimum number of failures, of buckets with some, and time between the first and last bucket. A failover stays below that.
const LASTING: (u64, usize, Duration) = (5, 3, Duration::from_secs(5));
/// After so many successes, one of them checks whether the failures have expired.
const EXPIRY_INTERVAL: u64 = 1_024;
const CAUSE_CHARS_MAX: usize = 200;

/// The recent outcomes of one kind of work.
#[derive(Default)]
pub struct FailureShare {
    has_failures: AtomicBool,
    /// The successes since the last failure.
    streak: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    buckets: Vec<FailureBucket>,
    cause: String,
}

/// The failures of one second, and the successes before each.
struct FailureBucket {
    start: Instant,
    failures: u64,
    successes: u64,
    longest_streak: u64,
}

impl FailureShare {
    /// Ignores messages that are refused for their content, which any client of a gateway can send.
    pub fn count_call(&self, failure: Option<Cause>) {
        match failure {
            None => self.succeeded(),
            Some(cause) if cause.is_passing() || cause == Cause::Panicked => self.failed(&cause),
            Some(_) => {}
        }
    }

    /// Counts a success.
    pub fn succeeded(&self) {
        if self.has_failures.load(Relaxed)
            && self.streak.fetch_add(1, Relaxed).is_multiple_of(EXPIRY_INTERVAL)
        {
            drop(self.recent());
        }
    }

    /// Counts a failure. It keeps one cause a second.
    pub fn failed(&self, cause: &dyn Display) {
        let (mut state, start) = (self.recent(), Instant::now());
        let streak = self.streak.swap(0, Relaxed);
        if state.buckets.last().is_none_or(|last| start >= last.start + BUCKET) {
            state.buckets.push(FailureBucket { start, failures: 0, successes: 0, longest_streak: 0 });
            let printable = |it: char| if it.is_control() { ' ' } else { it };
            state.cause = cause.to_string().chars().take(CAUSE_CHARS_MAX).map(printable).collect();
        }
        let bucket = state.buckets.last_mut().expect("this second has a bucket");
        bucket.failures += 1;
        bucket.successes += streak;
        bucket.longest_streak = bucket.longest_streak.max(streak);
        self.has_failures.store(true, Relaxed);
    }

    /// Whether some of the last 30 seconds had a failure.
    #[must_use]
    pub fn has_failures(&self) -> bool {
        !self.recent().buckets.is_empty()
    }

    /// Whether over half of the work keeps failing.
    #[must_use]
    pub fn fails_mostly(&self) -> bool {
        self.exceeds(50)
    }

    /// A sentence on `work`, such as `calls to entities`, while a large share of it keeps failing.
    #[must_use]
    pub fn complaint(&self, work: &dyn Display) -> Option<String> {
        self.exceeds(PERCENT_MAX).then(|| {
            let share = if self.fails_mostly() { "most" } else { &format!("over {PERCENT_MAX} % of the") };
            format!("{share} {work} fail: the last had {}", self.state.lock().cause)
        })
    }

    fn exceeds(&self, percent: u64) -> bool {
        let (state, streak) = (self.recent(), self.streak.load(Relaxed));
        let Some(first) = state.buckets.first().map(|it| it.start) else { return false };
        let (mut failures, mut successes, mut last) = (0, streak, first);
        let (mut longest_streak, mut longest_pause) = (0, Duration::ZERO);
        for bucket in &state.buckets {
            failures += bucket.failures;
            successes += bucket.successes;
            longest_streak = longest_streak.max(bucket.longest_streak);
            (longest_pause, last) = (longest_pause.max(bucket.start - last), bucket.start);
        }
        let lasts = failures >= LASTING.0 && state.buckets.len() >= LASTING.1 && last - first >= LASTING.2;
        // Successes come in batches, so only far more of them than before show that the fault is over.
        let is_over =
            streak > 2 * longest_streak || streak > 0 && last.elapsed() > 2 * (longest_pause + BUCKET);
        lasts && !is_over && 100 * failures > percent * (failures + successes)
    }

    fn recent(&self) -> MutexGuard<'_, State> {
        let (mut state, now) = (self.state.lock(), Instant::now());
        state.buckets.retain(|it| now < it.start + WINDOW);
        if state.buckets.is_empty() {
            self.has_failures.store(false, Relaxed);
            self.streak.store(0, Relaxed);
        }
        state
    }
}
