//! Keeps the tables of a host's shards within its memory budget, and checks their files in the background.

use std::cmp::Reverse;
use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, join5};
use parking_lot::Mutex;
use synod_protocols::raft::Role;
use synod_protocols::vec_map::VecMap;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::node::{Problem, Service};
use crate::services::entities::control::local_replicas::LocalReplicas;
use crate::services::entities::memory_budget::MemoryBudget;
use crate::services::entities::persistence::journal::Journal;
use crate::services::entities::persistence::pages::Pages;
use crate::services::replicated::{Audience, LeaderRequest, Replicated};
use crate::telemetry::{Counter, Gauge, Metrics};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause between two steps of work in the background.
const PAUSE: Duration = Duration::from_secs(1);
/// The time until a shard's failed merge is tried again, and between two attempts to hand a shard over.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// After this time other shards get their turn, while the merge goes on.
const MERGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes that the background check reads in one step. That is up to 84 GiB a day.
const CHECKED_BYTES: usize = 1 << 20;
/// Names of one shard that are read in one step to make its counts exact.
const CONFIRMED_MAX: usize = 128;

/// One for all pools of a host.
pub(crate) struct TableUpkeep {
    pub(crate) budget: Arc<MemoryBudget>,
    pools: Mutex<Vec<Weak<LocalReplicas>>>,
    has_excess: Notify,
    /// The groups whose merges have failed lately, each with the time and the reason.
    failures: Mutex<VecMap<String, (Instant, String)>>,
    gauges: [Gauge; 4],
    merges: Counter,
}

/// A replica with its pool and its number.
type KeptShard = (Arc<LocalReplicas>, u32, Replicated<Journal>);

impl TableUpkeep {
    pub(crate) fn new(budget: Arc<MemoryBudget>, metrics: &Metrics) -> Arc<Self> {
        let gauges = [
            metrics.gauge("synod_entity_budget_bytes", "Memory budget for this node's entities"),
            metrics.gauge("synod_entity_memory_bytes", "Estimated memory that counts against the budget"),
            metrics
                .gauge("synod_entity_unmerged_bytes", "Memory of changes since the shards' last snapshots"),
            metrics.gauge("synod_entity_table_bytes", "Bytes of records in the shards' snapshots"),
        ];
        let merges = metrics.counter("synod_entity_merges", "Snapshots of shards written to free memory");
        let (pools, has_excess, failures) = Default::default();
        Arc::new(Self { budget, pools, has_excess, failures, gauges, merges })
    }

    pub(crate) fn add(&self, replicas: &Arc<LocalReplicas>) {
        self.budget.add_pool(&replicas.host.kinds);
        self.pools.lock().push(Arc::downgrade(replicas));
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self: Arc<Self>, pages: Arc<Pages>) {
        join5(self.watch(), self.hand_over(), self.merge(), self.check(&pages), self.confirm_counts(&pages))
            .await;
    }

    fn shards(&self) -> Vec<KeptShard> {
        let pools: Vec<_> = self.pools.lock().iter().filter_map(Weak::upgrade).collect();
        let shards_of = |pool: Arc<LocalReplicas>| {
            pool.journals().into_iter().map(move |(shard, journal)| (pool.clone(), shard, journal))
        };
        pools.into_iter().flat_map(shards_of).collect()
    }

    async fn watch(&self) {
        loop {
            sleep(POLL_INTERVAL).await;
            if self.measure(&self.shards()) > self.budget.part() {
                self.has_excess.notify_one();
            } else {
                *self.failures.lock() = VecMap::default();
            }
        }
    }

    /// Why merges fail, if writers wait for them.
    fn blockage(&self) -> Option<String> {
        let last = self.failures.lock().iter().map(|(_, failure)| failure).max().cloned();
        last.filter(|_| self.budget.holds_writers()).map(|(_, reason)| reason)
    }

    /// Lets other replicas lead the shards that this node cannot read or write.
    async fn hand_over(&self) {
        loop {
            sleep(RETRY_DELAY).await;
            for (.., journal) in self.shards() {
                let replica = journal.replica();
                if replica.shared.standing().get().role == Role::Leader
                    && (self.blockage().is_some() || journal.inspect(|it| it.records().is_damaged()))
                {
                    // There may be no other replica that is up.
                    let _ = timeout(PAUSE, replica.answer(Audience::Members, LeaderRequest::Transfer(None)))
                        .await;
                }
            }
        }
    }

    /// Shrinks the caches to the memory that is left. Gives the bytes of all changes.
    fn measure(&self, shards: &[KeptShard]) -> usize {
        let (mut changes, mut cached, mut pinned, mut on_disk) = (0, 0, 0, 0);
        for (.., journal) in shards {
            let (usage, file_bytes) = journal.inspect(|it| (it.table().usage(), it.table().file_bytes()));
            pinned += journal.inspect(|it| it.outbox().reminder_bytes());
            // A replica that cannot merge must not hold the writers of other shards.
            let is_stuck = journal.replica().shared.standing().get().has_stopped
                || journal.inspect(|it| it.records().needs_other_replica());
            *(if is_stuck { &mut pinned } else { &mut changes }) += usage.changes;
            (cached, pinned, on_disk) = (cached + usage.cached, pinned + usage.pinned, on_disk + file_bytes);
        }
        let (total, needed) = (self.budget.total(), changes + pinned + self.budget.awake());
        let room = total.saturating_sub(needed);
        if cached > room {
            let share = room as f64 / cached as f64;
            let shrink = |journal: &mut Journal| {
                let table = journal.table();
                table.shrink_cache((table.usage().cached as f64 * share) as usize);
                table.usage().cached
            };
            cached = shards.iter().map(|(.., journal)| journal.inspect(shrink)).sum();
        }
        self.budget.set_changes(changes);
        let values = [total as i64, (needed + cached) as i64, changes as i64, on_disk as i64];
        self.gauges.iter().zip(values).for_each(|(gauge, value)| _ = gauge.set(value));
        changes
    }

    /// Writes snapshots of the shards with the most changes, until the rest fits.
    async fn merge(&self) {
        let changes_of = |journal: &Replicated<Journal>| journal.inspect(|it| it.table().usage().changes);
        loop {
            self.has_excess.notified().await;
            let (mut shards, mut least) = (self.shards(), 0);
            shards.sort_by_cached_key(|(.., journal)| Reverse(changes_of(journal)));
            for (pool, shard, journal) in shards {
                let (group, changes, began) =
                    (pool.host.placements.pool.group(shard), changes_of(&journal), Instant::now());
                if self.failures.lock().get(&group).is_some_and(|(at, _)| at.elapsed() < RETRY_DELAY) {
                    continue;
                }
                if changes <= least || self.measure(&self.shards()) <= self.budget.part() {
                    break;
                }
                match timeout(MERGE_TIMEOUT, journal.snapshot()).await {
                    Ok(Ok(_)) => {
                        self.merges.inc();
                        self.failures.lock().remove(&group);
                        // A shard with few changes is not worth its rewrite while a busy one can be merged again.
                        least = least.max(changes / 2);
                    }
                    Ok(Err(error)) => {
                        _ = self.failures.lock().insert(group, (Instant::now(), error.to_string()))
                    }
                    Err(_) => {}
                }
                // Snapshots that are sent or received need the same worker, for one piece at a time.
                sleep(began.elapsed() / 4).await;
            }
        }
    }

    /// Reads all files again and again, so that damage is found while other replicas are whole.
    async fn check(&self, pages: &Pages) {
        for turn in 0_usize.. {
            sleep(PAUSE).await;
            let mut shards = self.shards();
            shards.retain(|(.., journal)| journal.inspect(|it| it.table().file_bytes()) > 0);
            let at = turn % shards.len().max(1);
            let Some((.., journal)) = shards.into_iter().nth(at) else { continue };
            let Some(file) = journal.inspect(|it| it.table().file()) else { continue };
            let is_damaged = pages.on_reader(move || file.check(CHECKED_BYTES).is_some()).await;
            if is_damaged == Some(true) && journal.inspect(|it| it.table().is_complete()) {
                // Memory has all records. The damage stays a problem of the node until this succeeds.
                let _ = timeout(MERGE_TIMEOUT, journal.snapshot()).await;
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
        let damage = self.shards().into_iter().find_map(|(pool, shard, journal)| {
            let file = journal.inspect(|it| it.table().file())?;
            let advice = "check the disk. A cluster replaces this copy while two others are up";
            Some(pool.host.placements.pool.label(&format!("shard {shard}: {}: {advice}", file.damage()?)))
        });
        let failure = self.blockage().map(|reason| {
            format!("writes to entities wait, because their memory budget is used up and snapshots fail ({reason}): make room on the disk")
        });
        Box::pin(ready(damage.into_iter().chain(failure).map(|text| Problem::new("shards", text)).collect()))
    }
}
