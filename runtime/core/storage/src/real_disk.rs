//! A directory of the operating system's file system. What is made there is for its owner only: it holds everything that is replicated.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use parking_lot::Mutex;
use rustix::fs::{statfs, statvfs};
use rustix::io::Errno;
use synod_protocols::vec_map::VecMap;

use crate::disk::{Disk, DiskFile};
use crate::log_options::LogOptions;
use crate::platform::Platform;

/// Too many files are open: whoever has them gives them back, unless a job that waits behind this one does.
const FILES: Wait = Wait {
    errors: &[Errno::MFILE, Errno::NFILE],
    longest: Duration::from_secs(2),
    kind: io::ErrorKind::ResourceBusy,
};
/// The device fails to read: a path to it may be back at once, and a log that is taken for damaged costs the node its identity.
const READS: Wait =
    Wait { errors: &[Errno::IO], longest: Duration::from_secs(2), kind: io::ErrorKind::InvalidData };
/// The `statfs` types of file systems that write elsewhere what is overwritten: btrfs, ZFS and bcachefs.
const COPY_ON_WRITE: [u32; 3] = [0x9123_683E, 0x2FC1_2FC1, 0xCA45_1A4E];
/// How long to wait between two attempts.
const PAUSE: Duration = Duration::from_millis(20);

/// What is waited for.
struct Wait {
    /// The errors that may pass.
    errors: &'static [Errno],
    longest: Duration,
    /// What the error is called when they do not.
    kind: io::ErrorKind,
}

/// A tree below a directory, claimed by an advisory lock on its file `LOCK`.
#[derive(Debug)]
pub struct RealDisk {
    root: PathBuf,
    claim: Mutex<Option<File>>,
    /// Those that were synced stay open, so that the log goes on in a process that has too many files.
    directories: Mutex<VecMap<PathBuf, Arc<File>>>,
}

impl RealDisk {
    /// The tree below `root`, which is made if it is absent.
    ///
    /// # Errors
    /// As the operating system says.
    pub fn new(root: impl Into<PathBuf>) -> io::Result<Self> {
        let root = root.into();
        make_directory(&root, &sync_names).map_err(|error| named("make", &root, error))?;
        Ok(Self { root, claim: Mutex::default(), directories: Mutex::default() })
    }

    fn directory(&self, path: &Path) -> io::Result<Arc<File>> {
        if let Some(open) = self.directories.lock().lookup(path) {
            return Ok(Arc::clone(open));
        }
        let opened = Arc::new(patiently(&FILES, path, || File::open(path))?);
        self.directories.lock().insert(path.to_owned(), Arc::clone(&opened));
        Ok(opened)
    }

    fn open_within(&self, wait: &Wait, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        let path = self.root.join(path);
        let file = patiently(wait, &path, || private().read(true).create(create).open(&path));
        let file = file.map_err(|error| named("open", &path, error))?;
        Ok(Box::new(RealFile { file, path }))
    }
}

impl Disk for RealDisk {
    fn log_options(&self) -> LogOptions {
        let usual = LogOptions::default();
        match statfs(&self.root) {
            // There each zero would take room that the record in its place takes again.
            Ok(found) if COPY_ON_WRITE.contains(&(found.f_type as u32)) => {
                LogOptions { zeros_ahead: 0, ..usual }
            }
            Ok(_) | Err(_) => usual,
        }
    }

    fn free_bytes(&self) -> Option<u64> {
        // A file system without a limit reports no blocks.
        let found = statvfs(&self.root).ok().filter(|it| it.f_blocks > 0)?;
        Some(found.f_bavail.saturating_mul(found.f_frsize))
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Box<dyn DiskFile>> {
        self.open_within(&FILES, path, create)
    }

    fn open_at_once(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open_within(&Wait { longest: Duration::ZERO, ..FILES }, path, true)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let path = self.root.join(directory);
        let entries = match fs::read_dir(&path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(named("list", &path, error)),
        };
        let mut names = Vec::new();
        for entry in entries {
            names.push(PathBuf::from(entry.map_err(|error| named("list", &path, error))?.file_name()));
        }
        names.sort();
        Ok(names)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        let path = self.root.join(directory);
        make_directory(&path, &sync_names).map_err(|error| named("make", &path, error))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (path, to) = (self.root.join(from), self.root.join(to));
        fs::rename(&path, &to).map_err(|error| named("rename", &path, error))?;
        // Under these names there are others, if they are directories.
        self.directories.lock().retain(|open, _| !open.starts_with(&path) && !open.starts_with(&to));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let path = self.root.join(path);
        fs::remove_file(&path).map_err(|error| named("remove", &path, error))
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let path = self.root.join(directory);
        let opened = self.directory(&path);
        opened.and_then(|file| file.sync_all()).map_err(|error| named("sync", &path, error))
    }

    fn lock(&self) -> io::Result<()> {
        let path = self.root.join("LOCK");
        let file = private().create(true).open(&path);
        let file = file.map_err(|error| named("open", &path, error))?;
        let mut claim = self.claim.lock();
        if claim.is_some() {
            return Ok(());
        }
        match file.try_lock() {
            Ok(()) => {
                *claim = Some(file);
                Ok(())
            }
            Err(TryLockError::WouldBlock) => Err(io::Error::new(
                io::ErrorKind::WouldBlock,
                format!("{} is locked by another process", path.display()),
            )),
            Err(TryLockError::Error(error)) => Err(named("lock", &path, error)),
        }
    }

    fn unlock(&self) {
        // The claim is the open file's.
        drop(self.claim.lock().take());
    }
}

struct RealFile {
    file: File,
    path: PathBuf,
}

impl RealFile {
    fn read_within(&self, wait: &Wait, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut read = 0;
        while read < buffer.len() {
            let rest = &mut buffer[read..];
            match patiently(wait, &self.path, || self.file.read_at(rest, offset + read as u64)) {
                Ok(0) => break,
                Ok(length) => read += length,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(read)
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.read_within(&READS, offset, buffer)
    }

    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.read_within(&Wait { longest: Duration::ZERO, ..READS }, offset, buffer)
    }

    /// macOS has no such call, and some file systems refuse it.
    #[cfg(target_os = "linux")]
    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        use rustix::io::{ReadWriteFlags, preadv2};
        let length = buffer.len();
        preadv2(&self.file, &mut [io::IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT) == Ok(length)
    }

    /// macOS has no such call.
    #[cfg(target_os = "linux")]
    fn drop_cached(&self, offset: u64, length: u64) {
        use rustix::fs::{Advice, fadvise};
        if let Some(length) = std::num::NonZeroU64::new(length) {
            // After a failure, the read comes from the cache.
            let _ = fadvise(&self.file, offset, Some(length), Advice::DontNeed);
        }
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        // The length is among the metadata that this makes durable, times are not. Writes past the cache (`O_DIRECT` with `O_DSYNC`) made a commit
        // no faster on a virtual disk that cannot write durably by itself.
        self.file.sync_data()
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        let before = self.length()?;
        Platform::NATIVE.reserve(&self.file, before, length).inspect_err(|_| {
            // What was claimed before the failure is of no use; if it cannot be given back either, the error stands all the same.
            let _ = self.file.set_len(before);
        })
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }
}

/// To write files that nobody but their owner may read.
fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).truncate(false).mode(0o600);
    options
}

/// Makes a directory, and those above it that are missing, into which nobody but their owner may look. Each has its name durably before
/// anything is made in it; `sync` makes the names in a directory durable.
fn make_directory(path: &Path, sync: &dyn Fn(&Path) -> io::Result<()>) -> io::Result<()> {
    // The root and the working directory are there.
    let Some(above) = path.parent() else { return Ok(()) };
    let above = if above.as_os_str().is_empty() { Path::new(".") } else { above };
    let make = || DirBuilder::new().mode(0o700).create(path);
    let made = match make() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make_directory(above, sync)?;
            make()
        }
        made => made,
    };
    match made {
        Ok(()) => sync(above).or_else(|error| match error.kind() {
            // The process may make names there and not read them.
            io::ErrorKind::PermissionDenied => Platform::NATIVE.sync_name(&File::open(path)?),
            _ => Err(error),
        }),
        Err(_) if path.is_dir() => {
            // The process that made it may have died before the sync. A directory that was always there needs none, so a failure means nothing.
            let _ = sync(above);
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Makes the names in a directory durable.
fn sync_names(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Does something, and does it again as long as it fails in a way that may pass, for a while from the first failure on: a device may take
/// many seconds to fail.
#[expect(
    clippy::disallowed_methods,
    reason = "only a worker of the disk waits here, which blocks by contract"
)]
fn patiently<T>(wait: &Wait, path: &Path, mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut failing_since = None;
    loop {
        let error = match attempt() {
            Err(error) if Errno::from_io_error(&error).is_some_and(|error| wait.errors.contains(&error)) => {
                error
            }
            result => return result,
        };
        let is_first = failing_since.is_none();
        if failing_since.get_or_insert_with(Instant::now).elapsed() >= wait.longest {
            return Err(io::Error::new(wait.kind, error.to_string()));
        }
        if is_first {
            tracing::warn!(path = %path.display(), %error, "the disk waits, and tries again");
        }
        thread::sleep(PAUSE);
    }
}

fn named(operation: &str, path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {operation} {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn what_may_pass_is_waited_for() {
        for (wait, error) in [(FILES, Errno::MFILE), (READS, Errno::IO)] {
            let mut failures = 3;
            let attempt = || {
                failures -= 1;
                if failures > 0 { Err(error.into()) } else { Ok(failures) }
            };
            assert_eq!(patiently(&wait, Path::new("x"), attempt).unwrap(), 0);
            let missing = patiently(&wait, Path::new("x"), || Err::<(), _>(Errno::NOENT.into()));
            assert_eq!(missing.unwrap_err().kind(), io::ErrorKind::NotFound);
            let wait = Wait { longest: Duration::ZERO, ..wait };
            let lasting = patiently(&wait, Path::new("x"), || Err::<(), _>(error.into())).unwrap_err();
            assert_eq!(
                (lasting.kind(), lasting.to_string()),
                (wait.kind, io::Error::from(error).to_string())
            );
        }
    }

    #[test]
    fn a_file_is_made_written_reserved_renamed_and_removed() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path().join("data")).unwrap();
        let (inside, one, two) = (Path::new("a/b"), Path::new("a/b/1"), Path::new("a/b/2"));
        assert_eq!(disk.list(inside).unwrap(), Vec::<PathBuf>::new());
        assert_eq!(disk.open(one, true).err().unwrap().kind(), io::ErrorKind::NotFound);
        disk.create_directory(inside).unwrap();
        let missing = disk.open(one, false).err().unwrap();
        assert!(missing.kind() == io::ErrorKind::NotFound && missing.to_string().contains("data/a/b/1"));

        let file = disk.open(one, true).unwrap();
        file.reserve(10_000).unwrap();
        file.write_at(9_998, b"end").unwrap();
        file.sync().unwrap();
        assert_eq!(file.length().unwrap(), 10_001);
        file.reserve(100).unwrap();
        assert_eq!(file.length().unwrap(), 10_001, "reserving never shortens");
        let mut bytes = [7; 8];
        assert_eq!(file.read_at(9_996, &mut bytes).unwrap(), 5, "the file ends");
        assert_eq!(&bytes[..5], b"\0\0end");
        file.set_length(4).unwrap();

        disk.open(two, true).unwrap();
        assert_eq!(disk.list(inside).unwrap(), vec![PathBuf::from("1"), PathBuf::from("2")]);
        disk.rename(one, two).unwrap();
        disk.sync_directory(inside).unwrap();
        assert_eq!(disk.list(inside).unwrap(), vec![PathBuf::from("2")]);
        assert_eq!(disk.open(two, false).unwrap().length().unwrap(), 4);
        disk.remove(two).unwrap();
        assert!(disk.remove(two).is_err());
    }

    #[test]
    fn a_directory_is_synced_without_another_open_file_until_it_has_another_name() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path()).unwrap();
        let (one, two) = (Path::new("one"), Path::new("two"));
        disk.create_directory(one).unwrap();
        disk.sync_directory(one).unwrap();
        let kept = disk.directory(&directory.path().join(one)).unwrap();
        disk.sync_directory(one).unwrap();
        assert_eq!(Arc::strong_count(&kept), 2);
        disk.rename(one, two).unwrap();
        assert_eq!(Arc::strong_count(&kept), 1);
        assert_eq!(disk.sync_directory(one).unwrap_err().kind(), io::ErrorKind::NotFound);
        disk.sync_directory(two).unwrap();
    }

    #[test]
    fn a_sync_reaches_the_device() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path()).unwrap();
        // This device takes what is written and flushed, and refuses to make it durable.
        let nowhere = Path::new("/dev/null");
        let file = disk.open(nowhere, false).unwrap();
        file.write_at(0, b"lost").unwrap();
        assert!(file.sync().is_err());
        assert!(disk.sync_directory(nowhere).is_err());
        assert!(sync_names(nowhere).is_err());
    }

    #[test]
    fn a_directory_has_its_name_durably_before_anything_is_made_in_it() {
        let directory = tempfile::tempdir().unwrap();
        let synced = std::cell::RefCell::new(Vec::new());
        let sync = |path: &Path| {
            let inside: Vec<_> = fs::read_dir(path)?.map(|entry| entry.unwrap().file_name()).collect();
            synced.borrow_mut().push((path.strip_prefix(directory.path()).unwrap().to_owned(), inside.len()));
            Ok(())
        };
        make_directory(&directory.path().join("a/b/c"), &sync).unwrap();
        let each = ["", "a", "a/b"].map(|path| (PathBuf::from(path), 1));
        assert_eq!(synced.take(), each);
        make_directory(&directory.path().join("a/b/c"), &sync).unwrap();
        assert_eq!(synced.take(), each[2..], "whoever made it may have died before");
        let refusal = |_: &Path| Err(io::Error::other("the disk failed to sync"));
        assert!(make_directory(&directory.path().join("d"), &refusal).is_err());
        make_directory(Path::new(""), &refusal).unwrap();
        make_directory(Path::new("/"), &refusal).unwrap();
    }

    #[test]
    fn nobody_but_its_owner_may_read_what_is_made() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::new(directory.path().join("above/data")).unwrap();
        disk.create_directory(Path::new("a/b")).unwrap();
        disk.open(Path::new("a/b/1"), true).unwrap();
        disk.lock().unwrap();
        let mode = |path: &str| {
            fs::metadata(directory.path().join("above").join(path)).unwrap().permissions().mode() & 0o777
        };
        assert_eq!(["", "data", "data/a", "data/a/b"].map(mode), [0o700; 4]);
        assert_eq!(["data/LOCK", "data/a/b/1"].map(mode), [0o600; 2]);
    }

    #[test]
    fn a_tree_belongs_to_one_until_it_is_given_back_or_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let first = RealDisk::new(directory.path()).unwrap();
        first.lock().unwrap();
        first.lock().unwrap();
        let second = RealDisk::new(directory.path()).unwrap();
        assert_eq!(second.lock().unwrap_err().kind(), io::ErrorKind::WouldBlock);
        first.unlock();
        second.lock().unwrap();
        assert_eq!(first.lock().unwrap_err().kind(), io::ErrorKind::WouldBlock);
        drop(second);
        first.lock().unwrap();
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a disk that takes long to fail")]
    fn a_disk_that_takes_long_to_fail_is_asked_only_once_more() {
        let mut attempts = 0;
        let wait = Wait { longest: PAUSE * 2, ..READS };
        let failed = patiently(&wait, Path::new("x"), || {
            attempts += 1;
            thread::sleep(PAUSE * 2);
            Err::<(), _>(Errno::IO.into())
        });
        assert_eq!((failed.unwrap_err().kind(), attempts), (wait.kind, 2));
    }
}
