//! The operations of a schedule on a local directory, or on a prefix in a bucket. All calls block.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use crate::cli::backup::Destination;
use crate::cli::failure::Failure;
use crate::cli::s3::{Bucket, S3Settings, is_url};

#[derive(Clone)]
pub(super) struct BackupLocation {
    /// The directory, or the URL.
    pub(super) path: PathBuf,
    /// With the beginning of the keys, which is empty or ends with a slash.
    bucket: Option<(Bucket, String)>,
}

impl BackupLocation {
    pub(super) fn new(path: PathBuf, settings: &S3Settings) -> Result<Self, String> {
        let bucket = is_url(&path).then(|| Bucket::parse(&path.join(""), settings)).transpose()?;
        Ok(Self { path, bucket })
    }

    pub(super) fn is_local(&self) -> bool {
        self.bucket.is_none()
    }

    /// Checks that a bucket answers.
    pub(super) fn probe(&self) -> Result<(), Failure> {
        let Some((bucket, folder)) = &self.bucket else { return Ok(()) };
        bucket.probe(folder).map_err(|error| Failure::at(&self.path, "read it", error))
    }

    /// The names, in a bucket only those that begin with `prefix`. It creates a missing directory.
    pub(super) fn names(&self, prefix: &str) -> Result<Vec<String>, Failure> {
        let unread = |error| Failure::at(&self.path, "read it", error);
        if let Some((bucket, folder)) = &self.bucket {
            return bucket.list(&format!("{folder}{prefix}")).map_err(unread);
        }
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.path);
        created.map_err(|error| Failure::at(&self.path, "create it", error))?;
        let entries = fs::read_dir(&self.path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let names = entries.map_err(unread)?.into_iter().filter_map(|it| it.file_name().into_string().ok());
        Ok(names.collect())
    }

    pub(super) fn destination(&self, name: &str) -> Result<Destination, Failure> {
        let path = self.path.join(name);
        match &self.bucket {
            Some((bucket, folder)) => Destination::object(&path, bucket.clone(), format!("{folder}{name}")),
            None => Destination::file(&path),
        }
    }

    /// Creates an empty file durably.
    pub(super) fn create_empty(&self, name: &str) -> Result<(), Failure> {
        let path = self.path.join(name);
        let created = match &self.bucket {
            Some((bucket, folder)) => bucket.put_empty(&format!("{folder}{name}")),
            None => File::options()
                .create(true)
                .append(true)
                .open(&path)
                .and_then(|_| File::open(&self.path)?.sync_all()),
        };
        created.map_err(|error| Failure::at(&path, "write it", error))
    }

    pub(super) fn remove(&self, name: &str) -> Result<(), Failure> {
        let path = self.path.join(name);
        let removed = match &self.bucket {
            Some((bucket, folder)) => bucket.delete(&format!("{folder}{name}")),
            None => fs::remove_file(&path),
        };
        match removed {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(Failure::at(&path, "delete it", error))
            }
            _ => Ok(()),
        }
    }
}
