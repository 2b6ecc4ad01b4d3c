//! Which members are marked as slow, and when, for tables of delays.

use std::ops::Range;
use std::time::Duration;

use synod::protocols::repair::SlowCause::{self, Disk, Link, Processor};
use synod::protocols::repair::{Delays, SlowMarks, SlowNodes};
use synod::protocols::{NodeId, Timestamp};

use crate::repair::decisions::nodes;

/// During these seconds, these members have a delay of so many milliseconds.
type Period = (Range<u64>, &'static str, u64);

/// Each change of the marks as `second:members`.
fn changes(members: &str, voters: &str, cause: SlowCause, periods: &[Period]) -> String {
    let voters = Vec::from_iter(nodes(voters));
    let mut slow_nodes = SlowNodes::default();
    let mut in_force = SlowMarks::new();
    let mut changes = Vec::new();
    for second in 0..5_000 {
        let sample = |node: NodeId| {
            let period = periods.iter().find(|it| it.0.contains(&second) && nodes(it.1).contains(&node));
            let delays = Delays::default().with(cause, Duration::from_millis(period.map_or(0, |it| it.2)));
            (node, if delays.are_negligible() { Delays::default() } else { delays })
        };
        let samples = nodes(members).into_iter().map(sample).collect();
        let now = Timestamp::ZERO.after(Duration::from_secs(second));
        let marks = slow_nodes.observe(now, &samples, &voters, &in_force);
        if marks != in_force {
            assert!(marks.values().all(|it| *it == cause));
            changes.push(format!("{second}:{}", String::from_iter(marks.keys().map(|it| it.0.to_string()))));
        }
        in_force = marks;
    }
    changes.join(" ")
}

#[test]
fn a_mark_needs_a_lasting_delay_above_the_floor_and_far_above_the_best_voter() {
    for (cause, periods, expected) in [
        (Link, &[(0..21, "0", 51)][..], "10:0 80:"),
        (Link, &[(0..21, "0", 50)], ""),
        (Disk, &[(0..21, "0", 250)], ""),
        (Processor, &[(0..21, "0", 21)], "10:0 80:"),
        (Link, &[(0..21, "0", 60), (0..21, "12", 15)], ""),
        (Link, &[(0..21, "0", 300), (0..21, "12", 70)], "10:0 80:"),
        (Disk, &[(0..900, "012", 2_000)], ""),
        (Disk, &[(0..9, "0", 5_000), (10..19, "0", 5_000)], ""),
    ] {
        assert_eq!(changes("012", "012", cause, periods), expected, "{cause:?} {periods:?}");
    }
}

#[test]
fn only_a_minority_is_marked() {
    for (members, voters, slow, expected) in [
        ("012", "012", "01", ""),
        ("01", "01", "0", ""),
        ("01234", "01234", "13", "10:13 80:"),
        ("01234", "01234", "123", ""),
        ("012", "0", "0", "10:0 80:"),
        ("0123456", "012", "03456", "10:0 80:"),
    ] {
        assert_eq!(changes(members, voters, Disk, &[(0..21, slow, 900)]), expected, "{slow} of {members}");
    }
    assert_eq!(changes("012", "012", Disk, &[(0..21, "0", 900), (21..41, "1", 900)]), "10:0 31:1 100:");
}

#[test]
fn a_mark_ends_after_the_last_bad_sample_and_later_after_a_relapse() {
    for (again, expected) in
        [(70..71, "10:0 130:"), (100..121, "10:0 80: 110:0 240:"), (4_000..4_021, "10:0 80: 4010:0 4080:")]
    {
        assert_eq!(changes("012", "012", Disk, &[(0..21, "0", 900), (again, "0", 900)]), expected);
    }
}

#[test]
fn a_delay_that_follows_the_leaders_stops_all_moves_for_ten_minutes() {
    let quota = [(0..12, "0", 60), (13..701, "1", 60)];
    assert_eq!(changes("012", "012", Processor, &quota), "10:0 623:1 760:");
    let full_link = [(0..12, "0", 90), (13..25, "1", 90), (26..500, "0", 90)];
    assert_eq!(changes("012", "012", Link, &full_link), "10:0 23:1 636:");
}
