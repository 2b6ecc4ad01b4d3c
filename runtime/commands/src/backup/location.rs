//! A place with backups: a local directory, or a prefix in a bucket. All calls block.

use std::fs::{self, DirBuilder, File};
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use synod::internal::{NamePage, SEGMENT_FOLDER, list_all};

use super::blocking::block_on;
use super::destination::Destination;
use crate::failure::Failure;
use crate::s3::{Bucket, Download, S3Settings, is_url};

#[derive(Clone)]
pub struct BackupLocation {
    /// The directory, or the URL.
    pub path: PathBuf,
    /// With the beginning of the keys, which is empty or ends with a slash.
    bucket: Option<(Bucket, String)>,
}

impl BackupLocation {
    pub fn new(path: PathBuf, settings: &S3Settings) -> Result<Self, String> {
        let bucket = is_url(&path).then(|| Bucket::parse(&path.join(""), settings)).transpose()?;
        Ok(Self { path, bucket })
    }

    /// `config` is the node's file that may have `[backup.s3]`.
    pub(crate) fn of_command(path: &Path, config: Option<&Path>) -> Result<Self, Failure> {
        let settings = if is_url(path) { S3Settings::read(config)? } else { S3Settings::default() };
        Self::new(path.to_owned(), &settings).map_err(|reason| Failure::at(path, "read it", reason))
    }

    pub fn is_local(&self) -> bool {
        self.bucket.is_none()
    }

    /// The folder `name` in this place, which ends with a slash. An empty name gives the place itself.
    pub(crate) fn folder(&self, name: &str) -> Self {
        let bucket = self.bucket.as_ref().map(|(bucket, folder)| (bucket.clone(), format!("{folder}{name}")));
        Self { path: self.path.join(name), bucket }
    }

    /// Creates a missing directory.
    pub fn create(&self) -> Result<(), Failure> {
        if !self.is_local() {
            return Ok(());
        }
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.path);
        created.map_err(|error| Failure::at(&self.path, "create it", error))
    }

    /// The sorted names that begin with `prefix`.
    pub fn names(&self, prefix: &str) -> Result<Vec<String>, Failure> {
        if self.is_local() {
            return self.local_names(prefix, "").map_err(|error| Failure::at(&self.path, "read it", error));
        }
        Ok(block_on(Box::pin(list_all(self, "", prefix, "")))?.map_err(Failure::of)?.names)
    }

    /// The first of those names that sort after `after`. A directory gives all at once, and none if it does not exist.
    pub(super) fn page(&self, prefix: &str, after: &str) -> Result<NamePage, Failure> {
        let page = match &self.bucket {
            Some((bucket, folder)) => bucket.page(folder, prefix, after),
            None => match self.local_names(prefix, after) {
                Err(error) if matches!(error.kind(), NotFound | NotADirectory) => {
                    Ok(NamePage { is_last: true, ..NamePage::default() })
                }
                names => names.map(|names| self.local_page(names)),
            },
        };
        page.map_err(|error| Failure::at(&self.path, "read it", error))
    }

    fn local_names(&self, prefix: &str, after: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let name = entry?.file_name().into_string().ok();
            names.extend(name.filter(|it| it.starts_with(prefix) && it.as_str() > after));
        }
        names.sort_unstable();
        Ok(names)
    }

    /// A file that was deleted since it was listed has the size 0.
    fn local_page(&self, names: Vec<String>) -> NamePage {
        let size_of = |name: &String| fs::metadata(self.path.join(name)).map_or(0, |it| it.len());
        NamePage { sizes: names.iter().map(size_of).collect(), names, is_last: true }
    }

    /// The end of a file.
    pub(super) fn read_end(&self, name: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
        if let Some((bucket, folder)) = &self.bucket {
            return bucket.get_end(&format!("{folder}{name}"), bytes_max);
        }
        let (mut file, mut end) = (File::open(self.path.join(name))?, Vec::new());
        let start = file.metadata()?.len().saturating_sub(bytes_max);
        file.seek(SeekFrom::Start(start))?;
        file.take(bytes_max).read_to_end(&mut end)?;
        Ok(end)
    }

    /// `None` for a directory or a special file.
    pub(crate) fn open(&self, name: &str) -> io::Result<Option<Box<dyn Read>>> {
        let path = self.path.join(name);
        let file: Box<dyn Read> = match &self.bucket {
            Some((bucket, folder)) if !name.is_empty() => {
                Box::new(Download::new(bucket.clone(), format!("{folder}{name}"))?)
            }
            None if path.is_file() => Box::new(File::open(&path)?),
            None if name.starts_with(SEGMENT_FOLDER) && !path.exists() => {
                return Err(NotFound.into());
            }
            _ => return Ok(None),
        };
        Ok(Some(file))
    }

    pub fn destination(&self, name: &str) -> Result<Destination, Failure> {
        let path = self.path.join(name);
        match &self.bucket {
            Some((bucket, folder)) => Destination::object(&path, bucket.clone(), format!("{folder}{name}")),
            None => Destination::file(&path),
        }
    }

    /// Creates a new file durably, in a bucket with one request.
    pub(super) fn create_small(&self, name: &str, bytes: &[u8]) -> Result<(), Failure> {
        let unwritten = |error: io::Error| Failure::at(&self.path.join(name), "write it", error);
        match &self.bucket {
            _ if bytes.is_empty() => self.create_empty(name),
            Some((bucket, folder)) => bucket.put_new(&format!("{folder}{name}"), bytes).map_err(unwritten),
            None => {
                let mut destination = self.destination(name)?;
                destination.write_all(bytes).map_err(unwritten)?;
                destination.keep()
            }
        }
    }

    /// Creates an empty file durably.
    pub fn create_empty(&self, name: &str) -> Result<(), Failure> {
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

    pub fn remove(&self, name: &str) -> Result<(), Failure> {
        let path = self.path.join(name);
        let removed = match &self.bucket {
            Some((bucket, folder)) => bucket.delete(&format!("{folder}{name}")),
            None => fs::remove_file(&path),
        };
        match removed {
            Err(error) if error.kind() != NotFound => Err(Failure::at(&path, "delete it", error)),
            _ => Ok(()),
        }
    }
}
