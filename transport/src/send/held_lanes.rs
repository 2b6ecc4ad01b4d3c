//! Tracks the lanes whose frames are held back for batching, and flushes them after a short time.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::send::batch::Batch;

/// How much is written by whoever sends it, in bytes: about a datagram. With more, another thread does better.
pub(crate) const INLINE_BYTES: usize = 6 << 10;
/// How long frames may be held back, about.
const TICK: Duration = Duration::from_millis(1);
/// After how many ticks without any the watch is given up until there are some again.
const QUIET: usize = 50;

/// The lanes in which frames have been held back lately.
#[derive(Default)]
pub(crate) struct HeldLanes {
    lanes: Mutex<Vec<Arc<Batch>>>,
    watching: AtomicBool,
    wake: Notify,
}

impl HeldLanes {
    /// Looks at this lane soon.
    pub(crate) fn watch(&self, lane: &Arc<Batch>) {
        self.lanes.lock().push(lane.clone());
        if !self.watching.swap(true, Ordering::SeqCst) {
            self.wake.notify_one();
        }
    }

    /// Sends what its holder has forgotten, or is too busy to send.
    pub(crate) async fn keep_watch(self: Arc<Self>) {
        loop {
            self.wake.notified().await;
            let mut quiet = 0;
            while quiet < QUIET {
                sleep(TICK).await;
                quiet = if self.look() { 0 } else { quiet + 1 };
            }
            self.watching.store(false, Ordering::SeqCst);
            // What came since the last look was told to nobody.
            if self.look() && !self.watching.swap(true, Ordering::SeqCst) {
                self.wake.notify_one();
            }
        }
    }

    /// Whether there was anything.
    fn look(&self) -> bool {
        let lanes = mem::take(&mut *self.lanes.lock());
        lanes.iter().for_each(|lane| lane.let_go());
        !lanes.is_empty()
    }
}
