//! Chooses the newest complete backup, or the latest point, in a directory or a bucket.
//!
//! The choice depends only on the stored files, so all founders of a cluster make the same one.

use std::collections::BTreeSet;
use std::path::Path;

use super::coverage::warn_of_no_segments;
use super::description::Description;
use super::listing::{ListedBackup, ListedHeader, ListedState, header_of, list, skip_damaged};
use super::location::BackupLocation;
use super::point::PointReader;
use super::stored::StoredBackup;
use crate::cli::failure::Failure;
use crate::cli::output::warn;

/// Warns of each newer backup that it skips. `config` is a node's file, and `cluster` the name in it.
pub(crate) fn newest_complete<'a>(
    place: &Path,
    config: &'a Path,
    cluster: &str,
) -> Result<StoredBackup<'a>, Failure> {
    let location = BackupLocation::of_command(place, Some(config))?;
    let backups = list(&location, &location.names("")?, None)?;
    let newest = newest_since(0, (&location, &backups), Some(config), cluster, &BTreeSet::new())?;
    newest.ok_or_else(|| none_complete(place))
}

/// As [`newest_complete`], but folds the latest point of a continuous backup if no complete backup is newer. Says which it took.
pub(crate) fn newest_point<'a>(points: &PointReader<'a>, cluster: &str) -> Result<StoredBackup<'a>, Failure> {
    let (location, latest_ms) = (&points.location, points.covered_ms()?);
    let backups = list(location, &location.names("")?, None)?;
    let (since_ms, skip) = (latest_ms.map_or(0, |it| it + 1), points.skip.iter().cloned().collect());
    if let Some(stored) = newest_since(since_ms, (location, &backups), points.config, cluster, &skip)? {
        warn(&format!("the newest complete backup is {}", stored.place.display()));
        if !location.index()?.has_segments() {
            warn_of_no_segments(location);
        }
        return Ok(stored);
    }
    if latest_ms.is_none() {
        return Err(none_complete(&location.path));
    }
    point_for_cluster(points, None, cluster)
}

/// Folds the last point at or before a time, or the latest point, for nodes whose files have the name `cluster`.
pub(crate) fn point_for_cluster(
    points: &PointReader<'_>,
    at_ms: Option<u64>,
    cluster: &str,
) -> Result<StoredBackup<'static>, Failure> {
    let (location, (stored, report)) = (&points.location, points.fold(at_ms)?);
    if report.header.cluster != cluster {
        check_one_cluster(location, &list(location, &location.names("")?, None)?, &report.header.cluster)?;
    }
    Ok(stored)
}

fn newest_since<'a>(
    since_ms: u64,
    (location, backups): (&BackupLocation, &[ListedBackup]),
    config: Option<&'a Path>,
    cluster: &str,
    skip: &BTreeSet<String>,
) -> Result<Option<StoredBackup<'a>>, Failure> {
    for backup in backups.iter().rev().take_while(|it| it.taken_ms >= since_ms) {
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
        if let Description::Cluster(header, _) = &description
            && header.cluster != cluster
        {
            check_one_cluster(location, backups, &header.cluster)?;
        }
        let Some(gaps) = description.gaps(skip) else { return Ok(Some(stored)) };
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

/// A restore may rename a cluster, but has to know which one.
fn check_one_cluster(
    location: &BackupLocation,
    backups: &[ListedBackup],
    cluster: &str,
) -> Result<(), Failure> {
    for backup in backups {
        if let Some(ListedHeader::Cluster(other)) = header_of(location, &backup.name)?
            && other.cluster != cluster
        {
            let (place, other) = (location.path.display(), other.cluster);
            return Err(Failure::new(format!(
                "{place}: it has backups of the clusters {cluster:?} and {other:?}: name one file, without --newest or --at"
            )));
        }
    }
    Ok(())
}
