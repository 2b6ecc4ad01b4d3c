//! The state of one store at one node, and its ways to send and to store.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::prng::Prng;
use crate::store::quorum::command::{KeyPosition, QuorumCommand};
use crate::store::quorum::config::{Config, QuorumLevel};
use crate::store::quorum::message::{Message, MessageBody};
use crate::store::quorum::placement::{ReplicaSet, ReplicaTable};
use crate::store::quorum::record::{StoreMeta, StoreRecord, StoredKey};
use crate::store::quorum::status::StoreCounters;
use crate::store::quorum::table::RecordTable;
use crate::store::quorum::tasks::{
    KeyAction, KeyRequest, PageScan, PendingSync, RecordSweep, TombstoneCandidate, TreeComparison,
};
use crate::types::{NodeId, RequestId, Timestamp, Token, WriteId};

pub(super) type Effects = crate::protocol::Outbox<QuorumStore>;

/// One store at one node: a coordinator of requests, and a replica of some partitions.
///
/// Its seed has to be different at each start.
#[derive(Clone, Debug)]
pub struct QuorumStore {
    pub(super) config: Config,
    pub(super) lifecycle: StoreLifecycle,
    pub(super) now: Timestamp,
    pub(super) rng: Prng,
    /// Tells this start from all others.
    pub(super) start: u64,
    /// Begins at a random number, so that an answer to an earlier start matches nothing.
    last_id: u64,
    pub(super) counters: StoreCounters,

    pub(super) meta: StoreMeta,
    pub(super) meta_write: WriteId,
    pub(super) replicas: ReplicaTable,
    /// Whether the layout has this node with this disk. Otherwise it only coordinates.
    pub(super) is_holder: bool,
    /// Whether the disk is known to have never been a holder.
    pub(super) is_unused: bool,
    /// Whether a holder has sent its horizon in this epoch.
    pub(super) knows_horizon: bool,
    pub(super) table: RecordTable,
    pub(super) has_space: bool,
    pub(super) fetches: BTreeMap<RequestId, KeyPosition>,
    pub(super) scans: BTreeMap<u64, PageScan>,
    /// The listings that clients wait for.
    pub(super) listings: BTreeMap<RequestId, Token>,

    pub(super) requests: BTreeMap<u64, KeyRequest>,
    pub(super) request_bytes: usize,
    pub(super) alarms: BTreeSet<(Timestamp, u64)>,
    /// Unused tickets for forwarded writes, and when they were given.
    pub(super) tickets: BTreeMap<u64, Timestamp>,
    /// Messages to this node itself, by the write that they wait for.
    pub(super) loopback: BTreeMap<(WriteId, u64), Message>,

    pub(super) next_report: Timestamp,
    pub(super) heard: BTreeMap<NodeId, Timestamp>,
    /// The nodes that seem to be down. Safety does not depend on it.
    pub(super) silent: BTreeSet<NodeId>,

    pub(super) comparison: Option<TreeComparison>,
    pub(super) next_repair: Timestamp,
    /// The peer of the last comparison, and of the last periodic one.
    pub(super) last_compared: NodeId,
    pub(super) last_repaired: NodeId,
    /// The peers with which a comparison is due.
    pub(super) due: BTreeSet<NodeId>,
    /// The peers with which one has failed since the last report.
    pub(super) postponed: BTreeSet<NodeId>,
    /// The peers with which one has completed in this epoch.
    pub(super) copied: BTreeSet<NodeId>,
    /// The peers with which none has completed since this node started, or since they were down.
    pub(super) uncompared: BTreeSet<NodeId>,
    /// The peers that last reported to have compared with this node.
    pub(super) compared_by: BTreeSet<NodeId>,
    pub(super) has_caught_up: bool,
    pub(super) syncs: BTreeMap<u64, PendingSync>,

    pub(super) sweep: RecordSweep,
    pub(super) candidates: VecDeque<TombstoneCandidate>,
    /// The holders that have reported to be clean in this generation.
    pub(super) clean: BTreeSet<NodeId>,
}

#[derive(Clone, Debug)]
pub(super) enum StoreLifecycle {
    New,
    /// The record with the layout is being read, and these commands wait for it.
    Opening(Vec<(Token, QuorumCommand)>),
    Open,
    Failed,
}

impl QuorumStore {
    pub(super) fn new(config: Config, seed: u64) -> Self {
        let mut rng = Prng::fork(seed, config.disk.0);
        let meta = StoreMeta::default();
        Self {
            lifecycle: StoreLifecycle::New,
            now: Timestamp::ZERO,
            start: rng.next_u64(),
            last_id: rng.next_u64() >> 2,
            rng,
            counters: StoreCounters::default(),
            replicas: ReplicaTable::new(&meta.layout, config.replication),
            meta,
            meta_write: WriteId::ZERO,
            is_holder: false,
            is_unused: false,
            knows_horizon: false,
            table: RecordTable::new(),
            has_space: true,
            fetches: BTreeMap::new(),
            scans: BTreeMap::new(),
            listings: BTreeMap::new(),
            requests: BTreeMap::new(),
            request_bytes: 0,
            alarms: BTreeSet::new(),
            tickets: BTreeMap::new(),
            loopback: BTreeMap::new(),
            next_report: Timestamp::ZERO,
            heard: BTreeMap::new(),
            silent: BTreeSet::new(),
            comparison: None,
            next_repair: Timestamp::ZERO,
            last_compared: config.id,
            last_repaired: config.id,
            due: BTreeSet::new(),
            postponed: BTreeSet::new(),
            copied: BTreeSet::new(),
            uncompared: BTreeSet::new(),
            compared_by: BTreeSet::new(),
            has_caught_up: false,
            syncs: BTreeMap::new(),
            sweep: RecordSweep::default(),
            candidates: VecDeque::new(),
            clean: BTreeSet::new(),
            config,
        }
    }

    /// The nodes that keep a key in the present ring, or in the target of a move.
    #[must_use]
    pub fn replicas_of(&self, key: &[u8]) -> &[NodeId] {
        KeyPosition::of(key).map_or(&[], |key| &self.replica_set(&key).new)
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) const fn epoch(&self) -> u64 {
        self.meta.layout.epoch()
    }

    pub(super) fn is_eventual(&self) -> bool {
        self.config.replication.level == QuorumLevel::Eventual
    }

    pub(super) fn replica_set(&self, key: &KeyPosition) -> &ReplicaSet {
        self.replicas.of(key.partition())
    }

    /// Whether this node is a replica of a partition in either ring.
    pub(super) fn is_replica(&self, partition: u8) -> bool {
        self.is_holder && self.replicas.of(partition).has(self.config.id)
    }

    /// Whether this node is in the ring, or in the target of the move.
    pub(super) fn is_member(&self) -> bool {
        self.is_holder && self.meta.layout.members().iter().any(|member| member.node == self.config.id)
    }

    /// Whether a partition of an `eventual` store has lost all replicas. Nothing goes to the disks in their place, which may be temporary.
    pub(super) fn is_lost(&self, partition: u8) -> bool {
        self.is_eventual() && self.replicas.of(partition).is_blocked
    }

    /// The other holders.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        self.meta.layout.holders().iter().map(|it| it.node).filter(|node| *node != self.config.id).collect()
    }

    /// The number and the size of the records of which this node is no replica.
    pub(super) fn hints(&self) -> (u64, u64) {
        let foreign = (0..=u8::MAX).filter(|partition| self.is_holder && !self.is_replica(*partition));
        let summaries = foreign.map(|partition| self.table.tree.partition(partition));
        summaries.fold((0, 0), |(records, bytes), it| (records + it.records, bytes + it.bytes))
    }

    /// Sends a message, to this node too, once a write is durable.
    pub(super) fn send(&mut self, to: NodeId, body: MessageBody, after: WriteId, out: &mut Effects) {
        let StoreMeta { generation, floor, relayed, .. } = self.meta;
        let horizon = self.meta.horizon.filter(|_| self.is_holder);
        let message = Message { epoch: self.epoch(), generation, floor, body, horizon, relayed };
        if to == self.config.id {
            let order = self.next_id();
            self.loopback.insert((after, order), message);
        } else {
            out.send_after(to, message, after);
        }
    }

    /// Sends a message that promises nothing about this node's disk.
    pub(super) fn send_early(&mut self, to: NodeId, body: MessageBody, out: &mut Effects) {
        self.send(to, body, WriteId::ZERO, out);
    }

    /// Runs an action when the key's record is in memory. The actions of one key run in order.
    pub(super) fn access(&mut self, key: KeyPosition, action: KeyAction, out: &mut Effects) {
        if self.table.enqueue(&key, action) {
            let request = RequestId(self.next_id());
            out.get(request, key.0.clone());
            self.fetches.insert(request, key);
        }
    }

    /// Writes the record of the running action, or deletes it if its versions are empty.
    pub(super) fn store(&mut self, key: &KeyPosition, stored: StoredKey, out: &mut Effects) -> WriteId {
        let stored = StoredKey { since: self.meta.since, ..stored };
        let write = if stored.versions.is_empty() {
            out.delete(key.0.clone())
        } else {
            out.put(key.0.clone(), StoreRecord::Key(stored.clone()))
        };
        self.table.set(key, self.meta.valid_since(), stored, write);
        write
    }

    pub(super) fn remove(&mut self, key: &KeyPosition, out: &mut Effects) {
        self.store(key, StoredKey::default(), out);
    }

    pub(super) fn store_meta(&mut self, out: &mut Effects) {
        self.meta_write = out.put(Bytes::new(), StoreRecord::Meta(self.meta.clone()));
    }
}
