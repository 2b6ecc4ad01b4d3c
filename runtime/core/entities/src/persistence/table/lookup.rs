//! The result of looking for a record in memory, and the read that completes it.

use std::io;
use std::sync::Arc;

use synod_storage::SnapshotFile;

use crate::persistence::record::EntityRecord;
use crate::persistence::table::format::{RecordExpiry, is_expired};
use crate::persistence::table::runs::TableRuns;

pub(crate) enum RecordLookup {
    /// The whole record, or that there is none.
    Known(Option<EntityRecord>),
    /// Only the disk can tell.
    Unread(UnreadRecord),
}

/// A record as it was at the lookup. Later changes and merges do not disturb the read.
#[derive(Clone)]
pub(crate) struct UnreadRecord {
    /// The runs that may have its first part.
    pub(super) file: Option<Arc<TableRuns>>,
    /// The rest, from this offset on. It may have pages.
    pub(super) rest: Option<(EntityRecord, u32)>,
    pub(super) now: u64,
}

/// The result of a read.
pub(crate) struct FetchedRecord {
    pub(crate) record: Option<EntityRecord>,
    pub(super) source: UnreadRecord,
    /// The file's part.
    pub(super) stored: Option<(EntityRecord, RecordExpiry)>,
}

impl RecordLookup {
    /// Blocks unless it is known.
    pub(crate) fn read(self, name: &str) -> io::Result<Option<EntityRecord>> {
        match self {
            Self::Known(record) => Ok(record),
            Self::Unread(unread) => Ok(unread.read(name)?.record),
        }
    }

    /// `None` if only the file can tell.
    pub(crate) fn exists(&self) -> Option<bool> {
        match self {
            Self::Known(record) => Some(record.is_some()),
            Self::Unread(unread) => unread.rest.as_ref().map(|_| true),
        }
    }
}

impl UnreadRecord {
    /// Blocks.
    pub(crate) fn read(self, name: &str) -> io::Result<FetchedRecord> {
        let stored = self.file.as_ref().map(|file| file.find(name, file.read)).transpose()?.flatten();
        self.completed_by(stored)
    }

    /// Reads it if the system has its blocks in memory.
    pub(crate) fn read_cached(&self, name: &str) -> Option<FetchedRecord> {
        if self.rest.as_ref().is_some_and(|(rest, _)| rest.page_count() > 0) {
            return None;
        }
        let stored = self.file.as_ref()?.find(name, SnapshotFile::read_cached).ok()?;
        self.clone().completed_by(stored).ok()
    }

    /// Blocks if the rest has pages.
    fn completed_by(self, stored: Option<(EntityRecord, RecordExpiry)>) -> io::Result<FetchedRecord> {
        let first = stored.clone().filter(|(_, expiry)| !is_expired(*expiry, self.now)).map(|(it, _)| it);
        let record = match &self.rest {
            Some((rest, from)) => Some(joined(first, rest, *from)?),
            None => first,
        };
        Ok(FetchedRecord { record, source: self, stored })
    }
}

impl FetchedRecord {
    /// Whether reading `unread` would give the same.
    pub(crate) fn answers(&self, unread: &UnreadRecord) -> bool {
        let is_same_rest = match (&self.source.rest, &unread.rest) {
            (Some((was, _)), Some((is, _))) => was.is(is),
            (was, is) => was.is_none() && is.is_none(),
        };
        is_same_rest && self.source.file.as_ref().map(Arc::as_ptr) == unread.file.as_ref().map(Arc::as_ptr)
    }
}

/// The whole record of a slot, where the file has `stored`. Blocks if it has pages.
pub(super) fn joined(
    stored: Option<EntityRecord>,
    rest: &EntityRecord,
    tail_from: u32,
) -> io::Result<EntityRecord> {
    let rest = rest.whole()?;
    Ok(match tail_from {
        0 => rest,
        _ => stored.unwrap_or_default().followed_by(&rest.bytes()[tail_from as usize..]),
    })
}
