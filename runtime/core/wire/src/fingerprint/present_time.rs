//! Recognises a default that was taken from the clock. One in seconds or days is the same in repeated calls, and another at the next start.
//!
//! A constant time or date has to stay recognisable as one, because its change alters stored entities.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::encoding::codec::decode;
use crate::encoding::probe::text;
use crate::encoding::scan::parts;

const DAY_SECONDS: f64 = 86_400.0;
/// A default such as the end of a trial lies a whole number of days from the present, and at most so many.
const DISTANCE_DAYS_MAX: f64 = 4_000.0;
/// Maximum time since the default was computed.
const DELAY_SECONDS_MAX: f64 = 10.0;
/// Those of a Unix time in seconds, milliseconds, microseconds and nanoseconds.
const UNITS_PER_SECOND: [f64; 4] = [1.0, 1e3, 1e6, 1e9];

/// Whether a value has such a Unix time, or today's date in some time zone. Its depth has to be checked.
pub(super) fn has_present_time(value: &[u8]) -> bool {
    if let Ok(number) = decode::<f64>(value, usize::MAX) {
        return UNITS_PER_SECOND.into_iter().any(|units| is_from_clock(number / units));
    }
    let is_today = |day: i32| (f64::from(day) + 0.5 - now_seconds() / DAY_SECONDS).abs() < 1.5;
    day_of(value).is_some_and(is_today) || parts(value).any(has_present_time)
}

fn is_from_clock(unix_seconds: f64) -> bool {
    let days = (unix_seconds - now_seconds()).abs() / DAY_SECONDS;
    let is_whole = (days - days.round()).abs() * DAY_SECONDS < DELAY_SECONDS_MAX;
    days < 1.0 || (days < DISTANCE_DAYS_MAX && is_whole)
}

/// The days since 1970 of a text that begins as `2027-01-04`, or of a year and its day, as the crate `time` writes a date.
fn day_of(value: &[u8]) -> Option<i32> {
    if let Some(date) = text(value) {
        let mut numbers = date.get(..10)?.split('-').map(|it| it.parse::<u16>().ok());
        return Some(days_since_1970(numbers.next()??, numbers.next()??, numbers.next()??));
    }
    let mut numbers = parts(value).map(|it| decode::<u16>(it, usize::MAX).ok());
    Some(days_since_1970(numbers.next()??, 1, numbers.next()??))
}

/// Counts each year from March, so that a leap day is its last.
fn days_since_1970(year: u16, month: u16, day: u16) -> i32 {
    let year = i32::from(year) - i32::from(month <= 2);
    let month = (i32::from(month) + 9) % 12;
    let leap_days = year / 4 - year / 100 + year / 400;
    365 * year + leap_days + (153 * month + 2) / 5 + i32::from(day) - 719_469
}

#[expect(clippy::disallowed_methods, reason = "a program's `Default` reads this clock, also in a simulation")]
fn now_seconds() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}
