//! Limits the loaders of one cache that run at a time for the first calls of HTTP requests.
//!
//! Calls that wait inside a database cannot be refused, so the limit makes them wait here. As in TCP Vegas, it follows the latency,
//! compared with that of a loader that runs alone. It has no effect until several loaders in a row are late,
//! and it ends when they take as long with twice or half as many beside them.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_macros::boxed;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::overload::call_load::CallLoad;
use crate::overload::detector::OverloadDetector;
use crate::overload::request_mark::FirstCall;

const LIMIT_MAX: usize = 65_536;
/// A loader is late if it takes more than twice the unloaded time and this.
const LATENCY_ALLOWANCE: Duration = Duration::from_millis(100);
/// After so many late loaders in a row, no more may run than do now.
const LATE_IN_A_ROW: u32 = 5;

/// The loaders of one cache on one node.
pub struct LoaderLimit {
    load: Arc<CallLoad>,
    /// Held by the first call that waits.
    turn: tokio::sync::Mutex<()>,
    has_room: Notify,
    sizing: Mutex<LimitSizing>,
}

/// Keep it while the loader runs.
pub struct LoaderSlot<'a> {
    limit: &'a LoaderLimit,
    /// `None` for a loader that is not limited.
    call: Option<FirstCall>,
    /// When the loader began, and how many ran then, with itself.
    began: Option<(Instant, usize)>,
}

struct LimitSizing {
    limit: usize,
    running: usize,
    /// A moving average over the loaders that began alone.
    unloaded_latency: Option<Duration>,
    /// The time of loaders that are slow whatever their number. It replaces the unloaded latency until a loader is quick again.
    slow_latency: Option<Duration>,
    late_in_a_row: u32,
    /// The first of the late loaders in a row.
    first_late: Option<LoaderRun>,
}

#[derive(Clone, Copy)]
struct LoaderRun {
    latency: Duration,
    running_at_start: usize,
}

impl Default for LoaderLimit {
    fn default() -> Self {
        Self {
            load: CallLoad::new("the loaders of a cache"),
            turn: tokio::sync::Mutex::default(),
            has_room: Notify::new(),
            sizing: Mutex::new(LimitSizing::NEW),
        }
    }
}

impl LoaderLimit {
    /// Waits until a loader may run. `None` if it is refused.
    pub async fn enter(&self) -> Option<LoaderSlot<'_>> {
        // A loader that calls another one must not wait for its own slot.
        let call = FirstCall::before_effect().filter(FirstCall::begin_loading);
        let mut slot = LoaderSlot { limit: self, call: call.clone(), began: None };
        if let Some(call) = call {
            slot.began = self.wait(call).await?.map(|running| (Instant::now(), running));
        }
        Some(slot)
    }

    /// Gives how many loaders run. A call that can no longer be refused goes on uncounted, because running loaders may wait for its key.
    #[boxed]
    async fn wait(&self, call: FirstCall) -> Option<Option<usize>> {
        let room = async {
            let _turn = self.turn.lock().await;
            loop {
                let begun = self.sizing.lock().begin();
                match begun {
                    Some(running) => return running,
                    None => self.has_room.notified().await,
                }
            }
        };
        let further_call = async {
            while call.is_refusable() {
                sleep(OverloadDetector::WAIT_OVERLOADED).await;
            }
        };
        tokio::select! {
            biased;
            running = self.load.wait(Some(call.clone()), room) => running.map(Some),
            () = further_call => Some(None),
        }
    }
}

impl Drop for LoaderSlot<'_> {
    fn drop(&mut self) {
        if let Some(call) = &self.call {
            call.end_loading();
        }
        if let Some((began, running)) = self.began {
            self.limit.sizing.lock().finish(began.elapsed(), running);
            self.limit.has_room.notify_one();
        }
    }
}

impl LimitSizing {
    const NEW: Self = Self {
        limit: LIMIT_MAX,
        running: 0,
        unloaded_latency: None,
        slow_latency: None,
        late_in_a_row: 0,
        first_late: None,
    };

    /// Counts a loader if there is room, and returns how many run.
    fn begin(&mut self) -> Option<usize> {
        if self.running >= self.limit {
            return None;
        }
        self.running += 1;
        Some(self.running)
    }

    /// The limit grows or shrinks by one, so it can double in the time of one loader.
    fn finish(&mut self, latency: Duration, running_at_start: usize) {
        self.running -= 1;
        if running_at_start == 1 {
            self.unloaded_latency = Some(self.unloaded_latency.map_or(latency, |it| (it * 3 + latency) / 4));
        }
        let is_within = |usual: Duration| latency <= usual * 2 + LATENCY_ALLOWANCE;
        let is_quick = self.unloaded_latency.is_none_or(is_within);
        if is_quick {
            self.slow_latency = None;
        }
        if is_quick || self.slow_latency.is_some_and(is_within) {
            return self.raise_to(self.limit + 1);
        }
        let run = LoaderRun { latency, running_at_start };
        let first = *self.first_late.get_or_insert(run);
        self.late_in_a_row = self.late_in_a_row.saturating_add(1);
        if self.late_in_a_row >= LATE_IN_A_ROW {
            if run.keeps_pace_with(first) || first.keeps_pace_with(run) {
                self.slow_latency = Some(latency);
                return self.raise_to(LIMIT_MAX);
            }
            self.limit = self.limit.min(self.running + 1);
        }
        self.limit = (self.limit - 1).max(1);
    }

    /// Also ends the row of late loaders.
    fn raise_to(&mut self, limit: usize) {
        self.limit = limit.min(LIMIT_MAX);
        self.late_in_a_row = 0;
        self.first_late = None;
    }
}

impl LoaderRun {
    /// Whether it began among at least twice as many loaders as `other`, and took at most a quarter longer.
    fn keeps_pace_with(self, other: Self) -> bool {
        self.running_at_start >= 2 * other.running_at_start && self.latency <= other.latency * 5 / 4
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;
    use crate::overload::request_mark::RequestMark;

    /// Sends 100 requests a second for 20 seconds. Returns the times of the served ones among the last 500.
    async fn offer(loader: impl AsyncFn(&LoaderLimit, u32)) -> Vec<Duration> {
        let limit = LoaderLimit::default();
        let request = async |number: u32| {
            sleep(Duration::from_millis(10) * number).await;
            let start = Instant::now();
            let handler = Box::pin(async {
                RequestMark::current()?.allow_refusal();
                let _slot = limit.enter().await?;
                loader(&limit, number).await;
                Some(start.elapsed())
            });
            RequestMark::around(handler).await.0
        };
        join_all((0..2_000).map(request)).await.into_iter().skip(1_500).flatten().collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_database_with_one_connection_is_kept_busy_and_answers_in_time() {
        let connection = tokio::sync::Mutex::new(());
        let query = async |limit: &LoaderLimit, _| {
            let _inner = limit.enter().await.expect("an inner loader does not wait");
            let _connection = connection.lock().await;
            sleep(Duration::from_millis(50)).await;
        };
        let times = offer(query).await;
        assert!(times.len() >= 90 && times.iter().all(|time| time.as_millis() < 800), "{times:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn slow_or_uneven_loaders_are_served_while_their_number_does_not_delay_them() {
        let cases: [fn(u32) -> u64; 5] = [
            |_| 2_000,
            |number| if number % 3 == 1 { 800 } else { 5 },
            |number| if number < 200 { 5 } else { 300 },
            |number| if number < 1_200 { 5 } else { 2_000 },
            |number| if number < 1_200 { 200 } else { 3_000 },
        ];
        for (case, millis) in cases.into_iter().enumerate() {
            let times =
                offer(async |_: &LoaderLimit, number| sleep(Duration::from_millis(millis(number))).await)
                    .await;
            assert_eq!(times.len(), 500, "case {case}");
        }
    }

    #[test]
    fn the_limit_ends_when_a_single_loader_is_as_slow_as_many() {
        let mut sizing = LimitSizing::NEW;
        let mut run_together = |count: usize, millis: u64| {
            for _ in 0..count {
                sizing.begin().expect("there is room");
            }
            for _ in 0..count {
                sizing.finish(Duration::from_millis(millis), count);
            }
            (sizing.limit, sizing.slow_latency.is_some())
        };
        assert_eq!(run_together(1, 5), (LIMIT_MAX, false));
        assert_eq!(run_together(20, 2_000), (1, false));
        assert_eq!(run_together(1, 2_000), (LIMIT_MAX, true));
        assert_eq!(run_together(20, 5), (LIMIT_MAX, false));
    }
}
