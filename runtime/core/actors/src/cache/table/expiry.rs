//! The deadlines of a segment's entries, in their order. An entry that was read since may have a later one than is noted here.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_protocols::Timestamp;
use synod_protocols::cache::EntryId;

use super::lifespan::Lifespan;

/// The times of entries. Takes no memory while none has any.
pub(crate) struct Expiry {
    /// How long an entry is kept after its time to live.
    grace: Duration,
    /// With the hash of the key, by which the entry is found.
    order: BTreeMap<(Timestamp, EntryId), u64>,
    /// The times of each entry and its deadline in `order`, by its number.
    noted: Vec<(Lifespan, Timestamp)>,
}

const UNNOTED: (Lifespan, Timestamp) = (Lifespan::ENDLESS, Timestamp::NEVER);

impl Expiry {
    pub(crate) fn new(grace: Duration) -> Self {
        Self { grace, order: BTreeMap::new(), noted: Vec::new() }
    }

    /// Notes the times of a new entry.
    #[inline]
    pub(crate) fn insert(&mut self, id: EntryId, hash: u64, lifespan: Lifespan) {
        if lifespan == Lifespan::ENDLESS {
            return;
        }
        let (place, deadline) = (id.0 as usize, lifespan.end(self.grace));
        if self.noted.len() <= place {
            self.noted.resize(place + 1, UNNOTED);
        }
        self.noted[place] = (lifespan, deadline);
        if deadline != Timestamp::NEVER {
            self.order.insert((deadline, id), hash);
        }
    }

    pub(crate) fn lifespan(&self, id: EntryId) -> Lifespan {
        self.noted.get(id.0 as usize).unwrap_or(&UNNOTED).0
    }

    pub(crate) fn is_expired(&self, id: EntryId, now: Timestamp) -> bool {
        self.lifespan(id).end(Duration::ZERO) <= now
    }

    pub(crate) fn postpone_idle(&mut self, id: EntryId, until: Timestamp) {
        if let Some((lifespan, _)) = self.noted.get_mut(id.0 as usize) {
            lifespan.postpone_idle(until);
        }
    }

    /// Forgets an entry.
    #[inline]
    pub(crate) fn remove(&mut self, id: EntryId) {
        let Some(noted) = self.noted.get_mut(id.0 as usize) else { return };
        let (_, deadline) = std::mem::replace(noted, UNNOTED);
        if deadline != Timestamp::NEVER {
            self.order.remove(&(deadline, id));
        }
    }

    /// Takes out an entry whose noted deadline has come, with the hash of its key and its times.
    pub(crate) fn pop(&mut self, now: Timestamp) -> Option<(EntryId, u64, Lifespan)> {
        let (&(deadline, id), &hash) = self.order.first_key_value()?;
        if deadline > now {
            return None;
        }
        let lifespan = self.lifespan(id);
        self.remove(id);
        Some((id, hash, lifespan))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}
