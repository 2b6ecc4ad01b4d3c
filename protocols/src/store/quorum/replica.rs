//! Serves reads and merges of single keys, as a replica or as a stand-in.
//!
//! An action checks the epoch and the generation when it runs, because both may change while it waits for its record.

use crate::store::quorum::command::KeyPosition;
use crate::store::quorum::config::RECORD_BYTES_MAX;
use crate::store::quorum::merkle::digest_of;
use crate::store::quorum::message::MessageBody;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{KeyAction, MergeSource};
use crate::store::version::Versions;
use crate::types::{NodeId, WriteId};

/// Maximum number of unused tickets.
const TICKETS_MAX: usize = 1 << 16;

impl QuorumStore {
    pub(super) fn on_get(
        &mut self,
        from: NodeId,
        id: u64,
        key: &[u8],
        wants_ticket: bool,
        out: &mut Effects,
    ) {
        match KeyPosition::of(key).filter(|key| self.serves(key) && !self.table.is_backlogged()) {
            Some(key) => {
                self.access(key, KeyAction::Answer { to: from, id, epoch: self.epoch(), wants_ticket }, out);
            }
            None => self.send_early(from, MessageBody::Refused { id }, out),
        }
    }

    pub(super) fn on_put(
        &mut self,
        (from, id): (NodeId, u64),
        key: &[u8],
        versions: Versions,
        generation: u64,
        out: &mut Effects,
    ) {
        match KeyPosition::of(key).filter(|key| self.serves(key) && !self.table.is_backlogged()) {
            Some(key) => {
                let source = MergeSource::Put(from, id);
                self.access(key, KeyAction::Merge { versions, epoch: self.epoch(), generation, source }, out);
            }
            None => self.send_early(from, MessageBody::Refused { id }, out),
        }
    }

    pub(super) fn run_action(&mut self, key: &KeyPosition, action: KeyAction, out: &mut Effects) {
        match action {
            KeyAction::Answer { epoch, .. }
            | KeyAction::Merge { epoch, .. }
            | KeyAction::Remove { epoch, .. }
                if epoch != self.epoch() =>
            {
                out.reached("store: the epoch changed while a record was read");
            }
            KeyAction::Answer { to, id, wants_ticket, .. } => {
                let (stored, write) = self.table.get(key, self.meta.valid_since());
                let ticket = (wants_ticket && self.keeps_writes_of(key)).then(|| self.issue_ticket());
                self.send(to, MessageBody::Got { id, versions: stored.versions, ticket }, write, out);
            }
            KeyAction::Merge { versions, generation, source, .. } => {
                let before = out.last_write();
                match (self.merge(key, &versions, generation, out), source) {
                    (Some(write), MergeSource::Put(from, id)) => {
                        self.send(from, MessageBody::Stored { id }, write.max(self.meta_write), out);
                    }
                    (None, MergeSource::Put(from, id)) => {
                        self.send_early(from, MessageBody::Refused { id }, out)
                    }
                    (write, MergeSource::Comparison(id)) => {
                        self.counters.keys_repaired += u64::from(out.last_write() > before);
                        self.on_merged(id, write);
                    }
                }
            }
            KeyAction::Number(id) => self.number_write(id, out),
            KeyAction::Scan(id) => self.on_scanned(id, key, out),
            KeyAction::Remove { digest, .. } => {
                let (stored, _) = self.table.get(key, self.meta.valid_since());
                if digest != 0 && digest_of(key, &stored.versions) == digest {
                    self.counters.tombstones_collected += u64::from(self.is_replica(key.partition()));
                    self.remove(key, out);
                }
            }
        }
    }

    /// Whether this node has room for a record of this key, which does not exist yet or grows.
    pub(super) fn has_room_for(&self, key: &KeyPosition) -> bool {
        let has_room_for_hint = || {
            let (hints, bytes) = self.hints();
            hints < self.config.hints_max && bytes < self.config.hint_bytes_max
        };
        self.has_space && (self.is_replica(key.partition()) || has_room_for_hint())
    }

    /// Whether this node is a replica of the key, or may stand in for one.
    pub(super) fn serves(&self, key: &KeyPosition) -> bool {
        self.is_replica(key.partition()) || (self.is_eventual() && self.is_member())
    }

    pub(super) fn expire_tickets(&mut self) {
        let oldest = 10 * self.config.retry_interval;
        self.tickets.retain(|_, given| self.now.since(*given) < oldest);
    }

    fn issue_ticket(&mut self) -> u64 {
        if self.tickets.len() >= TICKETS_MAX {
            self.tickets.pop_first();
        }
        let ticket = self.next_id();
        self.tickets.insert(ticket, self.now);
        ticket
    }

    /// Merges versions into the record. Returns the write after which they are durable, or `None` if it refuses them.
    fn merge(
        &mut self,
        key: &KeyPosition,
        versions: &Versions,
        generation: u64,
        out: &mut Effects,
    ) -> Option<WriteId> {
        if generation.saturating_add(1) < self.meta.generation {
            out.reached("store: versions from an old generation were refused");
            return None;
        }
        let (mut stored, write) = self.table.get(key, self.meta.valid_since());
        let before = stored.versions.clone();
        stored.versions.merge(versions, self.config.replication.conflicts);
        debug_assert!(stored.versions.clock.includes(&before.clock), "a merge forgets no write");
        if stored.versions == before {
            return Some(write);
        }
        if !self.has_room_for(key) || stored.versions.bytes() > RECORD_BYTES_MAX {
            self.counters.hints_refused += u64::from(!self.is_replica(key.partition()));
            return None;
        }
        Some(self.store(key, stored, out))
    }
}
