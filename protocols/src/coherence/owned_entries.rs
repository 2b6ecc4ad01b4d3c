//! The entries that a node owns: it reads and writes them, issues tickets for loads, and numbers invalidations.
//!
//! Whether the node may serve a key is decided before, in `ownership_lease.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::message::{Hit, Life, Message, Mutation, Precondition, Request, Response, Stamp};
use super::removals::Removals;
use super::roster::{Roster, RosterEpoch};
use super::store::{Item, ItemStore};
use crate::small_code::CollectMap;
use crate::types::{NodeId, Timestamp};

/// Maximum number of loads, and of reservations. Further loads run, and their values are not stored.
const CLAIMS_MAX: usize = 16_384;
/// How long a node whose condition failed is the key's only writer. Otherwise the owner's own clients would always win.
const RESERVATION: Duration = Duration::from_millis(20);
/// Maximum number of keys in one answer.
const PAGE_KEYS: u32 = 512;

pub(super) struct OwnedEntries<S> {
    pub(super) store: S,
    pub(super) readers: Readers,
    last: Stamp,
    loads: BTreeMap<Bytes, (Stamp, KeyClaim)>,
    reservations: BTreeMap<Bytes, KeyClaim>,
    removals: Removals,
}

/// The other hosts, each with the number of its last invalidation.
#[derive(Default)]
pub(super) struct Readers {
    epoch: RosterEpoch,
    sequences: BTreeMap<NodeId, u64>,
    pub(super) unsent: Vec<(NodeId, Message)>,
}

struct KeyClaim {
    node: NodeId,
    ends: Timestamp,
}

impl<S: ItemStore> OwnedEntries<S> {
    pub(super) fn new(store: S, last: Stamp) -> Self {
        Self {
            store,
            readers: Readers::default(),
            last,
            loads: BTreeMap::new(),
            reservations: BTreeMap::new(),
            removals: Removals::default(),
        }
    }

    /// Begins an epoch with the keys that this node keeps.
    pub(super) fn adopt(&mut self, own: NodeId, roster: &Roster, keeps: impl Fn(&[u8]) -> bool) {
        self.store.retain(&keeps);
        self.removals.record_all();
        self.loads.retain(|key, (_, claim)| keeps(key) && roster.has_since(claim.node, self.readers.epoch));
        self.readers.epoch = roster.epoch;
        self.readers.sequences =
            roster.hosts.keys().filter(|node| **node != own).map(|node| (*node, 0)).collect_map();
    }

    /// Carries out a request. `None` if it has to wait for another writer.
    pub(super) fn execute(&mut self, now: Timestamp, from: NodeId, request: &Request) -> Option<Response> {
        Some(match request {
            Request::Ping => Response::Done,
            Request::Peek(key) => match self.removals.stamp(key, &mut self.last) {
                Some(stamp) => Response::Found(Hit { value: Bytes::new(), stamp, left: None }),
                None => self.find(now, key).map_or(Response::Absent, |item| Response::Found(item.hit(now))),
            },
            Request::Get(key) => self.share(now, from, key).unwrap_or(Response::Absent),
            Request::Acquire(key, time) => {
                let claim = KeyClaim { node: from, ends: now.after(*time) };
                self.share(now, from, key).unwrap_or_else(|| self.grant(now, key, claim))
            }
            Request::Fill(ticket, mutation) => self.fill(now, *ticket, mutation),
            Request::Write(..) if request.keys().any(|key| self.is_reserved(now, from, key)) => return None,
            Request::Write(conditions, mutations) => self.write(now, from, conditions, mutations),
            Request::Clear => {
                self.store.retain(|_| false);
                self.removals.record_all();
                self.loads.clear();
                self.readers.invalidate(None, u64::MAX);
                Response::Done
            }
            Request::Count => Response::Count(self.store.count() as u64),
            _ if *request == Request::COUNT_EXPIRING => {
                self.store.count_expiring().map_or(Response::Absent, |count| Response::Count(count as u64))
            }
            Request::Scan(position, limit) => {
                let (keys, next) = self.store.scan(now, *position, (*limit).clamp(1, PAGE_KEYS) as usize);
                Response::Keys(keys, next)
            }
        })
    }

    pub(super) fn find(&mut self, now: Timestamp, key: &[u8]) -> Option<&mut Item> {
        self.store.find(key).filter(|item| now < item.expires)
    }

    /// Whether a node other than `writer` has the next write of a key.
    pub(super) fn is_reserved(&self, now: Timestamp, writer: NodeId, key: &[u8]) -> bool {
        self.reservations.get(key).is_some_and(|claim| claim.excludes(now, writer))
    }

    /// Stores or removes a value. The key's load and its copies become invalid.
    pub(super) fn set(&mut self, now: Timestamp, key: &[u8], value: Option<&[u8]>, life: Life) {
        self.loads.remove(key);
        self.reservations.remove(key);
        let expires = match life {
            Life::Unlimited => Timestamp::NEVER,
            Life::For(time) => now.after(time),
            Life::AsBefore => self.find_for_write(now, key).map_or(Timestamp::NEVER, |item| item.expires),
        };
        let mut gone = |key: &[u8], item: Item| self.readers.invalidate(Some(key), item.mark);
        if let Some(value) = value {
            self.last = self.last.next();
            // A slice would keep its whole receive buffer in memory.
            let value = Bytes::copy_from_slice(value);
            self.store.insert(key, Item { value, expires, stamp: self.last, mark: 0 }, gone);
        } else if let Some(item) = self.store.remove(key) {
            self.removals.record(key);
            gone(key, item);
        }
    }

    pub(super) fn expire(&mut self, now: Timestamp) {
        self.store.expire(now, |key, item| {
            self.removals.record(key);
            self.readers.invalidate(Some(key), item.mark);
        });
        self.loads.retain(|_, (_, claim)| now < claim.ends);
        self.reservations.retain(|_, claim| now < claim.ends);
    }

    fn find_for_write(&mut self, now: Timestamp, key: &[u8]) -> Option<&mut Item> {
        self.store.find_for_write(key).filter(|item| now < item.expires)
    }

    fn share(&mut self, now: Timestamp, reader: NodeId, key: &[u8]) -> Option<Response> {
        let item = self.find(now, key)?;
        item.mark |= bit(reader);
        Some(Response::Found(item.hit(now)))
    }

    fn grant(&mut self, now: Timestamp, key: &[u8], claim: KeyClaim) -> Response {
        if self.loads.get(key).is_some_and(|(_, other)| other.excludes(now, claim.node)) {
            return Response::Absent;
        }
        self.last = self.last.next();
        if self.loads.len() < CLAIMS_MAX {
            self.loads.insert(Bytes::copy_from_slice(key), (self.last, claim));
        }
        Response::Granted(self.last)
    }

    fn fill(&mut self, now: Timestamp, ticket: Stamp, mutation: &Mutation) -> Response {
        if self.loads.get(&mutation.key).is_none_or(|(valid, _)| *valid != ticket) {
            return Response::Conflict;
        }
        self.set(now, &mutation.key, mutation.value.as_deref(), mutation.life);
        Response::Done
    }

    fn write(
        &mut self,
        now: Timestamp,
        from: NodeId,
        conditions: &[Precondition],
        mutations: &[Mutation],
    ) -> Response {
        for Precondition { key, stamp } in conditions {
            let present = self.removals.stamp(key, &mut self.last);
            if present.or_else(|| self.find_for_write(now, key).map(|item| item.stamp)) != *stamp {
                if self.reservations.len() < CLAIMS_MAX {
                    let claim = KeyClaim { node: from, ends: now.after(RESERVATION) };
                    self.reservations.insert(Bytes::copy_from_slice(key), claim);
                }
                return Response::Conflict;
            }
        }
        for Mutation { key, value, life } in mutations {
            self.set(now, key, value.as_deref(), *life);
        }
        Response::Done
    }
}

impl Readers {
    pub(super) fn sequence(&self, reader: NodeId) -> u64 {
        self.sequences.get(&reader).copied().unwrap_or_default()
    }

    fn invalidate(&mut self, key: Option<&[u8]>, readers: u64) {
        if readers == 0 {
            return;
        }
        let key = key.map(Bytes::copy_from_slice);
        for (node, sequence) in self.sequences.iter_mut().filter(|(node, _)| readers & bit(**node) != 0) {
            *sequence += 1;
            let message = Message::Invalidate { epoch: self.epoch, sequence: *sequence, key: key.clone() };
            self.unsent.push((*node, message));
        }
    }
}

impl KeyClaim {
    fn excludes(&self, now: Timestamp, node: NodeId) -> bool {
        self.node != node && now < self.ends
    }
}

/// Nodes that share a bit also receive each other's invalidations.
const fn bit(node: NodeId) -> u64 {
    1 << (node.0 % 64)
}
