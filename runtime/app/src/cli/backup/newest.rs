//! Chooses the newest complete backup in a directory or a bucket.
//!
//! The choice depends only on the stored files, so all founders of a cluster make the same one.

use std::collections::BTreeSet;
use std::path::Path;

use super::description::Description;
use super::listing::{ListedBackup, ListedHeader, ListedState, header_of, list, skip_damaged};
use super::location::BackupLocation;
use super::stored::StoredBackup;
use crate::cli::failure::Failure;
use crate::cli::output::warn;

/// Warns of each newer backup that it skips. `config` is a node's file, and `cluster` the name in it. The backup may lack
/// the parts in `skip`.
pub(crate) fn newest_complete<'a>(
    place: &Path,
    config: &'a Path,
    cluster: &str,
    skip: &BTreeSet<String>,
) -> Result<StoredBackup<'a>, Failure> {
    let location = BackupLocation::of_command(place, Some(config))?;
    let backups = list(&location, &location.names("")?, None)?;
    for backup in backups.iter().rev() {
        let path = place.join(&backup.name);
        if matches!(backup.state, ListedState::Incomplete | ListedState::OneMap) {
            warn(&format!("skipping {}: it is incomplete", path.display()));
            continue;
        }
        let stored = StoredBackup::new(&path, Some(config));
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
            check_one_cluster(&location, &backups, &header.cluster)?;
        }
        let Some(gaps) = description.gaps(skip) else { return Ok(stored) };
        warn(&format!("skipping {}: {gaps}", path.display()));
    }
    let place = place.display();
    Err(Failure::new(format!(
        "{place}: it has no complete backup of a whole cluster: see `backup --list`, or give --skip for the parts that it may lack"
    )))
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
                "{place}: it has backups of the clusters {cluster:?} and {other:?}: name one file, without --newest"
            )));
        }
    }
    Ok(())
}
