//! Sums up the samples of a queue for each second, and gives their trend to an [`OverloadDetector`].

use std::time::Duration;

use tokio::time::Instant;

use crate::overload::detector::{OverloadDetector, QueueTrend};

/// The open calls grow if they exceed their earlier peak by more than one in so many.
const GROWTH_DIVISOR: usize = 50;
/// One call in so many may expire without an overload, as those of a caller with a short deadline do.
const EXPIRY_DIVISOR: u64 = 50;

/// Judges the calls of one node to one part of the cluster. It takes the time as an argument.
#[derive(Default)]
pub struct LoadJudge {
    detector: OverloadDetector,
    /// The start of the current window, and the sum of its samples.
    window: Option<(Instant, QueueSample)>,
    /// The most open calls since the wait became long.
    earlier_peak: usize,
}

/// One observation of a queue.
#[derive(Clone, Copy, Default)]
pub struct QueueSample {
    pub longest_wait: Duration,
    pub open_calls: usize,
    /// The calls that were served since the last sample.
    pub handled: u64,
    /// The calls that were refused or have expired since the last sample.
    pub refused: u64,
}

impl LoadJudge {
    pub const fn is_overloaded(&self) -> bool {
        self.detector.is_overloaded()
    }

    pub fn note(&mut self, sample: QueueSample, now: Instant) {
        let (_, sum) = self.window.get_or_insert((now, QueueSample::default()));
        sum.longest_wait = sum.longest_wait.max(sample.longest_wait);
        sum.open_calls = sum.open_calls.max(sample.open_calls);
        sum.handled += sample.handled;
        sum.refused += sample.refused;
    }

    /// Takes refusals between two samples.
    pub const fn note_refusals(&mut self, refused: u64) {
        if let Some((_, sum)) = &mut self.window {
            sum.refused += refused;
        }
    }

    /// The overload is known from elsewhere. A port or another node already refuses the excess, so the open calls here do not grow.
    pub const fn note_known_overload(&mut self) {
        self.detector = OverloadDetector::OVERLOADED;
    }

    /// Judges the window if it has ended.
    pub fn advance(&mut self, now: Instant) {
        if let Some((_, sum)) = self.window.take_if(|(start, _)| now >= *start + OverloadDetector::WINDOW) {
            self.judge(sum);
        }
    }

    /// No call waits any more.
    pub fn note_empty_queue(&mut self) {
        self.detector = OverloadDetector::default();
        self.earlier_peak = 0;
    }

    fn judge(&mut self, window: QueueSample) {
        let tolerated = if self.detector.is_overloaded() { 0 } else { window.handled / EXPIRY_DIVISOR };
        let trend = if window.refused > tolerated {
            QueueTrend::Shedding
        } else if window.open_calls > self.earlier_peak + self.earlier_peak / GROWTH_DIVISOR {
            QueueTrend::Growing
        } else {
            QueueTrend::Steady
        };
        self.detector.judge(window.longest_wait, trend);
        let is_long = window.longest_wait >= OverloadDetector::WAIT_TOLERATED;
        self.earlier_peak =
            if is_long { self.earlier_peak.max(window.open_calls) } else { window.open_calls };
    }
}
