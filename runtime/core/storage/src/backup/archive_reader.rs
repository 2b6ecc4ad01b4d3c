//! Reads a backup of a whole cluster front to back, and verifies each frame. Blocking.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bytes::{Buf, Bytes};
use serde::de::DeserializeOwned;
use synod_wire::decode;

use crate::backup::archive::{
    ArchiveContents, ArchiveHeader, CHUNK_BYTES_MAX, FORMAT, FRAME_HEAD_BYTES, SectionHeader, checksum, kind,
};
use crate::backup::fault::BackupFault;
use crate::backup::header::MAGIC;
use crate::backup::reader::BackupSource;

/// Maximum size of a frame. The largest one lists the parts.
const FRAME_BYTES_MAX: usize = 16 << 20;
/// Maximum size of the last frame of a file.
pub const LAST_FRAME_BYTES_MAX: usize = FRAME_HEAD_BYTES + FRAME_BYTES_MAX;

/// A backup of a whole cluster that is being read. Its data counts only once the end was reached, because a file can be cut off.
pub struct ArchiveReader<R> {
    source: BackupSource<R>,
    header: ArchiveHeader,
    checksum: u32,
    /// The frame that has ended the data of a section.
    ahead: Option<(u8, Vec<u8>)>,
    /// The data that was verified and not read yet.
    chunk: Bytes,
    contents: Option<ArchiveContents>,
}

/// Whether a file that begins with these bytes is a backup of a whole cluster. It takes twelve to tell.
#[must_use]
pub fn is_archive(beginning: &[u8]) -> bool {
    format_of(beginning, MAGIC).is_some_and(|format| format >= FORMAT)
}

fn format_of(beginning: &[u8], magic: &[u8; 8]) -> Option<u32> {
    Some(u32::from_le_bytes(*beginning.strip_prefix(magic)?.first_chunk()?))
}

impl<R: Read> ArchiveReader<R> {
    /// Reads the header. `path` names the backup in errors.
    ///
    /// # Errors
    /// [`BackupFault`] if it cannot be read, is damaged, or is no backup of a whole cluster.
    pub fn open(reader: R, path: &Path) -> Result<Self, BackupFault> {
        let (archive, header) = Self::open_as(reader, path, MAGIC)?;
        Ok(Self { header, ..archive })
    }

    /// Opens another kind of file with these frames, and gives its header.
    pub(super) fn open_as<H: DeserializeOwned>(
        reader: R,
        path: &Path,
        magic: &[u8; 8],
    ) -> Result<(Self, H), BackupFault> {
        let (mut source, path) = (BackupSource::new(reader, path), path.to_owned());
        let format = match source.array::<12>() {
            Err(BackupFault::Cut { .. }) => None,
            beginning => format_of(&beginning?, magic),
        };
        match format {
            Some(FORMAT) => {}
            Some(found) if found > FORMAT => return Err(BackupFault::Version { path, found, known: FORMAT }),
            Some(_) | None => return Err(BackupFault::Foreign { path }),
        }
        let (header, chunk) = (ArchiveHeader::default(), Bytes::new());
        let mut archive = Self { source, header, checksum: 0, ahead: None, chunk, contents: None };
        let header = match archive.frame()? {
            (kind::HEADER, body) => archive.decoded(&body)?,
            _ => return Err(archive.damaged()),
        };
        Ok((archive, header))
    }

    /// Where and when it was taken.
    #[must_use]
    pub fn header(&self) -> &ArchiveHeader {
        &self.header
    }

    /// Verifies the rest of the file, and gives its contents.
    ///
    /// # Errors
    /// [`BackupFault`] if it is damaged or cut off.
    pub fn verify(mut self) -> Result<ArchiveContents, BackupFault> {
        while self.next_section()?.is_some() {}
        Ok(self.contents.unwrap_or_default())
    }

    /// Skips the rest of this section, and begins the next. `None` at the end of a whole file.
    #[doc(hidden)]
    pub fn next_section(&mut self) -> Result<Option<SectionHeader>, BackupFault> {
        self.chunk.clear();
        while self.next_chunk()?.is_some() {}
        match self.ahead.take() {
            None => Ok(None),
            Some((kind::PART, body)) => self.decoded(&body).map(Some),
            Some((kind::CONTENTS, body)) if self.source.end().is_ok() => {
                self.contents = Some(self.decoded(&body)?);
                Ok(None)
            }
            Some(_) => Err(self.damaged()),
        }
    }

    /// The next data of this section; `None` at its end.
    #[doc(hidden)]
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, BackupFault> {
        if self.ahead.is_some() || self.contents.is_some() {
            return Ok(None);
        }
        let (kind, body) = self.frame()?;
        if kind != kind::DATA {
            self.ahead = Some((kind, body));
            return Ok(None);
        }
        let fits =
            body.first_chunk().is_some_and(|size| u32::from_le_bytes(*size) as usize <= CHUNK_BYTES_MAX);
        let chunk = fits.then(|| lz4_flex::block::decompress_size_prepended(&body).ok()).flatten();
        chunk.map(|chunk| Some(chunk.into())).ok_or_else(|| self.damaged())
    }

    fn frame(&mut self) -> Result<(u8, Vec<u8>), BackupFault> {
        let head = self.source.array::<FRAME_HEAD_BYTES>()?;
        let mut head = &head[..];
        let (kind, length, expected) = (head.get_u8(), head.get_u32_le() as usize, head.get_u32_le());
        if length > FRAME_BYTES_MAX {
            return Err(self.damaged());
        }
        let body = self.source.bytes(length)?;
        self.checksum = checksum(self.checksum, kind, &body);
        if self.checksum == expected { Ok((kind, body)) } else { Err(self.damaged()) }
    }

    fn decoded<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, BackupFault> {
        decode(body, FRAME_BYTES_MAX).map_err(|_| self.damaged())
    }

    pub(super) fn damaged(&self) -> BackupFault {
        let (path, offset): (&PathBuf, _) = (&self.source.path, self.source.offset);
        BackupFault::damaged(path, format!("the frame before byte {offset} is not what was written"))
    }
}

/// Reads the data of the present section.
impl<R: Read> Read for ArchiveReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.next_chunk().map_err(io::Error::other)? {
                Some(chunk) => self.chunk = chunk,
                None => return Ok(0),
            }
        }
        let size = buffer.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut buffer[..size]);
        Ok(size)
    }
}

/// Whether these last bytes of a backup or a segment end with its last frame. The checksum would need all earlier bytes.
pub fn has_last_frame(end: &[u8]) -> bool {
    (0..end.len()).rev().any(|at| match end[at..] {
        [kind::CONTENTS, a, b, c, d, _, _, _, _, ref body @ ..] => {
            u32::from_le_bytes([a, b, c, d]) as usize == body.len()
                && decode::<ArchiveContents>(body, FRAME_BYTES_MAX).is_ok()
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::archive::ArchiveEncoder;

    /// The pieces of a file with two sections of one part, and an empty part.
    fn pieces(id: u64, data: &[u8]) -> Vec<Bytes> {
        let (mut encoder, first) = ArchiveEncoder::begin(&ArchiveHeader { id, ..ArchiveHeader::default() });
        let mut pieces = vec![first];
        for (part, section, data) in [("a", 0, data), ("a", 1, b"second"), ("b", 0, b"")] {
            pieces.push(encoder.section(&SectionHeader { part: part.to_owned(), section }));
            pieces.push(encoder.data(data));
        }
        encoder.contents.left_out.push("c".to_owned());
        pieces.push(encoder.finish());
        pieces
    }

    fn verify(file: &[u8]) -> Result<ArchiveContents, BackupFault> {
        ArchiveReader::open(file, Path::new("file"))?.verify()
    }

    #[test]
    fn sections_come_back_as_they_were_written_and_take_less_room() {
        let large = vec![7; 2 * CHUNK_BYTES_MAX + 1];
        let file = pieces(1, &large).concat();
        assert!(is_archive(&file) && file.len() < large.len() / 50);
        let (mut archive, mut read) =
            (ArchiveReader::open(&file[..], Path::new("file")).unwrap(), Vec::new());
        while let Some(SectionHeader { part, section }) = archive.next_section().unwrap() {
            let mut data = Vec::new();
            archive.read_to_end(&mut data).unwrap();
            read.push((format!("{part}{section}"), data));
        }
        let expected = [("a0", &large[..]), ("a1", b"second"), ("b0", b"")];
        assert!(read.iter().map(|(name, data)| (&**name, &**data)).eq(expected));
        let contents = archive.verify().unwrap();
        let parts: Vec<_> = contents.parts.iter().map(|it| (&*it.name, it.sections, it.bytes)).collect();
        assert_eq!(parts, [("a", 2, large.len() as u64 + 6), ("b", 1, 0)]);
        assert_eq!(contents.left_out, ["c"]);
    }

    #[test]
    fn a_file_that_is_cut_changed_extended_or_mixed_is_refused() {
        let (own, other) = (pieces(1, b"first"), pieces(2, b"first"));
        let file = own.concat();
        verify(&file).unwrap();
        for at in 0..file.len() {
            assert!(verify(&file[..at]).is_err(), "cut at {at}");
            let mut changed = file.clone();
            changed[at] ^= 0x10;
            assert!(verify(&changed).is_err(), "changed at {at}");
        }
        assert!(verify(&[&file[..], b"\n"].concat()).is_err());
        for at in (0..own.len()).filter(|at| !own[*at].is_empty()) {
            assert!(verify(&[&own[..at], &own[at + 1..]].concat().concat()).is_err(), "without {at}");
            let mixed = [&own[..at], &other[at..=at], &own[at + 1..]].concat();
            assert!(verify(&mixed.concat()).is_err(), "mixed at {at}");
        }
    }
}
