//! Counts the kept answers and the running workflows of each caller of the API gateway, on one host.
//!
//! A share applies once its budget is half used, and a caller within its share is never refused. Nothing of it is stored.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use synod_macros::Wire;
use tokio::time::Instant;

use crate::address::stable_hash;
use crate::services::entities::settings::EntitySettings;
use crate::services::entities::strict::is_strict;

/// What a host logs about a refusal.
pub(crate) const OVER_SHARE: &str = "a caller of the gateway is above its share";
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
/// A share of the running workflows of one kind.
const RUNNING_SHARE: u64 = 32;

/// Names the share of a signed-in caller, or of the address of anonymous ones.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, Wire)]
pub struct CallerShare {
    caller: u64,
    is_of_strict_route: bool,
}

/// Among the settings of a pool, in bytes.
pub(crate) struct KeptBudget(pub(crate) u64);

/// Estimates the bytes that each caller's idempotency keys and workflows keep in a pool. It is among the settings of a host.
pub(crate) struct KeptShares {
    budget: u64,
    keys_kept: Duration,
    usage: Mutex<KeptUsage>,
}

struct KeptUsage {
    total: u64,
    by_caller: BTreeMap<u64, u64>,
    decayed: Instant,
}

/// The workflows of one kind that each caller has started, and that have stayed in memory since.
#[derive(Clone, Default)]
pub(crate) struct RunningShares(Arc<Mutex<BTreeMap<u64, u64>>>);

/// Counts as one running workflow until it is dropped.
pub(crate) struct RunningPermit(RunningShares, CallerShare);

impl CallerShare {
    /// The share of a caller's id, or of an address.
    #[must_use]
    pub const fn of(name: &str) -> Self {
        Self { caller: stable_hash(name.as_bytes()), is_of_strict_route: false }
    }

    /// The same for a strict route. Otherwise it applies only to strict kinds.
    #[must_use]
    pub const fn of_strict_route(self) -> Self {
        Self { is_of_strict_route: true, ..self }
    }

    pub(crate) fn applies(self, settings: &EntitySettings, entity: &str) -> bool {
        self.is_of_strict_route || is_strict(settings, entity)
    }
}

impl KeptShares {
    pub(crate) fn new(settings: &EntitySettings, keys_kept: Duration) -> Arc<Self> {
        let budget = settings.peek::<KeptBudget>().map_or(DEFAULT_KEPT_BYTES, |it| it.0);
        let usage = Mutex::new(KeptUsage { total: 0, by_caller: BTreeMap::new(), decayed: Instant::now() });
        Arc::new(Self { budget, keys_kept, usage })
    }

    pub(crate) fn of(settings: &EntitySettings) -> &Self {
        settings.peek().expect("a host adds them when it starts")
    }

    pub(crate) fn is_exceeded(&self, CallerShare { caller, .. }: CallerShare) -> bool {
        let usage = self.usage();
        usage.total >= self.budget / 2
            && usage.by_caller.get(&caller).is_some_and(|own| *own > self.budget / KEPT_SHARES)
    }

    /// The caller has stored a record with so many bytes.
    pub(crate) fn add(&self, CallerShare { caller, .. }: CallerShare, bytes: usize) {
        let (mut usage, bytes) = (self.usage(), RECORD_BYTES + bytes as u64);
        if usage.by_caller.len() >= CALLERS_MAX {
            // At most half of them have more than twice the mean.
            let least = 2 * usage.by_caller.values().sum::<u64>() / CALLERS_MAX as u64;
            usage.update(&|own| if own > least { own } else { 0 });
        }
        usage.total += bytes;
        *usage.by_caller.entry(caller).or_default() += bytes;
    }

    fn usage(&self) -> MutexGuard<'_, KeptUsage> {
        let mut usage = self.usage.lock();
        let elapsed = usage.decayed.elapsed();
        if elapsed >= DECAY_INTERVAL {
            let factor = (-elapsed.div_duration_f64(self.keys_kept)).exp();
            let decayed = |bytes: u64| (bytes as f64 * factor) as u64;
            (usage.total, usage.decayed) = (decayed(usage.total), Instant::now());
            usage.update(&decayed);
        }
        usage
    }
}

impl KeptUsage {
    /// Changes the count of each caller, and forgets those that become zero.
    fn update(&mut self, change: &dyn Fn(u64) -> u64) {
        self.by_caller.retain(|_, own| {
            *own = change(*own);
            *own > 0
        });
    }
}

impl RunningShares {
    pub(crate) fn is_exceeded(&self, CallerShare { caller, .. }: CallerShare) -> bool {
        self.0.lock().get(&caller).is_some_and(|own| *own >= RUNNING_SHARE)
    }

    pub(crate) fn enter(&self, share: CallerShare) -> RunningPermit {
        *self.0.lock().entry(share.caller).or_default() += 1;
        RunningPermit(self.clone(), share)
    }
}

impl RunningPermit {
    pub(crate) const fn share(&self) -> CallerShare {
        self.1
    }
}

impl Drop for RunningPermit {
    fn drop(&mut self) {
        let mut counts = self.0.0.lock();
        if let Some(own @ 2..) = counts.remove(&self.1.caller) {
            counts.insert(self.1.caller, own - 1);
        }
    }
}
