//! The files of a cluster's schedule, named `NODE.IDENTITY.TIME.backup`. All calls block.
//!
//! The cluster's identity is in the name. So a node that was restored or lost its disk never deletes the backups of the earlier cluster.
//!
//! A backup that may lack parts has an empty marker beside it, `….backup.incomplete`. Its own name cannot show that, because an upload
//! is named before its first byte. The marker is created before the backup and deleted after it.
//!
//! Two more kinds of empty files let nodes with equal settings share backups. `.NAME.tag-TAG` has the settings with which a backup was
//! written, and `.schedule.IDENTITY.TAG.NODE` those that a node has now. A node neither counts nor deletes a backup of another node,
//! unless it has this node's tag. Earlier releases write no tags, and ignore them.
//!
//! Dates give the order of backups. If a clock was wrong, the next backup adds the empty file `.NAME.before-SECONDS` for each
//! backup with a later date than its own.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use actix_web::web::Bytes;
use synod::internal::storage::BackupFault;
use synod::internal::{INCOMPLETE_SUFFIX, SCHEDULE_FILE};
use synod_commands::backup::{
    BEFORE, BackupLocation, Description, ListedBackup, ListedState, TAG, after, list, name_suffix,
    parse_name, tag_of,
};
use synod_commands::failure::Failure;
use tokio::sync::mpsc::Receiver;

use super::settings::ScheduleSettings;

/// A directory, which other nodes and programs may use too. Times are seconds since 1970.
#[derive(Clone)]
pub(super) struct BackupDirectory {
    location: BackupLocation,
    /// The beginning of the names of this node's files.
    prefix: String,
    node: String,
    identity: String,
    tag: String,
    /// The parts that a complete backup may lack.
    skip: BTreeSet<String>,
}

/// The times of this node's files, each list from the oldest on.
struct BackupTimes {
    complete: Vec<u64>,
    incomplete: Vec<u64>,
    markers: Vec<u64>,
}

impl BackupDirectory {
    pub(super) fn new(
        location: BackupLocation,
        node: &str,
        identity: &str,
        settings: &ScheduleSettings,
    ) -> Self {
        Self {
            location,
            prefix: format!("{node}.{identity}."),
            node: node.to_owned(),
            identity: identity.to_owned(),
            tag: settings.tag(),
            skip: settings.skip.clone(),
        }
    }

    /// The path of the backup that began at `time`.
    pub(super) fn file(&self, time: u64) -> PathBuf {
        self.location.path.join(self.name(time))
    }

    /// Records this node's tag in place of its earlier ones.
    pub(super) fn declare(&self) -> Result<(), Failure> {
        let (prefix, own) = (self.declarations(), format!("{}.{}", self.tag, self.node));
        let names = self.location.names(&prefix)?;
        let declared = after(&names, &prefix);
        if !declared.contains(&own.as_str()) {
            self.location.create_empty(&format!("{prefix}{own}"))?;
        }
        for rest in declared {
            if rest != own && rest.split_once('.').is_some_and(|(_, node)| node == self.node) {
                self.location.remove(&format!("{prefix}{rest}"))?;
            }
        }
        Ok(())
    }

    /// Whether another node has declared the same settings in this place.
    pub(super) fn is_shared(&self) -> Result<bool, Failure> {
        Ok(self.is_declared_by_another(&self.location.names(&self.declarations())?, &self.tag))
    }

    fn times(&self) -> Result<BackupTimes, Failure> {
        let names = self.location.names("")?;
        let markers: Vec<u64> = names
            .iter()
            .filter_map(|name| self.own_time(&names, name.strip_suffix(INCOMPLETE_SUFFIX)?))
            .collect();
        let (incomplete, complete) = names
            .iter()
            .filter_map(|name| self.own_time(&names, name))
            .partition(|time| markers.binary_search(time).is_ok());
        Ok(BackupTimes { complete, incomplete, markers })
    }

    /// The newest complete backup of this schedule within `times`, and the incomplete ones after it, from the newest on.
    ///
    /// Earlier releases wrote no markers, so it reads local files and adds the missing ones.
    pub(super) fn latest(&self, times: RangeInclusive<u64>) -> Result<(Option<u64>, Vec<u64>), Failure> {
        let mut incomplete = Vec::new();
        for backup in self.backups(&self.location.names("")?)?.iter().rev() {
            let (time, path) = (backup.taken_ms / 1000, self.location.path.join(&backup.name));
            if !times.contains(&time) || backup.order.0 != backup.taken_ms {
                continue;
            }
            if backup.state == ListedState::Complete {
                if !self.location.is_local() {
                    return Ok((Some(time), incomplete));
                }
                match File::open(&path).map(|mut file| verify(&mut file, &path)) {
                    Ok(Ok(it)) if it.gaps(&self.skip).is_none() => return Ok((Some(time), incomplete)),
                    // It may be complete, so it stays unmarked.
                    Err(_) | Ok(Err(BackupFault::Read { .. } | BackupFault::Version { .. })) => continue,
                    Ok(_) => self.location.create_empty(&format!("{}{INCOMPLETE_SUFFIX}", backup.name))?,
                }
            }
            incomplete.push(time);
        }
        Ok((None, incomplete))
    }

    /// Creates the directory, and deletes the partial files that an earlier process left.
    pub(super) fn prepare(&self) -> Result<(), Failure> {
        self.location.create()?;
        let is_partial = |name: &&String| {
            let whole = name.strip_suffix(".part").and_then(|name| name.rsplit_once('.'));
            whole.is_some_and(|(whole, _random)| self.time_of(whole).is_some())
        };
        self.location
            .names(&self.prefix)?
            .iter()
            .filter(is_partial)
            .try_for_each(|name| self.location.remove(name))
    }

    /// Writes the pieces up to the final `None`. Only a verified backup gets its name. Returns why it is incomplete, if it is.
    pub(super) fn write(
        &self,
        time: u64,
        pieces: Receiver<Option<Bytes>>,
    ) -> Result<Option<String>, Failure> {
        self.prepare()?;
        self.correct_dates(time)?;
        let mut destination = self.location.destination(&self.name(time))?;
        let mut source = PieceReader { pieces, current: Some(Bytes::new()) };
        let gaps = destination.copy(&mut source, verify)?.map_err(Failure::of)?.gaps(&self.skip);
        // A bucket checks the digest of each part. A file is read back instead.
        if let Some(part) = destination.part() {
            let mut written = File::open(part).map_err(|error| Failure::at(part, "read it", error))?;
            verify(&mut written, part).map_err(Failure::of)?;
        }
        self.location.create_empty(&self.tag_file(&self.name(time)))?;
        if gaps.is_some() {
            self.location.create_empty(&self.marker(time))?;
        }
        destination.keep()?;
        Ok(gaps)
    }

    /// Records that the backups of this cluster with a date after `now` were written before that time.
    fn correct_dates(&self, now: u64) -> Result<(), Failure> {
        let backups = list(&self.location, &self.location.names("")?, Some(&self.identity))?;
        let mut misdated = backups.iter().filter(|it| it.order.0 > now * 1000);
        misdated.try_for_each(|it| self.location.create_empty(&format!(".{}{BEFORE}{now}", it.name)))
    }

    /// Deletes this node's backups that the new one at `last` replaces. An incomplete one replaces no complete one.
    pub(super) fn prune(&self, last: u64, keep: usize) -> Result<(), Failure> {
        let BackupTimes { complete, incomplete, markers } = self.times()?;
        let mut replaced = [surplus(&complete, last, keep), surplus(&incomplete, last, keep)].concat();
        // Otherwise an incomplete backup would stay for ever, with data that was erased since.
        if let Some(oldest) = complete.iter().rev().filter(|time| **time <= last).nth(keep - 1) {
            replaced.extend(incomplete.iter().filter(|time| *time < oldest));
        }
        replaced.iter().try_for_each(|time| self.location.remove(&self.name(*time)))?;
        let mut unused = markers.iter().filter(|time| replaced.contains(time) || !incomplete.contains(time));
        unused.try_for_each(|time| self.location.remove(&self.marker(*time)))
    }

    /// Deletes this schedule's backups that have `keep` successors with its tag, and are `keep` intervals older than `last`.
    ///
    /// Without the lock, several nodes write the same backup. By the count alone, those would shorten the history.
    pub(super) fn prune_shared(&self, last: u64, keep: usize, interval_ms: u64) -> Result<(), Failure> {
        let (mut complete, mut incomplete) = (0, 0);
        let names = self.location.names("")?;
        for backup in self.backups(&names)?.iter().rev() {
            let Some(age_ms) = (last * 1000).checked_sub(backup.order.0) else { continue };
            let is_marked = backup.state == ListedState::Incomplete;
            let is_tagged = self.is_tagged(&names, &backup.name);
            let is_replaced = complete >= keep || (is_marked && incomplete >= keep);
            if is_replaced && age_ms >= interval_ms.saturating_mul(keep as u64) {
                self.location.remove(&backup.name)?;
                if is_marked {
                    self.location.remove(&format!("{}{INCOMPLETE_SUFFIX}", backup.name))?;
                }
                if is_tagged {
                    self.location.remove(&self.tag_file(&backup.name))?;
                }
            }
            complete += usize::from(is_tagged && !is_marked);
            incomplete += usize::from(is_tagged && is_marked);
        }
        self.remove_unused_notes(&names)
    }

    /// Of the tags only this node's, because another node may be about to name its backup.
    fn remove_unused_notes(&self, names: &[String]) -> Result<(), Failure> {
        for file in after(names, ".") {
            let own_tag = file.rsplit_once(TAG).filter(|(name, _)| self.time_of(name).is_some());
            let correction = file.rsplit_once(BEFORE).filter(|(name, _)| parse_name(name).is_some());
            if own_tag.or(correction).is_some_and(|(name, _)| !after(names, name).contains(&"")) {
                self.location.remove(&format!(".{file}"))?;
            }
        }
        Ok(())
    }

    /// The backups of this schedule: this node's own, and those with its tag.
    fn backups(&self, names: &[String]) -> Result<Vec<ListedBackup>, Failure> {
        let mut backups = list(&self.location, names, Some(&self.identity))?;
        backups.retain(|it| self.is_tagged(names, &it.name) || self.own_time(names, &it.name).is_some());
        Ok(backups)
    }

    /// The time of a backup of this node. `None` if it has earlier settings that another node still has, because that node relies on it.
    fn own_time(&self, names: &[String], name: &str) -> Option<u64> {
        let time = self.time_of(name)?;
        let earlier = tag_of(names, name).filter(|tag| *tag != self.tag);
        earlier.is_none_or(|tag| !self.is_declared_by_another(names, tag)).then_some(time)
    }

    fn is_tagged(&self, names: &[String], name: &str) -> bool {
        tag_of(names, name) == Some(self.tag.as_str())
    }

    fn is_declared_by_another(&self, names: &[String], tag: &str) -> bool {
        after(names, &format!("{}{tag}.", self.declarations())).iter().any(|node| *node != self.node)
    }

    fn declarations(&self) -> String {
        format!("{SCHEDULE_FILE}{}.", self.identity)
    }

    fn tag_file(&self, name: &str) -> String {
        format!(".{name}{TAG}{}", self.tag)
    }

    pub(super) fn name(&self, time: u64) -> String {
        format!("{}{}", self.prefix, name_suffix(time))
    }

    fn marker(&self, time: u64) -> String {
        self.name(time) + INCOMPLETE_SUFFIX
    }

    /// `None` unless this schedule gives a file exactly this name.
    fn time_of(&self, name: &str) -> Option<u64> {
        let (_, time) = parse_name(name)?;
        (self.name(time) == name).then_some(time)
    }
}

fn verify(source: &mut dyn Read, path: &Path) -> Result<Description, BackupFault> {
    Description::of_cluster(&mut BufReader::new(source), path)
}

/// The oldest times beyond `keep`, if `last` is among `times`. `last` always stays, even if the clock was set back. Later times
/// count apart then.
fn surplus(times: &[u64], last: u64, keep: usize) -> Vec<u64> {
    let Ok(at) = times.binary_search(&last) else { return Vec::new() };
    [&times[..at], &times[at + 1..]].map(|side| &side[..side.len().saturating_sub(keep - 1)]).concat()
}

struct PieceReader {
    pieces: Receiver<Option<Bytes>>,
    /// `None` at the end.
    current: Option<Bytes>,
}

impl Read for PieceReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.as_ref().is_some_and(Bytes::is_empty) {
            self.current =
                self.pieces.blocking_recv().ok_or_else(|| io::Error::other("the backup broke off"))?;
        }
        let Some(piece) = &mut self.current else { return Ok(0) };
        let count = piece.len().min(buffer.len());
        buffer[..count].copy_from_slice(&piece.split_to(count));
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn directory(root: &Path) -> BackupDirectory {
        directory_of(root, "a", &ScheduleSettings::default())
    }

    fn directory_of(root: &Path, node: &str, settings: &ScheduleSettings) -> BackupDirectory {
        let location = BackupLocation::new(root.to_owned(), &Default::default()).unwrap();
        BackupDirectory::new(location, node, "1", settings)
    }

    /// Adds a backup with its tag, and prunes all that it may replace.
    fn add(directory: &BackupDirectory, time: u64) {
        directory.declare().unwrap();
        directory.correct_dates(time).unwrap();
        for name in [directory.tag_file(&directory.name(time)), directory.name(time)] {
            fs::write(directory.location.path.join(name), "").unwrap();
        }
        directory.prune(time, 1).unwrap();
        directory.prune_shared(time, 1, 1000).unwrap();
    }

    #[test]
    fn backups_of_other_settings_or_releases_neither_count_nor_go() {
        for settings in [
            ScheduleSettings { keep: 1, ..Default::default() },
            ScheduleSettings { interval_ms: 1000, ..Default::default() },
            ScheduleSettings { log_interval_ms: Some(0), ..Default::default() },
            ScheduleSettings { skip: ["entities".to_owned()].into(), ..Default::default() },
        ] {
            let root = tempfile::tempdir().unwrap();
            let (own, other) = (directory(root.path()), directory_of(root.path(), "b", &settings));
            add(&other, 10);
            fs::write(other.file(20), "").unwrap();
            assert_eq!(own.latest(1..=30).unwrap(), (None, Vec::new()));
            add(&own, 30);
            assert_eq!(other.times().unwrap().complete, [10, 20]);
            assert!(!own.is_shared().unwrap());
        }
    }

    #[test]
    fn a_writer_with_new_settings_keeps_its_backups_while_another_node_has_the_old_ones() {
        let root = tempfile::tempdir().unwrap();
        let (before, new) = (directory(root.path()), ScheduleSettings { keep: 1, ..Default::default() });
        add(&before, 10);
        directory_of(root.path(), "b", &ScheduleSettings::default()).declare().unwrap();
        let changed = directory_of(root.path(), "a", &new);
        add(&changed, 20);
        assert!(before.file(10).exists());
        directory_of(root.path(), "b", &new).declare().unwrap();
        add(&changed, 30);
        assert!(changed.is_shared().unwrap());
        assert_eq!(changed.location.names("").unwrap().len(), 4, "a backup, its tag and two declarations");
    }

    #[test]
    fn the_last_backup_stays_after_the_clock_was_set_back() {
        let root = tempfile::tempdir().unwrap();
        let directory = directory(root.path());
        assert!(directory.file(86_461).ends_with("a.1.19700102T000101Z.backup"));
        for time in [10, 20, 30, 40] {
            fs::write(directory.file(time), "").unwrap();
        }
        directory.prune(10, 3).unwrap();
        assert_eq!(directory.times().unwrap().complete, [10, 30, 40]);
        directory.prune(10, 1).unwrap();
        assert_eq!(directory.times().unwrap().complete, [10]);
        for time in [11, 90] {
            fs::write(directory.file(time), "").unwrap();
        }
        directory.prune(11, 2).unwrap();
        assert_eq!(directory.times().unwrap().complete, [10, 11, 90]);
    }

    #[test]
    fn a_backup_with_a_future_date_is_ordered_and_pruned_as_it_was_written() {
        let root = tempfile::tempdir().unwrap();
        let directory = directory(root.path());
        let names = || directory.location.names("").unwrap();
        for time in [10, 9000, 20] {
            directory.correct_dates(time).unwrap();
            fs::write(directory.file(time), "").unwrap();
        }
        let times: Vec<u64> =
            directory.backups(&names()).unwrap().iter().map(|it| it.taken_ms / 1000).collect();
        assert_eq!(times, [10, 9000, 20]);
        fs::write(root.path().join(directory.tag_file(&directory.name(20))), "").unwrap();
        for _ in 0..2 {
            directory.prune_shared(30, 1, 1000).unwrap();
        }
        assert_eq!(names(), [directory.tag_file(&directory.name(20)), directory.name(20)]);
    }

    #[test]
    fn the_newest_complete_backups_stay_in_every_order_of_complete_and_incomplete_ones() {
        for pattern in 0..64_u32 {
            let root = tempfile::tempdir().unwrap();
            let (directory, mut complete) = (directory(root.path()), Vec::new());
            for time in 0..6_u64 {
                match (pattern >> time) & 1 {
                    0 => complete.push(time),
                    _ => fs::write(root.path().join(directory.marker(time)), "").unwrap(),
                }
                fs::write(directory.file(time), "").unwrap();
                directory.prune(time, 2).unwrap();
                let left = directory.times().unwrap();
                assert_eq!(left.complete, complete[complete.len().saturating_sub(2)..], "{pattern:b}");
                assert_eq!(left.markers, left.incomplete);
                assert!(left.incomplete.len() <= 2 && directory.file(time).exists());
                assert!(complete.len() < 2 || left.incomplete.iter().all(|it| *it > left.complete[0]));
            }
        }
    }

    #[test]
    fn backups_of_other_nodes_go_when_they_are_both_replaced_and_old() {
        // The beginning of each name, its time, whether it has a marker, and whether it stays.
        let lost = [
            ("b.2", 1, false, true),
            ("b.1", 70, true, false),
            ("b.1", 80, false, false),
            ("c.1", 90, false, true),
        ];
        let doubled = [
            ("b.1", 80, false, false),
            ("b.1", 90, false, true),
            ("c.1", 90, false, true),
            ("b.1", 100, false, true),
        ];
        let marked = [
            ("b.1", 1, false, true),
            ("b.1", 2, true, false),
            ("c.1", 3, true, true),
            ("b.1", 4, true, true),
        ];
        let ahead = [
            ("b.1", 1, false, false),
            ("b.1", 2, false, true),
            ("c.1", 900, false, true),
            ("c.1", 910, false, true),
        ];
        for files in [lost, doubled, marked, ahead] {
            let root = tempfile::tempdir().unwrap();
            let (directory, mut expected) = (directory(root.path()), Vec::new());
            for (writer, time, is_marked, stays) in files.into_iter().chain([("a.1", 100, false, true)]) {
                let backup = format!("{writer}.{}", name_suffix(time));
                let marker = is_marked.then(|| format!("{backup}{INCOMPLETE_SUFFIX}"));
                for name in [directory.tag_file(&backup), backup].into_iter().chain(marker) {
                    fs::write(root.path().join(&name), "").unwrap();
                    expected.extend(stays.then_some(name));
                }
            }
            directory.prune_shared(100, 2, 10_000).unwrap();
            expected.sort_unstable();
            assert_eq!(directory.location.names("").unwrap(), expected);
        }
    }

    #[test]
    fn a_backup_that_breaks_off_or_does_not_verify_leaves_no_file() {
        let root = tempfile::tempdir().unwrap();
        let directory = directory(root.path());
        for (count, cause) in [(1, "broke off"), (2, "this is no backup")] {
            let (sender, pieces) = tokio::sync::mpsc::channel(2);
            for piece in [Some(Bytes::from("half")), None].into_iter().take(count) {
                sender.try_send(piece).unwrap();
            }
            drop(sender);
            let failure = directory.write(1, pieces).err().unwrap().to_string();
            assert!(failure.contains(cause) && fs::read_dir(root.path()).unwrap().count() == 0, "{failure}");
        }
    }
}
