//! The last incarnation of a node, in a small file beside the log, so that a wall clock that was set back makes no node an earlier one.
//!
//! The log does not need the file: a node starts without it, and by the clock alone.

use std::io;
use std::path::Path;

use synod_protocols::Incarnation;

use crate::disk::Disk;

/// The incarnation and its CRC-32C, little-endian.
type IncarnationPage = [u8; 12];

fn file() -> &'static Path {
    Path::new("incarnation")
}

/// The incarnation of a process that starts when the wall clock shows `wall`: later than every one that the disk knows of, and kept
/// there. Blocking.
pub fn next_incarnation(disk: &dyn Disk, wall: Incarnation) -> Incarnation {
    let last = read(disk).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the node's last incarnation, the wall clock decides");
        None
    });
    let next = match last {
        Some(last) if last >= wall => {
            tracing::warn!("the wall clock shows a time before the node's last start");
            Incarnation(last.0.saturating_add(1))
        }
        Some(_) | None => wall,
    };
    if let Err(error) = write(disk, next) {
        tracing::warn!(%error, "cannot keep the node's incarnation; if the wall clock is set back, the next start takes longer");
    }
    next
}

/// `None` when there is none, or none that is whole.
fn read(disk: &dyn Disk) -> io::Result<Option<Incarnation>> {
    let file = match disk.open(file(), false) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut page: IncarnationPage = [0; 12];
    let length = file.read_at(0, &mut page)?;
    let (bytes, checksum) = page.split_at(8);
    let is_whole = length == page.len() && crc32c::crc32c(bytes).to_le_bytes() == checksum;
    let bytes = <[u8; 8]>::try_from(bytes).ok().filter(|_| is_whole);
    Ok(bytes.map(|bytes| Incarnation(u64::from_le_bytes(bytes))))
}

/// Replaces the file in one step.
fn write(disk: &dyn Disk, incarnation: Incarnation) -> io::Result<()> {
    let bytes = incarnation.0.to_le_bytes();
    let new = Path::new("incarnation.new");
    let draft = disk.open(new, true)?;
    draft.set_length(0)?;
    draft.write_at(0, &[&bytes[..], &crc32c::crc32c(&bytes).to_le_bytes()].concat())?;
    draft.sync()?;
    disk.rename(new, file())?;
    disk.sync_directory(Path::new(""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[test]
    fn incarnations_grow_whatever_the_clock_shows_and_after_a_power_cut() {
        let mut disk = SimDisk::default();
        let mut last = Incarnation(0);
        for wall in [1_000, 2_000, 500, 500, 2_001, 9_000, 1] {
            let next = next_incarnation(&disk, Incarnation(wall));
            assert!(next > last && next.0 >= wall, "{next:?} after {last:?} at {wall}");
            last = next;
            disk = disk.crash(wall);
        }
        assert_eq!(last, Incarnation(9_001));
    }

    #[test]
    fn what_is_damaged_or_cannot_be_written_leaves_it_to_the_clock() {
        let disk = SimDisk::default();
        next_incarnation(&disk, Incarnation(1 << 60));
        disk.open(file(), false).expect("it is there").write_at(3, &[7]).expect("there is room");
        assert_eq!(next_incarnation(&disk, Incarnation(5)), Incarnation(5));
        let full = SimDisk::default();
        full.set_capacity(Some(0));
        assert_eq!(next_incarnation(&full, Incarnation(5)), Incarnation(5));
    }
}
