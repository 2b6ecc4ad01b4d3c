//! Decides which requests run, wait or are refused. It takes the time as an argument.
//!
//! As in CoDel (Nichols and Jacobson, "Controlling Queue Delay"), a queue that drains is a burst, and one that stays is overload.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

/// Maximum number of requests that hold a slot. So many fill the batches of the log.
const SLOTS: usize = 512;
/// So many requests of each route run without a slot, so that a flooded route cannot starve a health check.
const RESERVE_PER_ROUTE: usize = 8;
const WAITING_MAX: usize = 32_768;
/// The queue is judged once in this time.
const WINDOW: Duration = Duration::from_secs(1);
/// So many windows in a row begin or end an overload.
const WINDOWS_TO_SWITCH: u32 = 3;
/// A window with fewer arrivals is no sign of overload: answers come in batches, so a burst does not drain in each window.
const ARRIVALS_MIN: usize = 64;
/// A queue with a shorter wait is never an overload.
const WAIT_TOLERATED: Duration = Duration::from_millis(500);
/// Maximum wait during an overload. Without any, clients that retry at once would spend the processor on refusals.
const WAIT_OVERLOADED: Duration = Duration::from_millis(200);

/// The requests of one node. Each has a number of its own.
#[derive(Default)]
pub(super) struct AdmissionQueue {
    /// When each holder got its slot.
    slots: HashMap<u64, Instant>,
    /// The requests that run on each route's reserve.
    reserves: HashMap<String, usize>,
    waiting: VecDeque<WaitingRequest>,
    window: Option<QueueWindow>,
    is_overloaded: bool,
    /// The windows in a row that contradict `is_overloaded`.
    streak: u32,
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
        while self.is_overloaded && self.longest_wait(now) >= WAIT_OVERLOADED {
            self.waiting.pop_front();
            window.has_refusals = true;
        }
        if now - window.start < WINDOW {
            self.window = Some(window);
            return;
        }
        self.judge(&window, now);
        if self.is_overloaded || window.arrivals + self.waiting.len() > 0 {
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
        (self.window, self.is_overloaded, self.streak) = (None, false, 0);
    }

    pub(super) const fn needs_ticks(&self) -> bool {
        self.window.is_some()
    }

    pub(super) const fn is_overloaded(&self) -> bool {
        self.is_overloaded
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
        let is_draining = drained * 4 > window.arrivals;
        let is_standing = !is_draining && self.longest_wait(now) >= WAIT_TOLERATED;
        self.streak = match self.is_overloaded {
            true if !window.has_refusals => self.streak + 1,
            false if is_standing => {
                self.streak + u32::from(window.arrivals >= ARRIVALS_MIN && !window.has_failover)
            }
            _ => 0,
        };
        if self.streak == WINDOWS_TO_SWITCH {
            (self.is_overloaded, self.streak) = (!self.is_overloaded, 0);
        }
    }
}

impl QueueWindow {
    const fn new(start: Instant, length_at_start: usize) -> Self {
        Self { start, length_at_start, arrivals: 0, has_refusals: false, has_failover: false }
    }
}
