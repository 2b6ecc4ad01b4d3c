//! The parts of a backup in a restored directory. They wait there until their services start, because only the program knows who founds those.
//!
//! Each section is a file beside the snapshots, in the format of the whole backup.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use synod_wire::address::stable_hash;

use crate::backup::archive::{ArchiveEncoder, ArchiveHeader, SectionHeader};
use crate::backup::archive_reader::ArchiveReader;
use crate::backup::fault::BackupFault;
use crate::disk::{Disk, DiskFile};
use crate::snapshot::directory;

const EXTENSION: &str = ".restored";

/// The sections that a directory has. All methods that use the disk block.
pub struct RestoredParts {
    disk: Arc<dyn Disk>,
    /// The hash of each one's part, and its number.
    sections: Mutex<BTreeSet<(u64, u32)>>,
}

/// One section of a backup, as a service reads it after a restore. Reading blocks, and fails if the file is damaged.
pub struct RestoredPart(ArchiveReader<BufReader<FileReader>>);

pub struct SectionWriter {
    key: (u64, u32),
    file: Box<dyn DiskFile>,
    offset: u64,
    encoder: ArchiveEncoder,
}

pub(crate) struct FileReader {
    file: Box<dyn DiskFile>,
    offset: u64,
}

impl RestoredParts {
    pub(crate) fn find(disk: Arc<dyn Disk>) -> io::Result<Self> {
        let section = |name: &PathBuf| {
            let (part, section) = name.to_str()?.strip_suffix(EXTENSION)?.split_once('-')?;
            Some((u64::from_str_radix(part, 16).ok()?, section.parse().ok()?))
        };
        let sections = disk.list(directory())?.iter().filter_map(section).collect();
        Ok(Self { disk, sections: Mutex::new(sections) })
    }

    pub fn is_empty(&self) -> bool {
        self.sections.lock().is_empty()
    }

    /// The number of sections of a part. It holds while the part is deleted, because the last one goes last.
    pub fn count(&self, part: &str) -> usize {
        let part = hash(part);
        self.sections.lock().range((part, 0)..=(part, u32::MAX)).next_back().map_or(0, |it| it.1 as usize + 1)
    }

    /// Writes a section, durably once [`RestoredParts::sync`] has returned.
    pub fn write(
        &self,
        (header, section): (&ArchiveHeader, &SectionHeader),
        mut next: impl FnMut() -> Result<Option<Bytes>, BackupFault>,
    ) -> Result<(), BackupFault> {
        let mut writer = self.create(header, section)?;
        while let Some(chunk) = next()? {
            writer.write(&chunk)?;
        }
        self.finish(writer)
    }

    /// Begins a section, which [`RestoredParts::finish`] ends.
    pub fn create(
        &self,
        header: &ArchiveHeader,
        section: &SectionHeader,
    ) -> Result<SectionWriter, BackupFault> {
        let key = (hash(&section.part), section.section);
        let file = self.disk.open(&path(key), true).map_err(unwritten(key))?;
        let (mut encoder, first) = ArchiveEncoder::begin(header);
        let start = [first, encoder.section(section)].concat();
        file.write_at(0, &start).map_err(unwritten(key))?;
        Ok(SectionWriter { key, file, offset: start.len() as u64, encoder })
    }

    pub fn finish(
        &self,
        SectionWriter { key, file, offset, encoder }: SectionWriter,
    ) -> Result<(), BackupFault> {
        file.write_at(offset, &encoder.finish()).map_err(unwritten(key))?;
        file.sync().map_err(unwritten(key))?;
        self.sections.lock().insert(key);
        Ok(())
    }

    pub fn open(&self, part: &str, section: u32) -> Result<RestoredPart, BackupFault> {
        self.open_file((hash(part), section))
    }

    /// The header of the backup, if a section is left.
    pub fn header(&self) -> Result<Option<ArchiveHeader>, BackupFault> {
        let first = self.sections.lock().first().copied();
        first.map(|key| Ok(self.open_file(key)?.header().clone())).transpose()
    }

    /// Deletes all parts but these.
    pub fn retain<'a>(&self, parts: impl IntoIterator<Item = &'a str>) -> io::Result<()> {
        let kept: BTreeSet<u64> = parts.into_iter().map(hash).collect();
        let others: Vec<_> =
            self.sections.lock().iter().filter(|it| !kept.contains(&it.0)).copied().collect();
        for key in &others {
            self.disk.remove(&path(*key))?;
            self.sections.lock().remove(key);
        }
        if others.is_empty() { Ok(()) } else { self.sync() }
    }

    pub fn sync(&self) -> io::Result<()> {
        self.disk.sync_directory(directory())
    }

    fn open_file(&self, key: (u64, u32)) -> Result<RestoredPart, BackupFault> {
        let path = path(key);
        let file = self
            .disk
            .open(&path, false)
            .map_err(|source| BackupFault::Read { path: path.clone(), source })?;
        let mut archive = ArchiveReader::open(BufReader::new(FileReader::new(file)), &path)?;
        archive.next_section()?;
        Ok(RestoredPart(archive))
    }
}

impl SectionWriter {
    pub fn write(&mut self, data: &[u8]) -> Result<(), BackupFault> {
        let frames = self.encoder.data(data);
        self.file.write_at(self.offset, &frames).map_err(unwritten(self.key))?;
        self.offset += frames.len() as u64;
        Ok(())
    }
}

impl RestoredPart {
    /// The header of its backup. Fencing tokens and versions have to continue above its `floor`.
    #[doc(hidden)]
    #[must_use]
    pub fn header(&self) -> &ArchiveHeader {
        self.0.header()
    }
}

impl Read for RestoredPart {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl FileReader {
    pub(crate) fn new(file: Box<dyn DiskFile>) -> Self {
        Self { file, offset: 0 }
    }
}

impl Read for FileReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let size = self.file.read_at(self.offset, buffer)?;
        self.offset += size as u64;
        Ok(size)
    }
}

fn unwritten(key: (u64, u32)) -> impl FnOnce(io::Error) -> BackupFault {
    move |source| BackupFault::Write { path: path(key), source }
}

fn hash(part: &str) -> u64 {
    stable_hash(part.as_bytes())
}

fn path((part, section): (u64, u32)) -> PathBuf {
    directory().join(Path::new(&format!("{part:016x}-{section}{EXTENSION}")))
}
