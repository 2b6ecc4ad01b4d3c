//! A value that a task computes on demand. A slow computation delays no reader for long: the reader gets the value before.

use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// How long a reader waits for a new value.
const TIMEOUT: Duration = Duration::from_millis(400);

#[derive(Default)]
pub(crate) struct Latest<T> {
    value: watch::Sender<T>,
    wanted: Notify,
}

impl<T: Clone> Latest<T> {
    pub(crate) async fn read(&self) -> T {
        let mut values = self.value.subscribe();
        self.wanted.notify_one();
        let _late = timeout(TIMEOUT, values.changed()).await;
        self.value.borrow().clone()
    }

    /// Completes when a reader waits.
    pub(super) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    pub(super) fn set(&self, value: T) {
        self.value.send_replace(value);
    }
}
