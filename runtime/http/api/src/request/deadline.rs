//! The deadline of a request. It covers all work for the request, its body included.

use std::future::Future;
use std::time::Duration;

use synod::services::kv::Call;
use tokio::time::{Instant, timeout_at};

use crate::fault::Fault;

/// What is left of the time that a request may take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    whole: Duration,
    until: Instant,
}

impl Deadline {
    /// From this moment on.
    pub(crate) fn new(whole: Duration) -> Self {
        Self { whole, until: Instant::now() + whole }
    }

    /// What there was at the beginning.
    pub(crate) const fn whole(&self) -> Duration {
        self.whole
    }

    /// What there is still.
    pub(crate) fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// How a write is made with what is left.
    pub(crate) fn call(&self, idempotency_key: Option<String>) -> Call {
        Call { session: None, idempotency_key, deadline: self.left() }
    }

    /// An answer, if it comes in time. Whoever is waited for is given up: not for writes.
    pub(crate) async fn wait<T>(&self, answer: impl Future<Output = T>) -> Result<T, Fault> {
        timeout_at(self.until, answer).await.map_err(|_| Fault::Late(self.whole))
    }

    /// The answer to a write, if it comes in time. Otherwise its outcome is unknown.
    pub(crate) async fn finish<T>(&self, answer: impl Future<Output = T>) -> Result<T, Fault> {
        timeout_at(self.until, answer).await.map_err(|_| Fault::Unfinished(self.whole))
    }
}
