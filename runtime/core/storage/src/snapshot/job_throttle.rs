//! Spreads the processor time of flushes and merges, so that requests keep their rate beside them.
//!
//! A low priority is not enough: beside merges with a nice value of 10, the rate still falls by a third.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

/// A job pauses once it has used so much processor time.
const WORK_MIN: Duration = Duration::from_micros(500);
/// It notices a lower ratio after this time at the latest.
const SLEEP_MAX: Duration = Duration::from_millis(10);

/// The pauses of a node's flushes, or of its merges.
#[derive(Default)]
pub struct JobPauses {
    /// How many times as long as it has worked a job pauses.
    ratio: AtomicU32,
    total_micros: AtomicU64,
}

/// Sets the ratios of flushes and of merges, which need threads of their own for that. They return to zero when it is dropped.
pub struct RunThrottle(pub [Arc<JobPauses>; 2]);

/// That of one job, on its thread. The default never pauses.
#[derive(Default)]
pub(super) struct JobThrottle {
    pauses: Arc<JobPauses>,
    /// It has more than one strong reference while another job waits for this one, which does not pause then.
    queue: Weak<()>,
    /// The thread's processor time after the last pause. `None` while the ratio is zero.
    since: Option<Duration>,
}

impl JobPauses {
    /// The result gives the time since now, without the pauses.
    pub fn stopwatch(&self) -> impl Fn() -> Duration {
        let total = || Duration::from_micros(self.total_micros.load(Ordering::Relaxed));
        let (began, before) = (Instant::now(), total());
        move || began.elapsed().saturating_sub(total() - before)
    }
}

impl RunThrottle {
    pub fn set(&self, flushes: u32, merges: u32) {
        self.0[0].ratio.store(flushes, Ordering::Relaxed);
        self.0[1].ratio.store(merges, Ordering::Relaxed);
    }
}

impl Drop for RunThrottle {
    fn drop(&mut self) {
        self.set(0, 0);
    }
}

impl JobThrottle {
    pub(super) const fn new(pauses: Arc<JobPauses>, queue: Weak<()>) -> Self {
        Self { pauses, queue, since: None }
    }

    /// Call it between two steps, without a lock. Blocks.
    #[expect(clippy::disallowed_methods, reason = "a simulation sets no ratio")]
    pub(super) fn pause(&mut self) {
        self.pause_by(&processor_time, &mut std::thread::sleep);
    }

    fn pause_by(&mut self, processor_time: &dyn Fn() -> Duration, sleep: &mut dyn FnMut(Duration)) {
        let JobPauses { ratio, total_micros } = &*self.pauses;
        let ratio = || if self.queue.strong_count() > 1 { 0 } else { ratio.load(Ordering::Relaxed) };
        if ratio() == 0 {
            self.since = None;
            return;
        }
        let now = processor_time();
        let (work, mut slept) = (now.saturating_sub(*self.since.get_or_insert(now)), Duration::ZERO);
        if work < WORK_MIN {
            return;
        }
        while slept < work * ratio() {
            let step = SLEEP_MAX.min((work * ratio()).saturating_sub(slept));
            sleep(step);
            total_micros.fetch_add(step.as_micros() as u64, Ordering::Relaxed);
            slept += step;
        }
        self.since = Some(processor_time());
    }
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_job_pauses_in_proportion_to_its_work_unless_it_is_needed_sooner() {
        let (pauses, queue, clock) = (Arc::<JobPauses>::default(), Arc::new(()), Cell::new(Duration::ZERO));
        let (ratio, work_time) = (&pauses.ratio, pauses.stopwatch());
        let mut throttle = JobThrottle::new(pauses.clone(), Arc::downgrade(&queue));
        let mut pause_after = |work_micros, ratio_after_sleep| {
            let mut slept = Duration::ZERO;
            clock.set(clock.get() + Duration::from_micros(work_micros));
            throttle.pause_by(&|| clock.get(), &mut |step| {
                slept += step;
                ratio.store(ratio_after_sleep, Ordering::Relaxed);
            });
            slept.as_micros()
        };
        assert_eq!(pause_after(9_000, 0), 0);
        ratio.store(7, Ordering::Relaxed);
        assert_eq!(pause_after(9_000, 7), 0, "earlier work is free");
        assert_eq!([300, 300, 300, 99_700].map(|work| pause_after(work, 7)), [0, 4_200, 0, 700_000]);
        assert_eq!(pause_after(100_000, 0), SLEEP_MAX.as_micros());
        ratio.store(7, Ordering::Relaxed);
        let _waiting = Arc::clone(&queue);
        assert_eq!(pause_after(100_000, 7), 0);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(work_time().as_micros(), 1_000_000 - 714_200);
    }
}
