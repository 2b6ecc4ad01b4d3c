//! Counts a node's unfinished tells to entities, and limits them to the work that an orderly stop can finish.
//!
//! The limit refuses nothing and keeps the order. A tell beyond it is queued like any other, and its caller waits until it is finished.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use synod_protocols::vec_map::VecMap;
use tokio::sync::oneshot;
use tokio::time::Instant;

use synod_wire::error::{AskError, Cause};

/// As many tells of one type may be open as were handled in this time, and [`WINDOW_MIN`] more.
const PERIOD: Duration = Duration::from_secs(2);
const WINDOW_MIN: u64 = 256;

/// The unfinished tells of a node.
#[derive(Default)]
pub(crate) struct OpenTells(Mutex<State>);

/// Counts a tell as open until it is dropped.
pub struct OpenTell {
    handled: Arc<AtomicU64>,
    /// Set if the tell is beyond the limit.
    caller: Option<oneshot::Sender<Result<(), AskError>>>,
}

/// Completes when a tell beyond the limit is finished.
pub(crate) type TellCompletion = oneshot::Receiver<Result<(), AskError>>;

#[derive(Default)]
struct State {
    /// By the number of the message's type, so that a quick handler makes no room for a slow one.
    windows: VecMap<u32, TellWindow>,
    is_closed: bool,
}

struct TellWindow {
    /// How many tells were ever handled. Each open tell holds a reference.
    handled: Arc<AtomicU64>,
    period_start: Instant,
    handled_at_start: u64,
    handled_in_last_period: u64,
}

impl OpenTells {
    /// Counts a tell with the message of this number. It fails once the node has stopped taking tells.
    pub(crate) fn open(
        &self,
        message: u32,
        now: Instant,
    ) -> Result<(OpenTell, Option<TellCompletion>), AskError> {
        let mut state = self.0.lock();
        if state.is_closed {
            return Err(AskError::not_executed(Cause::Stopped));
        }
        let window = state.windows.entry(message, || TellWindow::new(now));
        let limit = window.limit(now);
        let (caller, completion) = (window.open() >= limit).then(oneshot::channel).unzip();
        Ok((OpenTell { handled: window.handled.clone(), caller }, completion))
    }

    /// Refuses all further tells.
    pub(crate) fn close(&self) {
        self.0.lock().is_closed = true;
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.lock().windows.values().map(TellWindow::open).sum()
    }
}

impl OpenTell {
    /// Takes the tell's result. Gives it back, unless it is a timeout that a waiting caller has taken.
    pub(crate) fn finish(self, result: Result<Bytes, AskError>) -> Result<Bytes, AskError> {
        let timeout = result.as_ref().err().copied().filter(|error| error.cause == Cause::Timeout);
        if timeout.is_none() {
            self.handled.fetch_add(1, Relaxed);
        }
        let is_taken = self.caller.is_some_and(|caller| caller.send(timeout.map_or(Ok(()), Err)).is_ok());
        if is_taken && timeout.is_some() { Ok(Bytes::new()) } else { result }
    }
}

impl TellWindow {
    fn new(now: Instant) -> Self {
        Self { handled: Arc::default(), period_start: now, handled_at_start: 0, handled_in_last_period: 0 }
    }

    fn open(&self) -> u64 {
        Arc::strong_count(&self.handled) as u64 - 1
    }

    /// How many tells may be open. With a quick handler, it doubles with each round trip.
    fn limit(&mut self, now: Instant) -> u64 {
        let handled = self.handled.load(Relaxed);
        let elapsed = now.saturating_duration_since(self.period_start);
        if elapsed >= PERIOD {
            let share = PERIOD.div_duration_f64(elapsed);
            self.handled_in_last_period = ((handled - self.handled_at_start) as f64 * share) as u64;
            self.handled_at_start = handled;
            self.period_start = now;
        }
        WINDOW_MIN + self.handled_in_last_period.max(handled - self.handled_at_start)
    }
}
