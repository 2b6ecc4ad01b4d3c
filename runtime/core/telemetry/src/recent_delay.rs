//! The recent duration of a repeated wait, such as a sync.

use std::time::Duration;

use tokio::time::Instant;

/// A sample that comes so long after the last one replaces the average.
const WINDOW: Duration = Duration::from_millis(500);

/// A moving average that weights each sample by the time since the last one. So many short waits do not hide a few long ones.
#[derive(Debug, Default)]
pub struct RecentDelay {
    average: Duration,
    sampled: Option<Instant>,
    /// When the running wait began.
    begun: Option<Instant>,
}

impl RecentDelay {
    pub fn begin(&mut self) {
        self.begun = Some(Instant::now());
    }

    pub fn end(&mut self) {
        if let Some(begun) = self.begun.take() {
            self.add(begun.elapsed());
        }
    }

    pub fn add(&mut self, sample: Duration) {
        let now = Instant::now();
        let gap = self.sampled.replace(now).map_or(WINDOW, |last| now - last);
        let weight = gap.div_duration_f64(WINDOW).min(1.0);
        self.average = self.average.mul_f64(1.0 - weight) + sample.mul_f64(weight);
    }

    /// The average, or the age of the running wait if that is greater.
    pub fn value(&self) -> Duration {
        self.begun.map_or(self.average, |begun| begun.elapsed().max(self.average))
    }
}
