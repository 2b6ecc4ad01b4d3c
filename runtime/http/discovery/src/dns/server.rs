//! The sockets of the DNS server: UDP, and a limited number of TCP connections.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::rr::Name;
use synod::Node;
use synod::services::ServiceError;
use synod_macros::boxed;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::{AbortHandle, JoinSet, yield_now};
use tokio::time::{sleep, timeout};

use crate::dns::responder::{DnsProtocol, Responder};
use crate::dns::zone::Zone;
use crate::registry::Registry;

/// Maximum size of a query.
const QUERY_MAX: usize = 4096;
/// Maximum number of TCP connections. A further one closes the oldest, so idle clients keep nobody out.
const CONNECTIONS_MAX: usize = 64;
/// Maximum time for one query and its response on a connection, with the wait for it.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after an error of a socket, such as too many open files.
const ERROR_PAUSE: Duration = Duration::from_millis(50);
/// Maximum length of the domain, which leaves room for the names below it.
const DOMAIN_MAX: usize = 100;

/// A DNS server whose ports are bound. Queries wait there until [`DnsServer::start`].
#[derive(Debug)]
pub struct DnsServer {
    address: SocketAddr,
    domain: Name,
    udp: std::net::UdpSocket,
    tcp: std::net::TcpListener,
}

/// Why DNS cannot be served. Nothing listens then.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DnsError {
    /// The domain is no valid name.
    #[error("{0:?} is no domain: use at most 100 letters, digits, hyphens and dots, such as \"consul\"")]
    Domain(String),
    /// The address is not free or not ours.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// The address asked for.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The node has no cluster, or is shutting down.
    #[error(transparent)]
    Service(#[from] ServiceError),
}

impl DnsServer {
    /// Binds UDP and TCP at `address`, for the names below `domain`. With port 0, both get the same free port.
    ///
    /// # Errors
    /// [`DnsError::Domain`] and [`DnsError::Bind`].
    pub fn bind(address: SocketAddr, domain: &str) -> Result<Self, DnsError> {
        let domain = parse_domain(domain).ok_or_else(|| DnsError::Domain(domain.to_owned()))?;
        let bind = || {
            let tcp = std::net::TcpListener::bind(address)?;
            let address = tcp.local_addr()?;
            let udp = std::net::UdpSocket::bind(address)?;
            tcp.set_nonblocking(true).and_then(|()| udp.set_nonblocking(true))?;
            Ok(Self { address, domain: domain.clone(), udp, tcp })
        };
        // A port that is free for TCP may be taken for UDP.
        let retries = if address.port() == 0 { 8 } else { 0 };
        let bound = (0..retries).fold(bind(), |bound: io::Result<Self>, _| bound.or_else(|_| bind()));
        bound.map_err(|source| DnsError::Bind { address, source })
    }

    /// Where it listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers from the node's registry, which it starts if necessary, until the node ends. A node has one server.
    ///
    /// # Errors
    /// [`DnsError::Service`] and [`DnsError::Bind`].
    #[boxed]
    pub async fn start(self, node: &Node) -> Result<(), DnsError> {
        let Self { address, domain, udp, tcp } = self;
        let (cluster, registry) = (node.cluster()?, Registry::start(node).await?);
        let failed = |source| DnsError::Bind { address, source };
        let (udp, tcp) =
            (UdpSocket::from_std(udp).map_err(failed)?, TcpListener::from_std(tcp).map_err(failed)?);
        tracing::info!(%address, %domain, "serving DNS");
        let responder =
            Arc::new(Responder::new(Zone::new(registry, domain), node.env().seed, node.metrics()));
        // Not on a thread of the node's actors, which a flood of queries would slow down.
        actix_rt::spawn(async move {
            tokio::select! {
                biased;
                () = cluster.ended() => {}
                () = serve_connections(tcp, &responder) => {}
                () = serve_datagrams(udp, &responder) => {}
            }
        });
        Ok(())
    }
}

fn parse_domain(text: &str) -> Option<Name> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
    if text.len() > DOMAIN_MAX || !text.bytes().all(is_valid) {
        return None;
    }
    Name::from_labels(text.strip_suffix('.').unwrap_or(text).split('.').map(str::as_bytes)).ok()
}

async fn serve_datagrams(socket: UdpSocket, responder: &Responder) {
    let mut buffer = vec![0; QUERY_MAX];
    loop {
        let Ok((size, client)) = socket.recv_from(&mut buffer).await else {
            sleep(ERROR_PAUSE).await;
            continue;
        };
        if let Some(response) = responder.respond(&buffer[..size], DnsProtocol::Udp) {
            // A client repeats a query whose response is lost.
            let _ = socket.send_to(&response, client).await;
        }
    }
}

async fn serve_connections(listener: TcpListener, responder: &Arc<Responder>) {
    let (mut tasks, mut by_age) = (JoinSet::new(), VecDeque::<AbortHandle>::new());
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ERROR_PAUSE).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        by_age.retain(|task| !task.is_finished());
        if by_age.len() >= CONNECTIONS_MAX
            && let Some(oldest) = by_age.pop_front()
        {
            oldest.abort();
        }
        by_age.push_back(tasks.spawn(serve_connection(stream, responder.clone())));
        // The new connection gets its turn before a burst of further ones can close it.
        yield_now().await;
    }
}

async fn serve_connection(mut stream: TcpStream, responder: Arc<Responder>) {
    while let Ok(Some(())) = timeout(EXCHANGE_TIMEOUT, exchange(&mut stream, &responder)).await {
        yield_now().await;
    }
}

/// Answers one query. `None` ends the connection.
async fn exchange(stream: &mut TcpStream, responder: &Responder) -> Option<()> {
    let size = stream.read_u16().await.ok().map(usize::from).filter(|size| *size <= QUERY_MAX)?;
    let mut query = vec![0; size];
    stream.read_exact(&mut query).await.ok()?;
    let response = responder.respond(&query, DnsProtocol::Tcp)?;
    let size = u16::try_from(response.len()).ok()?.to_be_bytes();
    stream.write_all(&[&size[..], &response].concat()).await.ok()
}
