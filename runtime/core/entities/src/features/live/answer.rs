//! An answer that the readers of a question share, and the count of a node's memory for live reads.

use std::sync::OnceLock;

use bytes::Bytes;
use synod_telemetry::Gauge;
use synod_wire::json::answer::{ERR, OK};
use synod_wire::json::untyped::json_of;

use crate::features::live::error::LiveReadError;
use crate::limits::memory_budget::MemoryBudget;
use crate::model::collections::page::RowCursor;
use crate::model::turn_rows::{KeyRevisions, PagesRead};

/// One answer of a live read, without its type.
pub struct LiveAnswer {
    pub(super) encoded: Bytes,
    /// The key of the last row in a followed page.
    pub(super) last: Option<Bytes>,
    pub(super) era: u32,
    /// Only for a followed page, and not from a host of release 0.4.0.
    pub(super) revisions: Option<KeyRevisions>,
    /// Whether it is a followed page without rows.
    is_empty_page: bool,
    /// Whether it is the first page of a follower with a tail.
    is_tail: bool,
    is_fallible: bool,
    json: OnceLock<Option<Bytes>>,
    pub(super) memory: LiveMemory,
}

/// Counts some bytes until it is dropped.
pub(super) struct LiveMemory(Gauge, i64);

impl LiveAnswer {
    /// Whether the method has returned an `Err`. That is the last answer of a read.
    #[must_use]
    pub fn is_err(&self) -> bool {
        self.is_fallible && self.encoded.starts_with(ERR)
    }

    /// The JSON of the value, or of the content of a `Result`. All readers share it.
    #[must_use]
    pub fn json(&self) -> Option<&Bytes> {
        let content = [OK, ERR]
            .into_iter()
            .find_map(|variant| self.encoded.strip_prefix(variant))
            .filter(|_| self.is_fallible);
        self.json
            .get_or_init(|| Some(json_of(content.unwrap_or(&self.encoded)).ok()?.to_string().into()))
            .as_ref()
    }

    /// The place after its rows, if it is a followed page that has some. The first page of a tail always has a cursor.
    #[must_use]
    pub fn cursor(&self) -> Option<RowCursor> {
        let last = self.last.as_deref().map(<[u8]>::to_vec);
        let era = last.is_some().then_some(self.era);
        self.moves_cursor().then_some(RowCursor { last, era, revision: era.and(self.revision()) })
    }

    /// The revision of the key log for the cursor that follows this answer.
    pub(super) fn revision(&self) -> Option<u32> {
        self.revisions?.current
    }

    /// An empty tail does too. A follower that asked for the tail again could skip rows.
    pub(super) const fn moves_cursor(&self) -> bool {
        self.last.is_some() || self.is_tail
    }

    /// Whether it tells a reader more than its `last` answer. A page without rows adds nothing to another page.
    pub(super) fn is_news_after(&self, last: &Self) -> bool {
        let had_page = last.is_empty_page || last.last.is_some();
        !(std::ptr::eq(self, last) || self == last || (self.is_empty_page && had_page))
    }

    /// An `Err` does not show its rows, so it moves no cursor.
    pub(super) fn new(
        (encoded, is_fallible): (Bytes, bool),
        pages: PagesRead,
        era: u32,
        revisions: Option<KeyRevisions>,
        total: &MemoryBudget,
    ) -> Result<Self, LiveReadError> {
        let is_tail = matches!(pages, PagesRead::Tail { .. });
        let page = match pages {
            _ if is_fallible && encoded.starts_with(ERR) => None,
            PagesRead::None => None,
            PagesRead::Ascending { last } | PagesRead::Tail { last } => Some(last),
            PagesRead::Unpaged | PagesRead::Other => return Err(LiveReadError::NotFollowable),
        };
        // With room for its JSON.
        let memory = LiveMemory::take(total, 3 * encoded.len())?;
        Ok(Self {
            encoded,
            is_empty_page: page == Some(None),
            is_tail: is_tail && page.is_some(),
            revisions: revisions.filter(|_| page.is_some()),
            last: page.flatten(),
            era,
            is_fallible,
            json: OnceLock::new(),
            memory,
        })
    }

    /// The answer of a list: its JSON for readers that take that, and otherwise its encoded result. `watch_bytes` is the memory of its watches on the hosts.
    pub(super) fn of_list(
        encoded: Bytes,
        watch_bytes: usize,
        total: &MemoryBudget,
    ) -> Result<Self, LiveReadError> {
        Ok(Self {
            memory: LiveMemory::take(total, encoded.len() + watch_bytes)?,
            json: OnceLock::from(Some(encoded.clone())),
            encoded,
            last: None,
            era: 0,
            revisions: None,
            is_empty_page: false,
            is_tail: false,
            is_fallible: false,
        })
    }
}

impl PartialEq for LiveAnswer {
    fn eq(&self, other: &Self) -> bool {
        self.era == other.era
            && self.revisions == other.revisions
            && self.is_tail == other.is_tail
            && self.last == other.last
            && self.encoded == other.encoded
    }
}

impl Eq for LiveAnswer {}

impl LiveMemory {
    pub(super) fn take(total: &MemoryBudget, bytes: usize) -> Result<Self, LiveReadError> {
        let (before, taken) = (total.live.inc_by(bytes as i64), Self(total.live.clone(), bytes as i64));
        if before as usize + bytes <= total.live_max() { Ok(taken) } else { Err(LiveReadError::Overloaded) }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.1 as usize
    }
}

impl Drop for LiveMemory {
    fn drop(&mut self) {
        self.0.dec_by(self.1);
    }
}
