//! The memory that the entities of a node may take, and its division. `control::table_upkeep` enforces it for records.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use synod_actors::env::Env;
use synod_telemetry::Gauge;

use crate::model::kinds::registry::Kinds;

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
        let limit = env
            .spawner
            .has_threads()
            .then(|| container_limit(&|path| std::fs::read_to_string(path).ok()))
            .flatten();
        let (awake, awake_shards) = Default::default();
        Arc::new(Self {
            of_container: limit.map(|bytes| bytes / 4),
            live,
            setting: AtomicUsize::new(usize::MAX),
            awake,
            awake_shards,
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

    /// Above so many bytes of changes, replicas take no entries from other hosts either.
    pub(crate) fn changes_max(&self) -> usize {
        self.part() + 3 * self.slack()
    }

    fn given(&self) -> Option<usize> {
        Some(self.setting.load(Ordering::Relaxed)).filter(|it| *it != usize::MAX).or(self.of_container)
    }

    /// By how much changes may exceed their part before writers stop.
    pub(crate) fn slack(&self) -> usize {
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
fn container_limit(read: &dyn Fn(&Path) -> Option<String>) -> Option<usize> {
    let mut least = u64::MAX;
    for line in read(Path::new("/proc/self/cgroup"))?.lines() {
        let Some((controllers, group)) = line.split_once(':').and_then(|it| it.1.split_once(":/")) else {
            continue;
        };
        // Each file, and the text before its number. In v1, `memory.stat` also covers parents that a container cannot see.
        let (root, files) = match controllers {
            "" => ("/sys/fs/cgroup", [("memory.max", ""), ("memory.high", "")]),
            _ if controllers.split(',').any(|it| it == "memory") => (
                "/sys/fs/cgroup/memory",
                [("memory.limit_in_bytes", ""), ("memory.stat", "hierarchical_memory_limit ")],
            ),
            _ => continue,
        };
        for group in Path::new(group).ancestors() {
            for (file, label) in files {
                let text = read(&Path::new(root).join(group).join(file)).unwrap_or_default();
                let limit = text.lines().find_map(|line| line.strip_prefix(label)?.parse::<u64>().ok());
                least = least.min(limit.unwrap_or(u64::MAX));
            }
        }
    }
    // Without a limit, v1 has a number near the largest one.
    usize::try_from(least).ok().filter(|_| least < 1 << 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<usize> {
        container_limit(&|path| match path.strip_prefix("/sys/fs/cgroup") {
            Ok(path) => files.iter().find(|it| Path::new(it.0) == path).map(|it| format!("{}\n", it.1)),
            Err(_) => Some(groups.to_owned()),
        })
    }

    #[test]
    fn the_smallest_limit_of_any_kind_and_parent_counts() {
        assert_eq!(limit("0::/a/b", &[("a/b/memory.max", "max"), ("a/b/memory.high", "max")]), None);
        assert_eq!(limit("0::/a/b", &[("a/b/memory.max", "900"), ("a/memory.high", "700")]), Some(700));
        assert_eq!(limit("0::/", &[("memory.max", "500"), ("memory.high", "700")]), Some(500));
        let unlimited = ("memory/memory.limit_in_bytes", "9223372036854771712");
        let inherited = ("memory/memory.stat", "cache 1\nhierarchical_memory_limit 300");
        assert_eq!(limit("4:memory:/task", &[unlimited]), None);
        assert_eq!(limit("5:cpu:/\n4:memory:/task", &[unlimited, inherited]), Some(300));
    }
}
