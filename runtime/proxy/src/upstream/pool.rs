//! The open connections of one worker thread to instances, by address.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::task::{spawn_local, yield_now};
use tokio::time::{Instant, sleep, timeout};

use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::message::framing::{
    BUFFER_BYTES_MAX, ByteStream, LocalExecutor, STREAM_WINDOW_BYTES, STREAMS_MAX,
};
use crate::upstream::outbound::{Outbound, UpstreamProtocol};
use crate::upstream::socket::InstanceSocket;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// A connection is closed after so many sweeps without a request. Node.js and Uvicorn close theirs after 5 s, which could hit a request.
const IDLE_SWEEPS_MAX: u32 = 4;
/// The time for the answer to an HTTP/2 ping, and between pings. Servers of gRPC refuse more than one in five minutes.
const PING_TIMEOUT: Duration = Duration::from_secs(20);
const PING_INTERVAL: Duration = Duration::from_secs(330);
/// Maximum size of the head of a response.
const HEAD_BYTES_MAX: u32 = 64 * 1024;
/// Stands for an instance's limit of streams until its SETTINGS arrive. hyper has no event for that.
const UNKNOWN_LIMIT: usize = usize::MAX - 1;
const SETTINGS_POLL_INTERVAL: Duration = Duration::from_millis(1);

type InstanceIo = TokioIo<Box<dyn ByteStream>>;

pub(super) struct Pool {
    addresses: RefCell<BTreeMap<Box<str>, Rc<AddressPool>>>,
    /// Each open connection holds a clone.
    open: Rc<()>,
    connections_max: usize,
    write_timeout: Duration,
}

/// The connections to one address.
#[derive(Default)]
struct AddressPool {
    /// Those without a request. The last one was used most recently.
    http1: RefCell<Vec<Rc<Http1Connection>>>,
    http2: RefCell<Vec<Http2Connection>>,
    /// Requests that arrive together share one new HTTP/2 connection.
    connecting: tokio::sync::Mutex<()>,
}

pub(super) struct Http1Connection {
    /// Taking it closes the connection.
    sender: RefCell<Option<http1::SendRequest<Body>>>,
    /// `None` while it is not in the pool.
    idle_sweeps: Cell<Option<u32>>,
}

struct Http2Connection {
    sender: http2::SendRequest<Body>,
    driver: Weak<RefCell<http2::Connection<InstanceIo, Body, LocalExecutor>>>,
    opened: Instant,
    /// Each open stream holds a clone.
    streams: Rc<()>,
    idle_sweeps: u32,
}

/// A connection that can take one request.
pub(super) enum PooledSender {
    Http1(Rc<Http1Connection>),
    /// Keep the second value until the response has ended.
    Http2(http2::SendRequest<Body>, Rc<()>),
}

impl Pool {
    pub(super) fn start(connections_max: usize, write_timeout: Duration) -> Rc<Self> {
        let pool = Rc::new(Self {
            addresses: RefCell::default(),
            open: Rc::new(()),
            connections_max,
            write_timeout,
        });
        spawn_local(sweep_regularly(Rc::downgrade(&pool)));
        pool
    }

    /// An open connection with room for a request.
    pub(super) fn take(&self, address: &str, request: &Outbound) -> Option<PooledSender> {
        let addresses = self.addresses.borrow();
        let pool = addresses.get(&*pool_key(address, request))?;
        match request.protocol() {
            UpstreamProtocol::Http1 => pool.take_http1(),
            UpstreamProtocol::Http2 => pool.take_http2(),
        }
    }

    /// A new connection. Nothing was sent if it fails.
    pub(super) async fn connect(
        &self,
        address: &str,
        request: &Outbound,
    ) -> Result<PooledSender, ProxyError> {
        let pool = self.addresses.borrow_mut().entry(pool_key(address, request).into()).or_default().clone();
        let connect = async {
            match request.protocol() {
                UpstreamProtocol::Http1 => start_http1(self.open(address, request).await?, pool).await,
                UpstreamProtocol::Http2 => {
                    let _turn = pool.connecting.lock().await;
                    while pool.http2.borrow().last().is_some_and(Http2Connection::awaits_settings) {
                        sleep(SETTINGS_POLL_INTERVAL).await;
                    }
                    match pool.take_http2() {
                        Some(sender) => Ok(sender),
                        None => start_http2(self.open(address, request).await?, &pool).await,
                    }
                }
            }
        };
        timeout(CONNECT_TIMEOUT, connect).await.map_err(|_| connect_failed("no answer within 3 s"))?
    }

    async fn open(&self, address: &str, request: &Outbound) -> Result<(InstanceIo, Rc<()>), ProxyError> {
        if Rc::strong_count(&self.open) > self.connections_max {
            if !self.addresses.borrow().values().any(|pool| pool.close_one_idle()) {
                let message =
                    "this node has too many open connections to instances: raise proxy.connections_max";
                return Err(ProxyError::new(
                    StatusCode::SERVICE_UNAVAILABLE,
                    "too_many_connections",
                    message,
                ));
            }
            yield_now().await;
        }
        let place = self.open.clone();
        let stream = TcpStream::connect(address).await.map_err(connect_failed)?;
        stream.set_nodelay(true).map_err(connect_failed)?;
        let socket = InstanceSocket::new(stream, self.write_timeout);
        let stream: Box<dyn ByteStream> = match (&request.tls, request.protocol()) {
            (None, _) => Box::new(socket),
            (Some(tls), UpstreamProtocol::Http1) => Box::new(tls.connect(socket, address, "http/1.1").await?),
            (Some(tls), UpstreamProtocol::Http2) => Box::new(tls.connect(socket, address, "h2").await?),
        };
        Ok((TokioIo::new(stream), place))
    }
}

impl AddressPool {
    fn take_http1(&self) -> Option<PooledSender> {
        let mut idle = self.http1.borrow_mut();
        let connection = std::iter::from_fn(|| idle.pop()).find(|connection| connection.is_ready())?;
        connection.idle_sweeps.set(None);
        Some(PooledSender::Http1(connection))
    }

    fn take_http2(&self) -> Option<PooledSender> {
        let mut all = self.http2.borrow_mut();
        let connection = all.iter_mut().find(|connection| connection.has_room())?;
        connection.idle_sweeps = 0;
        Some(PooledSender::Http2(connection.sender.clone(), connection.streams.clone()))
    }

    fn close_one_idle(&self) -> bool {
        let Some(PooledSender::Http1(connection)) = self.take_http1() else { return false };
        connection.sender.take().is_some()
    }

    fn sweep(&self) {
        self.http1.borrow_mut().retain(|connection| {
            let sweeps = connection.idle_sweeps.get().unwrap_or(0) + 1;
            connection.idle_sweeps.set(Some(sweeps));
            if sweeps >= IDLE_SWEEPS_MAX {
                connection.sender.take();
            }
            connection.is_ready()
        });
        self.http2.borrow_mut().retain_mut(|connection| {
            connection.idle_sweeps = if connection.streams() == 0 { connection.idle_sweeps + 1 } else { 0 };
            !connection.sender.is_closed() && connection.idle_sweeps < IDLE_SWEEPS_MAX
        });
    }
}

impl Http1Connection {
    #[expect(clippy::result_large_err, reason = "a request that was not sent comes back for another attempt")]
    pub(super) fn send(
        &self,
        request: Request<Body>,
    ) -> impl Future<Output = Result<Response<Incoming>, TrySendError<Request<Body>>>> + use<> {
        self.sender.borrow_mut().as_mut().expect("only idle connections are closed").try_send_request(request)
    }

    fn is_ready(&self) -> bool {
        self.sender.borrow().as_ref().is_some_and(http1::SendRequest::is_ready)
    }
}

impl Http2Connection {
    /// A stream beyond the instance's limit would wait for the end of another.
    fn has_room(&self) -> bool {
        let limit = self.limit();
        limit != UNKNOWN_LIMIT && self.streams() < limit.min(STREAMS_MAX as usize) && !self.sender.is_closed()
    }

    fn awaits_settings(&self) -> bool {
        self.limit() == UNKNOWN_LIMIT && self.opened.elapsed() < CONNECT_TIMEOUT
    }

    fn limit(&self) -> usize {
        self.driver.upgrade().map_or(0, |driver| driver.borrow().current_max_send_streams())
    }

    fn streams(&self) -> usize {
        Rc::strong_count(&self.streams) - 1
    }
}

/// A request gets only a connection that was checked as its target demands.
fn pool_key<'a>(address: &'a str, request: &Outbound) -> Cow<'a, str> {
    request.tls.as_ref().map_or(address.into(), |tls| [address, " ", &tls.id].concat().into())
}

/// The caller sends its request before it yields, so the task never sees the new connection idle.
async fn start_http1(
    (io, place): (InstanceIo, Rc<()>),
    pool: Rc<AddressPool>,
) -> Result<PooledSender, ProxyError> {
    let mut builder = http1::Builder::new();
    builder.max_buf_size(BUFFER_BYTES_MAX).max_header_size(HEAD_BYTES_MAX as usize);
    let (sender, driver) = builder.handshake(io).await.map_err(connect_failed)?;
    let connection =
        Rc::new(Http1Connection { sender: RefCell::new(Some(sender)), idle_sweeps: Cell::new(None) });
    let own = connection.clone();
    spawn_local(async move {
        let mut driver = pin!(driver.with_upgrades());
        // Only this task sees when both the request and the response have ended.
        let drive = poll_fn(|context| {
            let polled = driver.as_mut().poll(context);
            if polled.is_pending() && own.idle_sweeps.get().is_none() && own.is_ready() {
                own.idle_sweeps.set(Some(0));
                pool.http1.borrow_mut().push(own.clone());
            }
            polled
        });
        // The request that an error concerns gets it too.
        let _ = drive.await;
        drop(place);
    });
    Ok(PooledSender::Http1(connection))
}

async fn start_http2(
    (io, place): (InstanceIo, Rc<()>),
    pool: &AddressPool,
) -> Result<PooledSender, ProxyError> {
    let mut builder = http2::Builder::new(LocalExecutor);
    // Clients share the connection. With a window for all streams, one that does not read holds up no other.
    builder.initial_stream_window_size(STREAM_WINDOW_BYTES);
    builder.initial_connection_window_size(STREAM_WINDOW_BYTES * STREAMS_MAX);
    builder.max_send_buf_size(BUFFER_BYTES_MAX).max_header_list_size(HEAD_BYTES_MAX);
    builder.initial_max_send_streams(UNKNOWN_LIMIT);
    builder.timer(TokioTimer::new()).keep_alive_interval(PING_INTERVAL).keep_alive_timeout(PING_TIMEOUT);
    let (sender, driver) = builder.handshake(io).await.map_err(connect_failed)?;
    let own = Rc::new(RefCell::new(driver));
    let (driver, opened) = (Rc::downgrade(&own), Instant::now());
    spawn_local(async move {
        let _ = poll_fn(|context| Pin::new(&mut *own.borrow_mut()).poll(context)).await;
        drop(place);
    });
    let streams = Rc::new(());
    let connection =
        Http2Connection { sender: sender.clone(), driver, opened, streams: streams.clone(), idle_sweeps: 0 };
    pool.http2.borrow_mut().push(connection);
    Ok(PooledSender::Http2(sender, streams))
}

async fn sweep_regularly(pool: Weak<Pool>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(pool) = pool.upgrade() else { return };
        pool.addresses.borrow_mut().retain(|_, pool| {
            pool.sweep();
            Rc::strong_count(pool) > 1 || !pool.http2.borrow().is_empty()
        });
    }
}

/// The text has no address, because outside clients read it.
fn connect_failed(reason: impl fmt::Display) -> ProxyError {
    let message = format_args!("cannot connect to the instance: {reason}");
    ProxyError::new(StatusCode::BAD_GATEWAY, "connect_failed", message)
}
