//! The host's side of live reads: the watches on entities, and for each reading process a queue of those that have fired.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use actix::ResponseFuture;
use synod_actors::entity_name::EntityName;
use synod_protocols::vec_map::VecMap;
use synod_telemetry::Gauge;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::messages::live::{BATCH_MAX, FiredWatches, POLL_WAIT, PollWatches, WatchId};

/// Maximum memory for the watches and queues of one thread.
const BYTES_MAX: usize = 128 << 20;
/// About what a watch takes beside its entity's name.
const WATCH_BYTES: usize = 400;
const FIRED_BYTES: usize = 16;
const QUEUES_MAX: usize = 4_096;
/// A queue without a poll for so long is dropped with its watches.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// Those of one pool on one thread.
#[derive(Clone)]
pub(crate) struct ThreadWatches(Rc<RefCell<WatchTable>>);

/// One shard's part of them. Dropping it fires its watches.
pub(crate) struct ShardWatches {
    thread: ThreadWatches,
    shard: u32,
    /// Watched entities whose changes are not committed yet, by ascending round.
    changed: VecDeque<(u64, EntityName)>,
}

#[derive(Default)]
struct WatchTable {
    /// Has no empty entries.
    shards: VecMap<u32, BTreeMap<EntityName, BTreeSet<WatchId>>>,
    /// By process.
    queues: VecMap<u64, PollerQueue>,
    bytes: usize,
    count: Gauge,
}

struct PollerQueue {
    /// Tells it from an earlier queue of the same process.
    id: u64,
    /// The shard and entity of each question whose watch has not fired.
    watches: BTreeMap<u64, (u32, EntityName)>,
    fired: VecDeque<u64>,
    /// How many have fired before those.
    position: u64,
    polled: Instant,
    has_fired: Rc<Notify>,
}

impl ThreadWatches {
    pub(crate) fn new(count: Gauge) -> Self {
        Self(Rc::new(RefCell::new(WatchTable { count, ..WatchTable::default() })))
    }

    pub(crate) fn of_shard(&self, shard: u32) -> ShardWatches {
        ShardWatches { thread: self.clone(), shard, changed: VecDeque::new() }
    }

    pub(crate) fn poll(&self, poll: PollWatches) -> ResponseFuture<Option<FiredWatches>> {
        let table = self.0.clone();
        Box::pin(async move {
            let (is_empty, has_fired) = table.borrow_mut().acknowledge(&poll)?;
            if is_empty {
                let _quiet = timeout(POLL_WAIT, has_fired.notified()).await;
            }
            let table = table.borrow();
            let queue = table.queues.get(&poll.process).filter(|it| it.id == poll.queue)?;
            let questions: Vec<u64> = queue.fired.iter().take(BATCH_MAX).copied().collect();
            Some(FiredWatches { position: queue.position + questions.len() as u64, questions })
        })
    }

    /// Drops the queues of processes that have ended or are cut off.
    pub(crate) fn expire(&self) {
        let table = &mut *self.0.borrow_mut();
        let silent = table.queues.iter().filter(|(_, queue)| queue.polled.elapsed() > QUEUE_TIMEOUT);
        let silent: Vec<(u64, Vec<u64>)> =
            silent.map(|(process, it)| (*process, it.watches.keys().copied().collect())).collect();
        for (process, questions) in silent {
            questions.into_iter().for_each(|question| table.remove(WatchId { process, question }));
            table.bytes -= table.queues.remove(&process).map_or(0, |it| it.fired.len() * FIRED_BYTES);
        }
    }
}

impl ShardWatches {
    /// Sets a watch, and gives the id of its queue, which is `new_id` for a new one. `None` at a limit.
    ///
    /// `node_bytes_max` limits the watches of all threads. Heavy clients get only the first half of each limit.
    pub(crate) fn add(
        &self,
        watch: WatchId,
        entity: &str,
        new_id: u64,
        node_bytes_max: usize,
    ) -> Option<u64> {
        let (table, entity) = (&mut *self.thread.0.borrow_mut(), EntityName::from(entity));
        table.remove(watch);
        let has_queue = table.queues.len() < QUEUES_MAX || table.queues.get(&watch.process).is_some();
        let (weight, node_bytes) =
            (1 + usize::from(watch.is_heavy()), table.count.get() as usize * WATCH_BYTES);
        if !has_queue || weight * table.bytes > BYTES_MAX || weight * node_bytes > node_bytes_max {
            return None;
        }
        table.bytes += WATCH_BYTES + entity.len();
        table.count.inc();
        table.shards.entry(self.shard, BTreeMap::new).entry(entity.clone()).or_default().insert(watch);
        let queue = table.queues.entry(watch.process, || {
            let (watches, fired, has_fired) = Default::default();
            PollerQueue { id: new_id, watches, fired, position: 0, polled: Instant::now(), has_fired }
        });
        queue.watches.insert(watch.question, (self.shard, entity));
        Some(queue.id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.thread.0.borrow().shards.get(&self.shard).is_none()
    }

    /// This round changes the entity. A watch that is set later needs no mark, because its ask sees the change.
    pub(crate) fn mark(&mut self, entity: &str, round: u64) {
        let table = self.thread.0.borrow();
        if let Some((name, _)) = table.shards.get(&self.shard).and_then(|it| it.get_key_value(entity)) {
            self.changed.push_back((round, name.clone()));
        }
    }

    /// Fires the watches on the entities whose changes are committed.
    pub(crate) fn announce(&mut self, is_settled: impl Fn(u64) -> bool) {
        while let Some((_, entity)) = self.changed.pop_front_if(|(round, _)| is_settled(*round)) {
            let table = &mut *self.thread.0.borrow_mut();
            let watches = table.shards.get(&self.shard).and_then(|it| it.get(&entity));
            table.fire(watches.into_iter().flatten().copied().collect());
        }
    }

    /// Another node may own the shard, and change any entity.
    pub(crate) fn fire_all(&mut self) {
        self.changed.clear();
        let table = &mut *self.thread.0.borrow_mut();
        let watches = table.shards.get(&self.shard).into_iter().flat_map(BTreeMap::values);
        table.fire(watches.flatten().copied().collect());
    }
}

impl Drop for ShardWatches {
    fn drop(&mut self) {
        self.fire_all();
    }
}

impl WatchTable {
    /// Forgets what the poll's sender has received or dropped. Says whether its queue is empty then.
    fn acknowledge(&mut self, poll: &PollWatches) -> Option<(bool, Rc<Notify>)> {
        let queue = self.queues.get_mut(&poll.process).filter(|it| it.id == poll.queue)?;
        let count = poll.position.saturating_sub(queue.position).min(queue.fired.len() as u64);
        queue.fired.drain(..count as usize);
        (queue.position, queue.polled) = (queue.position + count, Instant::now());
        let state = (queue.fired.is_empty(), queue.has_fired.clone());
        self.bytes -= count as usize * FIRED_BYTES;
        poll.dropped.iter().for_each(|&question| self.remove(WatchId { process: poll.process, question }));
        Some(state)
    }

    fn fire(&mut self, watches: Vec<WatchId>) {
        for watch in watches {
            self.remove(watch);
            if let Some(queue) = self.queues.get_mut(&watch.process) {
                self.bytes += FIRED_BYTES;
                queue.fired.push_back(watch.question);
                queue.has_fired.notify_waiters();
            }
        }
    }

    fn remove(&mut self, watch: WatchId) {
        let queue = self.queues.get_mut(&watch.process);
        let Some((shard, entity)) = queue.and_then(|it| it.watches.remove(&watch.question)) else { return };
        self.bytes -= WATCH_BYTES + entity.len();
        self.count.dec();
        let Some(entities) = self.shards.get_mut(&shard) else { return };
        if entities.get_mut(&entity).is_some_and(|watches| watches.remove(&watch) && watches.is_empty()) {
            entities.remove(&entity);
        }
        if entities.is_empty() {
            self.shards.remove(&shard);
        }
    }
}
