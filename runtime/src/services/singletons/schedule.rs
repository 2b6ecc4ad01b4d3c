//! [`Schedule`]: the times at which a job is due.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// The times at which a job is due, by the wall clock of the node that runs it.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::singletons::Schedule;
///
/// /// `App::schedule` does this on every node.
/// fn report_at_three(node: &Node) -> Result<(), ServiceError> {
///     node.schedule("report", Schedule::daily(3, 0), |run| async move {
///         tracing::info!("the report for {:?}", run.due());
///     })
/// }
/// ```
#[derive(Clone)]
pub struct Schedule {
    next: Arc<dyn Fn(SystemTime) -> Option<SystemTime> + Send + Sync>,
}

impl Schedule {
    /// At each multiple of `period` since the Unix epoch. A period of an hour means each full hour.
    ///
    /// # Panics
    /// If the period is zero.
    #[must_use]
    pub fn every(period: Duration) -> Self {
        assert!(!period.is_zero(), "the period of a schedule has to be longer than zero");
        Self::periodic(period, Duration::ZERO)
    }

    /// Each day at this time in UTC.
    ///
    /// # Panics
    /// If the hour is above 23 or the minute above 59.
    #[must_use]
    pub fn daily(hour: u8, minute: u8) -> Self {
        assert!(hour < 24 && minute < 60, "{hour}:{minute:02} is no time of day: write 0:00 to 23:59");
        Self::periodic(DAY, Duration::from_secs(u64::from(hour) * 3600 + u64::from(minute) * 60))
    }

    /// Any calendar, such as that of a cron library. `next` gives the first time after its argument, or `None` if the schedule has ended.
    #[must_use]
    pub fn by(next: impl Fn(SystemTime) -> Option<SystemTime> + Send + Sync + 'static) -> Self {
        Self { next: Arc::new(next) }
    }

    /// The first time after `time` at which the job is due.
    #[must_use]
    pub fn after(&self, time: SystemTime) -> Option<SystemTime> {
        (self.next)(time)
    }

    /// `offset` is shorter than `period`.
    fn periodic(period: Duration, offset: Duration) -> Self {
        Self::by(move |time| {
            let (now, period) = (time.duration_since(UNIX_EPOCH).ok()?.as_nanos(), period.as_nanos());
            let passed = (now + period - offset.as_nanos()) % period;
            time.checked_add(Duration::from_nanos_u128(period - passed))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_time_is_strictly_later_and_aligned() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let (minutes, nights) = (Schedule::every(Duration::from_secs(60)), Schedule::daily(3, 30));
        for (schedule, time, next) in [
            (&minutes, 0, 60),
            (&minutes, 119, 120),
            (&minutes, 120, 180),
            (&nights, 0, 12_600),
            (&nights, 12_600, 99_000),
            (&nights, 86_400, 99_000),
        ] {
            assert_eq!(schedule.after(at(time)), Some(at(next)), "after {time}");
        }
        assert_eq!(Schedule::every(Duration::MAX).after(at(1)), None);
    }
}
