//! Adjacent rows, which are stored, read and cached together.
//!
//! A stored row has the number of bytes that its key shares with the one before, the rest of the key, and the value, as in `packed_changes`.

use std::io;

use bytes::Bytes;

use crate::persistence::framing::{invalid, write_part};
use crate::persistence::packed_changes::{put, take_bytes, take_number};
use crate::persistence::rows::keys::RowSpan;

/// Maximum size of the keys and values in a block with several rows, and their number.
const BLOCK_BYTES: usize = 16 << 10;
const BLOCK_ROWS: usize = 256;
/// About how much memory an empty block takes in a cache.
const EMPTY_BYTES: usize = 128;

/// A key and its value.
pub(crate) type SortedRow = (Bytes, Bytes);

/// Its rows share one allocation.
pub(crate) struct RowBlock {
    pub(crate) rows: Vec<SortedRow>,
    pub(crate) memory_bytes: usize,
}

impl RowBlock {
    pub(super) fn decode(mut stored: &[u8]) -> io::Result<Self> {
        let (mut bytes, mut lengths, mut last) = (Vec::with_capacity(BLOCK_BYTES), Vec::new(), 0..0);
        while !stored.is_empty() {
            let mut take = || {
                let shared = usize::try_from(take_number(&mut stored)?).ok()?;
                let (suffix, value) = (take_bytes(&mut stored)?, take_bytes(&mut stored)?);
                let before: &[u8] = &bytes[last.clone()];
                (before.get(shared..)? < suffix && lengths.len() < BLOCK_ROWS)
                    .then_some((shared, suffix, value))
            };
            let (shared, suffix, value) = take().ok_or_else(|| invalid("a malformed row"))?;
            let start = bytes.len();
            bytes.extend_from_within(last.start..last.start + shared);
            bytes.extend_from_slice(suffix);
            last = start..bytes.len();
            bytes.extend_from_slice(value);
            lengths.push((last.len(), value.len()));
        }
        Ok(Self::new(bytes, &lengths))
    }

    /// A copy without the rows that `is_hidden` names.
    pub(super) fn without(&self, is_hidden: &dyn Fn(&Bytes) -> bool) -> Self {
        let (mut bytes, mut lengths) = (Vec::new(), Vec::new());
        for (key, value) in self.rows.iter().filter(|(key, _)| !is_hidden(key)) {
            bytes.extend_from_slice(key);
            bytes.extend_from_slice(value);
            lengths.push((key.len(), value.len()));
        }
        Self::new(bytes, &lengths)
    }

    pub(super) fn rows_in(&self, span: &RowSpan) -> &[SortedRow] {
        let rows = &self.rows[self.rows.partition_point(|(key, _)| *key < span.start)..];
        &rows[..rows.partition_point(|(key, _)| *key < span.end)]
    }

    fn new(bytes: Vec<u8>, lengths: &[(usize, usize)]) -> Self {
        let memory_bytes = EMPTY_BYTES + bytes.len() + lengths.len() * size_of::<SortedRow>();
        let mut bytes = Bytes::from(bytes.into_boxed_slice());
        let rows =
            lengths.iter().map(|(key, value)| (bytes.split_to(*key), bytes.split_to(*value))).collect();
        Self { rows, memory_bytes }
    }
}

/// Appends ascending rows as blocks, each behind its length as a `u32`.
pub(crate) fn write_blocks(rows: &[SortedRow], out: &mut Vec<u8>) -> io::Result<()> {
    debug_assert!(rows.is_sorted_by(|one, next| one.0 < next.0), "only ascending rows read back");
    let (mut rows, mut block) = (rows.iter().peekable(), Vec::new());
    while rows.peek().is_some() {
        let (mut count, mut bytes, mut last) = (0, 0, &[][..]);
        while let Some((key, value)) = rows.next_if(|(key, value)| {
            count == 0 || (count < BLOCK_ROWS && bytes + key.len() + value.len() <= BLOCK_BYTES)
        }) {
            let shared = key.iter().zip(last).take_while(|(own, other)| own == other).count();
            put(&mut block, &[shared as u64], &[&key[shared..], value]);
            (count, bytes, last) = (count + 1, bytes + key.len() + value.len(), &key[..]);
        }
        write_part(out, &[&block])?;
        block.clear();
    }
    Ok(())
}
