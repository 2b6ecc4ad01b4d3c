//! Each client's share of a node's memory for live reads, and of their asks. Each reader counts as if it shared nothing.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use synod_actors::actor::{CallerShare, ShareCharge, ShareCounter};
use tokio::sync::Semaphore;

use crate::limits::memory_budget::MemoryBudget;

/// A caller with more is heavy: it gives way to others in the queues to hosts, and in their tables of watches.
pub(super) const HEAVY_BYTES: u64 = 1 << 20;
/// A caller may have one ask under way for so many bytes of the budget. Its answer counts only when it arrives.
const BYTES_PER_ASK: usize = 8 << 20;

#[derive(Default)]
pub(super) struct ClientShares {
    memory: ShareCounter,
    /// By caller.
    ask_permits: Mutex<HashMap<u64, Weak<Semaphore>>>,
}

/// What one reader of an HTTP client holds. Only the budget limits the program's own reads.
pub(super) struct ReaderCharge {
    budget: Arc<MemoryBudget>,
    pub(super) memory: ShareCharge,
    pub(super) ask_permits: Arc<Semaphore>,
}

impl ClientShares {
    pub(super) fn charge(&self, client: CallerShare, budget: Arc<MemoryBudget>) -> Arc<ReaderCharge> {
        let mut all = self.ask_permits.lock();
        if all.len() == all.capacity() {
            all.retain(|_, permits| permits.strong_count() > 0);
            let callers = all.len();
            all.reserve(callers);
        }
        let new = || Arc::new(Semaphore::new(budget.live_max().div_ceil(BYTES_PER_ASK)));
        let ask_permits = all.get(&client.caller).and_then(Weak::upgrade).unwrap_or_else(new);
        all.insert(client.caller, Arc::downgrade(&ask_permits));
        Arc::new(ReaderCharge { budget, memory: self.memory.charge(client, 0), ask_permits })
    }
}

impl ReaderCharge {
    pub(super) fn admits(&self, bytes: u64) -> bool {
        self.memory.admits(bytes, self.budget.live.get() as u64, self.budget.live_max() as u64)
    }
}
