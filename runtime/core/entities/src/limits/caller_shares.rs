//! Counts the kept answers of each caller on one host.
//!
//! A share applies once its budget is half used, and a caller within its share is never refused. Nothing of it is stored.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use synod_actors::actor::CallerShare;
use synod_actors::actor::share_counter::ShareCounts;
use tokio::time::Instant;

use crate::model::settings::EntitySettings;

/// What a host logs about a refusal.
pub(crate) const OVER_SHARE: &str = "a caller is above its share";
pub(crate) const KEPT_ADVICE: &str =
    "if it needs so many kept answers, raise Kinds::with_kept_answers_budget";

const DEFAULT_KEPT_BYTES: u64 = 2 << 30;
/// A share of kept answers is this part of their budget.
const KEPT_SHARES: u64 = 256;
/// About how many bytes a record takes beside its name and its content.
const RECORD_BYTES: u64 = 64;
/// How often counts fade. They do so exponentially, so that a steady caller's count is what it has stored.
const DECAY_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of callers whose kept answers are counted. Beyond it, those with the fewest are forgotten.
const CALLERS_MAX: usize = 16_384;

/// Among the settings of a pool, in bytes.
pub(crate) struct KeptBudget(pub(crate) u64);

/// Estimates the bytes that each caller's idempotency keys and workflows keep in a pool. It is among the settings of a host.
pub(crate) struct KeptShares {
    budget: u64,
    keys_kept: Duration,
    /// With the time at which they last faded.
    counts: Mutex<(ShareCounts, Instant)>,
}

impl KeptShares {
    pub(crate) fn new(settings: &EntitySettings, keys_kept: Duration) -> Arc<Self> {
        let budget = settings.peek::<KeptBudget>().map_or(DEFAULT_KEPT_BYTES, |it| it.0);
        Arc::new(Self { budget, keys_kept, counts: Mutex::new((ShareCounts::default(), Instant::now())) })
    }

    pub(crate) fn of(settings: &EntitySettings) -> &Self {
        settings.peek().expect("a host adds them when it starts")
    }

    pub(crate) fn is_exceeded(&self, share: CallerShare) -> bool {
        let (counts, _) = &*self.faded();
        counts.total >= self.budget / 2 && counts.of(share.caller) > self.budget / KEPT_SHARES
    }

    /// The caller has stored a record with so many bytes.
    pub(crate) fn add(&self, share: CallerShare, bytes: usize) {
        let (counts, _) = &mut *self.faded();
        if counts.by_hash.len() >= CALLERS_MAX {
            // At most half of them have more than twice the mean.
            let least = 2 * counts.by_hash.values().sum::<u64>() / CALLERS_MAX as u64;
            update(counts, &|own| if own > least { own } else { 0 });
        }
        counts.change(share, 0, RECORD_BYTES + bytes as u64);
    }

    fn faded(&self) -> MutexGuard<'_, (ShareCounts, Instant)> {
        let mut guard = self.counts.lock();
        let (counts, since) = &mut *guard;
        if since.elapsed() >= DECAY_INTERVAL {
            let factor = (-since.elapsed().div_duration_f64(self.keys_kept)).exp();
            let decayed = |bytes: u64| (bytes as f64 * factor) as u64;
            (counts.total, *since) = (decayed(counts.total), Instant::now());
            update(counts, &decayed);
        }
        guard
    }
}

/// Changes the count of each caller, and forgets those that become zero.
fn update(counts: &mut ShareCounts, change: &dyn Fn(u64) -> u64) {
    counts.by_hash.retain(|_, own| {
        *own = change(*own);
        *own > 0
    });
}
