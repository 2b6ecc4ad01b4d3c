//! [`FlapDamper`]: holds an instance critical whose checks fail again and again, until they have passed for a while.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// An instance flaps if it becomes critical so often within [`WINDOW`].
const FALLS: usize = 4;
const WINDOW: Duration = Duration::from_secs(300);
/// It stops flapping after its checks were not critical for so long.
const CALM: Duration = Duration::from_secs(30);

#[derive(Clone, Default)]
pub(super) struct FlapDamper {
    /// The last times at which the checks became critical.
    falls: VecDeque<Instant>,
    /// `None` while they are critical.
    well_since: Option<Instant>,
}

impl FlapDamper {
    /// The checks are critical now.
    pub(super) fn fail(&mut self, now: Instant) {
        if self.well_since.take().is_some() {
            if self.falls.len() == FALLS {
                self.falls.pop_front();
            }
            self.falls.push_back(now);
        }
    }

    /// The checks are not critical now.
    pub(super) fn pass(&mut self, now: Instant) {
        self.well_since.get_or_insert(now);
    }

    /// Whether an instance that is not held should be.
    pub(super) fn should_hold(&self, now: Instant) -> bool {
        let is_frequent = self.falls.len() == FALLS && self.falls[FALLS - 1] <= self.falls[0] + WINDOW;
        is_frequent && self.release().is_none_or(|release| now < release)
    }

    /// When an instance that is held is released, unless it fails before.
    pub(super) fn release(&self) -> Option<Instant> {
        self.well_since.map(|since| since + CALM)
    }
}
