//! The connections of one worker thread: their limit, their timeouts, and their end in a shutdown.

use std::collections::HashMap;
use std::io::Write;
use std::net::{IpAddr, TcpStream};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use tokio::sync::mpsc::Receiver;
use tokio::task::{AbortHandle, Id, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::message::error::ProxyError;
use crate::message::scheme::Scheme;
use crate::server::activity::{Activity, Wait};
use crate::server::address_limit::{AddressLimit, AddressPermit};
use crate::server::connection::serve;
use crate::server::exchange::{ConnectionContext, WorkerContext};
use crate::server::handler::Handler;
use crate::server::tls::PortTls;

/// Maximum time between two looks at the timeouts.
const SWEEP_INTERVAL_MAX: Duration = Duration::from_millis(250);
/// A connection that waits for a request this long may be closed to make room.
const EVICTION_GRACE: Duration = Duration::from_millis(250);

/// A connection on its way to a worker.
pub(super) struct Accepted {
    pub(super) stream: TcpStream,
    pub(super) peer: IpAddr,
    pub(super) scheme: Scheme,
    /// The acceptor counts these clones to find the worker with the fewest connections.
    pub(super) load: Arc<()>,
}

pub(super) struct Worker<H> {
    context: Rc<WorkerContext<H>>,
    tls: Option<Arc<PortTls>>,
    connections_max: usize,
    addresses: AddressLimit,
    tasks: JoinSet<()>,
    open: HashMap<Id, OpenConnection>,
}

struct OpenConnection {
    activity: Rc<Activity>,
    task: AbortHandle,
    /// What the last sweep saw, and when a sweep first saw it.
    wait: Wait,
    since: Instant,
    _load: Arc<()>,
    _permit: AddressPermit,
}

impl<H: Handler> Worker<H> {
    pub(super) fn new(
        context: WorkerContext<H>,
        tls: Option<Arc<PortTls>>,
        connections_max: usize,
        addresses: AddressLimit,
    ) -> Self {
        Self {
            context: Rc::new(context),
            tls,
            connections_max,
            addresses,
            tasks: JoinSet::new(),
            open: HashMap::new(),
        }
    }

    /// Serves until `accepted` is closed. Then lets open requests end, for at most `proxy.shutdown_timeout_ms`.
    pub(super) async fn run(mut self, mut accepted: Receiver<Accepted>) {
        let settings = self.context.settings.clone();
        let mut sweeps = interval(SWEEP_INTERVAL_MAX.min(settings.shortest_timeout() / 4));
        sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                Some(ended) = self.tasks.join_next_with_id() => {
                    self.remove(ended.map_or_else(|error| error.id(), |(id, ())| id));
                }
                _ = sweeps.tick(), if !self.open.is_empty() => self.sweep(Instant::now()),
                next = accepted.recv() => match next {
                    Some(connection) => self.admit(connection),
                    None => break,
                },
            }
        }
        self.open.values().for_each(|connection| connection.activity.close());
        tokio::select! {
            biased;
            () = async { while self.tasks.join_next().await.is_some() {} } => {}
            () = sleep(Duration::from_millis(settings.shutdown_timeout_ms)) => {
                let connections = self.tasks.len();
                tracing::warn!(connections, "proxy.shutdown_timeout_ms is over: closing connections with open requests");
            }
        }
    }

    fn admit(&mut self, Accepted { stream, peer, scheme, load }: Accepted) {
        let now = Instant::now();
        let Some(permit) = self.addresses.admit(peer, &self.context.settings) else {
            let message = "this address has too many open connections: close one, or raise proxy.connections_per_address_max";
            return self.refuse(stream, scheme, StatusCode::TOO_MANY_REQUESTS, message);
        };
        if self.open.len() >= self.connections_max && !self.evict(now) {
            let message =
                "this node has too many open connections: try again, or raise proxy.connections_max";
            return self.refuse(stream, scheme, StatusCode::SERVICE_UNAVAILABLE, message);
        }
        let Ok(stream) = tokio::net::TcpStream::from_std(stream) else { return };
        let activity = Rc::<Activity>::default();
        let context = ConnectionContext::new(self.context.clone(), activity.clone(), peer, scheme);
        let tls = self.tls.as_ref().filter(|_| scheme == Scheme::Https).map(|tls| (tls.acceptor)());
        let task = self.tasks.spawn_local(async move {
            if let Err(error) = serve(stream, tls, context).await {
                tracing::debug!(%peer, %error, "a connection to the API gateway failed");
            }
        });
        self.context.metrics.connections.inc();
        self.open.insert(
            task.id(),
            OpenConnection {
                wait: activity.wait(),
                activity,
                task,
                since: now,
                _load: load,
                _permit: permit,
            },
        );
    }

    /// Closes the connection that has waited longest for a request, so that idle and slow clients keep nobody out.
    fn evict(&mut self, now: Instant) -> bool {
        let waiting = self.open.values().filter(|it| {
            matches!(it.wait, Wait::Head(_) | Wait::Idle(_))
                && it.wait == it.activity.wait()
                && now - it.since >= EVICTION_GRACE
        });
        let Some(longest) = waiting.min_by_key(|it| it.since).map(|it| it.task.clone()) else { return false };
        longest.abort();
        self.remove(longest.id());
        true
    }

    fn refuse(&self, mut stream: TcpStream, scheme: Scheme, status: StatusCode, message: &str) {
        self.context.metrics.connections_refused.inc();
        if scheme == Scheme::Https {
            return;
        }
        let body = ProxyError::new(status, "too_many_connections", message).json();
        let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-type: application/json");
        // The socket does not block. If the answer is lost, the client sees a closed connection.
        let _ = stream.write(format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes());
    }

    fn remove(&mut self, task: Id) {
        if self.open.remove(&task).is_some() {
            self.context.metrics.connections.dec();
        }
    }

    fn sweep(&mut self, now: Instant) {
        let settings = &self.context.settings;
        for connection in self.open.values_mut() {
            connection.activity.reset_unread_streams(now, Duration::from_millis(settings.body_timeout_ms));
            let wait = connection.activity.wait();
            if wait != connection.wait {
                (connection.wait, connection.since) = (wait, now);
            }
            let limit_ms = match wait {
                Wait::Head(_) => settings.header_timeout_ms,
                Wait::Idle(_) => settings.idle_timeout_ms,
                Wait::Write(_) => settings.body_timeout_ms,
                Wait::Stream(_) => settings.stream_timeout_ms,
            };
            if now - connection.since < Duration::from_millis(limit_ms) {
                continue;
            }
            connection.since = now;
            if matches!(wait, Wait::Idle(_)) && !connection.activity.is_closing() {
                connection.activity.close();
            } else {
                self.context.metrics.connections_timed_out.inc();
                connection.task.abort();
            }
        }
    }
}
