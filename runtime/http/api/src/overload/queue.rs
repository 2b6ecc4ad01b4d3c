//! Decides which requests run, wait or are refused. It takes the time as an argument.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use synod::internal::actors::overload::{OverloadDetector, QueueTrend};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Maximum number of requests that hold a slot. So many fill the batches of the log.
const SLOTS: usize = 512;
/// So many requests of each route run without a slot, so that a flooded route cannot starve a health check.
const RESERVE_PER_ROUTE: usize = 8;
const WAITING_MAX: usize = 32_768;
/// A window with fewer arrivals is no sign of overload: answers come in batches, so a burst does not drain in each window.
const ARRIVALS_MIN: usize = 64;

/// The requests of one node. Each has a number of its own.
#[derive(Default)]
pub(super) struct AdmissionQueue {
    /// When each holder got its slot.
    slots: HashMap<u64, Instant>,
    /// The requests that run on each route's reserve.
    reserves: HashMap<String, usize>,
    waiting: VecDeque<WaitingRequest>,
    window: Option<QueueWindow>,
    detector: OverloadDetector,
}

struct WaitingRequest {
    number: u64,
    since: Instant,
    /// Dropping it refuses the request.
    admit: oneshot::Sender<()>,
}

struct QueueWindow {
    start: Instant,
    length_at_start: usize,
    arrivals: usize,
    has_refusals: bool,
    has_failover: bool,
}

impl AdmissionQueue {
    /// Takes a slot if one is free. None is while requests wait.
    pub(super) fn take_slot(&mut self, number: u64, now: Instant) -> bool {
        self.slots.len() < SLOTS && self.slots.insert(number, now).is_none()
    }

    /// Passes the request's slot on, if it has one.
    pub(super) fn free_slot(&mut self, number: u64, now: Instant) {
        self.slots.remove(&number);
        self.fill_slots(now);
    }

    pub(super) fn take_reserve(&mut self, route: &str) -> bool {
        let used = self.reserves.entry(route.to_owned()).or_default();
        let is_free = *used < RESERVE_PER_ROUTE;
        *used += usize::from(is_free);
        is_free
    }

    pub(super) fn free_reserve(&mut self, route: &str) {
        if let Some(used) = self.reserves.get_mut(route) {
            *used -= 1;
        }
    }

    /// The receiver completes when the request has a slot, and fails when it is refused.
    pub(super) fn enqueue(&mut self, number: u64, now: Instant) -> oneshot::Receiver<()> {
        let (admit, admitted) = oneshot::channel();
        self.window.get_or_insert(QueueWindow::new(now, 0)).arrivals += 1;
        if self.waiting.len() < WAITING_MAX {
            self.waiting.push_back(WaitingRequest { number, since: now, admit });
        }
        self.fill_slots(now);
        admitted
    }

    /// Frees slots that are older than `hold`. During an overload, it refuses requests that have waited too long.
    pub(super) fn tick(&mut self, hold: Duration, now: Instant) {
        let Some(mut window) = self.window.take() else { return };
        self.slots.retain(|_, since| now - *since < hold);
        self.fill_slots(now);
        while self.is_overloaded() && self.longest_wait(now) >= OverloadDetector::WAIT_OVERLOADED {
            self.waiting.pop_front();
            window.has_refusals = true;
        }
        if now - window.start < OverloadDetector::WINDOW {
            self.window = Some(window);
            return;
        }
        self.judge(&window, now);
        if self.is_overloaded() || window.arrivals + self.waiting.len() > 0 {
            self.window = Some(QueueWindow::new(now, self.waiting.len()));
        }
    }

    /// The current window does not count towards an overload.
    pub(super) const fn note_failover(&mut self) {
        if let Some(window) = &mut self.window {
            window.has_failover = true;
        }
    }

    /// Admits all that wait, because no further tick comes.
    pub(super) fn stop_ticks(&mut self) {
        self.waiting.drain(..).for_each(|request| _ = request.admit.send(()));
        self.window = None;
        self.detector = OverloadDetector::default();
    }

    pub(super) const fn needs_ticks(&self) -> bool {
        self.window.is_some()
    }

    pub(super) const fn is_overloaded(&self) -> bool {
        self.detector.is_overloaded()
    }

    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    fn fill_slots(&mut self, now: Instant) {
        while self.slots.len() < SLOTS
            && let Some(request) = self.waiting.pop_front()
        {
            if request.admit.send(()).is_ok() {
                self.slots.insert(request.number, now);
            }
        }
    }

    fn longest_wait(&self, now: Instant) -> Duration {
        self.waiting.front().map_or(Duration::ZERO, |request| now - request.since)
    }

    fn judge(&mut self, window: &QueueWindow, now: Instant) {
        let drained = window.length_at_start.saturating_sub(self.waiting.len());
        let trend = if window.has_refusals {
            QueueTrend::Shedding
        } else if drained * 4 > window.arrivals {
            QueueTrend::Draining
        } else if window.arrivals < ARRIVALS_MIN || window.has_failover {
            QueueTrend::Unclear
        } else {
            // Also at a steady length: the port's limit of connections hides the clients that wait before it.
            QueueTrend::Growing
        };
        self.detector.judge(self.longest_wait(now), trend);
    }
}

impl QueueWindow {
    const fn new(start: Instant, length_at_start: usize) -> Self {
        Self { start, length_at_start, arrivals: 0, has_refusals: false, has_failover: false }
    }
}
