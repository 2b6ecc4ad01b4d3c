//! The load on one node's queues to the shards of a pool: how long calls wait, and whether that is an overload.
//!
//! The queues are judged together. A bulk load keeps a fixed number of asks open, but they drift from one shard to another.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::overload::{LoadJudge, OverloadDetector, QueueSample};
use synod_protocols::vec_map::VecMap;
use synod_telemetry::{Counter, Histogram, NodeLoad, PoolAsks, QueuedCalls};
use tokio::time::Instant;

/// A backlog is over if its host has cut no bundle for so long.
const BACKLOG_LIFETIME: Duration = Duration::from_secs(3);
/// The times of one ask in so many are measured. It is a prime, so that no step of a repeated request is always the one.
const ASKS_PER_SAMPLE: u64 = 7;

pub(crate) struct QueueLoad {
    pool: String,
    /// Each unfinished ask holds a reference.
    open_asks: Arc<()>,
    answers: AtomicU64,
    state: Mutex<State>,
    wait_seconds: Histogram,
    call_seconds: Histogram,
    refusals: Counter,
}

/// Counts an ask as open until it is dropped.
#[cfg_attr(test, derive(Default))]
pub(crate) struct OpenCallToken {
    _counted: Arc<()>,
}

/// What a queue found after a bundle that its host had cut.
#[derive(Default)]
pub(crate) struct BacklogSample {
    /// Those of the whole pool, before the bundle's answers were handed out.
    pub(crate) open_asks: usize,
    pub(crate) waiting: usize,
    pub(crate) longest_wait: Duration,
    pub(crate) longest_ask_wait: Duration,
    pub(crate) handled: u64,
    pub(crate) refused: u64,
    /// Whether a call has waited long that came through an overloaded port.
    pub(crate) has_overloaded_port: bool,
}

/// Running sums, and the present backlogs.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueReport {
    /// How many asks the two times include.
    pub(crate) sampled: u64,
    /// The time in this node's queues.
    pub(crate) wait: Duration,
    /// The whole time until the answer.
    pub(crate) total: Duration,
    pub(crate) refused: u64,
    pub(crate) backlogs: Vec<ShardBacklog>,
}

/// The calls that wait for a shard whose host cannot keep up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardBacklog {
    pub(crate) shard: u32,
    /// The wait of the oldest call.
    pub(crate) wait: Duration,
    pub(crate) waiting: usize,
    /// False for a burst or a bulk load.
    pub(crate) is_overloaded: bool,
}

#[derive(Default)]
struct State {
    sums: QueueReport,
    judge: LoadJudge,
    /// By shard, each with the time of its last sample.
    backlogs: VecMap<u32, (Instant, ShardBacklog)>,
}

impl QueueLoad {
    pub(crate) fn new(system: &ActorSystem, pool: &str) -> Arc<Self> {
        let counters = &system.core.counters;
        let labels = vec![("pool", pool.to_owned())];
        Arc::new(Self {
            pool: pool.to_owned(),
            open_asks: Arc::default(),
            answers: AtomicU64::new(0),
            state: Mutex::default(),
            wait_seconds: counters.entity_waits.get_or_create_owned(&labels),
            call_seconds: counters.entity_calls.get_or_create_owned(&labels),
            refusals: counters.entity_refusals.get_or_create_owned(&labels),
        })
    }

    pub(crate) fn open_ask(&self) -> OpenCallToken {
        OpenCallToken { _counted: self.open_asks.clone() }
    }

    pub(crate) fn open_asks(&self) -> usize {
        Arc::strong_count(&self.open_asks) - 1
    }

    /// Call it for each answered ask.
    pub(crate) fn takes_sample(&self) -> bool {
        self.answers.fetch_add(1, Ordering::Relaxed).is_multiple_of(ASKS_PER_SAMPLE)
    }

    /// Takes the times of an ask that was answered.
    pub(crate) fn note_answer(&self, wait: Duration, total: Duration) {
        self.wait_seconds.observe(wait.as_secs_f64());
        self.call_seconds.observe(total.as_secs_f64());
        let sums = &mut self.state.lock().sums;
        sums.sampled += 1;
        sums.wait += wait;
        sums.total += total;
    }

    pub(crate) fn is_overloaded(&self, now: Instant) -> bool {
        let mut state = self.state.lock();
        state.advance(now);
        state.judge.is_overloaded()
    }

    /// Takes refusals between two samples.
    pub(crate) fn note_refusals(&self, refused: u64) {
        self.refusals.inc_by(refused);
        self.state.lock().judge.note_refusals(refused);
    }

    pub(crate) fn note_backlog(&self, shard: u32, sample: &BacklogSample, now: Instant) {
        self.refusals.inc_by(sample.refused);
        let mut state = self.state.lock();
        if sample.has_overloaded_port {
            state.judge.note_known_overload();
        }
        let load = QueueSample {
            longest_wait: sample.longest_ask_wait,
            open_calls: sample.open_asks,
            handled: sample.handled,
            refused: sample.refused,
        };
        state.judge.note(load, now);

        let was_overloaded = state.backlogs.get(&shard).is_some_and(|(_, it)| it.is_overloaded);
        let is_affected = was_overloaded
            || sample.refused > 0
            || sample.longest_ask_wait >= OverloadDetector::WAIT_OVERLOADED;
        let is_overloaded = state.judge.is_overloaded() && is_affected;
        if is_overloaded && !state.backlogs.values().any(|(_, it)| it.is_overloaded) {
            tracing::warn!(
                pool = self.pool,
                shard,
                "a shard is overloaded: `synod top` shows its hottest entities"
            );
        }
        let backlog =
            ShardBacklog { shard, wait: sample.longest_wait, waiting: sample.waiting, is_overloaded };
        state.backlogs.insert(shard, (now, backlog));
    }

    pub(crate) fn add_to(&self, load: &mut NodeLoad) {
        let report = self.report();
        load.asks.push(PoolAsks {
            pool: self.pool.clone(),
            sampled: report.sampled as f64,
            wait_us: report.wait.as_micros() as f64,
            total_us: report.total.as_micros() as f64,
            refused: report.refused as f64,
        });
        load.queues.extend(report.backlogs.iter().map(|backlog| QueuedCalls {
            pool: self.pool.clone(),
            shard: backlog.shard,
            waiting: backlog.waiting as u64,
            wait_us: backlog.wait.as_micros() as u64,
            is_overloaded: backlog.is_overloaded,
        }));
    }

    pub(crate) fn has_busy_host(&self) -> bool {
        self.state.lock().backlogs.values().any(|(sampled, _)| sampled.elapsed() < OverloadDetector::WINDOW)
    }

    pub(crate) fn report(&self) -> QueueReport {
        let mut state = self.state.lock();
        state.advance(Instant::now());
        let backlogs = state.backlogs.values().map(|(_, backlog)| *backlog).collect();
        QueueReport { refused: self.refusals.get(), backlogs, ..state.sums.clone() }
    }
}

impl State {
    /// Judges the window if it has ended, and forgets the backlogs that are over.
    fn advance(&mut self, now: Instant) {
        self.judge.advance(now);
        self.backlogs.retain(|_, (sampled, _)| now < *sampled + BACKLOG_LIFETIME);
        if self.backlogs.is_empty() {
            self.judge.note_empty_queue();
        }
    }
}
