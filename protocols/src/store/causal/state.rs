//! The state of a causal replica.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::prng::Prng;
use crate::store::causal::command::CausalStatus;
use crate::store::causal::config::Config;
use crate::store::causal::key_cache::KeyCache;
use crate::store::causal::peer::{
    IncomingSnapshot, OtherReplica, OutgoingSnapshot, SnapshotMerge, SnapshotReader, ValueComparison,
};
use crate::store::causal::record::{CollectedTombstones, OVERHEAD_BYTES, Update, bytes_of};
use crate::store::causal::update_log::UpdateLog;
use crate::store::context::Context;
use crate::store::version::{Actor, Conflicts, Dot, Sibling, Stamp, VersionVector};
use crate::types::{NodeId, RequestId, Timestamp, Token, WriteId};
use crate::vec_map::VecMap;

/// Maximum size of each of these: waiting requests, queued tasks, early pushes, and writes that are not durable.
pub(super) const QUEUE_BYTES_MAX: usize = 32 << 20;

/// One replica of one store of the level `causal`.
#[derive(Clone, Debug)]
pub struct Causal {
    pub(super) config: Config,
    pub(super) rng: Prng,
    pub(super) phase: ReplicaPhase,
    pub(super) has_space: bool,
    pub(super) actor: Actor,
    pub(super) resumption: Option<Resumption>,
    /// The writes whose effects the keys have. It includes the dependencies of each.
    pub(super) applied: VersionVector,
    /// `applied`, and the writes among the tasks.
    pub(super) admitted: VersionVector,
    /// The part of `applied` that survives a crash.
    pub(super) durable: VersionVector,
    /// The highest stamp of any applied write.
    pub(super) stamp: Stamp,
    /// The era of `stamp`, and the tick from which the next one may begin.
    pub(super) era: (u64, u64),
    pub(super) log: UpdateLog,
    pub(super) is_checkpoint_due: bool,

    pub(super) durable_write: WriteId,
    /// Writes that are not durable, each with its size and the dot that it makes durable.
    pub(super) unsynced: VecDeque<(WriteId, usize, Option<Dot>)>,
    pub(super) unsynced_bytes: usize,
    pub(super) disk_reads: BTreeMap<RequestId, ReadPurpose>,
    pub(super) last_read: RequestId,

    /// Run in order, each when its key is in the cache.
    pub(super) tasks: VecDeque<KeyTask>,
    pub(super) task_bytes: usize,
    /// How many of the first tasks have pinned their keys.
    pub(super) pinned: usize,
    pub(super) cache: KeyCache,

    /// By deadline.
    pub(super) waiting: BTreeMap<(Timestamp, Token), WaitingRequest>,
    pub(super) waiting_bytes: usize,
    /// Whether something happened that a waiting request may wait for.
    pub(super) has_news: bool,

    pub(super) peers: BTreeMap<NodeId, OtherReplica>,
    pub(super) tick: u64,
    pub(super) next_tick: Timestamp,
    /// The number of this node's last request for reports.
    pub(super) round: u64,
    /// Pushes that came before their dependencies, with these.
    pub(super) early: BTreeMap<Actor, BTreeMap<u64, (VersionVector, Update)>>,
    pub(super) early_bytes: usize,
    /// The tick of the pull that is not answered yet.
    pub(super) pulling: Option<u64>,
    /// The number of the last outgoing snapshot.
    pub(super) last_export: u64,
    pub(super) exports: VecMap<SnapshotReader, OutgoingSnapshot>,
    pub(super) import: Option<IncomingSnapshot>,
    /// The number of received pages on the disk.
    pub(super) pages: u64,
    pub(super) merge: Option<SnapshotMerge>,
    /// The checkpoint that ended the last merge.
    pub(super) merge_write: WriteId,
    pub(super) sweep: MarkSweep,
    pub(super) fence: LateWriteFence,
    pub(super) comparison: ValueComparison,
    /// `durable` at the last two ticks, the earlier first.
    pub(super) recent: [VersionVector; 2],
    /// Writes of the reachable members that this replica has yet to store, and the tick at which they had them.
    pub(super) target: (VersionVector, u64),
    /// Holds the counters. The other fields are filled in on request.
    pub(super) status: CausalStatus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplicaPhase {
    New,
    Loading,
    Running,
    /// It exchanges no messages and serves no requests.
    Outdated,
    Failed,
}

/// What a read or listing of the disk is for.
#[derive(Clone, Debug)]
pub(super) enum ReadPurpose {
    Collected,
    Checkpoint,
    Inventory,
    /// The entry at this position of the log, to apply it again.
    Redo(usize),
    Key(Bytes),
    /// A write of a batch, and its position there.
    Batch(NodeId, usize),
    Scan(Token),
    /// The keys of a page, with the snapshot's number and the limit of the listing.
    Export(SnapshotReader, u64, usize),
    MergePage,
    MergeKeys,
    Marks,
}

#[derive(Clone, Debug)]
pub(super) enum KeyTask {
    Read {
        token: Token,
        key: Bytes,
        after: VersionVector,
    },
    Write {
        token: Token,
        write: Box<ClientWrite>,
    },
    Apply(Update),
    /// Applies a write that is in the log already.
    Redo(Update),
    Merge {
        key: Bytes,
        theirs: Vec<Sibling>,
    },
    Export {
        to: SnapshotReader,
        number: u64,
        key: Bytes,
    },
    SendPage {
        to: SnapshotReader,
        number: u64,
    },
    Collect(Bytes),
    Repair {
        key: Bytes,
        theirs: Vec<Sibling>,
    },
}

#[derive(Clone, Debug)]
pub(super) struct ClientWrite {
    pub(super) key: Bytes,
    pub(super) value: Option<Bytes>,
    pub(super) context: Context,
    pub(super) w: usize,
    pub(super) wall: Stamp,
    pub(super) deadline: Timestamp,
}

#[derive(Clone, Debug)]
pub(super) enum WaitingRequest {
    /// Waits for the writes of a token. Reports from `round` on are later than the request.
    Task {
        needs: VersionVector,
        round: u64,
        task: KeyTask,
    },
    Scan {
        after: Option<Bytes>,
        limit: usize,
    },
    Page {
        id: u64,
        after: Option<Bytes>,
    },
    /// An applied write waits until `w` replicas have it.
    Copies {
        dot: Dot,
        w: usize,
        context: Context,
    },
    /// `answers` has the writes of each member when it answered `round`, and those of this node.
    Sync {
        round: u64,
        began: u64,
        answers: BTreeMap<NodeId, VersionVector>,
    },
}

/// The actor of an earlier start, while it is open whether this one goes on with it.
#[derive(Clone, Debug)]
pub(super) struct Resumption {
    /// Its last write on this disk.
    pub(super) last: Dot,
    pub(super) round: u64,
    /// The replicas that have no later one.
    pub(super) agreed: BTreeSet<NodeId>,
}

/// The search for tombstones that can go.
#[derive(Clone, Debug, Default)]
pub(super) struct MarkSweep {
    /// What all replicas had at the last sweep, and what any of them had.
    pub(super) candidate: (VersionVector, VersionVector),
    /// Writes that all replicas have, and to which no concurrent write is on its way.
    pub(super) stable: VersionVector,
    /// Where the next listing begins, if one is due.
    pub(super) next: Option<Bytes>,
    pub(super) is_listing: bool,
}

/// What keeps late writes from undoing deletes.
#[derive(Clone, Debug, Default)]
pub(super) struct LateWriteFence {
    pub(super) collected: CollectedTombstones,
    /// The last removal of tombstones of each key among the tasks.
    pub(super) queued: VecMap<Bytes, Dot>,
    /// Before this tick, no snapshot is copied from a replica that missed a removed tombstone.
    pub(super) paused_until: u64,
    /// Whether the operator lets the next merge keep late writes.
    pub(super) is_lifted: bool,
}

impl Causal {
    pub(super) fn new(config: Config, seed: u64) -> Self {
        let mut rng = Prng::fork(seed, config.disk.0);
        let mut replica = Self {
            phase: ReplicaPhase::New,
            has_space: true,
            // A checkpoint replaces it, until `begin_resumption` draws the actor of this start.
            actor: Actor::default(),
            resumption: None,
            applied: VersionVector::default(),
            admitted: VersionVector::default(),
            durable: VersionVector::default(),
            stamp: Stamp::default(),
            log: UpdateLog::default(),
            is_checkpoint_due: false,
            durable_write: WriteId::ZERO,
            unsynced: VecDeque::new(),
            unsynced_bytes: 0,
            disk_reads: BTreeMap::new(),
            last_read: RequestId::ZERO,
            tasks: VecDeque::new(),
            task_bytes: 0,
            pinned: 0,
            cache: KeyCache::default(),
            waiting: BTreeMap::new(),
            waiting_bytes: 0,
            has_news: false,
            peers: BTreeMap::new(),
            tick: 0,
            next_tick: Timestamp::ZERO,
            // Answers to the rounds of an earlier start must not count.
            round: 1 + (rng.next_u64() >> 2),
            early: BTreeMap::new(),
            early_bytes: 0,
            pulling: None,
            last_export: 0,
            exports: VecMap::new(),
            era: (0, 0),
            fence: LateWriteFence::default(),
            comparison: ValueComparison::default(),
            recent: Default::default(),
            target: Default::default(),
            import: None,
            pages: 0,
            merge: None,
            merge_write: WriteId::ZERO,
            sweep: MarkSweep::default(),
            status: CausalStatus::default(),
            rng,
            config,
        };
        replica.set_members(replica.config.members.clone());
        replica.pause_comparison();
        replica
    }

    pub(super) fn set_members(&mut self, members: BTreeSet<NodeId>) {
        for node in members.iter().filter(|node| **node != self.config.id) {
            self.peers.entry(*node).or_default();
        }
        self.config.members = members;
        self.has_news = true;
    }

    pub(super) fn other_members(&self) -> impl Iterator<Item = (NodeId, &OtherReplica)> {
        self.peers.iter().filter(|(node, _)| self.config.members.contains(node)).map(|(node, it)| (*node, it))
    }

    pub(super) fn reachable_members(&self) -> impl Iterator<Item = &OtherReplica> {
        self.other_members()
            .map(|(_, peer)| peer)
            .filter(|peer| peer.is_alive(self.tick) && !peer.is_link_down)
    }

    /// Whether the last writer wins.
    pub(super) fn keeps_one(&self) -> bool {
        self.config.conflicts == Conflicts::LastWriterWins
    }

    /// Whether the keys are those of `applied`, so that requests and writes may be queued.
    pub(super) fn is_serving(&self) -> bool {
        self.phase == ReplicaPhase::Running && self.merge.is_none()
    }

    /// Whether it takes writes of other replicas.
    pub(super) fn has_room(&self) -> bool {
        self.is_serving() && self.has_space && self.task_bytes < QUEUE_BYTES_MAX / 2
    }

    pub(super) fn queue(&mut self, task: KeyTask) {
        if let KeyTask::Apply(update) | KeyTask::Redo(update) = &task
            && update.adds.is_none()
            && self.keeps_one()
        {
            self.fence.queued.insert(update.key.clone(), update.dot);
        }
        self.task_bytes += task.bytes();
        self.tasks.push_back(task);
    }

    pub(super) fn read_for(&mut self, purpose: ReadPurpose) -> RequestId {
        self.last_read = self.last_read.next();
        self.disk_reads.insert(self.last_read, purpose);
        self.last_read
    }

    pub(super) fn note_write(&mut self, write: WriteId, bytes: usize, dot: Option<Dot>) {
        self.unsynced.push_back((write, bytes, dot));
        self.unsynced_bytes += bytes;
    }

    pub(super) fn wait(&mut self, deadline: Timestamp, token: Token, request: WaitingRequest) {
        self.waiting_bytes += request.bytes();
        self.waiting.insert((deadline, token), request);
    }
}

/// The writes that any of these replicas has reported.
pub(super) fn union<'a>(peers: impl Iterator<Item = &'a OtherReplica>) -> VersionVector {
    let mut all = VersionVector::default();
    peers.for_each(|peer| all.join(&peer.clock));
    all
}

impl KeyTask {
    pub(super) fn key(&self) -> Option<&Bytes> {
        match self {
            Self::Read { key, .. }
            | Self::Merge { key, .. }
            | Self::Repair { key, .. }
            | Self::Export { key, .. }
            | Self::Collect(key) => Some(key),
            Self::Write { write, .. } => Some(&write.key),
            Self::Apply(update) | Self::Redo(update) => Some(&update.key),
            Self::SendPage { .. } => None,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Read { key, after, .. } => bytes_of(key, &[]) + size_of_val(after.dots()),
            Self::Write { write, .. } => {
                let value = write.value.as_ref().map_or(0, Bytes::len);
                bytes_of(&write.key, &[]) + value + size_of_val(write.context.clock().dots())
            }
            Self::Apply(update) | Self::Redo(update) => update.bytes(),
            Self::Merge { key, theirs } | Self::Repair { key, theirs } => bytes_of(key, theirs),
            Self::Export { .. } | Self::SendPage { .. } | Self::Collect(_) => OVERHEAD_BYTES,
        }
    }
}

impl WaitingRequest {
    /// At least 4 KiB, which bounds their number.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Task { needs, task, .. } => 4_096 + task.bytes() + size_of_val(needs.dots()),
            Self::Scan { .. } | Self::Page { .. } | Self::Copies { .. } | Self::Sync { .. } => 4_096,
        }
    }
}
