//! Keeps the tables of a host's shards within its memory budget, and checks their files in the background.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, join4, join5};
use parking_lot::Mutex;
use synod_cluster::node::{Problem, ProblemKind, Service};
use synod_cluster::replicated::{Audience, LeaderRequest, Replicated};
use synod_protocols::raft::{Raft, Role};
use synod_protocols::shard::MoveReason;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, Protocol};
use synod_storage::{JobPauses, RunThrottle, Store};
use synod_telemetry::{Counter, Gauge, Metrics};
use synod_wire::address::MachineId;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::control::local_replicas::{DamagedReplica, LocalReplicas};
use crate::control::replica_health::{damage_advice, is_impaired};
use crate::control::run_merges::{KeptShard, RunMerges, writes_runs};
use crate::control::write_pace::WritePace;
use crate::limits::memory_budget::MemoryBudget;
use crate::limits::write_gate::WriteGate;
use crate::persistence::change::ShardCommand;
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::shard_space::ShardSpace;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The same while writers are paced.
pub(super) const PACED_INTERVAL: Duration = Duration::from_millis(50);
/// The pause between two steps of work in the background.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// The time until a shard's failed merge is tried again, and between two attempts to hand a shard over.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Names of one shard that are read in one step to make its counts exact.
const CONFIRMED_MAX: usize = 128;
/// So many bytes of changes are taken without any free space, because the log has reserved some.
const UNMERGED_BYTES_MIN: u64 = 4 << 20;

/// One for all pools of a host.
pub(crate) struct TableUpkeep {
    pub(crate) budget: Arc<MemoryBudget>,
    pub(crate) gate: Arc<WriteGate>,
    pools: Mutex<Vec<Weak<LocalReplicas>>>,
    pub(super) has_excess: Notify,
    blockage_changed: Notify,
    /// The groups whose merges have failed lately.
    pub(super) failures: Mutex<VecMap<String, MergeFailure>>,
    pub(super) pace: Mutex<WritePace>,
    /// The disk's free bytes, and whether merges need more.
    pub(super) free_bytes: AtomicU64,
    pub(super) is_short: AtomicBool,
    /// A running purge holds a clone. While it does, flushes and merges run without pauses.
    pub(super) awaited: Arc<()>,
    /// Those of flushes, and of merges.
    pub(super) pauses: [Arc<JobPauses>; 2],
    gauges: [Gauge; 6],
    needed_room: Gauge,
    pub(super) merges: Counter,
    pub(super) runs: RunMerges,
}

pub(super) struct MergeFailure {
    pub(super) at: Instant,
    pub(super) lacks_room: bool,
    pub(super) reason: String,
}

impl TableUpkeep {
    pub(crate) fn new(
        budget: Arc<MemoryBudget>,
        pauses: [Arc<JobPauses>; 2],
        metrics: &Metrics,
    ) -> Arc<Self> {
        let gauges = [
            metrics.gauge("synod_entity_budget_bytes", "Memory budget for this node's entities"),
            metrics.gauge("synod_entity_memory_bytes", "Estimated memory that counts against the budget"),
            metrics
                .gauge("synod_entity_unmerged_bytes", "Memory of changes since the shards' last snapshots"),
            metrics.gauge("synod_entity_table_bytes", "Bytes of records in the shards' snapshots"),
            metrics
                .gauge("synod_entity_row_bytes", "Bytes of collections and indexes in the shards' snapshots"),
            metrics.gauge(
                "synod_entity_dead_bytes",
                "Estimated bytes of outdated data in the shards' snapshots",
            ),
        ];
        let merges =
            metrics.counter("synod_entity_merges", "Flushes of shards, which free memory or disk space");
        let needed_room =
            metrics.gauge("synod_entity_merge_room_bytes", "Free disk space that merges of shards need");
        let gate = WriteGate::new(budget.clone(), metrics);
        let (pools, has_excess, blockage_changed, failures, pace, free_bytes, is_short) = Default::default();
        Arc::new(Self {
            budget,
            gate,
            pools,
            has_excess,
            blockage_changed,
            failures,
            pace,
            free_bytes,
            is_short,
            awaited: Arc::default(),
            pauses,
            gauges,
            needed_room,
            merges,
            runs: RunMerges::new(metrics),
        })
    }

    pub(crate) fn add(&self, replicas: &Arc<LocalReplicas>) {
        self.budget.add_pool(&replicas.host.kinds);
        self.pools.lock().push(Arc::downgrade(replicas));
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self: Arc<Self>, pages: Arc<Pages>, store: Store, has_threads: bool) {
        let merging =
            join4(self.free_memory(), self.free_disk(&pages), self.watch_room(&store), self.merge_runs());
        join5(
            self.watch(has_threads.then(|| RunThrottle(self.pauses.clone()))),
            self.hand_over(),
            merging,
            self.check(&pages, &store),
            self.confirm_counts(&pages),
        )
        .await;
    }

    fn pools(&self) -> Vec<Arc<LocalReplicas>> {
        self.pools.lock().iter().filter_map(Weak::upgrade).collect()
    }

    pub(super) fn shards(&self) -> Vec<KeptShard> {
        let shards_of = |pool: Arc<LocalReplicas>| {
            pool.journals().into_iter().map(move |(shard, journal)| (pool.clone(), shard, journal))
        };
        self.pools().into_iter().flat_map(shards_of).collect()
    }

    async fn watch(&self, throttle: Option<RunThrottle>) {
        let (mut refusing, mut interval, mut before) = (VecMap::default(), POLL_INTERVAL, 0);
        loop {
            sleep(interval).await;
            let shards = self.shards();
            let (changes, stuck) = self.measure(&shards);
            if changes > self.flush_threshold(&shards) {
                self.has_excess.notify_one();
            }
            let is_busy = std::mem::replace(&mut before, changes) != changes || changes > self.budget.part();
            throttle.iter().for_each(|throttle| self.set_pauses(throttle, &shards, is_busy));
            interval = if is_busy && self.gate.is_paced() { PACED_INTERVAL } else { POLL_INTERVAL };
            if changes + stuck > self.budget.changes_max() || !refusing.is_empty() {
                refusing = self.limit_entries(&shards, (changes, stuck), &refusing);
            }
        }
    }

    /// Lets replicas refuse entries while their changes take too much memory. Gives their groups, each with the time at which it was last told.
    fn limit_entries(
        &self,
        shards: &[KeptShard],
        (changes, stuck): (usize, usize),
        before: &VecMap<String, Instant>,
    ) -> VecMap<String, Instant> {
        let (mut refusing, most) = (VecMap::default(), self.budget.changes_max());
        for (pool, shard, journal) in shards {
            let (replica, placements) = (journal.replica(), &pool.host.placements);
            let (group, standing) = (placements.pool.group(*shard), replica.shared.standing().get());
            let has_excess = if is_stuck(journal) {
                // Its repair is a change of members, which needs entries.
                changes + stuck > most
                    && placements.known().1.shards[*shard as usize].moving != Some(MoveReason::Repair)
            } else {
                // A leader holds back its writers.
                changes > most && standing.role != Role::Leader
            };
            // Reads need an election, and that needs an entry.
            if has_excess && standing.leader.is_some() {
                // Each repetition makes Raft merge again.
                let is_merging = journal.inspect(|it| it.table().last_flush().strong_count() > 1);
                let told =
                    before.get(&group).copied().filter(|told| is_merging || told.elapsed() < RETRY_DELAY);
                if told.is_none() {
                    replica.refuse_entries();
                }
                refusing.insert(group, told.unwrap_or_else(Instant::now));
            } else if before.contains_key(&group) {
                replica.accept_entries();
            }
        }
        refusing
    }

    /// Why writes wait or are refused.
    fn write_problem(&self) -> Option<Problem> {
        if self.gate.lacks_room() {
            let text = "this node takes only deletes for entities, because its disk has no room to merge their shards: delete data, or enlarge the volume";
            return Some(Problem::new("shards", text));
        }
        let last = self.failures.lock().values().max_by_key(|it| it.at).map(|it| it.reason.clone());
        if let Some(reason) = last.filter(|_| self.gate.holds_writers()) {
            let text = format!(
                "writes to entities wait, because their memory budget is used up and snapshots fail ({reason}): check the disk"
            );
            return Some(Problem::new("shards", text));
        }
        if self.is_short.load(Ordering::Relaxed) {
            let text = "this node will soon refuse writes to entities, because its disk has no room to merge their shards: delete data, or enlarge the volume";
            return Some(Problem::new("shards", text));
        }
        let text = "writes to entities are slowed, because merges fall behind: if this lasts, raise entities.memory_budget_bytes, or add hosts";
        self.pace.lock().is_behind().then(|| Problem::new("shards", text).of_kind(ProblemKind::CopyBehind))
    }

    /// Lets other replicas lead the shards that this node cannot read or write.
    async fn hand_over(&self) {
        loop {
            let pause = if self.gate.lacks_room() { PAUSE } else { RETRY_DELAY };
            let _ = timeout(pause, self.blockage_changed.notified()).await;
            let mut lacks_successor = false;
            for (pool, shard, journal) in self.shards() {
                let (replica, is_damaged) =
                    (journal.replica(), journal.inspect(|it| it.records().is_damaged()));
                if replica.shared.standing().get().role != Role::Leader
                    || !(is_damaged || self.gate.is_blocked())
                {
                    continue;
                }
                let to = successor(&pool, shard).await;
                lacks_successor |= to.is_none() && self.gate.is_blocked();
                // Another damaged replica can probably read the records that this one cannot.
                if to.is_some() || is_damaged {
                    // There may be no other replica that is up.
                    let _ =
                        timeout(PAUSE, replica.answer(Audience::Members, LeaderRequest::Transfer(to))).await;
                }
            }
            self.gate.lacks_successor.store(lacks_successor, Ordering::Relaxed);
        }
    }

    /// Shrinks the caches to the memory that is left, and sets the gate. Gives the bytes of the changes that can be merged, and of the others.
    pub(super) fn measure(&self, shards: &[KeptShard]) -> (usize, usize) {
        let (mut changes, mut stuck, mut cached, mut pinned, mut on_disk) = (0, 0, 0, 0, 0);
        let (mut largest, mut dead, mut unmerged) = (0_u64, 0_u64, 0_u64);
        let mut spaces = Vec::with_capacity(shards.len());
        for (.., journal) in shards {
            let (usage, file_bytes, space) =
                journal.inspect(|it| (it.usage(), it.table().file_bytes(), it.space()));
            let flushed = if journal.inspect(|it| writes_runs(it)) { space.unmerged } else { space.stored };
            (largest, dead) = (largest.max(flushed), dead + space.dead);
            unmerged += space.unmerged;
            spaces.extend((!is_stuck(journal)).then_some(space));
            pinned += journal.inspect(|it| it.outbox().reminder_bytes());
            // A replica that cannot merge must not hold the writers of other shards.
            *(if is_stuck(journal) { &mut stuck } else { &mut changes }) += usage.changes;
            (cached, pinned, on_disk) = (cached + usage.cached, pinned + usage.pinned, on_disk + file_bytes);
        }
        pinned += self.budget.live_part();
        let (total, needed) = (self.budget.total(), changes + stuck + pinned + self.budget.awake());
        let room = total.saturating_sub(needed);
        if cached > room {
            let share = room as f64 / cached as f64;
            let shrink = |journal: &mut Journal| {
                journal.shrink_caches(share);
                journal.usage().cached
            };
            cached = shards.iter().map(|(.., journal)| journal.inspect(shrink)).sum();
        }
        self.set_gate(shards, changes, largest, unmerged);
        let rows: u64 = shards.iter().map(|(.., journal)| journal.inspect(|it| it.rows().file_bytes())).sum();
        let values = [
            total as i64,
            (needed + cached) as i64,
            changes as i64,
            on_disk as i64,
            rows as i64,
            dead as i64,
        ];
        self.gauges.iter().zip(values).for_each(|(gauge, value)| _ = gauge.set(value));
        self.needed_room.set(ShardSpace::room_for(&spaces) as i64);
        (changes, stuck)
    }

    /// Tells the regions how far writers may go.
    fn set_gate(&self, shards: &[KeptShard], changes: usize, largest_bytes: u64, unmerged_bytes: u64) {
        // Flushes would go on until the disk is too full to merge even after deletes.
        let keeps_refusing = self.runs.survey(shards) && self.gate.lacks_room();
        let (gate, part, now) = (&self.gate, self.budget.part(), Instant::now());
        let (mut failures, mut pace, was_blocked) =
            (self.failures.lock(), self.pace.lock(), gate.is_blocked());
        if changes <= self.lowest_flush_threshold(shards) {
            failures.clear();
        }
        pace.note_largest_shard(largest_bytes);
        pace.note_delays(now, gate.delayed.get());
        // Merges that fail have no end to wait for.
        let ceiling =
            pace.ceiling(now, changes, part..part + self.budget.slack()).filter(|_| failures.is_empty());
        gate.changes.store(changes, Ordering::Relaxed);
        gate.ceiling.store(ceiling.unwrap_or(usize::MAX), Ordering::Relaxed);
        gate.has_failed_merges.store(!failures.is_empty(), Ordering::Relaxed);
        let found_no_room = gate.holds_writers() && failures.values().any(|it| it.lacks_room);
        // Until memory or the log needs a merge, its lack of room harms no write.
        let needs_merge = changes > part
            || unmerged_bytes > UNMERGED_BYTES_MIN.max(self.free_bytes.load(Ordering::Relaxed) / 4);
        let expects_no_room = (needs_merge || keeps_refusing) && self.is_short.load(Ordering::Relaxed);
        gate.lacks_room.store(found_no_room || expects_no_room, Ordering::Relaxed);
        if gate.is_blocked() != was_blocked {
            self.blockage_changed.notify_one();
        }
    }

    /// Reads all files again and again, so that damage is found while other replicas are whole. One chunk a second is 84 GiB a day.
    async fn check(&self, pages: &Pages, store: &Store) {
        for turn in 0..usize::MAX {
            sleep(PAUSE).await;
            let mut shards = self.shards();
            shards.retain(|(.., journal)| journal.inspect(|it| !it.records().files().is_empty()));
            let (at, step) = (turn % shards.len().max(1), turn / shards.len().max(1));
            let at = note_deleted(&shards, store).unwrap_or(at);
            let Some((.., journal)) = shards.into_iter().nth(at) else { continue };
            let Some(file) = journal.inspect(|it| it.records().runs()?.checked_at(step)) else { continue };
            pages.on_reader(move || file.check_next()).await;
            if journal.inspect(|it| it.records().runs().is_some_and(|it| it.need_rewrite()))
                && !is_stuck(&journal)
            {
                // A new snapshot needs a new entry. This one changes nothing. After a failure, the next check tries again.
                let nothing = ShardCommand::Write { tenure: 0, round: 0, changes: Vec::new() };
                let _ = journal.execute_unsessioned(&nothing, PAUSE).await;
                let _ = journal.query_here((), PAUSE).await;
                // It succeeds if memory has the damaged part. Otherwise it shows that another replica is needed.
                let _ = self.flush(&journal).await;
            }
        }
    }

    /// Only leaders report counts.
    async fn confirm_counts(&self, pages: &Pages) {
        loop {
            sleep(PAUSE).await;
            for (.., journal) in self.shards() {
                if journal.replica().shared.standing().get().role != Role::Leader {
                    continue;
                }
                let names = journal.inspect(|it| it.table().unconfirmed(CONFIRMED_MAX));
                if names.is_empty() {
                    continue;
                }
                let confirm = move || {
                    for (name, unread) in names {
                        let Ok(read) = unread.read(&name) else { return };
                        journal.inspect(|it| it.table().note_read(&name, &read));
                    }
                };
                pages.on_reader(confirm).await;
            }
        }
    }
}

impl Service for TableUpkeep {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let damage =
            self.pools().into_iter().find_map(|pool| Some((pool.damaged().into_iter().next()?, pool)));
        let others = self.write_problem().into_iter().chain(self.runs.problem());
        Box::pin(async move {
            let mut problems = Vec::new();
            if let Some((damaged, pool)) = damage {
                let advice = damage_advice(&pool, &damaged).await;
                let DamagedReplica { shard, reason, .. } = damaged;
                let text = pool.host.placements.pool.label(&format!("shard {shard}: {reason}: {advice}"));
                problems.push(Problem::new("shards", text));
            }
            problems.extend(others);
            problems
        })
    }
}

/// Finds a shard that has lost a file since the last call, and marks it as damaged. The file is still open, so a new snapshot can replace it.
fn note_deleted(shards: &[KeptShard], store: &Store) -> Option<usize> {
    store.snapshots().deleted().into_iter().find_map(|(machine, path)| {
        let is_owner = |(pool, shard, _): &KeptShard| {
            MachineId::of(Raft::NAME, &pool.host.placements.pool.group(*shard)) == machine
        };
        let at = shards.iter().position(is_owner)?;
        let (.., journal) = &shards[at];
        let run = journal.inspect(|it| it.records().files().first().cloned())?;
        if run.file.damage().is_some() {
            return None;
        }
        run.file.note_damage(&format!("{} was deleted", path.display()));
        Some(at)
    })
}

/// Whether no merge of this replica can succeed.
pub(super) fn is_stuck(journal: &Replicated<Journal>) -> bool {
    journal.replica().shared.standing().get().has_stopped
        || journal.inspect(|it| it.records().needs_other_replica())
}

/// The first other voter that can read and write the shard.
async fn successor(pool: &LocalReplicas, shard: u32) -> Option<NodeId> {
    let (placement, linked) = (pool.host.placements.known().1, pool.node.system().members());
    for node in Vec::from_iter(placement.shards[shard as usize].voters()) {
        let name = placement.name_of(node);
        if linked.iter().any(|it| it.as_str() == name) && is_impaired(pool, name, shard).await == Some(false)
        {
            return Some(node);
        }
    }
    None
}
