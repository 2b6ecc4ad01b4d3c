//! A call that waits for a permit, and the sentences of `status` about long waits.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use tokio::time::Instant;

/// A wait is long after this time.
const LONG_WAIT: Duration = Duration::from_secs(60);

pub struct PermitWaiter {
    pub waker: Waker,
    pub key: Arc<str>,
    pub since: Instant,
    pub notice: WaitNotice,
}

/// How `status` shows the long wait of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitNotice {
    Problem,
    /// The program expects trouble with this call, so `status` does not fail.
    Note,
}

/// The keys whose first waiter has waited long.
#[derive(Default)]
pub struct LongWaits {
    longest: Option<(Instant, Arc<str>)>,
    keys: usize,
}

impl LongWaits {
    /// Counts the first waiter of a key, if its wait is long and of this sort.
    pub fn add(&mut self, first: &PermitWaiter, notice: WaitNotice) {
        if first.notice != notice || first.since.elapsed() < LONG_WAIT {
            return;
        }
        self.keys += 1;
        if self.longest.as_ref().is_none_or(|(since, _)| first.since < *since) {
            self.longest = Some((first.since, first.key.clone()));
        }
    }

    /// The start of a sentence, which names the key that has waited longest.
    #[must_use]
    pub fn subject(&self) -> Option<String> {
        let (_, key) = self.longest.as_ref()?;
        let key = format!("{key:.200}");
        let calls = match self.keys {
            1 if key.is_empty() => "calls".to_owned(),
            1 => format!("calls for the key {key:?}"),
            _ => format!("calls for the key {key:?} and for other keys"),
        };
        Some(format!("{calls} have waited over a minute"))
    }
}
