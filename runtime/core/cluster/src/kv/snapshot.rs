//! The map on disk: a version, the leases, the rows, each with lengths that are checked before memory is taken.
//!
//! Checksums are the business of whoever keeps the file. All numbers are little-endian.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::time::Duration;

use synod_protocols::{LogIndex, LogTime};

use crate::driver::Frozen;
use crate::kv::lease::Leases;
use crate::kv::model::LeaseId;
use crate::kv::row::{MapRow, RowBuilder};
use crate::kv::sorted_rows::SortedRows;

const MAGIC: &[u8; 8] = b"synodkv1";
/// A key or a value above this was never written by us.
const VALUE_BYTES: u32 = 1 << 30;

/// What a snapshot holds.
pub(crate) struct Saved {
    pub(crate) rows: SortedRows,
    pub(crate) leases: Leases,
    /// The last index at which something was applied.
    pub(crate) applied: LogIndex,
}

/// The map as it is. Costs a pointer for every 256 rows and three numbers for every lease.
pub(crate) fn freeze(rows: &SortedRows, leases: &Leases, applied: LogIndex) -> Frozen {
    let rows = rows.clone();
    let leases: Vec<_> = leases.iter().map(|(id, lease)| (id, lease.ttl, lease.ends)).collect();
    Frozen::new(move |writer| write(&rows, &leases, applied, writer))
}

/// What a snapshot holds.
pub(crate) fn read(reader: &mut dyn Read) -> io::Result<Saved> {
    let mut reader = BufReader::new(reader);
    let (applied, mut leases) = read_head(&mut reader)?;
    let (mut rows, mut builder) = (SortedRows::default(), RowBuilder::default());
    for _ in 0..number(&mut reader)? {
        let row = read_row(&mut reader, &mut builder)?;
        leases.attach(&row);
        rows.insert(row);
    }
    Ok(Saved { rows, leases, applied })
}

/// Gives each key with its value. It keeps no row in memory.
pub fn visit_snapshot(reader: &mut dyn Read, visit: &mut dyn FnMut(&str, &[u8])) -> io::Result<()> {
    read_head(reader)?;
    let mut builder = RowBuilder::default();
    for _ in 0..number(reader)? {
        let row = read_row(reader, &mut builder)?;
        visit(row.key(), row.value());
    }
    Ok(())
}

fn read_head(reader: &mut dyn Read) -> io::Result<(LogIndex, Leases)> {
    if &array::<8>(reader)? != MAGIC {
        return Err(bad("this is no snapshot of the map, or one of a later version"));
    }
    let applied = LogIndex(number(reader)?);
    let mut leases = Leases::default();
    for _ in 0..number(reader)? {
        let id = LeaseId(number(reader)?);
        let ttl = Duration::from_nanos(number(reader)?);
        leases.add(id, ttl, LogTime(number(reader)?));
    }
    Ok((applied, leases))
}

fn write(
    rows: &SortedRows,
    leases: &[(LeaseId, Duration, LogTime)],
    applied: LogIndex,
    writer: &mut dyn Write,
) -> io::Result<()> {
    let mut writer = BufWriter::new(writer);
    writer.write_all(MAGIC)?;
    writer.write_all(&applied.0.to_le_bytes())?;
    writer.write_all(&(leases.len() as u64).to_le_bytes())?;
    for (id, ttl, ends) in leases {
        writer.write_all(&id.0.to_le_bytes())?;
        let nanos = u64::try_from(ttl.as_nanos()).unwrap_or(u64::MAX);
        writer.write_all(&nanos.to_le_bytes())?;
        writer.write_all(&ends.0.to_le_bytes())?;
    }
    writer.write_all(&(rows.len() as u64).to_le_bytes())?;
    for row in rows.iter() {
        write_bytes(&mut writer, row.key_bytes())?;
        writer.write_all(&row.index().0.to_le_bytes())?;
        // Lease ids are log indexes, so zero is free to say "none".
        writer.write_all(&row.lease().map_or(0, |lease| lease.0).to_le_bytes())?;
        write_bytes(&mut writer, row.value())?;
    }
    writer.flush()
}

fn write_bytes(writer: &mut dyn Write, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(|_| bad("a value of 4 GiB"))?;
    writer.write_all(&length.to_le_bytes())?;
    writer.write_all(bytes)
}

fn read_row(reader: &mut dyn Read, builder: &mut RowBuilder) -> io::Result<MapRow> {
    // Not by the limit for callers: whoever executes commands of the map by himself may have written a longer one.
    let key =
        String::from_utf8(read_bytes(reader, VALUE_BYTES)?).map_err(|_| bad("a key that is no text"))?;
    let index = LogIndex(number(reader)?);
    let lease = Some(number(reader)?).filter(|&lease| lease != 0).map(LeaseId);
    let value = read_bytes(reader, VALUE_BYTES)?;
    Ok(builder.row(&key, &value, index, lease))
}

fn read_bytes(reader: &mut dyn Read, limit: u32) -> io::Result<Vec<u8>> {
    let length = u32::from_le_bytes(array(reader)?);
    if length > limit {
        return Err(bad("a length beyond its limit"));
    }
    // Grows with what is really there: a wrong length takes no memory.
    let mut bytes = Vec::new();
    if reader.take(u64::from(length)).read_to_end(&mut bytes)? < length as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes)
}

fn number(reader: &mut dyn Read) -> io::Result<u64> {
    Ok(u64::from_le_bytes(array(reader)?))
}

fn array<const N: usize>(reader: &mut dyn Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn bad(what: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}
