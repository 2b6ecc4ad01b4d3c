//! The open connections of one worker. When all places are taken, it closes an idle connection, so that probes and new clients get in.
//!
//! A connection is idle while it has no request: before its first one, in the TLS handshake, and between two. A watch is a request.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::os::fd::{AsRawFd, RawFd};
use std::rc::Rc;
use std::time::Duration;

use actix_web::dev::{Extensions, Service, ServiceFactory, ServiceRequest, fn_factory, fn_service};
use actix_web::rt;
use actix_web::rt::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::boxed_spawn::spawn_boxed;
use crate::state::shutdown::ShutdownSignal;

/// Minimum time that a connection has for its first byte, and for each request after its first.
const IDLE_GRACE: Duration = Duration::from_millis(250);
/// Minimum time from the first byte to the first request, which covers the TLS handshake.
const HANDSHAKE_GRACE: Duration = Duration::from_secs(1);
/// The time for the first byte right after another connection was closed: hundreds more may wait to be accepted.
const SHORT_GRACE: Duration = Duration::from_millis(20);
/// Maximum time that a new connection has for its first byte.
const SILENT_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a worker without a free place looks for an idle connection.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The connections of one worker.
pub(crate) struct Connections {
    open: RefCell<HashMap<RawFd, Rc<Connection>>>,
    /// The server accepts no further connection while there are so many.
    limit: usize,
    is_evicting: Cell<bool>,
    last_eviction: Cell<Option<Instant>>,
    stopping: ShutdownSignal,
}

struct Connection {
    requests: Cell<usize>,
    /// Without a request, the connection may be closed from then on.
    grace_end: Cell<Instant>,
    evicted: Notify,
}

/// Keeps a connection open until the answer to a request is sent.
pub(crate) struct OpenRequest(Rc<Connection>);

/// Takes a connection off the list when its task ends.
struct Registration(Rc<Connections>, RawFd);

impl Connections {
    pub(crate) fn new(limit: usize, stopping: ShutdownSignal) -> Rc<Self> {
        Rc::new(Self {
            open: RefCell::default(),
            limit,
            is_evicting: Cell::new(false),
            last_eviction: Cell::new(None),
            stopping,
        })
    }

    /// Lets `http` serve each connection until it ends or has to make room.
    pub(crate) fn serve_by<F>(
        self: Rc<Self>,
        http: F,
    ) -> impl ServiceFactory<TcpStream, Config = (), Response = (), Error = (), InitError = ()>
    where
        F: ServiceFactory<TcpStream, Config = (), InitError = ()> + 'static,
    {
        let http = Rc::new(http);
        fn_factory(move || {
            let (connections, http) = (self.clone(), http.new_service(()));
            async move {
                let http = Rc::new(http.await?);
                // Always ready: the limit of TLS handshakes would let a few stalled ones hold up all others.
                Ok::<_, ()>(fn_service(move |stream| connections.clone().serve(stream, http.clone())))
            }
        })
    }

    /// Lets the requests of a connection find it, for [`OpenRequest::of`].
    pub(crate) fn note(&self, stream: &TcpStream, kept: &mut Extensions) {
        if let Some(connection) = self.open.borrow().get(&stream.as_raw_fd()) {
            kept.insert(connection.clone());
        }
    }

    async fn serve(self: Rc<Self>, stream: TcpStream, http: Rc<impl Service<TcpStream>>) -> Result<(), ()> {
        let is_crowded = self.last_eviction.get().is_some_and(|last| last.elapsed() < IDLE_GRACE);
        let grace_end = Cell::new(Instant::now() + if is_crowded { SHORT_GRACE } else { IDLE_GRACE });
        let connection = Rc::new(Connection { requests: Cell::new(0), grace_end, evicted: Notify::new() });
        let _place = Registration(self.clone(), stream.as_raw_fd());
        self.open.borrow_mut().insert(stream.as_raw_fd(), connection.clone());
        if self.is_full() && !self.is_evicting.replace(true) {
            spawn_boxed(self.clone().make_room());
        }
        let mut stopping = self.stopping.clone();
        tokio::select! {
            biased;
            ready = timeout(SILENT_TIMEOUT, stream.readable()) => ready.map_err(drop)?.map_err(drop)?,
            () = connection.evicted.notified() => return Ok(()),
            () = async { stopping.wait().await; sleep(IDLE_GRACE).await } => return Ok(()),
        }
        connection.grace_end.set(Instant::now() + HANDSHAKE_GRACE);
        let mut served = std::pin::pin!(http.call(stream));
        loop {
            tokio::select! {
                biased;
                served = &mut served => return served.map(drop).map_err(drop),
                () = connection.evicted.notified() => {}
            }
            // A request may have arrived since it was chosen.
            if connection.is_evictable(Instant::now()) {
                return Ok(());
            }
        }
    }

    fn is_full(&self) -> bool {
        self.open.borrow().len() >= self.limit
    }

    /// Closes the connection that was idle for the longest time, until one place is free.
    async fn make_room(self: Rc<Self>) {
        while self.is_full() {
            match self.longest_idle() {
                Some(connection) => {
                    connection.evicted.notify_one();
                    self.last_eviction.set(Some(Instant::now()));
                    rt::task::yield_now().await;
                }
                None => sleep(POLL_INTERVAL).await,
            }
        }
        self.is_evicting.set(false);
    }

    fn longest_idle(&self) -> Option<Rc<Connection>> {
        let (open, now) = (self.open.borrow(), Instant::now());
        let idle = open.values().filter(|connection| connection.is_evictable(now));
        idle.min_by_key(|connection| connection.grace_end.get()).cloned()
    }
}

impl Connection {
    fn is_evictable(&self, now: Instant) -> bool {
        self.requests.get() == 0 && self.grace_end.get() <= now
    }
}

impl OpenRequest {
    pub(crate) fn of(request: &ServiceRequest) -> Option<Self> {
        let connection = request.conn_data::<Rc<Connection>>()?;
        connection.requests.set(connection.requests.get() + 1);
        Some(Self(connection.clone()))
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.0.requests.set(self.0.requests.get() - 1);
        self.0.grace_end.set(Instant::now() + IDLE_GRACE);
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.0.open.borrow_mut().remove(&self.1);
    }
}
