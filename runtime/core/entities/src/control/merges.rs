//! Starts the flushes and merges of a host's shards, to free memory or disk space, and watches the room that they need.

use std::cmp::Reverse;
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_cluster::replicated::{ReplicaCause, ReplicaError, Replicated};
use synod_storage::Store;
use tokio::time::{Instant, sleep, timeout};

use crate::control::run_merges::KeptShard;
use crate::control::table_upkeep::{
    MergeFailure, PACED_INTERVAL, PAUSE, POLL_INTERVAL, RETRY_DELAY, TableUpkeep, is_stuck,
};
use crate::persistence::dead_bytes::estimate_dead_bytes;
use crate::persistence::journal::Journal;
use crate::persistence::merge_policy::RUNS_FROM_BYTES;
use crate::persistence::pages::Pages;
use crate::persistence::shard_space::ShardSpace;

/// The pause between two searches for dead bytes, while the disk has room.
const RECLAIM_INTERVAL: Duration = Duration::from_secs(10);
/// So many measurements in a row have to lack room. Logs and replaced snapshots take a moment to free theirs.
const SHORTAGES_MIN: u32 = 3;
/// With so much room to spare, the disk is measured less often.
const AMPLE_BYTES: u64 = 2 << 30;
/// A merge that frees the memory of tombstones writes at most so many bytes for each of theirs.
const STORED_PER_TOMBSTONE_BYTE: u64 = 64;

impl TableUpkeep {
    /// Flushes the shards with the most changes, until the rest fits.
    pub(super) async fn free_memory(&self) {
        let changes_of = |journal: &Replicated<Journal>| journal.inspect(|it| it.usage().changes);
        loop {
            self.has_excess.notified().await;
            let (mut shards, mut least) = (self.shards(), 0);
            shards.retain(|(.., journal)| !is_stuck(journal));
            shards.sort_by_cached_key(|(.., journal)| Reverse(changes_of(journal)));
            for (pool, shard, journal) in shards {
                let (group, changes, began) =
                    (pool.host.placements.pool.group(shard), changes_of(&journal), Instant::now());
                if self.failures.lock().get(&group).is_some_and(|it| it.at.elapsed() < RETRY_DELAY) {
                    continue;
                }
                let all = self.shards();
                if changes <= least || self.measure(&all).0 <= self.flush_threshold(&all) {
                    break;
                }
                if self.runs.holds_flush(&journal) {
                    least = least.max(changes / 2);
                    continue;
                }
                let work_time = self.pauses[0].stopwatch();
                match self.flush(&journal).await {
                    Some(Ok(())) => {
                        // An older failure is of a shard that no longer needs its merge.
                        self.failures
                            .lock()
                            .retain(|other, it| *other != group && began < it.at + 2 * RETRY_DELAY);
                        // A shard with few changes is not worth its rewrite while a busy one can be merged again.
                        least = least.max(changes / 2);
                    }
                    Some(Err(error)) => {
                        let lacks_room = matches!(error.cause, ReplicaCause::NoSpace);
                        let failure =
                            MergeFailure { at: Instant::now(), lacks_room, reason: error.to_string() };
                        self.failures.lock().insert(group, failure);
                    }
                    None => {}
                }
                self.measure(&self.shards());
                // Installing or erasing a shard takes several jobs of the same worker.
                sleep(work_time() / 4).await;
            }
        }
    }

    /// Merges the shards with many dead bytes. On a nearly full disk, it merges all that fit.
    pub(super) async fn free_disk(&self, pages: &Pages) {
        let mut searched = Instant::now();
        loop {
            sleep(PAUSE).await;
            let is_due = searched.elapsed() >= RECLAIM_INTERVAL || self.is_short.load(Ordering::Relaxed);
            for shard in self.shards() {
                if (is_due || has_new_tombstones(&shard.2)) && !is_stuck(&shard.2) {
                    let pause = self.reclaim(pages, shard).await;
                    sleep(pause).await;
                }
            }
            if is_due {
                searched = Instant::now();
            }
        }
    }

    /// Merges runs of like size, as far as the disk has room.
    pub(super) async fn merge_runs(&self) {
        let source = || {
            let is_short = self.is_short.load(Ordering::Relaxed);
            (self.shards(), if is_short { self.free_bytes.load(Ordering::Relaxed) / 2 } else { u64::MAX })
        };
        self.runs.run(&source).await;
    }

    /// Compares the free space with what merges need. It ends on a disk that cannot tell, where only a failed merge shows the lack.
    pub(super) async fn watch_room(&self, store: &Store) {
        let mut shortages = 0;
        while let Some(free) = store.snapshots().free_bytes().await {
            let mut shards = self.shards();
            shards.retain(|(.., journal)| !is_stuck(journal));
            let spaces = Vec::from_iter(shards.iter().map(|(.., journal)| journal.inspect(Journal::space)));
            let needed = ShardSpace::room_for(&spaces);
            shortages = if needed > free { SHORTAGES_MIN.min(shortages + 1) } else { 0 };
            for ((.., journal), space) in shards.into_iter().zip(spaces) {
                if shortages == 1 && space.stored > 0 {
                    journal.replica().compact_log();
                }
            }
            self.free_bytes.store(free, Ordering::Relaxed);
            self.is_short.store(shortages == SHORTAGES_MIN, Ordering::Relaxed);
            sleep(if free > needed + AMPLE_BYTES { RETRY_DELAY } else { POLL_INTERVAL }).await;
        }
        self.is_short.store(false, Ordering::Relaxed);
    }

    /// Flushes a shard, however long that takes. `None` if the replica is stuck or does not begin, or after the end of a flush that was already running.
    pub(super) async fn flush(&self, journal: &Replicated<Journal>) -> Option<Result<(), ReplicaError>> {
        let (work_time, running) =
            (self.pauses[0].stopwatch(), journal.inspect(|it| it.table().last_flush()));
        if running.strong_count() > 1 {
            // Raft would answer a request with a second flush.
            while running.strong_count() > 1 && !is_stuck(journal) {
                sleep(PACED_INTERVAL).await;
            }
            self.pace.lock().note_merge(work_time());
            return None;
        }
        let (mut snapshot, mut idle_polls) = (pin!(journal.snapshot()), 0);
        let result = loop {
            if let Ok(result) = timeout(RETRY_DELAY, &mut snapshot).await {
                break result;
            }
            // A replica that installs a snapshot does not answer, and other shards need their turn.
            let is_merging = journal.inspect(|it| it.table().last_flush().strong_count() > 1);
            idle_polls = if is_merging { 0 } else { idle_polls + 1 };
            if idle_polls == 2 || is_stuck(journal) {
                return None;
            }
        };
        if result.is_ok() {
            self.merges.inc();
            self.pace.lock().note_merge(work_time());
            if self.gate.lacks_room() {
                journal.replica().compact_log();
            }
        }
        Some(result.map(drop))
    }

    /// Merges a shard if that frees enough space. Gives the pause that leaves the disk's workers to other jobs.
    async fn reclaim(&self, pages: &Pages, shard: KeptShard) -> Duration {
        let (work_time, journal) = (self.pauses[1].stopwatch(), &shard.2);
        estimate_dead_bytes(pages, journal).await;
        let space = journal.inspect(Journal::space);
        let is_due = if self.is_short.load(Ordering::Relaxed) {
            (self.gate.lacks_room() || space.is_wasteful())
                && space.can_make_room(self.free_bytes.load(Ordering::Relaxed))
        } else {
            let tombstones = journal.inspect(|it| it.records().runs().map_or(0, |it| it.tombstone_bytes()));
            let share = self.budget.slack() / shard.0.host.placements.shards() as usize;
            space.is_wasteful() || tombstones > share.max((space.stored / STORED_PER_TOMBSTONE_BYTE) as usize)
        };
        let is_merging = journal.inspect(|it| {
            it.records().files().first().is_some_and(|it| it.is_merging.load(Ordering::Relaxed))
        });
        if !is_due || is_merging {
            return PAUSE.min(work_time() * 20);
        }
        let Some(flushed) = self.flush(journal).await else { return work_time() };
        let merged = self.runs.merge_all(&shard).await;
        if flushed.is_ok() && merged.is_ok() { work_time() } else { RETRY_DELAY.max(work_time() * 4) }
    }
}

/// Whether the runs of a large shard have tombstones of ranges or owners, and no estimate yet. One of those can free most of it.
fn has_new_tombstones(journal: &Replicated<Journal>) -> bool {
    journal.inspect(|it| it.records().runs()).is_some_and(|runs| {
        runs.estimated_at.load(Ordering::Relaxed) == 0
            && runs.tombstone_bytes() > 0
            && runs.bytes() >= RUNS_FROM_BYTES
    })
}
