//! Binds the gateway's port, starts the worker threads, gives each connection to one of them, and stops them.

use std::io;
use std::mem::take;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use socket2::SockRef;
use synod::telemetry::Gauge;
use synod_app::internal::public_port;
use synod_app::internal::public_port::PortDrain;
use tokio::sync::{mpsc, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;

use crate::message::scheme::Scheme;
use crate::server::address_limit::AddressLimit;
use crate::server::exchange::WorkerContext;
use crate::server::forwarding::RequestIds;
use crate::server::handler::Handler;
use crate::server::metrics::ServerMetrics;
use crate::server::tls::PortTls;
use crate::server::worker::{Accepted, Worker};
use crate::settings::{ProxySettings, SettingFault};
use crate::upstream::client::Upstream;

/// Maximum number of connections that wait to be accepted.
const BACKLOG: i32 = 4096;
/// Maximum number of accepted connections that wait for one worker.
const QUEUE_MAX: usize = 64;
/// The pause after an error of the listener, such as too many open files.
const ERROR_PAUSE: Duration = Duration::from_millis(20);
/// Each worker may open at least so many connections to instances, because one client with HTTP/2 can need 100.
const UPSTREAM_CONNECTIONS_MIN: usize = 128;

/// The gateway's port before its start. It refuses connections.
pub struct BoundPort {
    listener: TcpListener,
    /// Of `proxy.listen_http`.
    plain: Option<TcpListener>,
    tls: Option<Arc<PortTls>>,
}

/// The running server. Dropping it ends all connections.
pub struct ProxyServer {
    address: SocketAddr,
    pub(crate) plain_address: Option<SocketAddr>,
    pub(crate) tls: Option<Arc<PortTls>>,
    workers: usize,
    /// Each worker thread holds a receiver until it ends.
    phase: watch::Sender<ServerPhase>,
    drain: PortDrain,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ServerPhase {
    Serving,
    Draining,
    Stopping,
    Ended,
}

/// The acceptor's end of a worker.
#[derive(Clone)]
struct WorkerQueue {
    sender: mpsc::Sender<Accepted>,
    load: Arc<()>,
}

impl BoundPort {
    /// Reads the certificates, and binds `address` and `proxy.listen_http`. Relative paths start at `folder`.
    ///
    /// # Errors
    /// The key at fault and the reason.
    pub fn bind(address: SocketAddr, settings: &ProxySettings, folder: &Path) -> Result<Self, SettingFault> {
        let tls = PortTls::load(settings, folder)?;
        let bind = |key, address| {
            public_port::bind(address).map_err(|error| (key, format!("cannot listen on {address}: {error}")))
        };
        let listener = bind("proxy.listen", address)?;
        let plain = settings.listen_http.map(|address| bind("proxy.listen_http", address)).transpose()?;
        Ok(Self { listener, plain, tls })
    }

    /// Lets connections wait for the server's start.
    pub(crate) fn listen(&self) -> io::Result<()> {
        self.plain.iter().chain([&self.listener]).try_for_each(|it| public_port::listen(it, BACKLOG))
    }

    /// The same port, with the TLS that `acceptor` gives for each new connection.
    pub(crate) fn with_tls(self, acceptor: impl Fn() -> TlsAcceptor + Send + Sync + 'static) -> Self {
        Self { tls: Some(Arc::new(PortTls { files: Vec::new(), acceptor: Box::new(acceptor) })), ..self }
    }

    /// Starts the worker threads. Each calls `handler` once, inside its `LocalSet`.
    ///
    /// # Errors
    /// If the operating system refuses the port, a thread or its event loop.
    pub fn serve<H: Handler>(
        self,
        settings: ProxySettings,
        metrics: &ServerMetrics,
        handler: impl Fn(Upstream) -> H + Send + Sync + 'static,
    ) -> io::Result<ProxyServer> {
        self.listen()?;
        let connections = limit_connections(settings.connections_max);
        let workers = settings.workers().min(connections);
        let (address, each) = (self.listener.local_addr()?, connections / workers);
        let plain_address = self.plain.as_ref().map(TcpListener::local_addr).transpose()?;
        let scheme = if self.tls.is_some() { Scheme::Https } else { Scheme::Http };
        let server = ProxyServer {
            address,
            plain_address,
            tls: self.tls,
            workers,
            phase: watch::Sender::new(ServerPhase::Serving),
            drain: PortDrain::default(),
        };
        let (senders, receivers): (Vec<_>, Vec<_>) = (0..workers).map(|_| mpsc::channel(QUEUE_MAX)).unzip();
        let queues: Vec<_> =
            senders.into_iter().map(|sender| WorkerQueue { sender, load: Arc::new(()) }).collect();
        let plain = self.plain.map(|it| accept(it, Scheme::Http, queues.clone(), server.phase.subscribe()));
        let mut acceptors = [Some(accept(self.listener, scheme, queues, server.phase.subscribe())), plain];
        let (settings, handler, addresses) = (Arc::new(settings), Arc::new(handler), AddressLimit::default());
        for (index, accepted) in receivers.into_iter().enumerate() {
            let (settings, handler, metrics) = (settings.clone(), handler.clone(), metrics.clone());
            let (tls, acceptors, addresses) = (server.tls.clone(), take(&mut acceptors), addresses.clone());
            let drain = server.drain.clone();
            start_thread(index, server.phase.subscribe(), async move || {
                let write_timeout = Duration::from_millis(settings.stream_timeout_ms);
                let handler = handler(Upstream::new(each.max(UPSTREAM_CONNECTIONS_MIN), write_timeout));
                let context = WorkerContext { handler, settings, metrics, drain, ids: RequestIds::default() };
                for acceptor in acceptors.into_iter().flatten() {
                    spawn_local(acceptor);
                }
                Worker::new(context, tls, each, addresses).run(accepted).await;
            })?;
        }
        Ok(server)
    }
}

impl ProxyServer {
    /// Where it listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Refuses new connections, and lets a load balancer finish with those that `open` counts.
    pub(crate) async fn drain(&self, open: &Gauge) {
        self.phase.send_modify(|phase| *phase = ServerPhase::Draining.max(*phase));
        self.drain.run(open).await;
    }

    /// Closes the port and idle connections at once. Waits for open requests, for at most `proxy.shutdown_timeout_ms`.
    pub async fn stop(&self) {
        self.phase.send_modify(|phase| *phase = ServerPhase::Stopping.max(*phase));
        self.phase.closed().await;
    }

    /// Ends all connections without waiting.
    pub(crate) fn end(&self) {
        self.phase.send_replace(ServerPhase::Ended);
    }

    /// False after a stop, and if a thread has died. Each thread has two receivers, and each acceptor one.
    pub(crate) fn is_serving(&self) -> bool {
        let receivers = 2 * self.workers + 1 + usize::from(self.plain_address.is_some());
        *self.phase.borrow() == ServerPhase::Serving && self.phase.receiver_count() >= receivers
    }
}

/// A client's request takes two files, and the log needs its own.
pub(crate) fn connections_by_file_limit() -> usize {
    let files = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok());
    files.map_or(usize::MAX, |files| (files / 4).max(1))
}

fn limit_connections(asked: usize) -> usize {
    let most = connections_by_file_limit();
    if asked > most {
        tracing::warn!(
            most,
            "proxy.connections_max is lowered to a quarter of the files that may be open: raise `ulimit -n`"
        );
    }
    asked.min(most)
}

fn start_thread(
    index: usize,
    mut phase: watch::Receiver<ServerPhase>,
    work: impl AsyncFnOnce() + Send + 'static,
) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let system = actix_rt::System::try_current();
    let until = phase.clone();
    let run = move || {
        if let Some(system) = system {
            actix_rt::System::set_current(system);
        }
        let tasks = LocalSet::new();
        // A task of its own, so that it is not polled whenever another task is.
        let work = tasks.spawn_local(async move { work().await });
        let ended = tasks.spawn_local(async move {
            tokio::select! {
                biased;
                _ = work => {}
                _ = phase.wait_for(|phase| *phase == ServerPhase::Ended) => {}
            }
        });
        let _ = tasks.block_on(&runtime, ended);
        drop(tasks);
        // It does not wait for a look-up of a name.
        runtime.shutdown_background();
        drop(until);
    };
    std::thread::Builder::new().name(format!("synod-proxy-{index}")).spawn(run).map(drop)
}

/// Ends with the server's stop, which closes the port and the queues.
async fn accept(
    listener: TcpListener,
    scheme: Scheme,
    queues: Vec<WorkerQueue>,
    mut phase: watch::Receiver<ServerPhase>,
) {
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else { return };
    loop {
        let accepted = tokio::select! {
            biased;
            changed = phase.changed() => {
                if changed.is_err() || *phase.borrow() != ServerPhase::Draining {
                    break;
                }
                public_port::refuse_connections(&SockRef::from(&listener));
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        match accepted.and_then(|(stream, peer)| Ok((stream.into_std()?, peer))) {
            Ok((stream, peer)) => hand_out(&queues, stream, peer, scheme).await,
            Err(error) => {
                tracing::debug!(%error, "the API gateway cannot accept a connection");
                sleep(ERROR_PAUSE).await;
            }
        }
    }
    // The clients in the backlog are connected, and may have sent a request.
    let Ok(listener) = listener.into_std() else { return };
    for (stream, peer) in (0..BACKLOG).map_while(|_| listener.accept().ok()) {
        if stream.set_nonblocking(true).is_ok() {
            hand_out(&queues, stream, peer, scheme).await;
        }
    }
}

async fn hand_out(queues: &[WorkerQueue], stream: std::net::TcpStream, peer: SocketAddr, scheme: Scheme) {
    let alive = queues.iter().filter(|queue| !queue.sender.is_closed());
    if let Some(queue) = alive.min_by_key(|queue| Arc::strong_count(&queue.load)) {
        let accepted = Accepted { stream, peer: peer.ip().to_canonical(), scheme, load: queue.load.clone() };
        // If the worker has just ended, the connection is closed.
        let _ = queue.sender.send(accepted).await;
    }
}
