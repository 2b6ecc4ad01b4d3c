//! The files of one node's schedule, named `NODE.IDENTITY.TIME.backup`. All calls block.
//!
//! The cluster's identity is in the name. So a node that was restored or lost its disk never deletes the backups of the earlier cluster.
//!
//! A backup that may lack parts has an empty marker beside it, `….backup.incomplete`. Its own name cannot show that, because an upload
//! is named before its first byte. The marker is created before the backup and deleted after it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use actix_web::web::Bytes;
use synod::storage::BackupFault;
use time::OffsetDateTime;
use time::format_description::well_known::Iso8601;
use tokio::sync::mpsc::Receiver;

use super::location::BackupLocation;
use crate::cli::backup::{Description, utc};
use crate::cli::failure::Failure;

const MARKER: &str = ".incomplete";

/// A directory, which other nodes and programs may use too. Times are seconds since 1970.
#[derive(Clone)]
pub(super) struct BackupDirectory {
    location: BackupLocation,
    /// The beginning of the names of this node's files.
    prefix: String,
    /// The parts that a complete backup may lack.
    skip: BTreeSet<String>,
}

/// The times of a schedule's files, each list from the oldest on.
pub(super) struct BackupTimes {
    complete: Vec<u64>,
    pub(super) incomplete: Vec<u64>,
    markers: Vec<u64>,
}

impl BackupDirectory {
    pub(super) fn new(location: BackupLocation, node: &str, identity: &str, skip: BTreeSet<String>) -> Self {
        Self { location, prefix: format!("{node}.{identity}."), skip }
    }

    /// The path of the backup that began at `time`.
    pub(super) fn file(&self, time: u64) -> PathBuf {
        self.location.path.join(self.name(time))
    }

    pub(super) fn times(&self) -> Result<BackupTimes, Failure> {
        let mut names = self.location.names(&self.prefix)?;
        names.sort_unstable();
        let markers: Vec<u64> =
            names.iter().filter_map(|name| self.time_of(name.strip_suffix(MARKER)?)).collect();
        let (incomplete, complete) = names
            .iter()
            .filter_map(|name| self.time_of(name))
            .partition(|time| markers.binary_search(time).is_ok());
        Ok(BackupTimes { complete, incomplete, markers })
    }

    /// The newest complete backup up to `now`. Earlier releases wrote no markers, so it reads local files and adds the missing ones.
    pub(super) fn last_complete(&self, now: u64) -> Result<Option<u64>, Failure> {
        for time in self.times()?.complete.into_iter().rev().filter(|time| *time <= now) {
            if !self.location.is_local() {
                return Ok(Some(time));
            }
            let path = self.file(time);
            match File::open(&path).map(|mut file| verify(&mut file, &path)) {
                Ok(Ok(description)) if description.gaps(&self.skip).is_none() => return Ok(Some(time)),
                // It may be complete, so it stays unmarked.
                Err(_) | Ok(Err(BackupFault::Read { .. } | BackupFault::Version { .. })) => {}
                Ok(_) => self.location.create_empty(&self.marker(time))?,
            }
        }
        Ok(None)
    }

    /// Deletes the partial files that an earlier process left.
    pub(super) fn prepare(&self) -> Result<(), Failure> {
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
        let mut destination = self.location.destination(&self.name(time))?;
        let mut source = PieceReader { pieces, current: Some(Bytes::new()) };
        let gaps = destination.copy(&mut source, verify)?.map_err(Failure::of)?.gaps(&self.skip);
        // A bucket checks the digest of each part. A file is read back instead.
        if let Some(part) = destination.part() {
            let mut written = File::open(part).map_err(|error| Failure::at(part, "read it", error))?;
            verify(&mut written, part).map_err(Failure::of)?;
        }
        if gaps.is_some() {
            self.location.create_empty(&self.marker(time))?;
        }
        destination.keep()?;
        Ok(gaps)
    }

    /// Deletes the backups that the new one at `last` replaces. An incomplete one replaces no complete one.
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

    fn name(&self, time: u64) -> String {
        format!("{}{}.backup", self.prefix, utc(time).replace(['-', ':'], ""))
    }

    fn marker(&self, time: u64) -> String {
        self.name(time) + MARKER
    }

    /// `None` unless this schedule gives a file exactly this name.
    fn time_of(&self, name: &str) -> Option<u64> {
        let time = name.strip_prefix(&self.prefix)?.strip_suffix(".backup")?;
        let time =
            u64::try_from(OffsetDateTime::parse(time, &Iso8601::DEFAULT).ok()?.unix_timestamp()).ok()?;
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
        let location = BackupLocation::new(root.to_owned(), &Default::default()).unwrap();
        BackupDirectory::new(location, "a", "1", BTreeSet::new())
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
