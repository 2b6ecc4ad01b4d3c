//! The host's side of live reads: the watches on entities and on spans of indexes, and for each reading process a queue of those that have fired.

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

use crate::features::indexes::layout::visit_changed_entries;
use crate::features::live::span_tree::SpanTree;
use crate::messages::live::{BATCH_MAX, FiredWatches, ListWatch, POLL_WAIT, PollWatches, WatchId};
use crate::persistence::rows::keys::RowSpan;
use crate::persistence::rows::layer::RowLayer;

/// Maximum memory for the watches and queues of one thread.
const BYTES_MAX: usize = 128 << 20;
/// About what a watch takes for each of its targets, beside the target's name or keys.
pub(super) const WATCH_BYTES: usize = 400;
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

/// A watch fires when one of its targets changes.
pub(crate) enum WatchTarget {
    Entity(EntityName),
    /// Entries of an index. A watch has at most one such span.
    Rows(RowSpan),
}

/// The watches of one shard, by their targets.
#[derive(Default)]
struct WatchedTargets {
    /// Has no empty entries.
    entities: BTreeMap<EntityName, BTreeSet<WatchId>>,
    spans: SpanTree<WatchId>,
}

/// The watch of one question in one shard.
#[derive(Default)]
struct QuestionWatch {
    /// As [`ListWatch::ask`].
    ask: u64,
    entities: Vec<EntityName>,
    span: Option<RowSpan>,
}

#[derive(Default)]
struct WatchTable {
    /// Has no empty entries.
    shards: VecMap<u32, WatchedTargets>,
    /// By process.
    queues: VecMap<u64, PollerQueue>,
    bytes: usize,
    count: Gauge,
}

struct PollerQueue {
    /// Tells it from an earlier queue of the same process.
    id: u64,
    /// Those that have not fired, by question and shard.
    watches: BTreeMap<(u64, u32), QuestionWatch>,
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
        let silent: Vec<(u64, Vec<(u64, u32)>)> =
            silent.map(|(process, it)| (*process, it.watches.keys().copied().collect())).collect();
        for (process, watches) in silent {
            watches
                .into_iter()
                .for_each(|(question, shard)| table.remove(WatchId { process, question }, shard));
            table.bytes -= table.queues.remove(&process).map_or(0, |it| it.fired.len() * FIRED_BYTES);
        }
    }
}

impl ShardWatches {
    /// Adds a target to a watch, and gives the id of its queue, which is `new_id` for a new one. `None` at a limit.
    ///
    /// `node_bytes_max` limits the watches of all threads. Heavy clients get only the first half of each limit.
    pub(crate) fn add(
        &self,
        ListWatch { id, ask }: ListWatch,
        target: WatchTarget,
        new_id: u64,
        node_bytes_max: usize,
    ) -> Option<u64> {
        let (table, key) = (&mut *self.thread.0.borrow_mut(), (id.question, self.shard));
        let queue = table.queues.get(&id.process);
        match queue.and_then(|queue| Some((queue.id, queue.watches.get(&key)?.ask))) {
            // Nobody waits for this request any more.
            Some((queue, later)) if later > ask => return Some(queue),
            Some((_, earlier)) if earlier < ask || ask == 0 => table.remove(id, self.shard),
            Some(_) | None => {}
        }
        let has_queue = table.queues.len() < QUEUES_MAX || table.queues.get(&id.process).is_some();
        let (weight, node_bytes) = (1 + usize::from(id.is_heavy()), table.count.get() as usize * WATCH_BYTES);
        if !has_queue || weight * table.bytes > BYTES_MAX || weight * node_bytes > node_bytes_max {
            return None;
        }
        let queue = table.queues.entry(id.process, || {
            let (watches, fired, has_fired) = Default::default();
            PollerQueue { id: new_id, watches, fired, position: 0, polled: Instant::now(), has_fired }
        });
        let watch =
            queue.watches.entry(key).or_insert_with(|| QuestionWatch { ask, ..QuestionWatch::default() });
        let targets = table.shards.entry(self.shard, WatchedTargets::default);
        let bytes = match target {
            WatchTarget::Entity(entity) => {
                if !targets.entities.entry(entity.clone()).or_default().insert(id) {
                    return Some(queue.id);
                }
                watch.entities.push_mut(entity).len()
            }
            // The caller may use the answer to either copy of a repeated request, so the span covers both.
            WatchTarget::Rows(span) => {
                let span = match watch.span.take() {
                    Some(earlier) => {
                        targets.spans.remove(&earlier, id);
                        table.bytes -= WATCH_BYTES + size_of_span(&earlier);
                        table.count.dec();
                        RowSpan { start: earlier.start.min(span.start), end: earlier.end.max(span.end) }
                    }
                    None => span,
                };
                targets.spans.insert(span.clone(), id);
                size_of_span(watch.span.insert(span))
            }
        };
        table.bytes += WATCH_BYTES + bytes;
        table.count.inc();
        Some(queue.id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.thread.0.borrow().shards.get(&self.shard).is_none()
    }

    /// This round changes the entity. A watch that is set later needs no mark, because its ask sees the change.
    pub(crate) fn mark(&mut self, entity: &str, round: u64) {
        let table = self.thread.0.borrow();
        if let Some((name, _)) =
            table.shards.get(&self.shard).and_then(|it| it.entities.get_key_value(entity))
        {
            self.changed.push_back((round, name.clone()));
        }
    }

    /// Fires the watches on the entities whose changes are committed.
    pub(crate) fn announce(&mut self, is_settled: impl Fn(u64) -> bool) {
        while let Some((_, entity)) = self.changed.pop_front_if(|(round, _)| is_settled(*round)) {
            let table = &mut *self.thread.0.borrow_mut();
            let watches = table.shards.get(&self.shard).and_then(|it| it.entities.get(&entity));
            table.fire(watches.into_iter().flatten().copied().collect(), self.shard);
        }
    }

    /// Fires the watches on the index entries that a committed round has changed.
    pub(crate) fn announce_rows(&self, changes: &RowLayer) {
        let table = &mut *self.thread.0.borrow_mut();
        if table.shards.get(&self.shard).is_none_or(|it| it.spans.is_empty()) {
            return;
        }
        visit_changed_entries(changes, &mut |span| {
            let mut watches = Vec::new();
            table.shards.get(&self.shard).iter().for_each(|it| it.spans.find_overlaps(span, &mut watches));
            table.fire(watches, self.shard);
        });
    }

    /// Another node may own the shard, and change any entity.
    pub(crate) fn fire_all(&mut self) {
        self.changed.clear();
        let table = &mut *self.thread.0.borrow_mut();
        let Some(targets) = table.shards.get(&self.shard) else { return };
        let mut watches = Vec::from_iter(targets.entities.values().flatten().copied());
        targets.spans.find_overlaps(&RowSpan::of_prefix(&[]), &mut watches);
        table.fire(watches, self.shard);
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
        let of_question = |&question: &u64| queue.watches.range((question, 0)..=(question, u32::MAX));
        for (question, shard) in
            Vec::from_iter(poll.dropped.iter().flat_map(of_question).map(|(key, _)| *key))
        {
            self.remove(WatchId { process: poll.process, question }, shard);
        }
        self.bytes -= count as usize * FIRED_BYTES;
        Some(state)
    }

    /// A watch with several targets may be given several times, and fires once.
    fn fire(&mut self, watches: Vec<WatchId>, shard: u32) {
        for id in watches {
            if let Some(queue) =
                self.queues.get_mut(&id.process).filter(|it| it.watches.contains_key(&(id.question, shard)))
            {
                self.bytes += FIRED_BYTES;
                queue.fired.push_back(id.question);
                queue.has_fired.notify_waiters();
            }
            self.remove(id, shard);
        }
    }

    fn remove(&mut self, id: WatchId, shard: u32) {
        let watch = self.queues.get_mut(&id.process).and_then(|it| it.watches.remove(&(id.question, shard)));
        let Some((QuestionWatch { entities, span, .. }, targets)) = watch.zip(self.shards.get_mut(&shard))
        else {
            return;
        };
        for bytes in entities.iter().map(|it| it.len()).chain(span.as_ref().map(size_of_span)) {
            self.bytes -= WATCH_BYTES + bytes;
            self.count.dec();
        }
        for entity in entities {
            if targets
                .entities
                .get_mut(&entity)
                .is_some_and(|watches| watches.remove(&id) && watches.is_empty())
            {
                targets.entities.remove(&entity);
            }
        }
        span.iter().for_each(|span| targets.spans.remove(span, id));
        if targets.entities.is_empty() && targets.spans.is_empty() {
            self.shards.remove(&shard);
        }
    }
}

const fn size_of_span(span: &RowSpan) -> usize {
    span.start.len() + span.end.len()
}
