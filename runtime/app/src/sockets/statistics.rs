//! Counts the sockets of a node for its metrics and its status, and lets a shutdown wait for them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod::node::{Node, Problem, Service};
use synod::protocols::prng::Prng;
use synod::telemetry::{Counter, CounterFamily, Gauge};
use tokio::time::{Instant, sleep};

/// How long the problem stays after the node's budget has closed a socket.
const REPORTED_FOR: Duration = Duration::from_secs(15);
const PROBLEM: &str = "the node closes sockets because the messages for slow clients fill its budget: \
                       send less, raise `SocketConfig::node_queue_bytes_max`, or add nodes";
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum time that a shutdown waits for the sockets.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Sets the delays apart from all else that is drawn from the node's seed.
const SEED_LABEL: u64 = u64::from_be_bytes(*b"websocks");

/// What the sockets of one node share.
pub(crate) struct SocketStatistics {
    pub(crate) open: Gauge,
    pub(crate) presence_entries: Gauge,
    /// Counts a frame once, however many queues have it. Also counts the cursors that no read has used yet.
    pub(crate) queued_bytes: Gauge,
    pub(crate) received: Counter,
    pub(crate) sent: Counter,
    pub(crate) throttled: Counter,
    pub(crate) overflows: Counter,
    closes: CounterFamily,
    /// When each close code was last logged.
    logged: Mutex<Vec<(u16, Instant)>>,
    last_overflow: Mutex<Option<Instant>>,
    rng: Mutex<Prng>,
}

/// Two threads may add one each. Only the node's first one is filled.
#[derive(Default)]
struct SocketService(OnceLock<Arc<SocketStatistics>>);

impl SocketStatistics {
    /// The node's first socket registers them.
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        if node.service::<SocketService>().is_none() {
            node.add_service(Arc::<SocketService>::default());
        }
        let service = node.service::<SocketService>().expect("a node keeps its services");
        service.0.get_or_init(|| Arc::new(Self::register(node))).clone()
    }

    /// `code` is a label, so it has few values.
    pub(crate) fn count_close(&self, code: String) {
        self.closes.get_or_create(&vec![("code", code)]).inc();
    }

    /// Logs why the node closes a socket. Clients can cause that at any rate, so each code is logged only now and then.
    pub(crate) fn log_failure(&self, code: u16, reason: &str) {
        let mut logged = self.logged.lock();
        logged.retain(|(_, time)| time.elapsed() < LOG_INTERVAL);
        if logged.iter().all(|(other, _)| *other != code) {
            logged.push((code, Instant::now()));
            tracing::warn!(code, ?reason, "closing a socket");
        }
    }

    /// A socket was closed for the node's budget, and not for its own limit.
    pub(crate) fn note_overflow(&self) {
        *self.last_overflow.lock() = Some(Instant::now());
    }

    pub(crate) fn random_delay(&self, most: Duration) -> Duration {
        self.rng.lock().duration(Duration::ZERO, most)
    }

    fn register(node: &Node) -> Self {
        let metrics = node.metrics();
        Self {
            open: metrics.gauge("synod_app_sockets", "Open WebSockets"),
            presence_entries: metrics.gauge(
                "synod_app_socket_presences",
                "Entries of this node's sockets in the presence of channels",
            ),
            queued_bytes: metrics
                .gauge("synod_app_socket_queue_bytes", "Bytes that wait for the clients of WebSockets"),
            received: metrics.counter("synod_app_socket_received", "Messages from the clients of WebSockets"),
            sent: metrics.counter("synod_app_socket_sent", "Frames to the clients of WebSockets"),
            closes: metrics.counters("synod_app_socket_closes", "WebSockets that have ended, by close code"),
            throttled: metrics.counter(
                "synod_app_socket_throttled",
                "Pauses in reading a WebSocket whose client is above its rate",
            ),
            overflows: metrics.counter(
                "synod_app_socket_overflows",
                "WebSockets that were closed because their queue was full",
            ),
            logged: Mutex::default(),
            last_overflow: Mutex::default(),
            rng: Mutex::new(Prng::fork(node.env().seed, SEED_LABEL)),
        }
    }
}

impl Service for SocketService {
    fn stop_serving(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let start = Instant::now();
            while self.0.get().is_some_and(|it| it.open.get() > 0) && start.elapsed() < STOP_TIMEOUT {
                sleep(POLL_INTERVAL).await;
            }
        })
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let overflow = self.0.get().and_then(|it| *it.last_overflow.lock());
        let is_recent = overflow.is_some_and(|it| it.elapsed() < REPORTED_FOR);
        Box::pin(ready(Vec::from_iter(is_recent.then(|| Problem::new("sockets", PROBLEM)))))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let status =
            self.0.get().map(|it| json!({ "open": it.open.get(), "queue_bytes": it.queued_bytes.get() }));
        Box::pin(ready(status.map(|status| ("sockets", status))))
    }
}
