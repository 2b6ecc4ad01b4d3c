//! Computes the state that a stopped replica would have if all of its log took effect.
//!
//! Whether the last entries of a log were committed, the disk does not say. What this gives contains everything that was acknowledged
//! while this node had it, and may contain the last requests whose outcome was unknown.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::log::{Body, Entry, SnapshotMeta};
use synod_protocols::raft::{Membership, Raft, Record};
use synod_protocols::session::SessionLimits;
use synod_protocols::{LogIndex, LogTime, NodeId, Protocol, Term};
use synod_storage::{RecoveredMachine, Store};
use synod_wire::address::MachineId;
use synod_wire::decode;
use tokio::sync::oneshot;

use crate::driver::{Frozen, Host};
use crate::replicated::{ReplicaHost, SharedReplica};
use crate::state_machine::StateMachine;
use crate::stopped_replica::error::OfflineFault;

/// How many bytes of entries take effect at a time.
const BATCH_BYTES: usize = 4 << 20;
/// The longest record that is read, in bytes: the log writes none above its segment size.
const RECORD_BYTES: usize = 1 << 30;

/// A state, and where in the log it stands.
pub struct AtRest {
    /// Whose state it is.
    pub machine: MachineId,
    /// What a snapshot of it says of itself.
    pub meta: SnapshotMeta,
    /// The state, to be written out.
    pub state: Frozen,
}

/// Reads the state of a service from the store of a stopped node; `initial` is the state before the first command.
///
/// # Errors
/// [`OfflineFault`]; nothing changed.
pub async fn state_at_rest<S: StateMachine>(
    store: &Store,
    service: &str,
    initial: S,
    sessions: SessionLimits,
) -> Result<AtRest, OfflineFault> {
    let Replayed { mut host, meta, .. } = replay(store, service, initial, sessions).await?;
    Ok(AtRest { machine: MachineId::of(Raft::NAME, service), meta, state: host.snapshot() })
}

/// The same after `amend` has changed the state.
pub async fn amended_at_rest<S: StateMachine>(
    store: &Store,
    service: &str,
    initial: S,
    amend: impl FnOnce(&mut S),
) -> Result<AtRest, OfflineFault> {
    let Replayed { shared, mut host, meta, .. } =
        replay(store, service, initial, SessionLimits::default()).await?;
    amend(&mut shared.state().application.machine);
    Ok(AtRest { machine: MachineId::of(Raft::NAME, service), meta, state: host.snapshot() })
}

/// The term of a service's entry, also while it runs. `None` if the disk does not have the entry.
pub async fn term_at(store: &Store, service: &str, index: LogIndex) -> Option<Term> {
    if index == LogIndex::ZERO {
        return Some(Term::ZERO);
    }
    let machine = MachineId::of(Raft::NAME, service);
    if let Some(meta) = store.snapshots().newest(machine).filter(|meta| meta.index == index) {
        return Some(meta.term);
    }
    let (_, record) = store.entries(machine, index, index, 1).await.ok()?.pop()?;
    entry(&record).ok().map(|entry| entry.term)
}

/// Where a service's log ends, and the configuration in force there. `None` if the disk has no data of it. The service can still start afterwards.
pub async fn end_at_rest(store: &Store, service: &str) -> Result<Option<SnapshotMeta>, OfflineFault> {
    let (machine, (sender, found)) = (MachineId::of(Raft::NAME, service), oneshot::channel());
    store.log().extent(machine, move |extent| drop(sender.send(extent)));
    let extent = found.await.map_err(|_| OfflineFault::Stopped)?;
    let mut meta = store.snapshots().newest(machine).unwrap_or_else(|| before_the_log(Bytes::new()));
    let mut next = meta.index.max(extent.compacted).next();
    while next <= extent.last {
        read_on(store, machine, (next, extent.last), &mut meta).await?;
        next = meta.index.next();
    }
    Ok(Some(meta).filter(|meta| meta.index != LogIndex::ZERO))
}

/// Asks the state of a service that a stopped node has.
///
/// # Errors
/// [`OfflineFault`]; nothing changed.
pub async fn query_at_rest<S: StateMachine>(
    store: &Store,
    service: &str,
    initial: S,
    query: S::Query,
) -> Result<S::Answer, OfflineFault> {
    let Replayed { shared, .. } = replay(store, service, initial, SessionLimits::default()).await?;
    let answer = shared.state().application.machine.query(query);
    Ok(answer)
}

/// A service after everything that the disk has of it has taken effect.
pub struct Replayed<S: StateMachine> {
    pub shared: Arc<SharedReplica<S>>,
    pub host: ReplicaHost<S>,
    /// What a snapshot of it says of itself.
    pub meta: SnapshotMeta,
    /// The latest term that the disk knows.
    pub term: Term,
}

/// Lets everything that the disk has of a service take effect.
pub async fn replay<S: StateMachine>(
    store: &Store,
    service: &str,
    initial: S,
    sessions: SessionLimits,
) -> Result<Replayed<S>, OfflineFault> {
    let machine = MachineId::of(Raft::NAME, service);
    let RecoveredMachine { snapshot, after, last, cells } = store.recover(machine)?;
    let (term, configuration) = promised(&cells)?;
    if snapshot.is_none() && last == after {
        return Err(OfflineFault::Nothing(service.to_owned()));
    }
    let shared = Arc::new(SharedReplica::new(initial, sessions));
    let mut host = ReplicaHost::new(shared.clone(), Arc::default());
    let mut meta = before_the_log(configuration);
    if snapshot.is_some() {
        let (sender, loaded) = oneshot::channel();
        // Whoever dropped the future does not want to know.
        host.thaw().read_newest(store.snapshots(), machine, Box::new(move |read| drop(sender.send(read))));
        let read = loaded.await.map_err(|_| OfflineFault::Stopped)?.map_err(|(fault, _)| fault)?;
        let (found, thawed) = read.map_err(OfflineFault::Application)?;
        drop(thawed.put());
        meta = found;
    }
    let mut next = after.next();
    while next <= last {
        let batch = read_on(store, machine, (next, last), &mut meta).await?;
        next = meta.index.next();
        if let Some(next) = host.apply_unheard(batch.into()).left.first() {
            let what = format!("entry {} is a command that this version does not know", next.index);
            return Err(OfflineFault::Record(what));
        }
    }
    Ok(Replayed { shared, host, term: term.max(meta.term), meta })
}

fn before_the_log(configuration: Bytes) -> SnapshotMeta {
    SnapshotMeta { index: LogIndex::ZERO, term: Term::ZERO, time: LogTime::ZERO, configuration }
}

/// Reads one batch of the entries `next..=last`, and moves `meta` to its end.
async fn read_on(
    store: &Store,
    machine: MachineId,
    (next, last): (LogIndex, LogIndex),
    meta: &mut SnapshotMeta,
) -> Result<Vec<Entry>, OfflineFault> {
    let batch = store.entries(machine, next, last, BATCH_BYTES).await?;
    let batch = batch.iter().map(|(_, record)| entry(record)).collect::<Result<Vec<_>, _>>()?;
    let Some(end) = batch.last() else {
        return Err(OfflineFault::Record(format!("entry {next} is missing")));
    };
    (meta.index, meta.term, meta.time) = (end.index, end.term, end.time);
    let configurations = batch.iter().filter_map(|entry| match &entry.body {
        Body::Configuration(bytes) => Some(bytes),
        Body::Noop | Body::Command { .. } | Body::Withheld => None,
    });
    if let Some(newest) = configurations.last() {
        meta.configuration = newest.clone();
    }
    Ok(batch)
}

/// The term in which the disk has promised something last, and the configuration that its group began with.
fn promised(cells: &[(u64, Bytes)]) -> Result<(Term, Bytes), OfflineFault> {
    let (mut latest, mut founding) = (Term::ZERO, Bytes::new());
    for (_, cell) in cells {
        match record(cell)? {
            Record::Ballot { term, .. } => latest = term,
            Record::Founding(configuration) => founding = configuration,
            Record::Entry(_) | Record::Anchor(_) => {}
        }
    }
    Ok((latest, founding))
}

impl AtRest {
    /// The member whose disk `store` is, if the group knows it.
    pub fn owner(&self, store: &Store) -> Option<NodeId> {
        let (membership, disk) = (Membership::decode(&self.meta.configuration)?, store.log().store_id());
        membership.members().iter().find(|(_, member)| member.store == Some(disk)).map(|(node, _)| *node)
    }

    /// Whether `node`, from whose store it was read, may have acknowledged more than that: its log replaces a damaged one, and the group
    /// has not taken it in since. Whoever holds the configuration that did, which names the log, holds everything before it.
    #[must_use]
    pub fn may_lack_the_end(&self, store: &Store, node: NodeId) -> bool {
        let log = store.log();
        let member = Membership::decode(&self.meta.configuration).and_then(|members| members.member(node));
        log.replaces().is_some() && member.and_then(|member| member.store) != Some(log.store_id())
    }
}

fn entry(body: &[u8]) -> Result<Entry, OfflineFault> {
    match record(body)? {
        Record::Entry(entry) => Ok(entry),
        other => Err(OfflineFault::Record(format!("{other:?} stands where an entry should"))),
    }
}

fn record(body: &[u8]) -> Result<Record, OfflineFault> {
    let record = decode::<Record>(body, RECORD_BYTES);
    let record = record.map_err(|error| OfflineFault::Record(error.to_string()))?;
    if record.lacks_data() { Err(OfflineFault::Witness) } else { Ok(record) }
}

impl fmt::Debug for AtRest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AtRest").field("machine", &self.machine).field("meta", &self.meta).finish()
    }
}
