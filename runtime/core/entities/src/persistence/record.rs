//! The stored form of one entity: its last saved state and the events since then. The older part may be on the disk.

use std::io;
use std::sync::Arc;

use crate::persistence::pages::RecordPage;

/// The length that stands for no state.
const NONE: u32 = u32::MAX;
/// A new record has room for a small event.
const FIRST_BYTES: usize = 32;

/// A state and the events after it. Clones share the memory until one of them changes.
#[derive(Clone)]
pub(crate) struct EntityRecord {
    /// Parts, each behind its length as a `u32`: first the state, then the events.
    parts: Arc<Vec<u8>>,
    /// The parts before those in memory.
    paged: Option<Arc<Paged>>,
}

/// A page, and those before it. There is at most one for each event since the state.
struct Paged {
    page: RecordPage,
    before: Option<Arc<Self>>,
    /// This page and those before it, and their bytes.
    count: usize,
    bytes: usize,
}

impl Drop for Paged {
    /// Without recursion: an entity whose state cannot be saved has many pages.
    fn drop(&mut self) {
        let mut before = self.before.take();
        while let Some(mut paged) = before.and_then(Arc::into_inner) {
            before = paged.before.take();
        }
    }
}

impl Default for EntityRecord {
    fn default() -> Self {
        let mut parts = Vec::with_capacity(FIRST_BYTES);
        parts.extend_from_slice(&NONE.to_le_bytes());
        Self { parts: Arc::new(parts), paged: None }
    }
}

impl EntityRecord {
    /// A record as [`EntityRecord::bytes`] gave it; `None` if it is none.
    pub(crate) fn from_bytes(parts: Vec<u8>) -> Option<Self> {
        Self::check(&parts)?;
        Some(Self { parts: Arc::new(parts), paged: None })
    }

    /// A state without events.
    pub(crate) fn of_state(state: &[u8]) -> Self {
        let mut parts = Vec::with_capacity(4 + state.len());
        put_part(&mut parts, state);
        Self { parts: Arc::new(parts), paged: None }
    }

    /// `None` unless these are the bytes of a record.
    pub(super) fn check(mut rest: &[u8]) -> Option<()> {
        if rest.first_chunk() == Some(&NONE.to_le_bytes()) {
            rest = &rest[4..];
        } else {
            take_part(&mut rest)?;
        }
        while !rest.is_empty() {
            take_part(&mut rest)?;
        }
        Some(())
    }

    /// A whole record with further events, which are the end of another record's bytes.
    pub(super) fn followed_by(&self, events: &[u8]) -> Self {
        Self { parts: Arc::new([self.bytes(), events].concat()), paged: None }
    }

    /// Whether this is a clone of `other`, and neither has changed since.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.parts, &other.parts)
    }

    /// Puts a page with [`EntityRecord::bytes`] in their place.
    pub(crate) fn page_out(&mut self, page: RecordPage) {
        let (count, bytes) = (self.page_count() + 1, self.paged_bytes() + page.length);
        let paged = Some(Arc::new(Paged { page, count, bytes, before: self.paged.take() }));
        *self = Self { parts: Arc::default(), paged };
    }

    pub(super) fn page_count(&self) -> usize {
        self.paged.as_ref().map_or(0, |paged| paged.count)
    }

    pub(crate) fn paged_bytes(&self) -> usize {
        self.paged.as_ref().map_or(0, |paged| paged.bytes)
    }

    /// The same with all its parts in memory. Blocks.
    pub(crate) fn whole(&self) -> io::Result<Self> {
        if self.paged.is_none() {
            return Ok(self.clone());
        }
        let pages = self.pages().map(RecordPage::read).collect::<io::Result<Vec<_>>>()?;
        let parts: Vec<&[u8]> = pages.iter().rev().map(|page| &page[..]).chain([self.bytes()]).collect();
        Ok(Self { parts: Arc::new(parts.concat()), paged: None })
    }

    /// The newest first.
    fn pages(&self) -> impl Iterator<Item = &RecordPage> {
        std::iter::successors(self.paged.as_deref(), |it| it.before.as_deref()).map(|it| &it.page)
    }

    /// The parts that are in memory.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.parts
    }

    /// Adds an event.
    pub(crate) fn push(&mut self, event: &[u8]) {
        put_part(Arc::make_mut(&mut self.parts), event);
    }

    /// Puts a state in the place of everything before it.
    pub(crate) fn save(&mut self, state: &[u8]) {
        *self = Self::of_state(state);
    }

    /// How many events there are since the state, and their bytes.
    pub(crate) fn unsaved(&self) -> (u32, usize) {
        self.read().1.fold((0, 0), |(events, bytes), event| (events + 1, bytes + event.len()))
    }

    /// The state that was saved, if there is one, and the events since then.
    pub(crate) fn read(&self) -> (Option<&[u8]>, impl Iterator<Item = &[u8]>) {
        debug_assert!(self.paged.is_none(), "only a whole record is read");
        let mut rest = &self.parts[..];
        let state = if rest.first_chunk() == Some(&NONE.to_le_bytes()) {
            rest = &rest[4..];
            None
        } else {
            take_part(&mut rest)
        };
        (state, std::iter::from_fn(move || take_part(&mut rest)))
    }
}

fn put_part(parts: &mut Vec<u8>, part: &[u8]) {
    let length = u32::try_from(part.len()).expect("the sizes of events and states are limited");
    parts.reserve(4 + part.len());
    parts.extend_from_slice(&length.to_le_bytes());
    parts.extend_from_slice(part);
}

pub(super) fn take_part<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, behind) = rest.split_first_chunk()?;
    let (part, behind) = behind.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *rest = behind;
    Some(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_takes_the_place_of_earlier_events() {
        let mut record = EntityRecord::default();
        let read = |record: &EntityRecord| {
            let (state, events) = record.read();
            (state.map(<[u8]>::to_vec), events.map(<[u8]>::to_vec).collect::<Vec<_>>())
        };
        assert_eq!(read(&record), (None, vec![]));
        record.push(b"one");
        record.push(b"");
        let before = record.clone();
        assert_eq!(read(&record), (None, vec![b"one".to_vec(), vec![]]));
        record.save(b"state");
        record.push(b"two");
        assert_eq!(read(&record), (Some(b"state".to_vec()), vec![b"two".to_vec()]));
        assert_eq!(read(&before).1.len(), 2, "a clone stays as it was");
        for record in [before, record] {
            assert_eq!(read(&EntityRecord::from_bytes(record.bytes().to_vec()).unwrap()), read(&record));
            assert!(EntityRecord::from_bytes(record.bytes()[..record.bytes().len() - 1].to_vec()).is_none());
        }
        assert!(EntityRecord::from_bytes(vec![]).is_none());
    }
}
