//! Turns a node's running sums of processor time and of asks into rates over the last seconds.

use std::collections::VecDeque;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use synod::Node;
use synod::internal::telemetry::{NodeLoad, PoolAsks};
use synod::node::Service;
use synod::services::entities::Pools;
use tokio::time::Instant;

/// With one reading a second, the rates cover about the same time as the tables of the hosts.
const READINGS_MAX: usize = 8;

/// The last readings, the oldest first.
#[derive(Default)]
pub(crate) struct UsageRing(VecDeque<UsageReading>);

struct UsageReading {
    at: Instant,
    /// `None` in simulation, which must depend only on its seed.
    processor: Option<Duration>,
    asks: Vec<PoolAsks>,
}

impl UsageRing {
    pub(super) fn read(&mut self, node: &Node) {
        let mut load = NodeLoad::default();
        if let Some(pools) = node.service::<Pools>() {
            pools.report_load(&mut load);
        }
        let processor = node.env().spawner.has_threads().then(|| clock_gettime(ClockId::ProcessCPUTime));
        let processor = processor.and_then(|it| it.try_into().ok());
        if self.0.len() == READINGS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(UsageReading { at: Instant::now(), processor, asks: load.asks });
    }

    /// How many cores the process has kept busy.
    pub(crate) fn cores_used(&self) -> Option<f64> {
        let (first, last, seconds) = self.ends()?;
        Some(last.processor?.saturating_sub(first.processor?).as_secs_f64() / seconds)
    }

    /// The growth of each sum in a second.
    pub(crate) fn asks(&self) -> Vec<PoolAsks> {
        let Some((first, last, seconds)) = self.ends() else { return Vec::new() };
        let growth = |now: &PoolAsks| {
            let before = first.asks.iter().find(|it| it.pool == now.pool);
            let rate = |sum: fn(&PoolAsks) -> f64| (sum(now) - before.map_or(0.0, sum)).max(0.0) / seconds;
            PoolAsks {
                pool: now.pool.clone(),
                sampled: rate(|it| it.sampled),
                wait_us: rate(|it| it.wait_us),
                total_us: rate(|it| it.total_us),
                refused: rate(|it| it.refused),
            }
        };
        last.asks.iter().map(growth).collect()
    }

    fn ends(&self) -> Option<(&UsageReading, &UsageReading, f64)> {
        let (first, last) = self.0.front().zip(self.0.back())?;
        (last.at > first.at).then(|| (first, last, (last.at - first.at).as_secs_f64()))
    }
}
