//! The state of the map, and how each command takes effect, the same on every replica.
//!
//! Trusts that keys were checked before a command came to the log; one that breaks another limit does no harm here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_protocols::{LogIndex, LogTime};

use crate::kv::command::{Command, Extension, Reply};
use crate::kv::lease::{LEASE_LIMIT, Leases};
use crate::kv::model::{
    DeleteOutcome, EventKind, Expect, KeyValue, LeaseId, Leased, Operation, OperationResult, Put, PutOutcome,
    Range, SYSTEM, Txn, TxnOutcome, Versioned, is_hidden,
};
use crate::kv::row::{MapRow, RowBuilder};
use crate::kv::sorted_rows::SortedRows;
use crate::kv::watch::{PrefixWatches, WatchLimits};
use crate::state_machine::Applied;

/// Bytes of keys and values after which a range answer stops.
pub const RANGE_BYTES: usize = 1 << 20;
/// The most bytes of values that one transaction reads: every replica puts its answer together, and a link carries it.
pub const TXN_READ_BYTES: usize = 16 << 20;
/// Written by the first [`Extension`]. Nodes of release 0.4.0 read it, and their replicas write it too.
const UNCOUNTED_KEY: &str = "synod/names/map/uncounted";

/// An ordered map from text to bytes.
#[derive(Debug)]
pub struct Map {
    pub(crate) rows: SortedRows,
    pub(crate) leases: Leases,
    /// The last index at which something was applied; what came after it up to a snapshot changed nothing.
    pub(crate) applied: LogIndex,
    /// The log time of the last command since this state was made or restored. No part of the replicated state: only answers tell it.
    pub(super) time: LogTime,
    pub(crate) watches: PrefixWatches,
    pub(super) builder: RowBuilder,
}

impl Map {
    /// An empty map.
    #[must_use]
    pub fn new() -> Self {
        Self::with_limits(WatchLimits::default())
    }

    pub(crate) fn with_limits(limits: WatchLimits) -> Self {
        Self {
            rows: SortedRows::default(),
            leases: Leases::default(),
            applied: LogIndex::ZERO,
            time: LogTime::ZERO,
            watches: PrefixWatches::new(limits, LogIndex(1)),
            builder: RowBuilder::default(),
        }
    }

    /// How many keys there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Whether there is no key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn execute(&mut self, at: Applied, command: Command) -> Reply {
        (self.applied, self.time) = (at.index, at.time);
        match command {
            Command::Put(put) => self.put(at.index, &put),
            Command::Delete { key, expect } => Reply::Delete(self.delete(at.index, &key, &expect)),
            Command::Txn(txn) => self.txn(at.index, &txn),
            Command::Grant { ttl } => self.grant(at, ttl, self.leases.len()),
            Command::KeepAlive(lease) if self.leases.renew(lease, at.time) => Reply::Done,
            Command::KeepAlive(_) => Reply::LeaseUnknown,
            Command::Revoke(lease) => self.revoke(at.index, lease),
            Command::PutFor { key, value, expect, ttl } => self.put_for(at, &key, &value, &expect, ttl),
        }
    }

    fn put(&mut self, index: LogIndex, put: &Put) -> Reply {
        if put.lease.is_some_and(|lease| !self.leases.is_granted(lease)) {
            return Reply::LeaseUnknown;
        }
        if !self.holds(&put.key, &put.expect) {
            return Reply::Put(PutOutcome::Conflict { present: self.versioned(&put.key), index });
        }
        if !self.have_room(put.lease.map(|lease| (&*put.key, lease)).into_iter()) {
            return Reply::LeaseFull;
        }
        self.put_plain(index, &put.key, &put.value, put.lease)
    }

    /// A put with a lease of its own. Where the key had one before, that one makes room.
    fn put_for(&mut self, at: Applied, key: &str, value: &[u8], expect: &Expect, ttl: Duration) -> Reply {
        let freed = self.rows.find(key).is_some_and(MapRow::owns_lease);
        if self.leases.len() - usize::from(freed) >= LEASE_LIMIT && self.holds(key, expect) {
            return Reply::LeaseLimit;
        }
        self.put_uncounted(at, key, value, expect, ttl)
    }

    fn put_uncounted(
        &mut self,
        at: Applied,
        key: &str,
        value: &[u8],
        expect: &Expect,
        ttl: Duration,
    ) -> Reply {
        if !self.holds(key, expect) {
            return Reply::Put(PutOutcome::Conflict { present: self.versioned(key), index: at.index });
        }
        // Named by the same index as the row, by which the lease is known to be its own.
        let lease = LeaseId(at.index.0);
        self.leases.add(lease, ttl, at.time.after(ttl));
        self.put_plain(at.index, key, value, Some(lease))
    }

    /// A put of which nothing is to be checked.
    pub(super) fn put_plain(
        &mut self,
        index: LogIndex,
        key: &str,
        value: &[u8],
        lease: Option<LeaseId>,
    ) -> Reply {
        let created = self.write(index, key, value, lease);
        Reply::Put(if created { PutOutcome::Created { index } } else { PutOutcome::Replaced { index } })
    }

    fn delete(&mut self, index: LogIndex, key: &str, expect: &Expect) -> DeleteOutcome {
        if !self.holds(key, expect) {
            return DeleteOutcome::Conflict { present: self.versioned(key), index };
        }
        if self.erase(index, key, EventKind::Delete) {
            DeleteOutcome::Deleted { index }
        } else {
            DeleteOutcome::Absent { index }
        }
    }

    fn txn(&mut self, index: LogIndex, txn: &Txn) -> Reply {
        let succeeded = txn.compare.iter().all(|compare| self.holds(&compare.key, &compare.expect));
        let branch = if succeeded { &txn.then } else { &txn.otherwise };
        let unknown = |operation: &Operation| matches!(operation, Operation::Put { lease: Some(lease), .. } if !self.leases.is_granted(*lease));
        if branch.iter().any(unknown) {
            return Reply::LeaseUnknown;
        }
        let leased = branch.iter().filter_map(|operation| match operation {
            Operation::Put { key, lease, .. } => lease.map(|lease| (&**key, lease)),
            Operation::Delete { .. } | Operation::Get { .. } => None,
        });
        if !self.have_room(leased) {
            return Reply::LeaseFull;
        }
        let read = self.read_bytes(branch);
        if read > TXN_READ_BYTES {
            return Reply::ReadLimit(read as u64);
        }
        let results = branch.iter().map(|operation| self.operate(index, operation)).collect();
        Reply::Txn(TxnOutcome { succeeded, results, index })
    }

    fn operate(&mut self, index: LogIndex, operation: &Operation) -> OperationResult {
        match operation {
            Operation::Put { key, value, lease } => {
                OperationResult::Put { created: self.write(index, key, value, *lease) }
            }
            Operation::Delete { key } => {
                OperationResult::Delete { existed: self.erase(index, key, EventKind::Delete) }
            }
            Operation::Get { key } => OperationResult::Get(self.versioned(key)),
        }
    }

    /// Bytes of the values that the steps would read, each as those before it leave it.
    fn read_bytes(&self, branch: &[Operation]) -> usize {
        let mut written = BTreeMap::new();
        let mut read = 0_usize;
        for operation in branch {
            match operation {
                Operation::Put { key, value, .. } => drop(written.insert(&**key, value.len())),
                Operation::Delete { key } => drop(written.insert(&**key, 0)),
                Operation::Get { key } => {
                    let present = || self.rows.find(key).map_or(0, |row| row.value().len());
                    read += written.get(&**key).copied().unwrap_or_else(present);
                }
            }
        }
        read
    }

    /// Whether the leases may take these keys, which are written together.
    fn have_room<'a>(&self, leased: impl Iterator<Item = (&'a str, LeaseId)>) -> bool {
        let mut keys: BTreeMap<LeaseId, BTreeSet<&str>> = BTreeMap::new();
        for (key, lease) in leased {
            keys.entry(lease).or_default().insert(key);
        }
        keys.iter().all(|(lease, keys)| self.leases.has_room(*lease, keys))
    }

    /// `counted` is the number of leases that count toward the limit.
    fn grant(&mut self, at: Applied, ttl: Duration, counted: usize) -> Reply {
        if counted >= LEASE_LIMIT {
            return Reply::LeaseLimit;
        }
        // The index of the grant names the lease: unique for ever, the same everywhere.
        let id = LeaseId(at.index.0);
        self.leases.add(id, ttl, at.time.after(ttl));
        Reply::Granted(id)
    }

    fn revoke(&mut self, index: LogIndex, lease: LeaseId) -> Reply {
        if !self.leases.is_granted(lease) {
            return Reply::LeaseUnknown;
        }
        for key in self.leases.remove(lease).unwrap_or_default() {
            self.erase(index, &key, EventKind::Expire);
        }
        Reply::Done
    }

    pub(super) fn extend(&mut self, at: Applied, Extension::Uncounted(command): Extension) -> Reply {
        (self.applied, self.time) = (at.index, at.time);
        if self.rows.find(UNCOUNTED_KEY).is_none() {
            self.write(at.index, UNCOUNTED_KEY, b"", None);
        }
        // Nothing else bounds them if no node revokes them.
        for lease in self.leases.unused().collect::<Vec<_>>() {
            self.revoke(at.index, lease);
        }
        match command {
            Command::Grant { ttl } => self.grant(at, ttl, self.leases.granted()),
            Command::PutFor { key, value, expect, ttl } => self.put_uncounted(at, &key, &value, &expect, ttl),
            command => self.execute(at, command),
        }
    }

    fn holds(&self, key: &str, expect: &Expect) -> bool {
        // Looked for only if somebody wants to know.
        let present = || self.rows.find(key);
        match expect {
            Expect::Any => true,
            Expect::Absent => present().is_none(),
            Expect::Value(value) => present().is_some_and(|row| row.value() == value),
            Expect::Index(index) => present().is_some_and(|row| row.index() == *index),
        }
    }

    /// Says whether the key was absent.
    fn write(&mut self, index: LogIndex, key: &str, value: &[u8], lease: Option<LeaseId>) -> bool {
        let row = self.builder.row(key, value, index, lease);
        let replaced = self.rows.insert(row.clone());
        if let Some(old) = &replaced {
            self.leases.detach(old);
        }
        self.leases.attach(&row);
        self.watches.add(row, index, EventKind::Put);
        replaced.is_none()
    }

    /// Says whether the key was there.
    pub(super) fn erase(&mut self, index: LogIndex, key: &str, kind: EventKind) -> bool {
        let Some(row) = self.rows.remove(key) else { return false };
        self.leases.detach(&row);
        // The history remembers the key, and not what it had.
        self.watches.add(self.builder.row(key, b"", index, None), index, kind);
        true
    }

    pub(super) fn versioned(&self, key: &str) -> Option<Versioned> {
        self.rows.find(key).map(MapRow::versioned)
    }

    pub(super) fn leased(&self, key: &str) -> Option<Leased> {
        let row = self.rows.find(key)?;
        let lease = row.lease().and_then(|id| self.leases.state(id, self.time));
        Some(Leased { value: row.shared_value(), index: row.index(), lease })
    }

    pub(super) fn count(&self) -> u64 {
        let system = self.rows.from(SYSTEM).take_while(|row| row.key_bytes().starts_with(SYSTEM.as_bytes()));
        let hidden = system.filter(|row| is_hidden(row.key_bytes(), "")).count();
        (self.rows.len() - hidden) as u64
    }

    pub(super) fn range(&self, range: &Range) -> Vec<KeyValue> {
        let after = range.after.as_deref().unwrap_or_default();
        let mut bytes = 0;
        self.rows
            .from(after.max(&range.prefix))
            .skip_while(|row| range.after.as_deref().map(str::as_bytes) == Some(row.key_bytes()))
            .take_while(|row| row.key_bytes().starts_with(range.prefix.as_bytes()))
            .filter(|row| !is_hidden(row.key_bytes(), &range.prefix))
            .take_while(|row| {
                let fits = bytes < RANGE_BYTES;
                bytes += row.len();
                fits
            })
            .take(range.limit)
            .map(|row| KeyValue { key: row.key().to_owned(), value: row.shared_value(), index: row.index() })
            .collect()
    }
}

impl Default for Map {
    fn default() -> Self {
        Self::new()
    }
}
