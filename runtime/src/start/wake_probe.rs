//! A thread that only sleeps, and measures how late it wakes.
//!
//! Busy handlers do not delay it, because the operating system prefers a thread that has slept. A quota, swapping or a crowded host do.

use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use synod_telemetry::RecentDelay;
use tokio::time::Instant;

/// Well below 100 ms, the usual period of a quota. Otherwise the thread could sleep through each throttled part.
const SLEEP_TIME: Duration = Duration::from_millis(30);

/// The thread ends when this is dropped.
pub(super) struct WakeProbe(Arc<Mutex<RecentDelay>>);

impl WakeProbe {
    #[expect(clippy::disallowed_methods, reason = "the seam to the operating system's threads")]
    pub(super) fn start() -> Self {
        let delay = Arc::default();
        let measured = Arc::downgrade(&delay);
        if let Err(error) =
            thread::Builder::new().name("wake-probe".to_owned()).spawn(move || measure(&measured))
        {
            tracing::warn!(%error, "cannot start a thread, so a slow processor goes unnoticed");
        }
        Self(delay)
    }

    pub(super) fn delay(&self) -> Duration {
        self.0.lock().value()
    }
}

fn measure(delay: &Weak<Mutex<RecentDelay>>) {
    loop {
        let due = Instant::now() + SLEEP_TIME;
        thread::park_timeout(SLEEP_TIME);
        let Some(delay) = delay.upgrade() else { return };
        delay.lock().add(due.elapsed());
    }
}
