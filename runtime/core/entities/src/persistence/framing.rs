//! Parts of a snapshot, each behind its length as a `u32`. Records and rows share this form.

use std::io::{self, Read};

/// Writes the pieces behind the sum of their lengths.
pub(crate) fn write_part(out: &mut Vec<u8>, pieces: &[&[u8]]) -> io::Result<()> {
    let length = u32::try_from(pieces.iter().map(|piece| piece.len()).sum::<usize>());
    out.extend_from_slice(&length.map_err(io::Error::other)?.to_le_bytes());
    pieces.iter().for_each(|piece| out.extend_from_slice(piece));
    Ok(())
}

/// Appends a length and so many bytes. Takes memory only for bytes that are there.
pub(crate) fn read_part(reader: &mut dyn Read, most: u32, out: &mut Vec<u8>) -> io::Result<()> {
    let length = read_number(reader)?;
    if length > most {
        return Err(invalid("a length beyond its limit"));
    }
    out.extend_from_slice(&length.to_le_bytes());
    let end = out.len() + length as usize;
    while out.len() < end {
        let start = out.len();
        out.resize(end.min(start + (64 << 10)), 0);
        reader.read_exact(&mut out[start..])?;
    }
    Ok(())
}

pub(crate) fn read_number(reader: &mut dyn Read) -> io::Result<u32> {
    let mut number = [0; 4];
    reader.read_exact(&mut number)?;
    Ok(u32::from_le_bytes(number))
}

pub(crate) fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
