//! `Schedule::cron` at the changes of summer time, and its refusals.

use std::time::SystemTime;

use jiff::Timestamp;
use synod_app::synod::services::singletons::{CronError, Schedule};

fn time(text: &str) -> SystemTime {
    text.parse::<Timestamp>().unwrap().try_into().unwrap()
}

fn assert_times(text: &str, zone: &str, start: &str, expected: &[&str]) {
    let mut last = time(start);
    for next in expected {
        // An entity makes its schedule anew for each reminder.
        last = Schedule::cron(text, zone).unwrap().after(last).unwrap();
        assert_eq!(last, time(next), "{text} in {zone}: {:?}", Timestamp::try_from(last));
    }
}

#[test]
fn a_fixed_time_is_due_once_on_the_days_on_which_the_clocks_change() {
    let spring = ["2026-03-28T02:30+01", "2026-03-29T03:00+02", "2026-03-30T02:30+02"];
    assert_times("30 2 * * *", "Europe/Berlin", "2026-03-28T00:00Z", &spring);
    let autumn = ["2026-10-25T02:30+02", "2026-10-26T02:30+01"];
    assert_times("30 2 * * *", "Europe/Berlin", "2026-10-24T12:00Z", &autumn);
    assert_times("30 2 * * *", "Europe/Berlin", "2026-10-25T02:10+01", &autumn[1..]);
    assert_times("30 2,14 * * *", "Europe/Berlin", "2026-03-29T00:00Z", &[spring[1], "2026-03-29T14:30+02"]);
    assert_times("30 2,14 * * *", "Europe/Berlin", "2026-10-25T00:00Z", &[autumn[0], "2026-10-25T14:30+01"]);
}

#[test]
fn an_interval_goes_on_through_the_repeated_hour() {
    let times = ["2026-10-25T02:30+02", "2026-10-25T02:00+01", "2026-10-25T02:30+01", "2026-10-25T03:00+01"];
    assert_times("*/30 * * * *", "Europe/Berlin", "2026-10-25T02:00+02", &times);
}

#[test]
fn a_day_without_midnight_has_its_run() {
    let times = ["2026-09-06T01:00-03", "2026-09-07T00:00-03"];
    assert_times("0 0 * * *", "America/Santiago", "2026-09-05T12:00Z", &times);
}

#[test]
fn a_start_between_two_seconds_gives_a_whole_second() {
    assert_times("0 3 * * *", "UTC", "2026-01-01T02:59:59.7Z", &["2026-01-01T03:00Z"]);
    assert_times("0 3 * * *", "UTC", "2026-01-01T03:00:00.2Z", &["2026-01-02T03:00Z"]);
    assert_times("*/20 * * * * *", "UTC", "2026-01-01T03:00:00.2Z", &["2026-01-01T03:00:20Z"]);
}

#[test]
fn a_malformed_expression_or_an_unknown_zone_is_an_error() {
    for text in ["", "0 3 * *", "61 3 * * *", "*/0 * * * *", "0 3 30 2 *", "TZ=UTC", "@reboot", "0 ü * * *"]
    {
        assert!(matches!(Schedule::cron(text, "UTC"), Err(CronError::Expression { .. })), "{text}");
    }
    for zone in ["", "Berlin", "+01:00", "Etc/Unknown"] {
        assert_eq!(Schedule::cron("0 3 * * *", zone).err(), Some(CronError::Zone(zone.to_owned())));
    }
}
