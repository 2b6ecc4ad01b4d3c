//! [`LoadShedder`]: a node's queue of requests, with its timer and its metrics.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use synod::Node;
use synod::internal::actors::overload::RequestMark;
use synod::node::Service;
use synod::telemetry::{Counter, Gauge};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::boxed_spawn::spawn_boxed;
use crate::overload::call_delay::{CallDelay, SILENCE_MAX};
use crate::overload::distances::MemberDistances;
use crate::overload::queue::AdmissionQueue;

const TICK: Duration = Duration::from_millis(10);
/// A request that has had the time for so many calls waits for something else than the cluster. It goes on without its slot.
const CALLS_PER_SLOT: Range<f64> = 16.0..256.0;
/// A few quick answers must not free all slots, so the delay falls to no less than this share in a tick.
const PEAK_DECAY: f64 = 0.975;
/// It falls to this value at once, as after a failover.
const PEAK_MAX: Duration = Duration::from_millis(150);
/// The links are read once for so many requests.
const REQUESTS_PER_READING: u64 = 1_024;
/// A cluster that answers nothing for such a time is taken to elect leaders, so requests wait for it.
const FAILOVER: Range<Duration> = Duration::from_secs(1)..SILENCE_MAX;

/// Admits the requests to all ports of one node.
pub struct LoadShedder {
    queue: Mutex<AdmissionQueue>,
    distances: MemberDistances,
    next_number: AtomicU64,
    is_disabled: AtomicBool,
    refused: Counter,
    waiting: Gauge,
}

/// Keep it until the answer begins.
pub struct AdmissionTicket {
    shedder: Arc<LoadShedder>,
    number: u64,
    /// The route on whose reserve the request runs.
    reserve: Option<String>,
}

/// Lets no request wait for a timer whose thread has ended.
struct TimerGuard(Option<Arc<LoadShedder>>);

impl Service for LoadShedder {}

impl LoadShedder {
    /// The first call creates it, so make that one before worker threads start.
    #[must_use]
    pub fn of(node: &Node) -> Arc<Self> {
        node.service().unwrap_or_else(|| {
            let metrics = node.metrics();
            let shedder = Arc::new(Self {
                queue: Mutex::default(),
                distances: MemberDistances::default(),
                next_number: AtomicU64::new(0),
                is_disabled: AtomicBool::new(false),
                refused: metrics.counter("synod_overload_refusals", "Requests refused because of overload"),
                waiting: metrics.gauge("synod_overload_waiting_requests", "Requests that wait for admission"),
            });
            node.add_service(shedder.clone());
            shedder
        })
    }

    /// Admits all further requests at once.
    pub fn disable(&self) {
        self.is_disabled.store(true, Ordering::Relaxed);
    }

    /// Waits until the request may run. `None` if it is refused.
    ///
    /// `route` gives one of a fixed set of names. It is called only if no slot is free.
    pub async fn admit(self: &Arc<Self>, node: &Node, route: &dyn Fn() -> String) -> Option<AdmissionTicket> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        if number.is_multiple_of(REQUESTS_PER_READING) {
            self.distances.refresh(node);
        }
        let mut ticket = AdmissionTicket { shedder: self.clone(), number, reserve: None };
        if let Some(admitted) = self.enter(node, &mut ticket, route) {
            admitted.await.inspect_err(|_| self.count_refusal()).ok()?;
            if let Some(request) = RequestMark::current().filter(|_| self.queue.lock().is_overloaded()) {
                request.note_overloaded_port();
            }
        }
        self.allow_refusal();
        Some(ticket)
    }

    /// Lets an overloaded shard refuse the first call of the current request, unless shedding is off.
    #[doc(hidden)]
    pub fn allow_refusal(&self) {
        if let Some(request) = RequestMark::current().filter(|_| !self.is_disabled.load(Ordering::Relaxed)) {
            request.allow_refusal();
        }
    }

    pub(crate) fn count_refusal(&self) {
        self.refused.inc();
    }

    /// `None` if the request need not wait.
    fn enter(
        self: &Arc<Self>,
        node: &Node,
        ticket: &mut AdmissionTicket,
        route: &dyn Fn() -> String,
    ) -> Option<oneshot::Receiver<()>> {
        let now = Instant::now();
        if self.is_disabled.load(Ordering::Relaxed) || self.queue.lock().take_slot(ticket.number, now) {
            return None;
        }
        let (route, mut queue) = (route(), self.queue.lock());
        if queue.take_reserve(&route) {
            ticket.reserve = Some(route);
            return None;
        }
        let (has_timer, admitted) = (queue.needs_ticks(), queue.enqueue(ticket.number, now));
        drop(queue);
        if !has_timer {
            spawn_boxed(self.clone().run_timer(node.clone(), TimerGuard(Some(self.clone()))));
        }
        Some(admitted)
    }

    /// Runs only while requests wait, so a node with free slots sends no probes.
    async fn run_timer(self: Arc<Self>, node: Node, mut guard: TimerGuard) {
        let delay = CallDelay::new(&node, self.distances.refresh(&node));
        let ticks = async {
            let mut peak = delay.current();
            while self.tick(peak, &delay) {
                sleep(TICK).await;
                peak = delay.current().max(peak.min(PEAK_MAX).mul_f64(PEAK_DECAY));
            }
        };
        tokio::select! {
            biased;
            () = delay.measure() => {}
            () = ticks => {}
        }
        guard.0.take();
    }

    /// Returns whether the timer goes on.
    fn tick(&self, delay: Duration, probes: &CallDelay) -> bool {
        let mut queue = self.queue.lock();
        let was_overloaded = queue.is_overloaded();
        if FAILOVER.contains(&probes.silence()) && !probes.has_busy_host() {
            queue.note_failover();
        }
        queue.tick(slot_time(delay), Instant::now());
        self.waiting.set(queue.waiting() as i64);
        match (was_overloaded, queue.is_overloaded()) {
            (false, true) => {
                tracing::warn!(call_delay = ?delay, "overloaded: refusing some requests with 503")
            }
            (true, false) => tracing::info!("the overload has ended"),
            _ => {}
        }
        queue.needs_ticks()
    }
}

impl Drop for AdmissionTicket {
    fn drop(&mut self) {
        let (now, mut queue) = (Instant::now(), self.shedder.queue.lock());
        match &self.reserve {
            Some(route) => queue.free_reserve(route),
            None => queue.free_slot(self.number, now),
        }
    }
}

impl Drop for TimerGuard {
    fn drop(&mut self) {
        if let Some(shedder) = &self.0 {
            shedder.queue.lock().stop_ticks();
            shedder.waiting.set(0);
        }
    }
}

/// Allows a call for each millisecond of delay: under load, the steps of workflows wait in queues that no probe passes.
fn slot_time(delay: Duration) -> Duration {
    delay.mul_f64((delay.as_secs_f64() * 1e3).clamp(CALLS_PER_SLOT.start, CALLS_PER_SLOT.end))
}
