//! Cron expressions in a time zone. The zones are part of the program, so all nodes and simulations agree on them.

use std::time::SystemTime;

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// Why `Schedule::cron` refuses its arguments.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CronError {
    /// The expression is malformed, or names a date that does not exist.
    #[error(
        "cannot use the cron expression {text:?} ({reason}): write minute, hour, day, month and weekday, as in \"0 3 * * *\""
    )]
    Expression {
        /// The expression.
        text: String,
        /// What is wrong with it.
        reason: String,
    },
    /// No time zone has this name.
    #[error("there is no time zone {0:?}: write a name such as \"Europe/Berlin\" or \"UTC\"")]
    Zone(String),
}

/// An expression with its zone.
pub(super) struct CronCalendar {
    cron: Cron,
    zone: TimeZone,
}

impl CronCalendar {
    pub(super) fn parse(text: &str, zone: &str) -> Result<Self, CronError> {
        let refuse = |reason: String| CronError::Expression { text: text.to_owned(), reason };
        // By croner's default, "30 2,14 * * *" would lose a run in spring, and repeat one in autumn.
        let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard).year(Year::Disallowed);
        let cron = parser.build().parse(text).map_err(|error| refuse(error.to_string()))?;
        let found = TimeZoneDatabase::bundled().get(zone).ok().filter(|found| !found.is_unknown());
        let calendar = Self { cron, zone: found.ok_or_else(|| CronError::Zone(zone.to_owned()))? };
        match calendar.after(SystemTime::UNIX_EPOCH) {
            Some(_) => Ok(calendar),
            None => Err(refuse("it is never due".to_owned())),
        }
    }

    /// The first due time after `time`.
    pub(super) fn after(&self, time: SystemTime) -> Option<SystemTime> {
        let start = Timestamp::try_from(time).ok()?.to_zoned_datetime(self.zone.clone());
        let next = self.cron.find_next_occurrence(&start, false).ok()?;
        SystemTime::try_from(next.timestamp()).ok()
    }
}
