//! The memory that the entities of a node may take, and its division. `control::table_upkeep` enforces it for records.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::env::Env;
use crate::services::entities::kinds::registry::Kinds;
use crate::telemetry::Gauge;

/// The budget of a process without a memory limit.
const DEFAULT_BYTES: usize = 256 << 20;
/// Maximum for live reads in a process without a limit or a setting.
const DEFAULT_LIVE_BYTES: usize = 512 << 20;
/// Live reads get so much of the smallest budget, because they cannot use the disk.
const LIVE_BYTES_MIN: usize = 4 << 20;
/// Changes may exceed their part by at least so much before writers wait.
const SLACK_BYTES_MIN: usize = 1 << 20;
/// A shard reports its awake entities in such steps, so that threads rarely write the sum.
const AWAKE_STEP_BYTES: usize = 4 << 10;

/// Among the settings of [`Kinds`].
struct BudgetSetting(usize);

/// One for all pools of a node.
pub(crate) struct MemoryBudget {
    of_container: Option<usize>,
    /// The smallest setting of any pool. `usize::MAX` for none.
    setting: AtomicUsize,
    awake: AtomicUsize,
    /// How many shards have awake entities.
    awake_shards: AtomicUsize,
    changes: AtomicUsize,
    pub(crate) has_failed_merges: AtomicBool,
    /// The memory of readers, questions and answers.
    pub(crate) live: Gauge,
}

/// One shard's part of the memory of awake entities.
pub(crate) struct AwakeBytes {
    budget: Arc<MemoryBudget>,
    reported: usize,
}

impl Kinds {
    /// Bytes of memory for this node's entities: awake ones, changes since the last snapshots, live reads and cached records. The rest is on the disk.
    ///
    /// Default: a quarter of the container's memory limit, or 256 MiB without one. A node with several pools takes the smallest setting.
    #[must_use]
    pub fn with_memory_budget(self, bytes: usize) -> Self {
        self.with_settings(Arc::new(BudgetSetting(bytes.min(isize::MAX as usize))))
    }
}

impl MemoryBudget {
    pub(crate) fn new(env: &Env, live: Gauge) -> Arc<Self> {
        // A simulation must not depend on its machine.
        let limit = env.spawner.has_threads().then(container_limit).flatten();
        let (awake, awake_shards, changes, has_failed_merges) = Default::default();
        Arc::new(Self {
            of_container: limit.map(|bytes| bytes / 4),
            live,
            setting: AtomicUsize::new(usize::MAX),
            awake,
            awake_shards,
            changes,
            has_failed_merges,
        })
    }

    pub(crate) fn add_pool(&self, kinds: &Kinds) {
        if let Some(BudgetSetting(bytes)) = kinds.settings.peek() {
            self.setting.fetch_min(*bytes, Ordering::Relaxed);
        }
    }

    pub(crate) fn total(&self) -> usize {
        self.given().unwrap_or(DEFAULT_BYTES)
    }

    pub(crate) fn live_max(&self) -> usize {
        self.given().map_or(DEFAULT_LIVE_BYTES, |bytes| LIVE_BYTES_MIN.max(bytes / 2))
    }

    /// The memory that live reads take from the cache.
    pub(crate) fn live_part(&self) -> usize {
        (self.live.get() as usize).min(self.total() / 2)
    }

    /// The most for awake entities, and again for changes. The cache gets all that is unused.
    pub(crate) fn part(&self) -> usize {
        self.total() / 8 * 3
    }

    pub(crate) fn awake(&self) -> usize {
        self.awake.load(Ordering::Relaxed)
    }

    pub(crate) fn set_changes(&self, bytes: usize) {
        self.changes.store(bytes, Ordering::Relaxed);
    }

    /// Whether merges are so far behind that writers wait.
    pub(crate) fn holds_writers(&self) -> bool {
        self.changes.load(Ordering::Relaxed) > self.part() + self.slack()
    }

    /// Whether writers wait for merges that fail.
    pub(crate) fn is_blocked(&self) -> bool {
        self.holds_writers() && self.has_failed_merges.load(Ordering::Relaxed)
    }

    /// Above so many bytes of changes, replicas take no entries from other hosts either.
    pub(crate) fn changes_max(&self) -> usize {
        self.part() + 3 * self.slack()
    }

    fn given(&self) -> Option<usize> {
        Some(self.setting.load(Ordering::Relaxed)).filter(|it| *it != usize::MAX).or(self.of_container)
    }

    fn slack(&self) -> usize {
        SLACK_BYTES_MIN.max(self.total() / 8)
    }
}

impl AwakeBytes {
    pub(crate) const fn new(budget: Arc<MemoryBudget>) -> Self {
        Self { budget, reported: 0 }
    }

    /// Reports the shard's bytes, and gives how many it may keep. It gives up no more than it has above an even share.
    pub(crate) fn report(&mut self, bytes: usize) -> usize {
        let rounded = bytes.next_multiple_of(AWAKE_STEP_BYTES);
        if rounded != self.reported {
            self.budget.awake.fetch_add(rounded.wrapping_sub(self.reported), Ordering::Relaxed);
            let step = usize::from(rounded > 0).wrapping_sub(usize::from(self.reported > 0));
            self.budget.awake_shards.fetch_add(step, Ordering::Relaxed);
            self.reported = rounded;
        }
        let part = self.budget.part();
        match self.budget.awake().saturating_sub(part) {
            0 => bytes,
            excess => bytes
                .saturating_sub(excess)
                .max(part / self.budget.awake_shards.load(Ordering::Relaxed).max(1)),
        }
    }
}

impl Drop for AwakeBytes {
    fn drop(&mut self) {
        self.report(0);
    }
}

/// The smallest memory limit of the process's control group and its parents, in cgroup v2 or v1.
fn container_limit() -> Option<usize> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let limit_of = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |group| std::fs::read_to_string(Path::new(root).join(group).join(file)).ok();
        Path::new(group).ancestors().filter_map(|group| read(group)?.trim().parse::<u64>().ok()).min()
    };
    // Without a limit, v1 has a number near the largest one.
    groups.lines().filter_map(limit_of).min().filter(|bytes| *bytes < 1 << 60)?.try_into().ok()
}
