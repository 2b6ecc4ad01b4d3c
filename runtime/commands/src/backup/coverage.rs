//! Prints the times that a continuous backup covers, and says why other times have no point.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;
use synod::internal::NoPoint;

use super::location::BackupLocation;
use super::report::utc_ms;
use crate::failure::Failure;
use crate::output::{Form, print, print_json, warn};
use crate::table::{Align, Table};

/// How far the clock of another machine may be ahead. A later date of a backup means that a clock was wrong.
pub const CLOCK_OFFSET_MAX: Duration = Duration::from_secs(60);

/// Prints a table, or one JSON object for each span and each hole. Prints nothing for a place without segments.
pub(super) fn print_coverage(location: &BackupLocation, form: Form) -> Result<(), Failure> {
    let index = location.whole_index()?;
    let spans = index.spans();
    index.outages().into_iter().for_each(warn_of_outage);
    if let Err(reason @ NoPoint::Missing { .. }) = index.point(None) {
        warn(&format!("the last segments cannot be restored: {}", explain(&reason)));
    }
    let mut table = Table::new(&[
        ("from", Align::Left),
        ("to", Align::Left),
        ("state", Align::Left),
        ("points", Align::Right),
        ("identity", Align::Left),
    ]);
    let mut add = |from_ms: u64, to_ms: u64, points: usize, identity: Option<&str>| {
        let state = if identity.is_some() { "covered" } else { "hole" };
        if form == Form::Programs {
            return print_json(
                &json!({ "state": state, "from_ms": from_ms, "to_ms": to_ms, "points": points, "identity": identity }),
            );
        }
        let identity = identity.unwrap_or_default().to_owned();
        table.row(vec![utc_ms(from_ms), utc_ms(to_ms), state.to_owned(), points.to_string(), identity]);
        Ok(())
    };
    // The spans of two identities may overlap.
    let mut covered_ms: Option<u64> = None;
    for span in &spans {
        if let Some(end_ms) = covered_ms.filter(|end_ms| *end_ms < span.from_ms) {
            add(end_ms, span.from_ms, 0, None)?;
        }
        add(span.from_ms, span.to_ms, span.points, Some(&span.timeline))?;
        covered_ms = covered_ms.max(Some(span.to_ms));
    }
    if form == Form::People && !spans.is_empty() { print(format!("\n{}", table.render())) } else { Ok(()) }
}

pub(super) fn warn_of_outage((from_ms, to_ms): (u64, u64)) {
    let (from, to) = (utc_ms(from_ms), utc_ms(to_ms));
    warn(&format!(
        "the backup was interrupted from {from} to {to}: only later points have the writes of that time"
    ));
}

/// A later date than this is in the future, so a clock was wrong.
pub(super) fn plausible_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from((now + CLOCK_OFFSET_MAX).as_millis()).unwrap_or(u64::MAX)
}

pub(super) fn warn_of_future(time_ms: u64) {
    if time_ms > plausible_ms() {
        let time = utc_ms(time_ms);
        warn(&format!(
            "this backup is dated {time}, which is in the future, so a clock was wrong: check with `backup --list` that no other one was written later"
        ));
    }
}

pub(super) fn warn_of_no_segments(location: &BackupLocation) {
    let place = location.path.display();
    warn(&format!(
        "{place} has no segments, so it lacks the writes after this full backup: a continuous backup keeps those in the subfolder `segments`"
    ));
}

pub(super) fn explain(reason: &NoPoint) -> String {
    match reason {
        NoPoint::TooEarly { first_ms } => format!("its first point is {}", utc_ms(*first_ms)),
        NoPoint::Hole { from_ms, to_ms } => {
            let (from, to) = (utc_ms(*from_ms), utc_ms(*to_ms));
            format!("that time is in a hole: give --at {from} or --at {to}")
        }
        NoPoint::Missing { name, last_ms } => format!("the file {name} is missing: {}", way_back(*last_ms)),
        _ => "it has no complete backup of a schedule: name the place in `backup.directory`".to_owned(),
    }
}

/// What to do about a lost file. `last_ms` is the last point without it, which also lacks the erasures in that file.
pub(super) fn way_back(last_ms: Option<u64>) -> String {
    match last_ms.map(utc_ms) {
        Some(last) => format!("put it back, or give --at {last} --accept-loss and lose later writes"),
        None => "put it back".to_owned(),
    }
}
