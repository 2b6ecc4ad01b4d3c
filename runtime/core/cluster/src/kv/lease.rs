//! Leases of the map: each runs out at a log time, and takes its keys along.
//!
//! Some were granted, and any keys may go with them. Others belong to one write of one key each and end with what it wrote; nobody may use
//! them otherwise. A granted lease with a marker row ([`LeaseId::expiry_key`]) is the time to live of several keys, or one with a date.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::LogTime;

use crate::kv::model::{EXPIRY_KEYS, LeaseId, LeaseState, system_prefix};
use crate::kv::row::MapRow;

/// Maximum number of leases. Earlier versions count times to live among them.
pub(crate) const LEASE_LIMIT: usize = 100_000;
/// More keys than this do not go with one lease: they vanish in one step, for which everything waits, and which watchers are to hear of whole.
pub(crate) const LEASE_KEYS: usize = 10_000;

/// All leases that have not run out.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    leases: BTreeMap<LeaseId, Lease>,
    ends: BTreeSet<(LogTime, LeaseId)>,
    /// The leases with a marker row, each with its date if it has one.
    marked: BTreeMap<LeaseId, Option<u64>>,
    /// Those with a date, by date.
    dates: BTreeSet<(u64, LeaseId)>,
    /// Those whose marker is their only key.
    unused: BTreeSet<LeaseId>,
    /// How many leases belong to one write.
    owned: usize,
    /// How many keys of users go with a lease.
    expiring: usize,
}

/// One lease.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(crate) ttl: Duration,
    pub(crate) ends: LogTime,
    keys: BTreeSet<Arc<str>>,
    /// Whether it belongs to the one key that goes with it.
    is_owned: bool,
}

impl Leases {
    /// Adds a lease without keys.
    pub(crate) fn add(&mut self, id: LeaseId, ttl: Duration, ends: LogTime) {
        self.remove(id);
        self.leases.insert(id, Lease { ttl, ends, keys: BTreeSet::new(), is_owned: false });
        self.ends.insert((ends, id));
    }

    /// Puts off the end of a lease; says whether such a lease was granted.
    pub(crate) fn renew(&mut self, id: LeaseId, time: LogTime) -> bool {
        let Some(lease) = self.leases.get_mut(&id).filter(|lease| !lease.is_owned) else { return false };
        self.ends.remove(&(lease.ends, id));
        lease.ends = time.after(lease.ttl);
        self.ends.insert((lease.ends, id));
        true
    }

    /// Takes a lease out, with the keys that go with it in order.
    pub(crate) fn remove(&mut self, id: LeaseId) -> Option<BTreeSet<Arc<str>>> {
        let lease = self.leases.remove(&id)?;
        self.ends.remove(&(lease.ends, id));
        self.owned -= usize::from(lease.is_owned);
        self.unmark(id);
        Some(lease.keys)
    }

    /// Takes out one lease that has run out by `time`, the earliest first, with its keys.
    pub(crate) fn run_out(&mut self, time: LogTime) -> Option<BTreeSet<Arc<str>>> {
        let &(ends, id) = self.ends.first()?;
        if ends > time {
            return None;
        }
        self.remove(id)
    }

    /// Lets a row go with its lease, if it has one.
    pub(crate) fn attach(&mut self, row: &MapRow) {
        let Some(id) = row.lease() else { return };
        self.expiring += usize::from(system_prefix(row.key()).is_none());
        let Some(lease) = self.leases.get_mut(&id) else { return };
        lease.keys.insert(row.key().into());
        self.owned = self.owned - usize::from(lease.is_owned) + usize::from(row.owns_lease());
        lease.is_owned = row.owns_lease();
        if is_marker(row, id) {
            let date = std::str::from_utf8(row.value()).ok().and_then(|date| date.parse().ok());
            self.marked.insert(id, date);
            self.dates.extend(date.map(|date| (date, id)));
        }
        self.note_use(id);
    }

    /// Lets a row go with its lease no longer. One of its own ends with it.
    pub(crate) fn detach(&mut self, row: &MapRow) {
        let Some(id) = row.lease() else { return };
        self.expiring -= usize::from(system_prefix(row.key()).is_none());
        if row.owns_lease() {
            self.remove(id);
        } else if let Some(lease) = self.leases.get_mut(&id) {
            lease.keys.remove(row.key());
            if is_marker(row, id) {
                self.unmark(id);
            }
            self.note_use(id);
        }
    }

    /// The times to live that have no key left.
    pub(crate) fn unused(&self) -> impl Iterator<Item = LeaseId> {
        self.unused.iter().copied()
    }

    /// The times to live whose date has come.
    pub(crate) fn overdue(&self, now_ms: u64) -> impl Iterator<Item = LeaseId> {
        self.dates.iter().take_while(move |(date, _)| *date <= now_ms).map(|(_, id)| *id)
    }

    /// How many keys of users will expire.
    pub(crate) const fn expiring(&self) -> usize {
        self.expiring
    }

    /// How many leases are not times to live.
    pub(crate) fn granted(&self) -> usize {
        self.leases.len() - self.owned - self.marked.len()
    }

    fn note_use(&mut self, id: LeaseId) {
        if !self.marked.contains_key(&id) {
            return;
        }
        if self.leases.get(&id).is_some_and(|lease| lease.keys.len() == 1) {
            self.unused.insert(id);
        } else {
            self.unused.remove(&id);
        }
    }

    fn unmark(&mut self, id: LeaseId) {
        if let Some(Some(date)) = self.marked.remove(&id) {
            self.dates.remove(&(date, id));
        }
        self.unused.remove(&id);
    }

    /// Whether there is such a lease, granted to whoever names it.
    pub(crate) fn is_granted(&self, id: LeaseId) -> bool {
        self.leases.get(&id).is_some_and(|lease| !lease.is_owned)
    }

    /// How a lease stands at a log time.
    pub(crate) fn state(&self, id: LeaseId, time: LogTime) -> Option<LeaseState> {
        let lease = self.leases.get(&id)?;
        Some(LeaseState {
            id,
            is_granted: !lease.is_owned,
            keys: lease.keys.len(),
            ttl: lease.ttl,
            // Log time is not known right after a restart.
            left: Duration::from_nanos(lease.ends.0.saturating_sub(time.0)).min(lease.ttl),
        })
    }

    /// Whether these keys may go with a lease beside those that do.
    pub(crate) fn has_room(&self, id: LeaseId, keys: &BTreeSet<&str>) -> bool {
        self.leases.get(&id).is_none_or(|lease| {
            let further = keys.iter().filter(|&&key| !lease.keys.contains(key)).count();
            further == 0 || lease.keys.len() + further <= LEASE_KEYS
        })
    }

    /// How many leases there are.
    pub(crate) fn len(&self) -> usize {
        self.leases.len()
    }

    /// All leases in order of their ids.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (LeaseId, &Lease)> {
        self.leases.iter().map(|(&id, lease)| (id, lease))
    }

    /// When the next lease runs out.
    pub(crate) fn next_end(&self) -> Option<LogTime> {
        self.ends.first().map(|&(ends, _)| ends)
    }
}

fn is_marker(row: &MapRow, id: LeaseId) -> bool {
    !row.owns_lease() && row.key().strip_prefix(EXPIRY_KEYS).is_some_and(|number| number.parse() == Ok(id.0))
}
