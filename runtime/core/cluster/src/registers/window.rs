//! Limits the requests that one node proposes at a time. The others wait in their order of arrival.
//!
//! A proposer repeats each unanswered message. Without a limit, late answers cause repetitions that make the answers later still.
//! As in TCP Vegas, the window follows the latency, compared with that of a small window. So distant members and slow disks get a large one.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::overload::{CallLoad, FirstCall};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

const SIZE_MIN: usize = 32;
const SIZE_MAX: usize = 16_384;
/// Maximum time for which a request waits for room.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The window grows while a request takes at most twice its unloaded time and this.
const LATENCY_ALLOWANCE: Duration = Duration::from_millis(100);
/// Beyond this latency, the window always shrinks.
const LATENCY_MAX: Duration = Duration::from_secs(1);

/// The requests of one node to one store.
pub(super) struct RequestWindow {
    room: Semaphore,
    load: Arc<CallLoad>,
    sizing: Mutex<WindowSizing>,
}

/// A request's place in the window. Dropping it leaves the size as it is.
pub(super) struct ProposalSlot {
    window: Arc<RequestWindow>,
    /// The permits that its end adds to the window.
    permits: usize,
    began: Instant,
    /// The requests that were under way when it began, with itself.
    concurrent: usize,
}

struct WindowSizing {
    size: usize,
    /// A moving average over the requests that began beside few others.
    unloaded_latency: Duration,
}

impl RequestWindow {
    pub(super) fn new() -> Self {
        let sizing = WindowSizing { size: SIZE_MIN, unloaded_latency: Duration::ZERO };
        Self { room: Semaphore::new(SIZE_MIN), load: CallLoad::new("registers"), sizing: Mutex::new(sizing) }
    }

    /// Waits for room. `None` if there was none in time, or if the first call of an HTTP request is refused.
    pub(super) async fn enter(self: &Arc<Self>, first_call: Option<FirstCall>) -> Option<ProposalSlot> {
        let permit = match self.room.try_acquire() {
            Ok(permit) => permit,
            Err(_) => timeout(WAIT_MAX, self.load.wait(first_call, self.room.acquire())).await.ok()??.ok()?,
        };
        permit.forget();
        let size = self.sizing.lock().size;
        let concurrent = size.saturating_sub(self.room.available_permits());
        Some(ProposalSlot { window: self.clone(), permits: 1, began: Instant::now(), concurrent })
    }
}

impl ProposalSlot {
    /// The request has its answer. The window grows or shrinks by one, so it can double in each round trip.
    pub(super) fn finish(mut self) {
        let latency = self.began.elapsed();
        let mut sizing = self.window.sizing.lock();
        if self.concurrent <= SIZE_MIN {
            sizing.unloaded_latency = (sizing.unloaded_latency * 7 + latency) / 8;
        }
        let is_late = latency > LATENCY_MAX.min(sizing.unloaded_latency * 2 + LATENCY_ALLOWANCE);
        let is_full = self.window.room.available_permits() == 0;
        if is_late && sizing.size > SIZE_MIN {
            sizing.size -= 1;
            self.permits = 0;
        } else if !is_late && is_full && sizing.size < SIZE_MAX {
            sizing.size += 1;
            self.permits = 2;
        }
    }
}

impl Drop for ProposalSlot {
    fn drop(&mut self) {
        self.window.room.add_permits(self.permits);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;
    use synod_actors::overload::RequestMark;
    use tokio::time::sleep;

    use super::*;

    /// 2,000 callers send ten requests each. Returns the most that were under way at a time, and how many found no room.
    async fn load(latency_with: fn(u32) -> Duration) -> (u32, u32) {
        let window = Arc::new(RequestWindow::new());
        let (open, most, refused) = (Cell::new(0), Cell::new(0), Cell::new(0));
        let caller = async || {
            for _ in 0..10 {
                let Some(slot) = window.enter(None).await else {
                    refused.update(|it| it + 1);
                    continue;
                };
                open.update(|it| it + 1);
                most.update(|it| it.max(open.get()));
                sleep(latency_with(open.get())).await;
                open.update(|it| it - 1);
                slot.finish();
            }
        };
        join_all((0..2000).map(|_| caller())).await;
        (most.get(), refused.get())
    }

    #[tokio::test(start_paused = true)]
    async fn the_window_opens_for_distant_members_and_stays_small_for_busy_ones() {
        let distant = load(|_| Duration::from_millis(300)).await;
        assert_eq!(distant, (2000, 0));

        let (most, refused) = load(|open| Duration::from_millis(1) * open).await;
        assert!(most < 500, "{most} were under way");
        assert_eq!(refused, 0);

        let (most, refused) = load(|_| Duration::from_secs(2)).await;
        assert_eq!(most, 32);
        assert!(refused > 0);
    }

    /// The window stays at 32 requests of two seconds each, and 50 arrive a second.
    #[tokio::test(start_paused = true)]
    async fn a_full_window_refuses_only_the_excess_of_first_calls() {
        let window = Arc::new(RequestWindow::new());
        let request = async |number: u32| {
            sleep(Duration::from_millis(20) * number).await;
            let handler = Box::pin(async {
                RequestMark::current()?.allow_refusal();
                let slot = window.enter(FirstCall::before_effect()).await?;
                sleep(Duration::from_secs(2)).await;
                slot.finish();
                Some(())
            });
            let (served, mark) = RequestMark::around(handler).await;
            (served.is_some(), mark.is_refused())
        };
        let last_six_seconds = join_all((0..800).map(request)).await.split_off(500);
        let served = last_six_seconds.iter().filter(|(is_served, _)| *is_served).count();
        assert!((80..=128).contains(&served), "{served} were served");
        assert!(last_six_seconds.iter().all(|(is_served, is_refused)| is_served != is_refused));
    }
}
