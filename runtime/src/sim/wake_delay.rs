//! A slow processor: a simulated process gets its turn only some time after a packet or timer has woken it.
//!
//! Not the time of handlers, which a process spends on any machine.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::ready;
use std::time::Duration;

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep};

/// The delay of one machine, across its restarts. Clones are the same one.
#[derive(Clone, Default)]
pub(crate) struct WakeDelay(Arc<Mutex<Duration>>);

impl WakeDelay {
    pub(super) fn set(&self, delay: Duration) {
        *self.0.lock() = delay;
    }

    pub(super) fn value(&self) -> Duration {
        *self.0.lock()
    }

    /// Polls `tasks` late. A turn lasts until virtual time goes on.
    pub(super) fn apply(self, mut tasks: impl Future<Output = ()> + Unpin) -> impl Future<Output = ()> {
        let mut last_turn = None;
        let mut wait: Option<Pin<Box<Sleep>>> = None;
        poll_fn(move |context| {
            let delay = self.value();
            if !delay.is_zero() && last_turn != Some(Instant::now()) {
                ready!(wait.get_or_insert_with(|| Box::pin(sleep(delay))).poll_unpin(context));
                last_turn = Some(Instant::now());
            }
            wait = None;
            tasks.poll_unpin(context)
        })
    }
}
