//! Chooses the newest complete backup, or the latest point, in a directory or a bucket.
//!
//! The choice depends only on the stored files, so all founders of a cluster make the same one.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use synod::internal::{HistoryQuery, PlaceCluster, PlaceHistory, uncovered_parts};
use synod::protocols::small_code::SortCold;

use super::coverage::{plausible_ms, warn_of_future, warn_of_no_segments};
use super::description::Description;
use super::listing::{ListedBackup, ListedState, list, parse_name, skip_damaged};
use super::location::BackupLocation;
use super::point::PointReader;
use super::report::utc_ms;
use super::stored::StoredBackup;
use crate::failure::Failure;
use crate::output::warn;

/// A backup of the chosen line, and the position of its cluster in that line.
type RankedBackup = (usize, ListedBackup);

/// A complete backup that was read to its end.
struct VerifiedBackup<'a, 'b> {
    stored: StoredBackup<'a>,
    listed: &'b ListedBackup,
    description: Description,
}

/// Warns of each newer backup that it skips. `config` is a node's file, and `cluster` the name in it.
///
/// Of siblings it takes the one with the latest date, so it serves only for a trial.
pub fn newest_complete<'a>(
    place: &Path,
    config: &'a Path,
    cluster: &str,
) -> Result<StoredBackup<'a>, Failure> {
    let location = BackupLocation::of_command(place, Some(config))?;
    let query = HistoryQuery { cluster: Some(cluster), ..HistoryQuery::default() };
    let history = match location.history(query, &[])? {
        Ok(history) => history,
        Err(siblings) => {
            let last = siblings
                .iter()
                .max_by_key(|it| (it.name.as_deref() == Some(cluster), it.dates_ms.map(|it| it.1)));
            let identity = last.map(PlaceCluster::identity);
            let query = HistoryQuery { identity: identity.as_deref(), ..query };
            location.history(query, &[])?.map_err(|_| none_complete(place))?
        }
    };
    let backups = ranked_backups(&location, &history, cluster)?;
    let newest = last_complete(&location, &backups, Some(config), &BTreeSet::new())?;
    newest.map(|it| it.stored).ok_or_else(|| none_complete(place))
}

/// As [`newest_complete`], but folds the latest point of a continuous backup if no complete backup is newer. Says which it took.
pub(crate) fn newest_point<'a>(points: &PointReader<'a>) -> Result<StoredBackup<'a>, Failure> {
    let (location, history) = (&points.location, points.history(None)?);
    let chosen = history.line.last().filter(|_| points.identity.is_some()).and_then(|it| it.name.as_deref());
    let cluster = chosen.or(points.cluster.as_deref()).unwrap_or_default();
    points.check_latest(&history.index)?;
    let plausible_ms = plausible_ms();
    let covered_dates = history.index.covered_end(plausible_ms);
    let covered = covered_dates.as_ref().map(|(rank, dates)| (*rank, *dates.end()));
    let mut backups = ranked_backups(location, &history, cluster)?;
    let has_plausible_date = backups.iter().any(|(_, it)| it.taken_ms <= plausible_ms);
    backups.retain(|(_, it)| !history.index.is_base(&it.name));
    // A backup that a command took does not show which sibling it is of.
    let has_sibling = history.others.iter().any(|it| it.name.as_deref().is_none_or(|name| name == cluster));
    backups.retain(|(_, it)| it.cluster.is_none() || (points.identity.is_none() && !has_sibling));
    let rival = covered_dates.and_then(|(rank, dates)| {
        let unordered_ms = dates.start() + 1..=plausible_ms.min(*dates.end());
        Some((last_within(&backups, rank, &unordered_ms)?.name.clone(), dates))
    });
    backups.retain(|(rank, it)| Some((*rank, it.order.0)) > covered);
    let skip = points.skip.iter().cloned().collect();
    if let Some(VerifiedBackup { stored, listed, description }) =
        last_complete(location, &backups, points.config, &skip)?
    {
        if listed.order.0 > plausible_ms && has_plausible_date {
            let (file, time) = (stored.place.display(), utc_ms(listed.taken_ms));
            return Err(Failure::new(format!(
                "{file}: it is dated {time}, which is in the future, so other backups may be newer: move it away, or restore it by its name"
            )));
        }
        // A write to a part that segments do not carry causes no later point.
        if let Description::Cluster(_, contents) = &description
            && (history.index.has_segments() || covered.is_some())
            && !contents.is_final
        {
            points.check_stale(&uncovered_parts(contents), &listed.name)?;
        }
        warn(&format!("the newest complete backup is {}", stored.place.display()));
        if !history.index.has_segments() {
            warn_of_no_segments(location);
        }
        return Ok(stored);
    }
    if covered.is_none() {
        return Err(none_complete(&location.path));
    }
    if let Some((name, dates)) = rival {
        let (file, from, to) = (location.path.join(name), utc_ms(*dates.start()), utc_ms(*dates.end()));
        return Err(Failure::new(format!(
            "{}: it may be newer than the last point, which a wrong clock has left between {from} and {to}: restore it by its name, or give --at latest",
            file.display()
        )));
    }
    Ok(points.fold_in(history, None)?.0)
}

/// The last backup of the cluster at `rank` that has one of these dates and may be complete.
fn last_within<'b>(
    backups: &'b [RankedBackup],
    rank: usize,
    dates_ms: &RangeInclusive<u64>,
) -> Option<&'b ListedBackup> {
    let of_cluster = backups.iter().filter(|it| it.0 == rank).map(|it| &it.1);
    let mut usable =
        of_cluster.filter(|it| matches!(it.state, ListedState::Complete | ListedState::Unchecked));
    usable.rfind(|it| dates_ms.contains(&it.order.0))
}

/// The backups of the line and those that commands took, in the order of writing. Other names count only if none has `cluster`.
fn ranked_backups(
    location: &BackupLocation,
    history: &PlaceHistory,
    cluster: &str,
) -> Result<Vec<RankedBackup>, Failure> {
    let listed = list(location, &location.names("")?, None)?;
    let line_names = history.line.iter().filter_map(|it| it.name.clone());
    let names: BTreeSet<String> =
        listed.iter().filter_map(|it| it.cluster.clone()).chain(line_names).collect();
    // A restore may rename a cluster, but has to know which one.
    if !names.contains(cluster) && names.len() > 1 {
        let place = location.path.display();
        return Err(Failure::new(format!(
            "{place}: it has backups of the clusters {names:?}: name one file, without --newest or --at"
        )));
    }
    let mut ranked = Vec::new();
    for backup in listed {
        let rank = match parse_name(&backup.name) {
            Some((identity, _)) => history.line.iter().position(|it| it.has_identity(identity)),
            None => {
                let began = |dates_ms: Option<(u64, u64)>| dates_ms.is_some_and(|it| it.0 <= backup.taken_ms);
                Some(history.line.iter().rposition(|it| began(it.dates_ms)).unwrap_or(0))
            }
        };
        let name = backup.cluster.as_ref().or_else(|| history.line.get(rank?)?.name.as_ref());
        let is_foreign = name.is_some_and(|it| it != cluster) && names.contains(cluster);
        ranked.extend(rank.filter(|_| !is_foreign).map(|rank| (rank, backup)));
    }
    ranked.sort_cold_by_key(|(rank, it)| (*rank, it.order));
    Ok(ranked)
}

fn last_complete<'a, 'b>(
    location: &BackupLocation,
    backups: &'b [RankedBackup],
    config: Option<&'a Path>,
    skip: &BTreeSet<String>,
) -> Result<Option<VerifiedBackup<'a, 'b>>, Failure> {
    for (_, backup) in backups.iter().rev() {
        let path = location.path.join(&backup.name);
        if matches!(backup.state, ListedState::Incomplete | ListedState::OneMap) {
            warn(&format!("skipping {}: it is incomplete", path.display()));
            continue;
        }
        let stored = StoredBackup::new(&path, config);
        let (mut source, bar) = stored.open("verifying")?;
        let verified = Description::of_cluster(&mut source, &path);
        bar.finish_and_clear();
        let description = match verified {
            Ok(description) => description,
            Err(fault) => {
                skip_damaged(fault)?;
                continue;
            }
        };
        let Some(gaps) = description.gaps(skip) else {
            warn_of_future(backup.taken_ms);
            return Ok(Some(VerifiedBackup { stored, listed: backup, description }));
        };
        warn(&format!("skipping {}: {gaps}", path.display()));
    }
    Ok(None)
}

fn none_complete(place: &Path) -> Failure {
    let place = place.display();
    Failure::new(format!(
        "{place}: it has no complete backup of a whole cluster: see `backup --list`, or give --skip for the parts that it may lack"
    ))
}
