//! Walks MessagePack without recursion and without memory, so that what follows may trust lengths and nesting.
//!
//! Not a decoder: it knows no types. It exists because a deserializer recurses once per level, enums included, and believes
//! the lengths it reads; a hostile frame of a few kilobytes would otherwise overflow the stack.

use super::codec_error::DecodeError;

/// The deepest nesting of arrays and maps that is accepted.
pub const DEPTH_LIMIT: usize = 64;

/// How an option that holds nothing begins: an extension with one byte of data, of a type that applications may choose.
pub(crate) const HOLLOW: [u8; 2] = [0xD4, 0x6E];

/// Checks that `bytes` are exactly one MessagePack value, nested at most [`DEPTH_LIMIT`] deep, in which no length claims more
/// than there is. Gives whether options that hold nothing are among them.
///
/// # Errors
/// [`DecodeError::Truncated`], [`DecodeError::TooDeep`], [`DecodeError::Malformed`] or [`DecodeError::Trailing`].
pub(crate) fn check(bytes: &[u8]) -> Result<bool, DecodeError> {
    let mut rest = Scanner { bytes, has_hollow: false };
    let mut open = [0_u64; DEPTH_LIMIT];
    let mut depth = 0;
    loop {
        match rest.value()? {
            ValueKind::Leaf(length) => rest.skip(length)?,
            ValueKind::Branch(0) => {}
            // Every member takes a byte at least.
            ValueKind::Branch(members) if members > rest.bytes.len() as u64 => {
                return Err(DecodeError::Truncated);
            }
            ValueKind::Branch(members) => {
                *open.get_mut(depth).ok_or(DecodeError::TooDeep { limit: DEPTH_LIMIT })? = members;
                depth += 1;
                continue;
            }
        }
        loop {
            if depth == 0 {
                let excess = rest.bytes.len();
                return if excess == 0 { Ok(rest.has_hollow) } else { Err(DecodeError::Trailing { excess }) };
            }
            open[depth - 1] -= 1;
            if open[depth - 1] > 0 {
                break;
            }
            depth -= 1;
        }
    }
}

/// Whether options that hold nothing are in a value that this node has written.
pub(crate) fn has_hollow(bytes: &[u8]) -> bool {
    check(bytes) == Ok(true)
}

/// Checks that a value which this node has written is not nested too deeply to be read.
pub fn check_nesting(bytes: &[u8]) -> Result<(), DecodeError> {
    check(bytes).map(drop)
}

/// The elements of an array, or the keys and values of a map in turn. Other values have none.
pub fn parts(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Scanner { bytes: value, has_hollow: false };
    let count = if let Ok(ValueKind::Branch(count)) = rest.value() { count } else { 0 };
    (0..count).map_while(move |_| rest.bytes.split_off(..first_value(rest.bytes)?.len()))
}

/// The value with which `bytes` begin.
pub(crate) fn first_value(bytes: &[u8]) -> Option<&[u8]> {
    let (mut rest, mut open) = (Scanner { bytes, has_hollow: false }, 1);
    while open > 0 {
        open -= 1;
        match rest.value().ok()? {
            ValueKind::Leaf(length) => rest.skip(length).ok()?,
            ValueKind::Branch(members) => open += members,
        }
    }
    Some(&bytes[..bytes.len() - rest.bytes.len()])
}

enum ValueKind {
    /// Bytes that follow the marker and its length.
    Leaf(u64),
    /// Values that follow.
    Branch(u64),
}

struct Scanner<'a> {
    bytes: &'a [u8],
    /// Whether an option that holds nothing was among what was read.
    has_hollow: bool,
}

impl Scanner<'_> {
    /// Reads a marker and its length (MessagePack specification, "Formats").
    fn value(&mut self) -> Result<ValueKind, DecodeError> {
        let marker = self.number(1)? as u8;
        self.has_hollow |= marker == HOLLOW[0] && self.bytes.first() == Some(&HOLLOW[1]);
        Ok(match marker {
            0x00..=0x7F | 0xE0..=0xFF | 0xC0 | 0xC2 | 0xC3 => ValueKind::Leaf(0),
            0x80..=0x8F => ValueKind::Branch(2 * u64::from(marker & 0x0F)),
            0x90..=0x9F => ValueKind::Branch(u64::from(marker & 0x0F)),
            0xA0..=0xBF => ValueKind::Leaf(u64::from(marker & 0x1F)),
            0xC1 => return Err(DecodeError::Malformed),
            0xC4 | 0xD9 => ValueKind::Leaf(self.number(1)?),
            0xC5 | 0xDA => ValueKind::Leaf(self.number(2)?),
            0xC6 | 0xDB => ValueKind::Leaf(self.number(4)?),
            0xC7 => ValueKind::Leaf(1 + self.number(1)?),
            0xC8 => ValueKind::Leaf(1 + self.number(2)?),
            0xC9 => ValueKind::Leaf(1 + self.number(4)?),
            0xCC | 0xD0 => ValueKind::Leaf(1),
            0xCD | 0xD1 => ValueKind::Leaf(2),
            0xCA | 0xCE | 0xD2 => ValueKind::Leaf(4),
            0xCB | 0xCF | 0xD3 => ValueKind::Leaf(8),
            0xD4..=0xD8 => ValueKind::Leaf(1 + (1 << (marker - 0xD4))),
            0xDC => ValueKind::Branch(self.number(2)?),
            0xDD => ValueKind::Branch(self.number(4)?),
            0xDE => ValueKind::Branch(2 * self.number(2)?),
            0xDF => ValueKind::Branch(2 * self.number(4)?),
        })
    }

    fn number(&mut self, size: usize) -> Result<u64, DecodeError> {
        let (number, rest) = self.bytes.split_at_checked(size).ok_or(DecodeError::Truncated)?;
        self.bytes = rest;
        Ok(number.iter().fold(0, |value, &byte| value << 8 | u64::from(byte)))
    }

    fn skip(&mut self, length: u64) -> Result<(), DecodeError> {
        let length = usize::try_from(length).map_err(|_| DecodeError::Truncated)?;
        self.bytes = self.bytes.get(length..).ok_or(DecodeError::Truncated)?;
        Ok(())
    }
}
