//! The files of one node's schedule, named `NODE.IDENTITY.TIME.backup`. All calls block.
//!
//! The cluster's identity is in the name. So a node that was restored or lost its disk never deletes the backups of the earlier cluster.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use actix_web::web::Bytes;
use time::OffsetDateTime;
use time::format_description::well_known::Iso8601;
use tokio::sync::mpsc::Receiver;

use crate::cli::backup::{Description, Target, utc};
use crate::cli::failure::Failure;

/// A directory, which other nodes and programs may use too. Times are seconds since 1970.
#[derive(Clone)]
pub(super) struct BackupDirectory {
    path: PathBuf,
    /// The beginning of the names of this node's files.
    prefix: String,
}

impl BackupDirectory {
    pub(super) fn new(path: &Path, node: &str, identity: &str) -> Self {
        Self { path: path.to_owned(), prefix: format!("{node}.{identity}.") }
    }

    /// The path of the backup that began at `time`.
    pub(super) fn file(&self, time: u64) -> PathBuf {
        self.path.join(format!("{}{}.backup", self.prefix, utc(time).replace(['-', ':'], "")))
    }

    /// The times of the complete backups, from the oldest on.
    pub(super) fn times(&self) -> Result<Vec<u64>, Failure> {
        let mut times: Vec<u64> = self.names()?.iter().filter_map(|name| self.time_of(name)).collect();
        times.sort_unstable();
        Ok(times)
    }

    /// Creates the directory, and deletes the partial files that an earlier process left.
    pub(super) fn prepare(&self) -> Result<(), Failure> {
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.path);
        created.map_err(|error| Failure::at(&self.path, "create it", error))?;
        let is_partial = |name: &&String| {
            let whole = name.strip_suffix(".part").and_then(|name| name.rsplit_once('.'));
            whole.is_some_and(|(whole, _random)| self.time_of(whole).is_some())
        };
        self.names()?.iter().filter(is_partial).try_for_each(|name| remove(&self.path.join(name)))
    }

    /// Writes the pieces up to the final `None`, and reads them back. Only a verified file gets its name.
    pub(super) fn write(
        &self,
        time: u64,
        mut pieces: Receiver<Option<Bytes>>,
    ) -> Result<Description, Failure> {
        self.prepare()?;
        let target = Target::new(&self.file(time))?;
        let (mut file, part) = (target.begin()?, target.part());
        while let Some(piece) = pieces.blocking_recv().ok_or_else(|| Failure::new("the backup broke off"))? {
            file.write_all(&piece).map_err(|error| Failure::at(part, "write it", error))?;
        }
        let written = File::open(part).map_err(|error| Failure::at(part, "read it", error))?;
        let description = Description::of_cluster(BufReader::new(written), part).map_err(Failure::of)?;
        target.keep()?;
        Ok(description)
    }

    /// Deletes the oldest backups until `keep` are left. `last` always stays, even if the clock was set back. Files with later times
    /// count apart then.
    pub(super) fn prune(&self, last: u64, keep: usize) -> Result<(), Failure> {
        let others = self.times()?.into_iter().rev().filter(|time| *time != last);
        let (earlier, later): (Vec<_>, Vec<_>) = others.partition(|time| *time < last);
        [earlier, later]
            .iter()
            .flat_map(|times| times.iter().skip(keep - 1))
            .try_for_each(|time| self.delete(*time))
    }

    pub(super) fn delete(&self, time: u64) -> Result<(), Failure> {
        remove(&self.file(time))
    }

    fn names(&self) -> Result<Vec<String>, Failure> {
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(|error| Failure::at(&self.path, "read it", error))?;
        Ok(entries.iter().filter_map(|entry| entry.file_name().into_string().ok()).collect())
    }

    /// `None` unless this schedule gives a file exactly this name.
    fn time_of(&self, name: &str) -> Option<u64> {
        let time = name.strip_prefix(&self.prefix)?.strip_suffix(".backup")?;
        let time =
            u64::try_from(OffsetDateTime::parse(time, &Iso8601::DEFAULT).ok()?.unix_timestamp()).ok()?;
        self.file(time).ends_with(name).then_some(time)
    }
}

fn remove(file: &Path) -> Result<(), Failure> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Failure::at(file, "delete it", error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_backup_stays_after_the_clock_was_set_back() {
        let root = tempfile::tempdir().unwrap();
        let directory = BackupDirectory::new(root.path(), "a", "1");
        assert!(directory.file(86_461).ends_with("a.1.19700102T000101Z.backup"));
        for time in [10, 20, 30, 40] {
            fs::write(directory.file(time), "").unwrap();
        }
        directory.prune(10, 3).unwrap();
        assert_eq!(directory.times().unwrap(), [10, 30, 40]);
        directory.prune(10, 1).unwrap();
        assert_eq!(directory.times().unwrap(), [10]);
        for time in [11, 90] {
            fs::write(directory.file(time), "").unwrap();
        }
        directory.prune(11, 2).unwrap();
        assert_eq!(directory.times().unwrap(), [10, 11, 90]);
    }

    #[test]
    fn a_backup_that_breaks_off_or_does_not_verify_leaves_no_file() {
        let root = tempfile::tempdir().unwrap();
        let directory = BackupDirectory::new(root.path(), "a", "1");
        for (count, cause) in [(1, "broke off"), (2, "this is no backup")] {
            let (sender, pieces) = tokio::sync::mpsc::channel(2);
            for piece in [Some(Bytes::from("half")), None].into_iter().take(count) {
                sender.try_send(piece).unwrap();
            }
            drop(sender);
            let failure = directory.write(1, pieces).err().unwrap().to_string();
            assert!(failure.contains(cause) && directory.names().unwrap().is_empty(), "{failure}");
        }
    }
}
