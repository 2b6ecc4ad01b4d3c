//! The questions of a node. Readers with equal messages to one entity share a question, with its asks and its latest answer.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod_actors::entity_name::EntityName;
use synod_cluster::node::{Node, Service};
use synod_protocols::prng::Prng;
use synod_protocols::vec_map::VecMap;
use synod_telemetry::{Counter, Gauge};
use synod_wire::JsonForm;
use synod_wire::error::Cause;
use tokio::sync::{Notify, Semaphore, SetOnce};

use crate::features::indexes::spec::QuerySpec;
use crate::features::live::answer::{LiveAnswer, LiveMemory};
use crate::features::live::error::LiveReadError;
use crate::features::live::list_queues::ListQueues;
use crate::features::live::shares::{ClientShares, HEAVY_BYTES, ReaderCharge};
use crate::features::live::update::ReadFreshness;
use crate::limits::memory_budget::MemoryBudget;
use crate::messages::live::WatchId;

/// About what a reader takes beside its message, and a question with its task.
const READER_BYTES: usize = 1_000;
const QUESTION_BYTES: usize = 2_000;
/// So many readers of a question decide whose permit it needs.
const SAMPLED_READERS: usize = 16;

pub(super) type LiveResult = Result<Arc<LiveAnswer>, LiveReadError>;

pub(crate) struct LiveQuestions {
    /// The name under which hosts know this process.
    pub(super) process: u64,
    table: Mutex<QuestionTable>,
    /// By host and id.
    pub(super) polled: Mutex<VecMap<(String, u64), Arc<PolledQueue>>>,
    clock: AtomicU64,
    readers: Gauge,
    questions: Gauge,
    pub(super) retrying: Gauge,
    pub(crate) budget: Arc<MemoryBudget>,
    pub(super) shares: ClientShares,
    pub(super) list_queues: ListQueues,
    pub(super) asks: Counter,
    /// Of the shards that this node hosts.
    pub(crate) watches: Gauge,
}

/// A host's queue of fired watches. It is polled while a question holds it.
#[derive(Default)]
pub(super) struct PolledQueue {
    pub(super) dropped: Mutex<Vec<u64>>,
    /// Set when its watches may never fire.
    pub(super) lost: SetOnce<()>,
}

#[derive(Default)]
struct QuestionTable {
    /// Each with the number of its readers.
    by_key: HashMap<QuestionKey, (Arc<LiveQuestion>, usize)>,
    by_id: BTreeMap<u64, Arc<LiveQuestion>>,
    has_ended: bool,
}

/// All that an answer depends on. If a method takes the caller's identity, that is in `body`.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct QuestionKey {
    /// For a list, its kind and the name of its index.
    pub(super) entity: EntityName,
    pub(super) list: Option<Arc<QuerySpec>>,
    pub(super) message: u32,
    pub(super) body: Bytes,
    pub(super) is_foreign: bool,
    /// Whether the answer may be a `Result`.
    pub(super) is_fallible: bool,
    pub(super) json: Option<JsonForm>,
    pub(super) is_shown: bool,
    pub(super) follows: bool,
    pub(super) after: Option<Bytes>,
    /// Only until the follower has its first page.
    pub(super) tail: Option<usize>,
}

pub(super) struct LiveQuestion {
    pub(super) id: u64,
    pub(super) key: QuestionKey,
    state: Mutex<QuestionState>,
    /// Has a permit while another ask is needed.
    pub(super) outdated: Notify,
    /// Told after each ask. Only new readers wait for it, so that one which joins wakes no others.
    answered: Notify,
    changed: Notify,
    _memory: LiveMemory,
}

#[derive(Default)]
struct QuestionState {
    /// When the last ask began.
    asked: u64,
    latest: Option<FinishedAsk>,
    freshness: ReadFreshness,
    /// Each ask removes those that have left or are refused.
    readers: Vec<Weak<ReaderEntry>>,
    is_closed: bool,
}

/// The question's task charges each answer to it, because a reader that has stalled would not.
struct ReaderEntry {
    charge: Option<Arc<ReaderCharge>>,
    is_refused: AtomicBool,
}

pub(super) enum QuestionNews {
    /// With the time at which its ask ended.
    Answer(Arc<LiveAnswer>, u64),
    Freshness(ReadFreshness),
}

/// Its times are those of [`LiveQuestions::tick`].
#[derive(Clone)]
pub(super) struct FinishedAsk {
    pub(super) began: u64,
    pub(super) ended: u64,
    pub(super) result: LiveResult,
}

/// One reader's share of a question.
pub(super) struct QuestionShare {
    all: Arc<LiveQuestions>,
    pub(super) question: Arc<LiveQuestion>,
    /// The reader takes only answers to asks that began after this time.
    since: u64,
    entry: Arc<ReaderEntry>,
    _memory: LiveMemory,
}

impl LiveQuestions {
    pub(crate) fn start(node: &Node) -> Arc<Self> {
        let metrics = node.metrics();
        let bytes =
            metrics.gauge("synod_live_bytes", "Estimated memory of the open live reads and their answers");
        let budget = MemoryBudget::new(node.env(), bytes);
        let questions = Arc::new(Self {
            process: Prng::fork(node.env().seed ^ node.id().0, u64::MAX).next_u64(),
            table: Mutex::default(),
            polled: Mutex::default(),
            clock: AtomicU64::new(1),
            readers: metrics.gauge("synod_live_readers", "Open live reads on this node"),
            questions: metrics.gauge("synod_live_questions", "Different messages among the open live reads"),
            retrying: metrics.gauge(
                "synod_live_retrying_questions",
                "Questions of live reads whose entity does not answer",
            ),
            shares: ClientShares::default(),
            list_queues: ListQueues::default(),
            budget,
            asks: metrics.counter("synod_live_asks", "Messages that live reads have sent to entities"),
            watches: metrics
                .gauge("synod_live_watches", "Questions of all nodes that wait for a change on this host"),
        });
        node.add_service(questions.clone());
        questions
    }

    /// A logical time, which orders readers and asks.
    pub(super) fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }

    /// Also says whether the question is new, and needs a task.
    pub(super) fn join(
        self: &Arc<Self>,
        key: &QuestionKey,
        since: u64,
        charge: Option<Arc<ReaderCharge>>,
    ) -> Result<(QuestionShare, bool), LiveReadError> {
        if charge.as_ref().is_some_and(|it| !it.admits(key.charged_bytes(None))) {
            return Err(LiveReadError::AboveShare);
        }
        let (key_bytes, entry) = (key.bytes(), Arc::new(ReaderEntry { charge, is_refused: false.into() }));
        let (_memory, mut table) =
            (LiveMemory::take(&self.budget, READER_BYTES + key_bytes)?, self.table.lock());
        if table.has_ended {
            return Err(LiveReadError::of(Cause::Stopped));
        }
        let is_new = !table.by_key.contains_key(key);
        if is_new {
            let (state, outdated, answered, changed) = Default::default();
            let (id, _memory) = (self.tick(), LiveMemory::take(&self.budget, QUESTION_BYTES + key_bytes)?);
            let question =
                Arc::new(LiveQuestion { id, key: key.clone(), state, outdated, answered, changed, _memory });
            table.by_id.insert(id, question.clone());
            table.by_key.insert(key.clone(), (question, 0));
            self.questions.inc();
        }
        let (question, readers) = table.by_key.get_mut(key).expect("it is known or was added");
        *readers += 1;
        self.readers.inc();
        let mut state = question.state.lock();
        if state.readers.len() > 2 * *readers {
            state.readers.retain(|reader| reader.strong_count() > 0);
        }
        state.readers.push(Arc::downgrade(&entry));
        if state.asked < since {
            question.outdated.notify_one();
        }
        Ok((QuestionShare { all: self.clone(), question: question.clone(), since, entry, _memory }, is_new))
    }

    /// The watches of these questions have fired.
    pub(super) fn invalidate(&self, ids: &[u64]) {
        let table = self.table.lock();
        ids.iter()
            .filter_map(|id| table.by_id.get(&(id & !WatchId::HEAVY)))
            .for_each(|question| question.outdated.notify_one());
    }
}

impl Service for LiveQuestions {
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let [readers, questions, retrying, bytes, watches] =
            [&self.readers, &self.questions, &self.retrying, &self.budget.live, &self.watches]
                .map(Gauge::get);
        let status = json!({ "readers": readers, "questions": questions, "retrying": retrying, "bytes": bytes, "watches": watches });
        Box::pin(ready((readers + watches > 0).then_some(("live_reads", status))))
    }

    fn end(&self) {
        let mut table = self.table.lock();
        table.has_ended = true;
        table.by_id.values().for_each(|question| question.close());
    }
}

impl QuestionKey {
    fn bytes(&self) -> usize {
        let list_bytes = self.list.as_ref().map_or(0, |it| size_of::<QuerySpec>() + it.bytes());
        self.entity.len() + list_bytes + self.body.len() + self.after.as_ref().map_or(0, Bytes::len)
    }

    /// The memory of a reader that has its question and this answer to itself.
    fn charged_bytes(&self, answer: Option<&Arc<LiveAnswer>>) -> u64 {
        (READER_BYTES + QUESTION_BYTES + 2 * self.bytes() + answer.map_or(0, |it| it.memory.bytes())) as u64
    }
}

impl ReaderEntry {
    fn is_heavy(&self) -> bool {
        self.charge.as_ref().is_some_and(|it| it.memory.is_above(HEAVY_BYTES))
    }
}

impl LiveQuestion {
    /// Gives the time of the ask, or `None` once the question is closed. Whatever outdates it from now on causes another one.
    pub(super) fn begin_ask(&self, all: &LiveQuestions) -> Option<u64> {
        let mut state = self.state.lock();
        self.outdated.notified().now_or_never();
        state.asked = all.tick();
        (!state.is_closed).then_some(state.asked)
    }

    /// Its number in the next watch.
    pub(super) fn watch_number(&self) -> u64 {
        let state = self.state.lock();
        let is_heavy = state.readers.iter().filter_map(Weak::upgrade).all(|it| it.is_heavy());
        if is_heavy { self.id | WatchId::HEAVY } else { self.id }
    }

    /// Refuses the readers that the answer leaves above their share. It keeps the answer only for others.
    pub(super) fn publish(&self, mut ask: FinishedAsk) {
        let mut state = self.state.lock();
        // The earlier one has its JSON already.
        let equal = state.latest.take().map(|it| it.result).filter(|earlier| *earlier == ask.result);
        let mut has_news = std::mem::take(&mut state.freshness) != ReadFreshness::Current || equal.is_none();
        ask.result = equal.unwrap_or(ask.result);
        let bytes = self.key.charged_bytes(ask.result.as_ref().ok());
        state.readers.retain(|reader| {
            let Some(reader) = reader.upgrade() else { return false };
            let is_refused = reader.charge.as_ref().is_some_and(|it| !it.admits(bytes));
            reader.is_refused.store(is_refused, Ordering::Relaxed);
            has_news |= is_refused;
            !is_refused
        });
        if state.readers.is_empty() {
            // So that the next reader causes an ask.
            state.asked = 0;
        } else {
            state.latest = Some(ask);
        }
        drop(state);
        self.answered.notify_waiters();
        if has_news {
            self.changed.notify_waiters();
        }
    }

    /// Tells the readers that the entity does not answer.
    pub(super) fn degrade(&self, freshness: ReadFreshness) {
        let mut state = self.state.lock();
        if state.freshness < freshness {
            state.freshness = freshness;
            drop(state);
            self.answered.notify_waiters();
            self.changed.notify_waiters();
        }
    }

    /// Whether it is closed, or has only refused readers. The next reader then causes an ask.
    pub(super) fn is_unwanted(&self) -> bool {
        let mut state = self.state.lock();
        if state.readers.is_empty() {
            state.asked = 0;
        }
        state.is_closed || state.readers.is_empty()
    }

    /// Those of its latest reader's caller, unless another caller shares the question and one of them is not heavy.
    pub(super) fn ask_permits(&self) -> Option<Arc<Semaphore>> {
        let state = self.state.lock();
        let readers = || state.readers.iter().rev().filter_map(Weak::upgrade).take(SAMPLED_READERS);
        let permits = readers().next()?.charge.as_ref()?.ask_permits.clone();
        let is_same = |it: &ReaderCharge| Arc::ptr_eq(&it.ask_permits, &permits);
        let is_limited = readers().all(|it| it.charge.as_deref().is_some_and(is_same))
            || readers().all(|it| it.is_heavy());
        is_limited.then_some(permits)
    }

    fn close(&self) {
        self.state.lock().is_closed = true;
        self.outdated.notify_one();
        self.answered.notify_waiters();
        self.changed.notify_waiters();
    }
}

impl QuestionShare {
    /// Waits until the latest answer is wanted, or the freshness differs from the `known` one.
    pub(super) async fn wait(
        &self,
        is_wanted: impl Fn(&Arc<LiveAnswer>) -> bool,
        known: ReadFreshness,
    ) -> Result<QuestionNews, LiveReadError> {
        loop {
            let next = {
                let state = self.question.state.lock();
                match state.latest.as_ref().filter(|ask| ask.began > self.since) {
                    _ if state.is_closed => return Err(LiveReadError::of(Cause::Stopped)),
                    _ if self.entry.is_refused.load(Ordering::Relaxed) => {
                        return Err(LiveReadError::AboveShare);
                    }
                    Some(ask) if ask.result.as_ref().map_or(true, &is_wanted) => {
                        let answer = ask.result.clone()?;
                        let bytes = self.question.key.charged_bytes(Some(&answer));
                        self.entry.charge.iter().for_each(|it| it.memory.set(bytes));
                        return Ok(QuestionNews::Answer(answer, ask.ended));
                    }
                    // Only an answer shows that a read is live again.
                    None if state.freshness <= known => self.question.answered.notified(),
                    Some(_) if state.freshness == known => self.question.changed.notified(),
                    None | Some(_) => return Ok(QuestionNews::Freshness(state.freshness)),
                }
            };
            next.await;
        }
    }
}

impl Drop for QuestionShare {
    fn drop(&mut self) {
        let mut table = self.all.table.lock();
        let Some((_, readers)) = table.by_key.get_mut(&self.question.key) else { return };
        *readers -= 1;
        self.all.readers.dec();
        if *readers == 0 {
            table.by_key.remove(&self.question.key);
            table.by_id.remove(&self.question.id);
            self.all.questions.dec();
            return self.question.close();
        }
        drop(table);
        let (mut state, own) = (self.question.state.lock(), Arc::as_ptr(&self.entry));
        if state.readers.iter().rev().all(|it| it.strong_count() == 0 || it.as_ptr() == own) {
            // Only refused readers are left, so the answer would count for nobody.
            (state.latest, state.asked) = (None, 0);
            state.readers.clear();
        }
    }
}
