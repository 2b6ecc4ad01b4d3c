//! Lists the end of one timeline's segments and markers, with a number of requests that hardly grows with the history.
//!
//! Names sort by their numbers, so a listing can begin at any number. An exponential search finds the last one.

use std::io;

use super::names::{NUMBER_END, SEGMENT_FOLDER, number_of, timeline_of};
use super::place::{BackupPlace, NamePage, list_all};

/// The number of names that a bucket gives for one request.
pub(super) const PAGE_NAMES: u64 = 1_000;

/// The files of a timeline from the segment `first` on.
pub(super) async fn list_from(place: &dyn BackupPlace, timeline: u64, first: u64) -> io::Result<NamePage> {
    let prefix = timeline_prefix(timeline);
    list_all(place, SEGMENT_FOLDER, &prefix, &format!("{prefix}{first:010}")).await
}

/// The last names of a timeline: all of them, or so many that `is_enough` holds.
pub(super) async fn list_tail(
    place: &dyn BackupPlace,
    timeline: u64,
    is_enough: &(dyn Fn(&[String]) -> bool + Sync),
) -> io::Result<Vec<String>> {
    let page = place.list(SEGMENT_FOLDER, &timeline_prefix(timeline), "").await?;
    if page.is_last {
        return Ok(page.names);
    }
    let oldest = page.names.iter().find_map(|it| number_of(it)).unwrap_or(0);
    let last = find_last(place, timeline, oldest).await?;
    let mut span = PAGE_NAMES / 2;
    loop {
        let first = last.saturating_sub(span);
        let names = list_from(place, timeline, first).await?.names;
        if first <= oldest || is_enough(&names) {
            return Ok(names);
        }
        span *= 4;
    }
}

/// The timelines that have a file among the segments. It takes one request for each.
pub(super) async fn list_timelines(place: &dyn BackupPlace) -> io::Result<Vec<u64>> {
    let (mut timelines, mut after) = (Vec::new(), String::new());
    loop {
        let page = place.list(SEGMENT_FOLDER, "", &after).await?;
        let found = page.names.iter().filter(|it| number_of(it).is_some());
        timelines.extend(found.filter_map(|it| timeline_of(it.split('.').next()?)));
        timelines.dedup();
        let Some(last) = page.names.last().filter(|_| !page.is_last) else { return Ok(timelines) };
        // This sorts after each name that has the same beginning.
        after = format!("{}~", last.split('.').next().unwrap_or(last));
    }
}

pub(super) fn timeline_prefix(timeline: u64) -> String {
    format!("{timeline:016x}.")
}

/// A number that is at most one page before the last one. The timeline has a name with the number `low`.
async fn find_last(place: &dyn BackupPlace, timeline: u64, mut low: u64) -> io::Result<u64> {
    let prefix = timeline_prefix(timeline);
    let (mut high, mut step) = (NUMBER_END, PAGE_NAMES);
    while high.saturating_sub(low) > PAGE_NAMES {
        step = (step * 8).min((high - low) / 2);
        let probe = low + step;
        let page = place.list(SEGMENT_FOLDER, &prefix, &format!("{prefix}{probe:010}")).await?;
        match page.names.iter().rev().find_map(|it| number_of(it)) {
            Some(last) if page.is_last => return Ok(last),
            Some(last) => low = last.max(probe),
            None => high = probe,
        }
    }
    Ok(low)
}
