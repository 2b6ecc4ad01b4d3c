//! The parts of a run that stand before its rows and behind its records.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};

use crate::persistence::framing::{invalid, read_number};
use crate::persistence::rows::file::RowSection;
use crate::persistence::rows::keys::RowSpan;
use crate::persistence::table::counts::RecordCounts;

/// The first bytes of a journal. Its head follows.
#[derive(Clone, Copy)]
pub(crate) struct JournalStart {
    pub(crate) section: RowSection,
    pub(crate) shards: u32,
    pub(crate) head_bytes: u32,
}

/// It follows the records in a run of changes.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RunSummary {
    /// The last entry of the run before.
    pub(crate) after: u64,
    /// The differences from the older runs.
    pub(super) counts: RecordCounts,
    /// Tombstones of owners, in order.
    pub(super) erased: Vec<Box<str>>,
    /// Tombstones of ranges of rows.
    pub(crate) cleared: Vec<RowSpan>,
}

impl JournalStart {
    pub(super) const BYTES: u64 = 16;

    pub(crate) fn read(reader: &mut dyn Read) -> io::Result<Self> {
        let mut magic = [0; 8];
        reader.read_exact(&mut magic)?;
        let known = [RowSection::Absent, RowSection::Present, RowSection::Changes];
        let section = known.into_iter().find(|section| *magic_of(*section) == magic);
        let section =
            section.ok_or_else(|| invalid("this is no snapshot of entities, or one of a later version"))?;
        Ok(Self { section, shards: read_number(reader)?, head_bytes: read_number(reader)? })
    }
}

/// Earlier versions refuse the later ones.
pub(crate) const fn magic_of(section: RowSection) -> &'static [u8; 8] {
    match section {
        RowSection::Absent => b"synoden1",
        RowSection::Present => b"synoden2",
        RowSection::Changes => b"synoden3",
    }
}
