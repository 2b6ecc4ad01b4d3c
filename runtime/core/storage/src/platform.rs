//! The calls to the file system that differ between Linux and other systems, such as macOS.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::fs::{FallocateFlags, fallocate};
#[cfg(target_os = "linux")]
use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags, syncfs};
use rustix::io::{Errno, retry_on_intr};

/// A program has one variant. Tests on Linux have both.
#[derive(Clone, Copy, Debug)]
pub(super) enum Platform {
    #[cfg(target_os = "linux")]
    Linux,
    #[cfg(any(test, not(target_os = "linux")))]
    Other,
}

impl Platform {
    #[cfg(target_os = "linux")]
    pub(super) const NATIVE: Self = Self::Linux;
    #[cfg(not(target_os = "linux"))]
    pub(super) const NATIVE: Self = Self::Other;

    /// Claims space up to `length` for a file of `before` bytes. It never shortens the file.
    pub(super) fn reserve(self, file: &File, before: u64, length: u64) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => {
                if before == 0 {
                    // Copy-on-write fails on a full disk, and the log has its own checksums. Most file systems have no such flag.
                    let _ =
                        ioctl_getflags(file).and_then(|flags| ioctl_setflags(file, flags | IFlags::NOCOW));
                }
            }
            #[cfg(any(test, not(target_os = "linux")))]
            Self::Other => {
                if before > 0 {
                    // On macOS, `fallocate` claims `length` further bytes, and then cuts the file to `length`.
                    return write_zeros(file, before, length);
                }
            }
        }
        match retry_on_intr(|| fallocate(file, FallocateFlags::empty(), 0, length)) {
            // These are one number only on Linux.
            Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP].contains(&error) => {
                write_zeros(file, before, length)
            }
            result => Ok(result?),
        }
    }

    /// Syncs a new directory whose parent cannot be opened. Only Linux guarantees that its name is then durable.
    pub(super) fn sync_name(self, directory: &File) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => Ok(syncfs(directory)?),
            #[cfg(any(test, not(target_os = "linux")))]
            Self::Other => directory.sync_all(),
        }
    }
}

/// Claims space on file systems that cannot be asked for it.
fn write_zeros(file: &File, mut offset: u64, length: u64) -> io::Result<()> {
    let zeros = vec![0; 1 << 20];
    while offset < length {
        let size = (length - offset).min(zeros.len() as u64);
        file.write_all_at(&zeros[..size as usize], offset)?;
        offset += size;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserving_adds_zeros_and_never_shortens_or_overwrites() {
        for platform in [Platform::NATIVE, Platform::Other] {
            let file = tempfile::NamedTempFile::new().unwrap();
            let mut expected = Vec::new();
            for length in [100, 10, 100, 101, 1_500_000, 1] {
                platform.reserve(file.as_file(), expected.len() as u64, length as u64).unwrap();
                expected.resize(expected.len().max(length), 0);
                assert!(std::fs::read(file.path()).unwrap() == expected, "{platform:?}, {length} bytes");
                expected.fill(7);
                file.as_file().write_all_at(&expected, 0).unwrap();
            }
        }
    }

    #[test]
    fn other_systems_sync_the_directory_itself() {
        let directory = tempfile::tempdir().unwrap();
        Platform::Other.sync_name(&File::open(directory.path()).unwrap()).unwrap();
        assert!(Platform::Other.sync_name(&File::open("/dev/null").unwrap()).is_err());
    }
}
