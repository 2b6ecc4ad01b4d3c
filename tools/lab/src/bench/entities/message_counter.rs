//! Counts the messages `Touch` that the benchmark's entities have handled, so that it knows when its tells have arrived.
//!
//! Each process counts its own. A shard's status has only those of its present owner, and owners change on an overloaded machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use synod::prelude::*;
use tokio::time::{Instant, sleep};

use crate::failure::Failure;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
const TIMEOUT: Duration = Duration::from_secs(60);

/// A host's count. Entities have it as a setting, and an actor answers with it.
#[derive(Clone, Default)]
pub(crate) struct MessageCounter(Arc<AtomicU64>);

#[actor("bench.counters")]
impl MessageCounter {
    pub(crate) fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl MessageCounter {
    pub(crate) fn add_one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) async fn start_on(node: &Node) -> Result<Arc<Self>, Failure> {
        let counter = Self::default();
        let setting = Arc::new(counter.clone());
        node.spawn(format!("counters/{}", node.name()), move || counter.clone())
            .await
            .map_err(Failure::of)?;
        Ok(setting)
    }
}

/// The counters of all hosts.
pub(crate) struct HostCounters(Vec<MessageCounterRef>);

impl HostCounters {
    pub(crate) async fn of(node: &Node, hosts: &[&str]) -> Result<Self, Failure> {
        let mut counters = Vec::new();
        for host in hosts {
            let counter = node.wait_for(&format!("counters/{host}"), TIMEOUT).await;
            counters.push(MessageCounterRef::from(counter.map_err(Failure::of)?));
        }
        Ok(Self(counters))
    }

    pub(crate) async fn sum(&self) -> Result<u64, Failure> {
        let mut sum = 0;
        for counter in &self.0 {
            sum += counter.count().deadline(TIMEOUT).await.map_err(Failure::of)?;
        }
        Ok(sum)
    }

    /// Waits until the sum is at least `wanted`.
    pub(crate) async fn reach(&self, wanted: u64) -> Result<(), Failure> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match wanted.saturating_sub(self.sum().await?) {
                0 => return Ok(()),
                missing if Instant::now() > deadline => {
                    return Err(Failure::new(format!("{missing} messages to entities are missing")));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }
}
