//! Checks that the history of one key is linearizable, by the versions that clients received.
//!
//! A version names a place in the order of all changes. If the answers fit that order, and the order fits the times of the requests, it is the
//! proof. What a client was refused as not executed must not be there.

use std::collections::BTreeMap;

use crate::types::Timestamp;

/// A value as clients write it: each is written once. `None` is a deletion.
pub(super) type WrittenValue = Option<u64>;

/// What a client asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientAction {
    Read,
    Write(WrittenValue),
    /// The expected value and the new one.
    Exchange(WrittenValue, WrittenValue),
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// It changed the register, which has this version since.
    Changed(u64),
    /// It changed nothing, and saw a version with its value.
    Saw(u64, WrittenValue),
    /// It was not executed.
    Refused,
    /// Nobody knows.
    Unknown,
}

/// A request and its end.
#[derive(Clone, Copy, Debug)]
pub(super) struct HistoryEntry {
    pub(super) action: ClientAction,
    pub(super) invoked: Timestamp,
    pub(super) ended: Timestamp,
    pub(super) end: End,
}

/// Looks for an answer that fits no order.
///
/// # Errors
/// The answers that contradict each other.
pub(super) fn check(entries: &[HistoryEntry]) -> Result<(), String> {
    let values = values_by_version(entries)?;
    let without_effect = entries.iter().filter(|entry| matches!(entry.end, End::Refused | End::Saw(..)));
    for entry in without_effect {
        let (ClientAction::Write(new) | ClientAction::Exchange(_, new)) = entry.action else { continue };
        if new.is_some()
            && let Some((version, (_, by))) = values.iter().find(|(_, (value, _))| *value == new)
        {
            return Err(format!("{entry:?} took effect as version {version}: {by:?}"));
        }
    }
    for entry in entries {
        if let (ClientAction::Exchange(expected, _), End::Changed(version)) = (entry.action, entry.end)
            && let Some((before, by)) = values.get(&(version - 1))
            && *before != expected
        {
            return Err(format!("{entry:?} took effect after {by:?}"));
        }
    }
    check_times(entries)?;
    entries.iter().try_for_each(|entry| check_absence(entry, entries, &values))
}

/// The value of each version that was seen, and by whom.
fn values_by_version(
    entries: &[HistoryEntry],
) -> Result<BTreeMap<u64, (WrittenValue, HistoryEntry)>, String> {
    let mut values = BTreeMap::new();
    let mut writers: BTreeMap<u64, HistoryEntry> = BTreeMap::new();
    for &entry in entries {
        let (version, value) = match (entry.end, entry.action) {
            (End::Changed(version), ClientAction::Write(new) | ClientAction::Exchange(_, new)) => {
                if let Some(other) = writers.insert(version, entry) {
                    return Err(format!("{other:?} and {entry:?} have one version"));
                }
                (version, new)
            }
            (End::Saw(_, value), ClientAction::Exchange(expected, new))
                if value == expected && (value, new) != (None, None) =>
            {
                return Err(format!("{entry:?} changed nothing"));
            }
            // It has no version.
            (End::Saw(_, None), _) => continue,
            (End::Saw(version, value), _) => (version, value),
            (End::Changed(_), ClientAction::Read) => return Err(format!("{entry:?} changed something")),
            (End::Refused | End::Unknown, _) => continue,
        };
        let (known, by) = *values.entry(version).or_insert((value, entry));
        if known != value {
            return Err(format!("{by:?} and {entry:?} disagree"));
        }
    }
    Ok(values)
}

/// Whether nothing was told of an earlier version than what was known when it was asked for.
fn check_times(entries: &[HistoryEntry]) -> Result<(), String> {
    let told = |entry: &&HistoryEntry| matches!(entry.end, End::Changed(_) | End::Saw(_, Some(_)));
    let mut by_end: Vec<&HistoryEntry> = entries.iter().filter(told).collect();
    let mut by_start = by_end.clone();
    by_end.sort_by_key(|entry| entry.ended);
    by_start.sort_by_key(|entry| entry.invoked);
    let (mut ended, mut newest) = (by_end.into_iter().peekable(), None::<&HistoryEntry>);
    for entry in by_start {
        while let Some(earlier) = ended.next_if(|earlier| earlier.ended < entry.invoked) {
            newest = newest.filter(|newest| version(newest) >= version(earlier)).or(Some(earlier));
        }
        let Some(newest) = newest else { continue };
        let changes = matches!(entry.end, End::Changed(_));
        if version(entry) < version(newest) + u64::from(changes) {
            return Err(format!("{entry:?} comes before {newest:?}, which was over"));
        }
    }
    Ok(())
}

/// The version of a register that an answer speaks of.
const fn version(entry: &HistoryEntry) -> u64 {
    match entry.end {
        End::Changed(version) | End::Saw(version, _) => version,
        End::Refused | End::Unknown => 0,
    }
}

/// Whether there was a time without a value while one was asked for that saw none.
fn check_absence(
    seen: &HistoryEntry,
    entries: &[HistoryEntry],
    values: &BTreeMap<u64, (WrittenValue, HistoryEntry)>,
) -> Result<(), String> {
    if !matches!(seen.end, End::Saw(_, None)) {
        return Ok(());
    }
    let told = || entries.iter().filter(|entry| matches!(entry.end, End::Changed(_) | End::Saw(_, Some(_))));
    let earliest = told().filter(|entry| entry.ended < seen.invoked).map(version).max().unwrap_or(0);
    let later = told().filter(|entry| entry.invoked > seen.ended);
    let latest = later.map(|entry| version(entry) - u64::from(matches!(entry.end, End::Changed(_)))).min();
    let deletes = |entry: &HistoryEntry| {
        matches!(entry.action, ClientAction::Write(None) | ClientAction::Exchange(_, None))
    };
    // Nobody may know of a deletion whose client got no answer.
    let is_unknown =
        |entry: &HistoryEntry| entry.end == End::Unknown && deletes(entry) && entry.invoked <= seen.ended;
    let mut deleted = values.range(earliest..=latest.unwrap_or(u64::MAX)).map(|(_, (value, _))| value);
    if earliest == 0 || deleted.any(Option::is_none) || entries.iter().any(is_unknown) {
        return Ok(());
    }
    Err(format!("{seen:?} saw no value, and no deletion fits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(times: (u64, u64), action: ClientAction, end: End) -> HistoryEntry {
        HistoryEntry { action, invoked: Timestamp(times.0), ended: Timestamp(times.1), end }
    }

    #[test]
    fn answers_that_fit_no_order_are_found() {
        let write =
            |times, value, version| entry(times, ClientAction::Write(Some(value)), End::Changed(version));
        let good = [
            write((1, 4), 1, 1),
            write((2, 5), 2, 2),
            entry((3, 9), ClientAction::Read, End::Saw(1, Some(1))),
            entry((6, 7), ClientAction::Exchange(Some(2), None), End::Changed(3)),
            entry((8, 9), ClientAction::Exchange(Some(2), Some(5)), End::Saw(0, None)),
            entry((10, 11), ClientAction::Read, End::Saw(0, None)),
            write((10, 12), 6, 7),
        ];
        assert_eq!(check(&good), Ok(()));
        for wrong in [
            entry((6, 7), ClientAction::Read, End::Saw(1, Some(1))),
            entry((6, 7), ClientAction::Read, End::Saw(2, Some(1))),
            entry((8, 9), ClientAction::Exchange(Some(1), Some(5)), End::Changed(4)),
            entry((8, 9), ClientAction::Write(Some(5)), End::Changed(3)),
            entry((3, 4), ClientAction::Exchange(Some(1), Some(5)), End::Saw(1, Some(1))),
            entry((5, 5), ClientAction::Read, End::Saw(0, None)),
            entry((13, 14), ClientAction::Read, End::Saw(0, None)),
            entry((1, 2), ClientAction::Write(Some(2)), End::Refused),
            entry((6, 7), ClientAction::Exchange(Some(9), Some(1)), End::Saw(2, Some(2))),
        ] {
            assert!(check(&[&good[..], &[wrong]].concat()).is_err(), "{wrong:?}");
        }
    }
}
