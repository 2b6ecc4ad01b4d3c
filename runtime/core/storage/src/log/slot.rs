//! The position of a record.

use crate::log::record::LogRecord;

/// The place of one record in the log's files. Sixteen bytes, because there is one for every entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordSlot {
    pub(crate) segment: u64,
    offset: u32,
    /// The length of the body.
    pub(crate) length: u32,
}

impl RecordSlot {
    /// The place of a body of so many bytes whose record begins there in its segment.
    pub(crate) fn new(segment: u64, offset: u64, length: usize) -> Self {
        const SHORT: &str = "a segment is shorter than 4 GiB";
        Self {
            segment,
            offset: u32::try_from(offset).expect(SHORT),
            length: u32::try_from(length).expect(SHORT),
        }
    }

    /// Where in its segment the record begins.
    pub(crate) fn offset(&self) -> u64 {
        u64::from(self.offset)
    }

    /// The bytes the record takes.
    pub(crate) fn size(&self) -> u64 {
        LogRecord::size(u64::from(self.length))
    }
}
