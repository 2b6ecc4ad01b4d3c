//! Merges the runs of a host's shards in the background: one merge at a time, and small ones beside a long one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join;
use parking_lot::Mutex;
use synod_cluster::node::{Node, Problem, ProblemKind};
use synod_cluster::replicated::Replicated;
use synod_protocols::Protocol;
use synod_protocols::raft::Raft;
use synod_storage::{SnapshotFault, SnapshotLane};
use synod_telemetry::{Counter, Gauge, Metrics};
use synod_wire::address::MachineId;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use crate::control::local_replicas::LocalReplicas;
use crate::persistence::journal::Journal;
use crate::persistence::run_merge::RunMerge;

const LANES: [SnapshotLane; 2] = [SnapshotLane::Merges, SnapshotLane::SmallMerges];
/// The minimum time for which only smaller merges follow a failed one.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// A replica with its pool and its number.
pub(super) type KeptShard = (Arc<LocalReplicas>, u32, Replicated<Journal>);
/// Gives the replicas that run, and the room for a merge.
type ShardSource<'a> = &'a (dyn Fn() -> (Vec<KeptShard>, u64) + Sync);

/// One for all pools of a host.
pub(super) struct RunMerges {
    /// Each is locked during a merge of its lane.
    lanes: [tokio::sync::Mutex<()>; 2],
    /// The size of each lane's merge. Zero for none.
    bytes: [AtomicU64; 2],
    has_runs: Notify,
    /// Whether a failed start of the workers was logged.
    has_warned: AtomicBool,
    failure: Mutex<Option<FailedRunMerge>>,
    runs: Gauge,
    behind: Gauge,
    merges: Counter,
}

struct FailedRunMerge {
    retry_at: Instant,
    bytes: u64,
    reason: String,
}

impl RunMerges {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let (lanes, bytes, has_runs, failure) = Default::default();
        Self {
            lanes,
            bytes,
            has_runs,
            has_warned: AtomicBool::new(false),
            failure,
            runs: metrics.gauge("synod_entity_runs", "Sorted files of the shards on this node"),
            behind: metrics.gauge(
                "synod_entity_shards_behind",
                "Shards with so many runs that their writers wait for merges",
            ),
            merges: metrics.counter("synod_entity_run_merges", "Finished merges of sorted runs"),
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn run(&self, source: ShardSource<'_>) {
        join(self.run_lane(0, source), self.run_lane(1, source)).await;
    }

    /// Counts the runs, and wakes the merges. Gives whether any shard is large enough to write runs.
    pub(super) fn survey(&self, shards: &[KeptShard]) -> bool {
        let (mut count, mut behind, mut large) = (0, 0, None::<&Node>);
        for (pool, _, journal) in shards {
            journal.inspect(|journal| {
                count += journal.records().files().len() as i64;
                behind += i64::from(is_behind(journal));
                if writes_runs(journal) {
                    large = Some(&pool.node);
                }
            });
        }
        self.runs.set(count);
        self.behind.set(behind);
        let Some((node, drivers)) = large.and_then(|node| Some((node, node.drivers()?))) else {
            return false;
        };
        // Until this succeeds, the worker of whole snapshots does their jobs.
        let started = drivers.store().snapshots().start_run_workers(&|name| node.env().spawner.worker(name));
        if let Err(error) = started
            && !self.has_warned.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(node = %node.name(), %error, "cannot start threads for merges, so flushes share one with them; trying again");
        }
        self.has_runs.notify_waiters();
        true
    }

    /// Whether a shard has too many runs for a flush, and merges are at work.
    pub(super) fn holds_flush(&self, journal: &Replicated<Journal>) -> bool {
        self.bytes.iter().any(|bytes| bytes.load(Ordering::Relaxed) > 0)
            && journal.inspect(|it| is_behind(it))
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        if let Some(failed) =
            self.failure.lock().as_ref().filter(|it| Instant::now() < it.retry_at + RETRY_DELAY)
        {
            return Some(Problem::new(
                "shards",
                format!("merges of shards fail ({}): check the disk", failed.reason),
            ));
        }
        let (behind, runs) = (self.behind.get(), self.runs.get());
        let text = format!(
            "merges fall behind in {behind} of this node's shards, and it has {runs} runs: if this lasts, use a faster disk, or add hosts"
        );
        (behind > 0).then(|| Problem::new("shards", text).of_kind(ProblemKind::CopyBehind))
    }

    /// Merges the runs that a shard has now into one, which drops all that they have deleted.
    pub(super) async fn merge_all(&self, shard: &KeptShard) -> Result<(), SnapshotFault> {
        let goal = shard.2.inspect(|it| it.records().files().last().map(|file| file.meta.index));
        let is_due = |it: &mut Journal| it.records().files().first().map(|file| file.meta.index) < goal;
        if !shard.2.inspect(is_due) {
            return Ok(());
        }
        let (_turn, others) = (self.lanes[0].lock().await, self.lanes[1].lock().await);
        let merge = shard.2.inspect(|it| is_due(it).then(|| RunMerge::new(it.records().files())));
        drop(others);
        let Some(merge) = merge else { return Ok(()) };
        let result = self.merge(0, shard, merge).await;
        // A whole snapshot cancels it, and is as good.
        if shard.2.inspect(is_due) { result } else { Ok(()) }
    }

    /// Waits for the merges that have begun. The draft of a cancelled one may have erased data.
    pub(super) async fn settle(&self) {
        for lane in &self.lanes {
            drop(lane.lock().await);
        }
    }

    async fn run_lane(&self, lane: usize, source: ShardSource<'_>) {
        let mut next = 0;
        loop {
            self.has_runs.notified().await;
            loop {
                let _turn = self.lanes[lane].lock().await;
                let Some((shard, merge)) = self.choose(lane, source, &mut next) else { break };
                if self.merge(lane, &shard, merge).await.is_err() {
                    break;
                }
            }
        }
    }

    /// Shards take turns, from the one at `next` on.
    fn choose(
        &self,
        lane: usize,
        source: ShardSource<'_>,
        next: &mut usize,
    ) -> Option<(KeptShard, RunMerge)> {
        let (shards, mut bytes_max) = source();
        if lane > 0 {
            bytes_max = bytes_max.min(self.bytes[0].load(Ordering::Relaxed) / 3);
        }
        if let Some(failed) = self.failure.lock().as_ref().filter(|it| Instant::now() < it.retry_at) {
            bytes_max = bytes_max.min(failed.bytes / 2);
        }
        let begin = |journal: &mut Journal| {
            let runs = journal.records().runs().filter(|runs| !runs.need_rewrite())?;
            let sizes = runs
                .files
                .iter()
                .map(|it| (!it.is_merging.load(Ordering::Relaxed)).then_some(it.file.length()));
            let chosen = journal.run_limits?.choose(&Vec::from_iter(sizes), bytes_max)?;
            Some(RunMerge::new(&runs.files[chosen]))
        };
        (0..shards.len()).find_map(|_| {
            let shard = &shards[*next % shards.len()];
            *next = next.wrapping_add(1);
            shard.2.inspect(begin).map(|merge| (shard.clone(), merge))
        })
    }

    async fn merge(
        &self,
        lane: usize,
        (pool, shard, journal): &KeptShard,
        merge: RunMerge,
    ) -> Result<(), SnapshotFault> {
        let snapshots = pool.node.drivers().ok_or(SnapshotFault::Stopped)?.store().snapshots();
        let machine = MachineId::of(Raft::NAME, &pool.host.placements.pool.group(*shard));
        let (bytes, work_time) = (merge.bytes(), snapshots.pauses()[1].stopwatch());
        let (done, ended) = oneshot::channel();
        self.bytes[lane].store(bytes, Ordering::Relaxed);
        let replica = journal.replica().shared.clone();
        merge.start(
            snapshots,
            (LANES[lane], machine),
            replica,
            Box::new(move |result| drop(done.send(result))),
        );
        let result = ended.await.unwrap_or(Err(SnapshotFault::Stopped));
        self.bytes[lane].store(0, Ordering::Relaxed);
        match &result {
            Ok(_) => _ = self.merges.inc(),
            Err(SnapshotFault::Different) => {}
            Err(fault) => {
                tracing::warn!(node = %pool.node.name(), shard, %fault, "a merge of runs has failed");
                let retry_at = Instant::now() + RETRY_DELAY.max(work_time() * 4);
                *self.failure.lock() = Some(FailedRunMerge { retry_at, bytes, reason: fault.to_string() });
            }
        }
        result.map(drop)
    }
}

pub(super) fn writes_runs(journal: &Journal) -> bool {
    journal.run_limits.zip(journal.records().runs()).is_some_and(|(limits, runs)| limits.is_large(&runs))
}

fn is_behind(journal: &Journal) -> bool {
    journal.run_limits.is_some_and(|limits| limits.is_behind(journal.records().files().len()))
}
