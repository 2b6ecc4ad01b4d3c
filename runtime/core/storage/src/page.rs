//! A small file of bytes and their CRC-32C that is replaced in one step. Blocking.

use std::io;
use std::path::Path;

use crate::disk::Disk;

/// Size of the checksum at the end, in bytes.
const CHECKSUM: usize = 4;
/// Bytes read at a time.
const PART: usize = 4096;

/// The bytes of a file of at most `limit`. `None` when there is none, or none that is whole.
///
/// # Errors
/// Those of the disk.
pub fn read_page(disk: &dyn Disk, path: &Path, limit: usize) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(path, false) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut page = Vec::new();
    while page.len() <= limit {
        let begun = page.len();
        page.resize(begun + PART, 0);
        let length = file.read_at(begun as u64, &mut page[begun..])?;
        page.truncate(begun + length);
        if length < PART {
            break;
        }
    }
    let Some(end) = page.len().checked_sub(CHECKSUM) else { return Ok(None) };
    let is_whole = crc32c::crc32c(&page[..end]).to_le_bytes() == page[end..];
    page.truncate(end);
    Ok(is_whole.then_some(page))
}

/// Replaces a file. A crash leaves the one before or this one.
///
/// # Errors
/// Those of the disk.
pub fn write_page(disk: &dyn Disk, path: &Path, page: &[u8]) -> io::Result<()> {
    let draft = path.with_extension("new");
    let file = disk.open(&draft, true)?;
    file.set_length(0)?;
    file.write_at(0, &[page, &crc32c::crc32c(page).to_le_bytes()].concat())?;
    file.sync()?;
    disk.rename(&draft, path)?;
    disk.sync_directory(Path::new(""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[test]
    fn a_page_is_read_whole_or_not_at_all() {
        let (mut disk, path) = (SimDisk::default(), Path::new("page"));
        assert_eq!(read_page(&disk, path, 10_000).unwrap(), None);
        for length in [0, 1, PART - CHECKSUM, PART, 3 * PART + 7] {
            let page = vec![7; length];
            write_page(&disk, path, &page).unwrap();
            disk = disk.crash(1);
            assert_eq!(read_page(&disk, path, 20_000).unwrap(), Some(page));
        }
        disk.open(path, false).unwrap().write_at(3, &[8]).unwrap();
        assert_eq!(read_page(&disk, path, 20_000).unwrap(), None);
    }
}
