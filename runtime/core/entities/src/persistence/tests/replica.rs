//! One replica on a simulated disk, without Raft, and its model. The test decides when each flush and merge begins and ends.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

use bytes::Bytes;
use futures_util::FutureExt;
use parking_lot::Mutex;
use synod_cluster::driver::{Frozen, Host};
use synod_cluster::replicated::{ReplicaHost, SharedReplica};
use synod_cluster::{Applied, StateMachine};
use synod_protocols::log::SnapshotMeta;
use synod_protocols::session::SessionLimits;
use synod_protocols::{LogIndex, LogTime, NodeId, Term};
use synod_storage::{
    DamagedLog, Disk, LogOptions, OnWritten, OpenStore, SimDisk, SnapshotLane, Store, Worker,
};
use synod_telemetry::Metrics;
use synod_wire::address::MachineId;

use crate::persistence::change::{EntityAction, RowUpdate, ShardChange, ShardCommand};
use crate::persistence::erasure::EXPIRED;
use crate::persistence::id_epochs::ID_EPOCHS;
use crate::persistence::journal::Journal;
use crate::persistence::merge_policy::RunLimits;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::keys::{RowOrder, RowSpace, RowSpan};
use crate::persistence::rows::scan::RowScan;
use crate::persistence::run_merge::RunMerge;
use crate::persistence::side_records::{SideRecord, entity_of, expiry_after};
use crate::persistence::table::format::RecordExpiry;
use crate::persistence::table::lookup::RecordLookup;
use crate::persistence::tombstones::TOMBSTONES;

/// That of the released snapshot.
pub(super) const MACHINE: MachineId = MachineId(0xcbd50ab2b8473f78);

type Job = Box<dyn FnOnce() + Send>;

struct AtOnce;

/// Runs a job at once, and keeps its end.
#[derive(Default)]
struct Unconcluded(Mutex<Vec<Job>>);

#[derive(Clone, Default)]
struct Model {
    has_epoch: bool,
    /// The changes of the entries from 2 on. The first entry is a claim.
    log: Vec<ShardChange>,
    records: BTreeMap<String, (EntityRecord, RecordExpiry)>,
    rows: BTreeMap<Bytes, Bytes>,
}

pub(super) struct Replica {
    pub(super) disk: SimDisk,
    pub(super) store: Store,
    pub(super) metrics: Metrics,
    shared: Arc<SharedReplica<Journal>>,
    host: ReplicaHost<Journal>,
    merges: Arc<Unconcluded>,
    model: Model,
    /// The last entry of a flush that has succeeded.
    flushed: u64,
}

impl Worker for AtOnce {
    fn submit(&self, job: Job) {
        job();
    }
}

impl Worker for Unconcluded {
    fn submit(&self, job: Job) {
        job();
    }

    fn conclude_job(&self, end: Job) {
        self.0.lock().push(end);
    }
}

pub(super) fn store_request(disk: &SimDisk, metrics: &Metrics) -> OpenStore {
    OpenStore {
        disk: Arc::new(disk.clone()),
        log_worker: Arc::new(AtOnce),
        snapshot_worker: Arc::new(AtOnce),
        options: LogOptions::sim(),
        damaged: DamagedLog::Repair,
        seed: 1,
        metrics: metrics.clone(),
    }
}

/// Each entry takes a millisecond.
const fn time_of(index: u64) -> LogTime {
    LogTime(index * 1_000_000)
}

/// The receiver gets the size, unless the write fails.
fn result() -> (OnWritten, Receiver<Option<u64>>) {
    let (sender, receiver) = channel();
    let done: OnWritten = Box::new(move |result| _ = sender.send(result.ok().map(|(_, bytes)| bytes)));
    (done, receiver)
}

impl Model {
    fn last(&self) -> u64 {
        self.log.len() as u64 + 1
    }

    fn apply(&mut self, change: ShardChange) {
        self.log.push(change.clone());
        let now = time_of(self.last());
        self.records.retain(|_, (_, expiry)| expiry.is_none_or(|it| it.get() > now.0));
        let (name, action) = match change {
            ShardChange::Entity { name, deed } => (name, deed),
            ShardChange::Row(RowUpdate::Put { key, value }) => return drop(self.rows.insert(key, value)),
            ShardChange::Row(RowUpdate::Remove(key)) => return drop(self.rows.remove(&key)),
            ShardChange::Row(RowUpdate::Clear(prefix)) => return self.clear(&prefix),
            other => unreachable!("{other:?}"),
        };
        match action {
            EntityAction::Event(event) => self.records.entry(name).or_default().0.push(&event),
            EntityAction::State(state) => self.records.entry(name).or_default().0.save(&state),
            EntityAction::Keep { .. } if name.starts_with(ID_EPOCHS) => {
                if std::mem::replace(&mut self.has_epoch, true) {
                    self.records.retain(|name, _| SideRecord::of(name) != Some(SideRecord::Uses));
                }
            }
            EntityAction::Keep { value, for_ms } => {
                self.records.insert(name, (EntityRecord::of_state(&value), expiry_after(now, for_ms)));
            }
            EntityAction::Delete => {
                self.records.remove(&name);
                self.clear(&RowSpace::Collections.key_of(&name, &[]));
            }
            EntityAction::Forget(time) => {
                let entity = &name[TOMBSTONES.len()..];
                let outlasts_expiry =
                    |name: &str| matches!(SideRecord::of(name), Some(SideRecord::Answer | SideRecord::Uses));
                self.records.retain(|name, _| {
                    entity_of(name) != entity || (time == EXPIRED && outlasts_expiry(name))
                });
                self.clear(&RowSpace::Collections.key_of(entity, &[]));
            }
            other => unreachable!("{other:?}"),
        }
    }

    fn clear(&mut self, prefix: &[u8]) {
        self.rows.retain(|key, _| !key.starts_with(prefix));
    }
}

impl Replica {
    pub(super) fn new() -> Self {
        Self::open(SimDisk::default(), Model::default())
    }

    /// Another replica with the same entries.
    pub(super) fn peer(&self) -> Self {
        Self::open(SimDisk::default(), self.model.clone())
    }

    pub(super) fn restart(self) -> Self {
        Self::open(self.disk.restart(), self.model)
    }

    /// Also checks that no flush is lost, and that no replaced file stays.
    pub(super) fn crash(self, seed: u64) -> Self {
        let next = Self::open(self.disk.crash(seed), self.model);
        assert!(next.flushed >= self.flushed, "{} of {} entries", next.flushed, self.flushed);
        assert_eq!(next.files("").len(), 2 * next.runs(), "{:?}", next.files(""));
        next
    }

    fn open(disk: SimDisk, model: Model) -> Self {
        let metrics = Metrics::default();
        let request = store_request(&disk, &metrics);
        let (store, merges) =
            (Store::opened(request).now_or_never().unwrap().unwrap().0, Arc::<Unconcluded>::default());
        let workers: [Arc<dyn Worker>; 2] = [Arc::new(AtOnce), merges.clone()];
        store
            .snapshots()
            .start_run_workers(&|name| Ok(workers[usize::from(name != "flushes")].clone()))
            .unwrap();
        let shared = Arc::new(SharedReplica::new(Journal::default(), SessionLimits::default()));
        let host = ReplicaHost::new(shared.clone(), Arc::default());
        let mut replica = Self { disk, store, metrics, shared, host, merges, model, flushed: 0 };
        replica.with(|journal| journal.run_limits = Some(RunLimits::new(0, 256)));
        replica.load();
        replica
    }

    /// Opens the files, and applies the entries that follow them.
    pub(super) fn load(&mut self) {
        if self.store.snapshots().newest(MACHINE).is_some() {
            let (sender, read) = channel();
            self.host.thaw().read_newest(
                self.store.snapshots(),
                MACHINE,
                Box::new(move |it| drop(sender.send(it))),
            );
            let (meta, thawed) = read.try_recv().unwrap().unwrap().unwrap();
            drop(thawed.put());
            self.flushed = meta.index.0;
        }
        (self.flushed + 1..=self.model.last()).for_each(|index| self.apply_entry(index));
    }

    pub(super) fn with<T>(&self, work: impl FnOnce(&mut Journal) -> T) -> T {
        work(&mut self.shared.state().application.machine)
    }

    pub(super) fn runs(&self) -> usize {
        self.with(|journal| journal.records().files().len())
    }

    /// The paths with this in their names.
    pub(super) fn files(&self, part: &str) -> Vec<String> {
        let names = self.disk.list(Path::new("snapshots")).unwrap();
        let names = names.iter().map(|name| name.to_str().unwrap()).filter(|name| name.contains(part));
        names.map(|name| format!("snapshots/{name}")).collect()
    }

    pub(super) fn apply(&mut self, changes: impl IntoIterator<Item = ShardChange>) {
        for change in changes {
            self.model.apply(change);
            self.apply_entry(self.model.last());
        }
    }

    fn apply_entry(&self, index: u64) {
        let command = match index {
            1 => ShardCommand::Claim { owner: 1, shards: 1 },
            _ => ShardCommand::Write {
                tenure: 1,
                round: index - 1,
                changes: vec![self.model.log[index as usize - 2].clone()],
            },
        };
        let (at, mut state) =
            (Applied { index: LogIndex(index), time: time_of(index), session: None }, self.shared.state());
        state.application.begin(at.index, at.time);
        state.application.machine.apply(at, command);
    }

    pub(super) fn begin_flush(&mut self) -> (Frozen, u64) {
        (self.host.snapshot(), self.model.last().max(self.flushed + 1))
    }

    /// Gives the size that Raft would learn.
    pub(super) fn end_flush(&mut self, (frozen, index): (Frozen, u64)) -> Option<u64> {
        let meta = SnapshotMeta {
            index: LogIndex(index),
            term: Term(1),
            time: time_of(index),
            configuration: Bytes::new(),
        };
        let (done, size) = result();
        frozen.store(self.store.snapshots(), MACHINE, meta, done);
        size.try_recv().unwrap().inspect(|_| self.flushed = index)
    }

    /// Applies and flushes changes, and empties the caches.
    pub(super) fn flush(&mut self, changes: impl IntoIterator<Item = ShardChange>) -> Option<u64> {
        self.apply(changes);
        let flush = self.begin_flush();
        self.end_flush(flush).inspect(|_| self.with(|journal| journal.shrink_caches(0.0)))
    }

    /// Writes the new run, and reads it back.
    pub(super) fn begin_merge(&self, runs: Range<usize>) -> Receiver<Option<u64>> {
        let (merge, (done, size)) = (self.with(|it| RunMerge::new(&it.records().files()[runs])), result());
        merge.start(self.store.snapshots(), (SnapshotLane::Merges, MACHINE), self.shared.clone(), done);
        size
    }

    /// Ends the last one that has begun, and gives whether it has succeeded.
    pub(super) fn end_merge(&self, size: Receiver<Option<u64>>) -> bool {
        let end = self.merges.0.lock().pop().unwrap();
        end();
        size.try_recv().unwrap().is_some()
    }

    pub(super) fn merge(&self, runs: Range<usize>) -> bool {
        self.end_merge(self.begin_merge(runs))
    }

    /// Installs the snapshot of another replica. The stream breaks after each piece.
    pub(super) fn receive(&mut self, from: &Self) {
        let (snapshots, (sender, installed)) = (self.store.snapshots(), channel());
        let transfer = async {
            let source = from.store.snapshots().read(MACHINE).await.unwrap();
            let mut receiver = snapshots.receive(MACHINE, NodeId(1));
            while !receiver.is_whole() {
                let mut reader = source.duplicate();
                if let Some((_, offset)) = receiver.verified() {
                    reader.skip_to(offset).await.unwrap();
                }
                receiver.write(reader.next().await.unwrap().unwrap()).await.unwrap();
            }
            receiver.finish().await.unwrap()
        };
        snapshots.install(MACHINE, NodeId(1), transfer.now_or_never().unwrap(), move |it| {
            sender.send(it.is_ok()).unwrap()
        });
        assert_eq!(installed.try_recv(), Ok(true));
        self.model = from.model.clone();
        self.load();
    }

    pub(super) fn check_record(&self, name: &str) {
        let read = self.with(|journal| match journal.records().lookup(name) {
            RecordLookup::Known(record) => record,
            RecordLookup::Unread(unread) => {
                let read = unread.read(name).unwrap();
                journal.table().note_read(name, &read);
                read.record
            }
        });
        let expected = self.model.records.get(name).map(|(record, _)| record.bytes());
        assert!(read.as_ref().map(EntityRecord::bytes) == expected, "{name} at {}", self.model.last());
    }

    fn expected_rows(&self, scan: &RowScan) -> Vec<(Bytes, Bytes)> {
        let in_span = self.model.rows.range(scan.span.start.clone()..scan.span.end.clone());
        let mut expected = Vec::from_iter(in_span.map(|(key, value)| (key.clone(), value.clone())));
        if scan.order == RowOrder::Descending {
            expected.reverse();
        }
        expected.truncate(scan.rows_max);
        expected
    }

    /// Reads past the cache, as a total does.
    pub(super) fn check_keys(&self, scan: &RowScan) {
        let (view, mut keys) = (self.with(|journal| journal.row_view().clone()), Vec::new());
        let visited = view.visit_keys(&scan.span, scan.order, &mut |key| {
            keys.push(key.clone());
            if keys.len() < scan.rows_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        let expected = self.expected_rows(scan).into_iter().map(|(key, _)| key);
        assert!(visited.is_ok() && expected.eq(keys), "keys of {scan:?} at {}", self.model.last());
    }

    /// After one read, the cache has to suffice.
    pub(super) fn check_rows(&self, scan: &RowScan) {
        let expected = self.expected_rows(scan);
        if let Err(unread) = self.with(|journal| journal.rows().scan(scan)) {
            let (found, mut blocks) = unread.read(&[]).unwrap();
            assert!(found.rows == expected, "{scan:?} at {}", self.model.last());
            self.with(|journal| journal.rows().note_read(&mut blocks));
        }
        let cached = self.with(|journal| journal.rows().scan(scan));
        assert!(cached.is_ok_and(|it| it.rows == expected), "cached {scan:?} at {}", self.model.last());
    }

    /// Compares all records, their count and all rows.
    pub(super) fn check(&self) {
        let (table, mut found) =
            (self.with(|journal| journal.table().freeze()), BTreeMap::<String, Vec<u8>>::new());
        let scanned = table.scan("", None, &mut |it| {
            assert!(found.insert(it.name.to_owned(), it.parts()?.into_owned()).is_none());
            Ok(ControlFlow::Continue(()))
        });
        assert_eq!(scanned.unwrap(), None);
        found.retain(|name, _| !name.starts_with("#:x") && !name.starts_with(ID_EPOCHS));
        assert_eq!(Vec::from_iter(found.keys()), Vec::from_iter(self.model.records.keys()));
        assert!(self.model.records.iter().all(|(name, (record, _))| found[name] == record.bytes()));
        for (name, unread) in self.with(|journal| journal.table().unconfirmed(1_000)) {
            self.with(|journal| journal.table().note_read(&name, &unread.read(&name).unwrap()));
        }
        assert_eq!(
            self.with(|journal| journal.len()),
            found.keys().filter(|it| !it.starts_with('#')).count()
        );
        self.check_rows(&RowScan::all(RowSpan::of_prefix(&[])));
    }
}
