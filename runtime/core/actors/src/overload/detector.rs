//! Decides whether a queue is overloaded, from one observation a second.
//!
//! As in CoDel (Nichols and Jacobson, "Controlling Queue Delay"), a long wait that passes is only a burst.
//! Unlike there, a long wait in a queue of steady length is no overload either: it is a bulk load.

use std::time::Duration;

/// So many windows begin or end an overload.
const WINDOWS_TO_SWITCH: u32 = 3;

/// The judgement of one queue.
#[derive(Debug, Default)]
pub struct OverloadDetector {
    is_overloaded: bool,
    /// The recent windows that contradict `is_overloaded`.
    streak: u32,
}

/// How a queue has changed in one window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueueTrend {
    /// It is emptying.
    Draining,
    /// Its callers send only as fast as they are answered.
    Steady,
    /// The window shows nothing, as during a failover.
    Unclear,
    /// More arrives than is served.
    Growing,
    /// It has refused work, or has let work expire.
    Shedding,
}

impl OverloadDetector {
    /// A queue is judged once in this time.
    pub const WINDOW: Duration = Duration::from_secs(1);
    /// A queue with a shorter wait does not become overloaded.
    pub const WAIT_TOLERATED: Duration = Duration::from_millis(500);
    /// Maximum wait during an overload. Without any, clients that retry at once would spend the processor on refusals.
    pub const WAIT_OVERLOADED: Duration = Duration::from_millis(200);
    /// The judgement of a queue whose overload is known from elsewhere.
    pub(crate) const OVERLOADED: Self = Self { is_overloaded: true, streak: 0 };

    /// Whether the queue should refuse work that has waited for [`Self::WAIT_OVERLOADED`].
    #[must_use]
    pub const fn is_overloaded(&self) -> bool {
        self.is_overloaded
    }

    /// Takes the observation of a window that has ended.
    pub fn judge(&mut self, longest_wait: Duration, trend: QueueTrend) {
        let is_long = longest_wait >= Self::WAIT_TOLERATED;
        self.streak = if self.is_overloaded {
            let lasts = trend == QueueTrend::Shedding || (trend == QueueTrend::Growing && is_long);
            if lasts { 0 } else { self.streak + 1 }
        } else {
            match trend {
                _ if !is_long => 0,
                QueueTrend::Draining => 0,
                QueueTrend::Steady => self.streak.saturating_sub(1),
                QueueTrend::Unclear => self.streak,
                QueueTrend::Growing | QueueTrend::Shedding => self.streak + 1,
            }
        };
        if self.streak == WINDOWS_TO_SWITCH {
            self.is_overloaded = !self.is_overloaded;
            self.streak = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::QueueTrend::{Draining, Growing, Shedding, Steady, Unclear};
    use super::*;

    #[test]
    fn only_a_long_wait_that_keeps_growing_is_an_overload() {
        let cases: [(u64, &[QueueTrend], bool); 8] = [
            (600, &[Growing, Growing, Growing], true),
            (400, &[Growing, Growing, Growing], false),
            (3_000, &[Growing, Steady, Steady, Steady], false),
            (3_000, &[Growing, Steady, Growing, Steady, Growing], false),
            (600, &[Growing, Growing, Draining, Growing, Growing], false),
            (600, &[Growing, Unclear, Growing, Shedding], true),
            (600, &[Growing, Growing, Growing, Steady, Steady, Shedding, Steady], true),
            (600, &[Growing, Growing, Growing, Steady, Steady, Steady], false),
        ];
        for (wait_ms, trends, expected) in cases {
            let mut detector = OverloadDetector::default();
            for trend in trends {
                detector.judge(Duration::from_millis(wait_ms), *trend);
            }
            assert_eq!(detector.is_overloaded(), expected, "{wait_ms} ms, {trends:?}");
        }
    }
}
