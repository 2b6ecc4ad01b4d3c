//! Lists the backups in a directory or a bucket.
//!
//! The name and the marker describe a scheduled backup. Of any other file, only the header is read.

use std::io::Read;

use serde_json::{Value, json};
use synod::internal::storage::{BackupFault, BackupReader, is_archive};
use synod::internal::{FullBackup, INCOMPLETE_SUFFIX, split_backup_name};
use synod::services::backup::{ArchiveHeader, ArchiveReader};
use time::OffsetDateTime;
use time::format_description::well_known::Iso8601;

use super::description::beginning_of;
use super::location::BackupLocation;
use super::report::utc;
use crate::failure::Failure;
use crate::output::{Form, print, print_json, warn};
use crate::table::{Align, Table};

/// The empty file `.NAME.before-SECONDS` says that the backup `NAME` was written before one with that earlier date.
pub const BEFORE: &str = ".before-";
/// The empty file `.NAME.tag-TAG` identifies the settings of the schedule that wrote the backup `NAME`.
pub const TAG: &str = ".tag-";
/// The end of the tag of a schedule that skips parts.
pub const PARTIAL: &str = "-partial";

pub struct ListedBackup {
    pub name: String,
    /// When it began, in milliseconds since 1970. 0 for a backup of one map.
    pub taken_ms: u64,
    /// As [`FullBackup::order`].
    pub order: (u64, u64),
    pub state: ListedState,
    /// The name of its cluster, if a command took it.
    pub(crate) cluster: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ListedState {
    Complete,
    Incomplete,
    /// A command took it, so only its end shows whether it is complete.
    Unchecked,
    OneMap,
}

enum ListedHeader {
    Cluster(ArchiveHeader),
    Map,
}

/// `None` unless a schedule has written the file `name`, which is among the sorted `names`.
pub(super) fn scheduled_backup(names: &[String], name: &str) -> Option<FullBackup> {
    let (identity, time) = parse_name(name)?;
    let is_complete = names.binary_search(&format!("{name}{INCOMPLETE_SUFFIX}")).is_err();
    let successors = after(names, &format!(".{name}{BEFORE}"));
    let successor = successors.into_iter().filter_map(|it| it.parse::<u64>().ok()).min().unwrap_or(u64::MAX);
    Some(
        FullBackup::new(name.to_owned(), identity, time * 1000, is_complete)
            .written_before(successor.saturating_mul(1000)),
    )
}

/// The end of the name of a scheduled backup that began at `time`, in seconds since 1970.
pub fn name_suffix(time: u64) -> String {
    format!("{}.backup", utc(time).replace(['-', ':'], ""))
}

/// The identity and the time, if the name is exactly `NODE.IDENTITY.TIME.backup`.
pub fn parse_name(name: &str) -> Option<(&str, u64)> {
    let (identity, written) = split_backup_name(name)?;
    let time =
        u64::try_from(OffsetDateTime::parse(written, &Iso8601::DEFAULT).ok()?.unix_timestamp()).ok()?;
    name.ends_with(&format!(".{}", name_suffix(time))).then_some((identity, time))
}

/// The rest of each of the sorted `names` that begins with `prefix`.
pub fn after<'a>(names: &'a [String], prefix: &str) -> Vec<&'a str> {
    let first = names.partition_point(|name| name.as_str() < prefix);
    names[first..].iter().map_while(|name| name.strip_prefix(prefix)).collect()
}

/// `None` for a backup of a command or of an earlier release.
pub fn tag_of<'a>(names: &'a [String], name: &str) -> Option<&'a str> {
    after(names, &format!(".{name}{TAG}")).pop()
}

/// The scheduled backups of one identity among the sorted `names`, or without one all backups. They are in the order of their corrected dates.
pub fn list(
    location: &BackupLocation,
    names: &[String],
    identity: Option<&str>,
) -> Result<Vec<ListedBackup>, Failure> {
    let mut backups = Vec::<ListedBackup>::new();
    for name in names {
        let (taken_ms, state, cluster) = match parse_name(name) {
            Some((found, time)) if identity.unwrap_or(found) == found => {
                let is_marked = names.binary_search(&format!("{name}{INCOMPLETE_SUFFIX}")).is_ok();
                (time * 1000, if is_marked { ListedState::Incomplete } else { ListedState::Complete }, None)
            }
            _ if identity.is_some() || name.starts_with('.') => continue,
            _ if name.ends_with(INCOMPLETE_SUFFIX) || name.ends_with(".part") => continue,
            _ => match header_of(location, name)? {
                Some(ListedHeader::Cluster(header)) => {
                    (header.taken_ms, ListedState::Unchecked, Some(header.cluster))
                }
                Some(ListedHeader::Map) => (0, ListedState::OneMap, None),
                None => continue,
            },
        };
        let order = scheduled_backup(names, name).map_or((taken_ms, taken_ms), |it| it.order());
        let at = backups.partition_point(|it| it.order <= order);
        backups.insert(at, ListedBackup { name: name.clone(), taken_ms, order, state, cluster });
    }
    Ok(backups)
}

/// Prints a table, or one JSON object for each backup.
pub(super) fn print_list(location: &BackupLocation, form: Form) -> Result<(), Failure> {
    let mut table = Table::new(&[("taken", Align::Left), ("state", Align::Left), ("file", Align::Left)]);
    let names = location.names("")?;
    let backups = list(location, &names, None)?;
    if backups.is_empty() && form == Form::People {
        return Err(Failure::new(format!("{}: it has no backups", location.path.display())));
    }
    for ListedBackup { name, taken_ms, state, .. } in &backups {
        let is_partial = tag_of(&names, name).is_some_and(|tag| tag.ends_with(PARTIAL));
        let (file, time) = (location.path.join(name).display().to_string(), utc(taken_ms / 1000));
        let (time, taken_ms, state) = match state {
            ListedState::Complete if is_partial => (time, json!(taken_ms), "partial"),
            ListedState::Complete => (time, json!(taken_ms), "complete"),
            ListedState::Incomplete => (time, json!(taken_ms), "incomplete"),
            ListedState::Unchecked => (time, json!(taken_ms), "unchecked"),
            ListedState::OneMap => ("-".to_owned(), Value::Null, "map"),
        };
        match form {
            Form::People => table.row(vec![time, state.to_owned(), file]),
            Form::Programs => print_json(&json!({ "file": file, "taken_ms": taken_ms, "state": state }))?,
        }
    }
    if form == Form::People { print(table.render()) } else { Ok(()) }
}

/// `None` if it is no backup, or its beginning is damaged.
fn header_of(location: &BackupLocation, name: &str) -> Result<Option<ListedHeader>, Failure> {
    let path = location.path.join(name);
    let unread = |error: std::io::Error| Failure::at(&path, "read it", error);
    let Some(mut file) = location.open(name).map_err(unread)? else { return Ok(None) };
    let file: &mut dyn Read = &mut *file;
    let beginning = beginning_of(&mut *file).map_err(unread)?;
    let source: &mut dyn Read = &mut beginning.as_slice().chain(file);
    let header = if is_archive(&beginning) {
        ArchiveReader::open(source, &path).map(|it| ListedHeader::Cluster(it.header().clone()))
    } else {
        BackupReader::open(source, &path).map(|_| ListedHeader::Map)
    };
    match header {
        Ok(header) => Ok(Some(header)),
        Err(BackupFault::Foreign { .. }) => Ok(None),
        Err(fault) => skip_damaged(fault).map(|()| None),
    }
}

/// Warns of a fault in the file's bytes. Any other fault is a failure, because another machine might read that file.
pub(super) fn skip_damaged(fault: BackupFault) -> Result<(), Failure> {
    if matches!(fault, BackupFault::Read { .. } | BackupFault::Version { .. }) {
        return Err(Failure::of(fault));
    }
    warn(&format!("skipping {fault}"));
    Ok(())
}
