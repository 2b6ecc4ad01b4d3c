//! A member whose wall clock a test can step.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use synod::env::{Clock, Env};
use synod::protocols::Timestamp;
use synod::services::members::Cluster;

use crate::entities::world::{NAMES, World};

pub(super) struct SteppedClock {
    inner: Arc<dyn Clock>,
    offset_s: AtomicI64,
}

impl SteppedClock {
    pub(super) fn set_offset(&self, seconds: i64) {
        self.offset_s.store(seconds, Ordering::Relaxed);
    }
}

impl Clock for SteppedClock {
    fn now(&self) -> Timestamp {
        self.inner.now()
    }

    fn wall(&self) -> Duration {
        let offset_s = self.offset_s.load(Ordering::Relaxed);
        let offset = Duration::from_secs(offset_s.unsigned_abs());
        if offset_s < 0 { self.inner.wall() - offset } else { self.inner.wall() + offset }
    }
}

/// Starts a member that hosts nothing.
pub(super) async fn join_with_clock(world: &World, name: &str) -> Arc<SteppedClock> {
    let env = world.env(name);
    let clock = Arc::new(SteppedClock { inner: env.clock.clone(), offset_s: AtomicI64::new(0) });
    let node = world.builder(name, Env { clock: clock.clone(), ..env }, &NAMES).start().await.unwrap();
    Cluster::join(&node).await.unwrap();
    world.insert(name, node);
    clock
}
