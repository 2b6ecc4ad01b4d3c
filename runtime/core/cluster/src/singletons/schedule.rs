//! [`Schedule`]: the times at which a job is due.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

#[cfg(feature = "cron")]
use crate::singletons::cron::{CronCalendar, CronError};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// A clock that is set back by less never repeats a run. Two nodes may differ by so much.
const REWIND_MIN: Duration = Duration::from_secs(10);
/// A clock that is set back by more always does, as in Vixie cron.
const REWIND_ALWAYS: Duration = Duration::from_secs(3 * 3600);
/// The default of [`Schedule::overdue_after`].
const RUN_TIME_MAX: Duration = Duration::from_secs(3600);
/// A job is overdue when its next run has waited this long.
pub(super) const OVERDUE_TIME: Duration = Duration::from_secs(30);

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
    overdue_after: Duration,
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

    /// At the times of a cron expression in a time zone, as in `Schedule::cron("30 2 * * MON-FRI", "Europe/Berlin")`. Needs the feature `cron`.
    ///
    /// The fields are minute, hour, day, month and weekday. A further field in front is the second.
    ///
    /// A fixed time is due once on each of its days. If summer time skips it, it is due at the end of the gap. If it occurs twice,
    /// it is due the first time. An expression with `*` or `/` in its time of day follows the clock, also through a repeated hour.
    ///
    /// # Errors
    /// The expression is malformed or never due, or the zone is unknown.
    #[cfg(feature = "cron")]
    pub fn cron(text: &str, zone: &str) -> Result<Self, CronError> {
        let calendar = CronCalendar::parse(text, zone)?;
        Ok(Self::by(move |time| calendar.after(time)))
    }

    /// Any calendar. `next` gives the first time after its argument, or `None` if the schedule has ended.
    #[must_use]
    pub fn by(next: impl Fn(SystemTime) -> Option<SystemTime> + Send + Sync + 'static) -> Self {
        Self { next: Arc::new(next), overdue_after: RUN_TIME_MAX }
    }

    /// `synod status` reports a run that takes longer than this. Default one hour. The run goes on.
    #[must_use]
    pub fn overdue_after(self, time: Duration) -> Self {
        Self { overdue_after: time, ..self }
    }

    /// The first time after `time` at which the job is due.
    #[must_use]
    pub fn after(&self, time: SystemTime) -> Option<SystemTime> {
        (self.next)(time)
    }

    /// The due times after `start`, up to and including `end`.
    pub(super) fn between(&self, start: SystemTime, end: SystemTime) -> impl Iterator<Item = SystemTime> {
        let next = move |time: &SystemTime| self.after(*time).filter(|next| next > time && *next <= end);
        std::iter::successors(next(&start), next)
    }

    /// After how long a run that began at this time is overdue.
    pub(super) fn run_time_max(&self, began: SystemTime) -> Duration {
        let until_next = self.after(began).and_then(|next| next.duration_since(began).ok());
        until_next.unwrap_or(Duration::MAX).saturating_add(OVERDUE_TIME).min(self.overdue_after)
    }

    /// Whether a job that has run up to `covered` starts again from `now`, because the clock was set back.
    ///
    /// After a small step it waits instead, which repeats no run and leaves out at most one.
    pub(super) fn is_rewound(&self, covered: SystemTime, now: SystemTime) -> bool {
        let step = covered.duration_since(now).unwrap_or_default();
        step > REWIND_ALWAYS || (step > REWIND_MIN && self.between(now, covered).nth(1).is_some())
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
    fn a_step_back_repeats_runs_only_if_waiting_would_stop_the_job() {
        let covered = UNIX_EPOCH + 10 * DAY;
        let (often, nightly) = (Schedule::every(Duration::from_secs(2)), Schedule::daily(0, 0));
        for (schedule, seconds, is_rewound) in [
            (&often, 0, false),
            (&often, 10, false),
            (&often, 11, true),
            (&nightly, 3 * 3600, false),
            (&nightly, 3 * 3600 + 1, true),
        ] {
            assert_eq!(
                schedule.is_rewound(covered, covered - Duration::from_secs(seconds)),
                is_rewound,
                "{seconds}"
            );
        }
        assert!(!often.is_rewound(covered, covered + DAY));
    }

    #[test]
    fn a_run_is_overdue_after_its_limit_or_when_the_next_one_waits() {
        for (schedule, seconds) in [
            (Schedule::every(Duration::from_secs(60)), 90),
            (Schedule::daily(0, 0), 3600),
            (Schedule::daily(0, 0).overdue_after(Duration::from_secs(7200)), 7200),
            (Schedule::daily(0, 0).overdue_after(Duration::MAX), 86_430),
            (Schedule::by(|_| None), 3600),
        ] {
            assert_eq!(schedule.run_time_max(UNIX_EPOCH + DAY), Duration::from_secs(seconds));
        }
    }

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
