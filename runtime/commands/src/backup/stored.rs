//! Reads an existing backup from a file or a bucket, with progress.

use std::cell::OnceCell;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::path::{Path, PathBuf};

use indicatif::ProgressBar;
use synod::internal::storage::is_archive;

use super::cluster;
use super::description::{Description, beginning_of, verify};
use super::destination::Destination;
use super::progress::{bar, reading};
use crate::connection::Connection;
use crate::failure::Failure;
use crate::s3::{Bucket, Download, S3Settings, is_url};

/// A backup that can be read several times. An object is downloaded once, so a schedule may prune it meanwhile.
pub struct StoredBackup<'a> {
    pub place: PathBuf,
    /// The node's file that may have `[backup.s3]`.
    config: Option<&'a Path>,
    /// It has no name, so it ends with the process.
    downloaded: OnceCell<File>,
}

impl<'a> StoredBackup<'a> {
    pub fn new(place: &Path, config: Option<&'a Path>) -> Self {
        Self { place: place.to_owned(), config, downloaded: OnceCell::new() }
    }

    /// A new backup of a whole cluster, in a temporary file.
    pub fn take(connection: &Connection, skip: &[String]) -> Result<Self, Failure> {
        let unkept =
            |error: io::Error| Failure::at(&std::env::temp_dir(), "keep a backup there (TMPDIR)", error);
        let folder = tempfile::tempdir().map_err(unkept)?;
        let mut destination = Destination::file(&folder.path().join("backup"))?;
        let file = File::open(&destination.name).map_err(unkept)?;
        // The file loses its name before it gets data, so a kill leaves none behind.
        drop(folder);
        cluster::take(connection, skip, &mut destination)?;
        Ok(Self::of_file(Path::new("the cluster's backup"), file))
    }

    /// A backup in a temporary file. `place` names it in errors.
    pub(super) fn of_file(place: &Path, file: File) -> Self {
        Self { place: place.to_owned(), config: None, downloaded: OnceCell::from(file) }
    }

    /// Reads it to its end. Gives its length too.
    pub fn verify(&self) -> Result<(Description, u64), Failure> {
        self.refuse_folder()?;
        let (mut source, bar) = self.open("verifying")?;
        verify(&mut source, &self.place, &bar)
    }

    /// The same without a local copy of an object.
    pub(super) fn verify_once(self) -> Result<(Description, u64), Failure> {
        if !is_url(&self.place) {
            return self.verify();
        }
        let (mut source, bar) = self.download("verifying")?;
        verify(&mut source, &self.place, &bar)
    }

    /// Whether it begins like a backup of a whole cluster.
    pub(crate) fn is_of_cluster(&self) -> Result<bool, Failure> {
        self.refuse_folder()?;
        Ok(is_archive(&beginning_of(self.file()?).map_err(|error| self.unread(error))?))
    }

    /// Opens it, with a bar that follows the reads.
    pub fn open(&self, verb: &'static str) -> Result<(impl Read + use<>, ProgressBar), Failure> {
        let file = self.file()?;
        let metadata = file.metadata().map_err(|error| self.unread(error))?;
        let bar = bar(metadata.is_file().then_some(metadata.len()), verb);
        Ok((reading(BufReader::new(file), &bar), bar))
    }

    fn refuse_folder(&self) -> Result<(), Failure> {
        if self.downloaded.get().is_some() || !self.place.is_dir() {
            return Ok(());
        }
        let advice = "it is a folder: name a file in it, write one with `backup FOLDER --at TIME FILE`, or restore with --newest";
        Err(Failure::at(&self.place, "read it", advice))
    }

    fn file(&self) -> Result<File, Failure> {
        if !is_url(&self.place) && self.downloaded.get().is_none() {
            return File::open(&self.place).map_err(|error| self.unread(error));
        }
        let mut file = match self.downloaded.get() {
            Some(file) => file,
            None => {
                let (mut source, bar) = self.download("downloading")?;
                let file = tempfile::tempfile().and_then(|mut it| io::copy(&mut source, &mut it).map(|_| it));
                bar.finish_and_clear();
                let action = format!("download it to {} (TMPDIR)", std::env::temp_dir().display());
                let file = file.map_err(|error| Failure::at(&self.place, &action, error))?;
                self.downloaded.get_or_init(|| file)
            }
        };
        file.rewind().and_then(|()| file.try_clone()).map_err(|error| self.unread(error))
    }

    fn download(&self, verb: &'static str) -> Result<(impl Read + use<>, ProgressBar), Failure> {
        let (bucket, key) = Bucket::of_object(&self.place, &S3Settings::read(self.config)?)?;
        let download = Download::new(bucket, key).map_err(|error| self.unread(error))?;
        let bar = bar(download.length, verb);
        Ok((reading(BufReader::new(download), &bar), bar))
    }

    fn unread(&self, error: io::Error) -> Failure {
        Failure::at(&self.place, "read it", error)
    }
}
