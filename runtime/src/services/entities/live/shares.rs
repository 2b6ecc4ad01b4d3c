//! Each client's share of a node's memory for live reads. Shares apply once that memory is half used.
//!
//! A share is a part of the free memory, so some stays free when many clients take theirs. Each reader counts as if it shared nothing.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::services::entities::memory_budget::MemoryBudget;

/// A caller gets one of so many parts of the free memory.
const PARTS: usize = 16;
/// An address gets as much as so many callers.
const CALLERS_PER_ADDRESS: usize = 4;
/// A caller with more is heavy: it gives way to others in the queues to hosts, and in their tables of watches.
const HEAVY_BYTES: usize = 1 << 20;
/// A caller may have one ask under way for so many bytes of the budget. Its answer counts only when it arrives.
const BYTES_PER_ASK: usize = 8 << 20;

/// An HTTP client. With only one of the fields, it stands for all clients that have that value.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct LiveClient {
    address: Option<IpAddr>,
    caller: Option<Arc<str>>,
}

pub(super) struct ClientShares {
    budget: Arc<MemoryBudget>,
    /// Has no empty entries.
    usage: Mutex<HashMap<LiveClient, ClientUsage>>,
}

#[derive(Default)]
struct ClientUsage {
    bytes: usize,
    /// The part of them that counts for the address. It is at most a share, so one caller cannot use up that of its neighbours.
    for_address: usize,
    ask_permits: Option<Arc<Semaphore>>,
}

/// The memory of one reader. It counts for its client until it is dropped.
pub(super) struct ReaderCharge {
    shares: Arc<ClientShares>,
    /// `None` for the program's own reads, which only the budget limits.
    client: Option<LiveClient>,
    bytes: AtomicUsize,
}

impl LiveClient {
    /// One IPv6 client has a whole /64. All anonymous clients of an address are one caller.
    pub(super) fn new(address: IpAddr, caller: Option<String>) -> Self {
        let address = match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        };
        Self { address: Some(address), caller: Some(caller.unwrap_or_else(|| address.to_string()).into()) }
    }

    fn caller(&self) -> Self {
        Self { address: None, caller: self.caller.clone() }
    }

    const fn address(&self) -> Self {
        Self { address: self.address, caller: None }
    }
}

impl ClientShares {
    pub(super) fn new(budget: Arc<MemoryBudget>) -> Arc<Self> {
        Arc::new(Self { budget, usage: Mutex::default() })
    }

    pub(super) fn charge(self: &Arc<Self>, client: Option<LiveClient>) -> Arc<ReaderCharge> {
        Arc::new(ReaderCharge { shares: self.clone(), client, bytes: AtomicUsize::new(0) })
    }

    /// A caller's share, and whether it applies.
    fn share(&self) -> (usize, bool) {
        let most = self.budget.live_max();
        let free = most.saturating_sub(self.budget.live.get() as usize);
        (free.min(most / 2) / PARTS, free < most / 2)
    }
}

impl ReaderCharge {
    /// Raises it to at least `bytes`. Returns `false` and changes nothing if its client would be above a share.
    pub(super) fn admits(&self, bytes: usize) -> bool {
        let ((share, applies), before) = (self.shares.share(), self.bytes.load(Ordering::Relaxed));
        self.set(bytes.max(before));
        let (of_caller, of_address) = if applies { self.usage() } else { (0, 0) };
        let is_within = of_caller <= share && of_address <= CALLERS_PER_ADDRESS * share;
        if !is_within {
            self.set(before);
        }
        is_within
    }

    pub(super) fn is_heavy(&self) -> bool {
        let (of_caller, of_address) = self.usage();
        of_caller > HEAVY_BYTES || of_address > CALLERS_PER_ADDRESS * self.shares.share().0
    }

    /// The permits for its caller's asks.
    pub(super) fn ask_permits(&self) -> Option<Arc<Semaphore>> {
        let permits = self.shares.budget.live_max().div_ceil(BYTES_PER_ASK);
        let mut usage = self.shares.usage.lock();
        let of_caller = usage.get_mut(&self.client.as_ref()?.caller())?;
        Some(of_caller.ask_permits.get_or_insert_with(|| Arc::new(Semaphore::new(permits))).clone())
    }

    pub(super) fn set(&self, bytes: usize) {
        let Some(client) = self.client.as_ref().filter(|_| self.bytes.load(Ordering::Relaxed) != bytes)
        else {
            return;
        };
        let ((share, _), mut usage) = (self.shares.share(), self.shares.usage.lock());
        let mut replace = |key: LiveClient, (old, new): (usize, usize)| {
            let before = usage.remove(&key).unwrap_or_default();
            let bytes = before.bytes + new - old;
            let for_address = bytes.min(share);
            if bytes > 0 {
                usage.insert(key, ClientUsage { bytes, for_address, ask_permits: before.ask_permits });
            }
            (before.for_address, for_address)
        };
        let change = (self.bytes.swap(bytes, Ordering::Relaxed), bytes);
        replace(client.caller(), change);
        let change = replace(client.clone(), change);
        replace(client.address(), change);
    }

    /// The bytes of its caller, and of its address.
    fn usage(&self) -> (usize, usize) {
        let Some(client) = &self.client else { return (0, 0) };
        let usage = self.shares.usage.lock();
        [client.caller(), client.address()].map(|key| usage.get(&key).map_or(0, |it| it.bytes)).into()
    }
}

impl Drop for ReaderCharge {
    fn drop(&mut self) {
        self.set(0);
    }
}
