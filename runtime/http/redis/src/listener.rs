//! The port of Redis clients: who may come in, on which threads they are served, and how that ends.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use actix_rt::{Arbiter, ArbiterHandle};
use actix_tls::accept::rustls_0_23::Acceptor;
use actix_web::dev::{Service as _, ServiceFactory};
use actix_web::rt;
use synod::node::{Groups, Node, RedisConfig};
use synod::services::ServiceError;
use synod::services::caches::CacheOptions;
use synod::services::kv::Kv;
use synod_http::internal::{
    Authenticator, ReloadingTls, ShutdownSender, ShutdownSignal, TOKENS_POLL_INTERVAL, read_tokens,
    spawn_boxed,
};
use synod_http::{TlsError, TokensError};
use synod_macros::boxed;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::backend::Backend;
use crate::client::connection::serve;
use crate::client::handshake::Handshake;
use crate::client::session::Session;
use crate::client::socket::Socket;
use crate::protocol::parser::RequestLimits;
use crate::pubsub::broker::Broker;
use crate::script::Scripts;
use crate::storage::cache_database::CacheDatabase;

/// How many threads serve clients, as many as HTTP has.
const THREADS: usize = 2;
/// How long clients may take for their last answers after a stop.
const GRACE: Duration = Duration::from_secs(2);
/// A request may have so many arguments.
const ARGUMENTS_MAX: usize = 65_536;
/// Room for keys and options beside the largest value.
const OTHER_BYTES: usize = 64 << 10;

/// A node's maps, being served to Redis clients.
pub struct RedisListener {
    address: SocketAddr,
    stop: ShutdownSender,
    places: Arc<Semaphore>,
    connections_max: usize,
    accepting: JoinHandle<()>,
    threads: Vec<Arbiter>,
}

/// Why Redis clients cannot be served. Nothing listens then.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RedisError {
    /// Everybody on the network could read and write.
    #[error(
        "listen.redis: {0} is reachable from other machines; give redis.certificate, redis.key and redis.tokens, or \
         listen on 127.0.0.1"
    )]
    Unprotected(SocketAddr),
    /// The address is not free or not ours.
    #[error("listen.redis: cannot listen on {address}: {source}")]
    Bind {
        /// The address asked for.
        address: SocketAddr,
        /// What the operating system said.
        source: io::Error,
    },
    /// The file that says who may do what cannot be used.
    #[error("redis.tokens: {0}")]
    Tokens(#[from] TokensError),
    /// The certificate or its key cannot be used.
    #[error("redis.certificate: {0}")]
    Tls(#[from] TlsError),
    /// A cache cannot be opened.
    #[error("redis.caches: {0}")]
    Cache(#[source] Box<ServiceError>),
}

impl RedisListener {
    /// Checks the settings and reads the files that they name, for a node that shall not begin when one of them is wrong.
    ///
    /// # Errors
    /// [`RedisError`], as [`RedisListener::start`] would give it.
    pub fn check(config: &RedisConfig) -> Result<(), RedisError> {
        tls_of(config)?;
        config.tokens.as_deref().map(read_tokens).transpose()?;
        Ok(())
    }

    /// Binds and serves the map `kv` and the groups that the settings name until [`RedisListener::stop`]. Needs to run inside an actix system.
    ///
    /// # Errors
    /// [`RedisError`]; nothing listens then.
    #[boxed]
    pub async fn start(
        config: &RedisConfig,
        node: &Node,
        kv: Kv,
        groups: Groups,
    ) -> Result<Self, RedisError> {
        let acceptor = tls_of(config)?.map(|tls| {
            tls.watch(node.metrics(), Some(node));
            Acceptor::new(tls.config())
        });
        let authenticator = match config.tokens.clone() {
            Some(tokens) => Authenticator::start(tokens, TOKENS_POLL_INTERVAL)?,
            None => Authenticator::default(),
        };
        authenticator.report_to(node);
        let bind = |source| RedisError::Bind { address: config.address, source };
        let listener = TcpListener::bind(config.address).await.map_err(bind)?;
        let address = listener.local_addr().map_err(bind)?;
        let bytes = kv.limits().value_bytes + OTHER_BYTES;
        let backend = Arc::new(Backend {
            first: kv,
            groups,
            names: config.groups.clone(),
            queues: (0..=config.groups.len()).map(|_| Arc::default()).collect(),
            authenticator,
            caches: caches(config, node)?,
            splits_transactions: config.cache_splits_transactions,
            broker: Broker::of(node).await,
            scripts: Scripts::default(),
            started: Instant::now(),
            clients: AtomicU64::new(0),
            connected: AtomicUsize::new(0),
            connections_max: config.connections_max,
            backlogs: Arc::default(),
        });
        let (stop, places) = (ShutdownSender::new(), Arc::new(Semaphore::new(config.connections_max)));
        let threads: Vec<Arbiter> = (0..THREADS).map(|_| Arbiter::new()).collect();
        let revoking = backend.clone().revoke_spent();
        let admission = Admission {
            backend,
            acceptor,
            limits: RequestLimits { arguments: ARGUMENTS_MAX, bytes },
            places: places.clone(),
            stopping: stop.stopping(),
        };
        let handles = threads.iter().map(Arbiter::handle).collect();
        let accepting = spawn_boxed(async move {
            tokio::join!(admission.accept(listener, handles), revoking);
        });
        tracing::info!(%address, "serving Redis clients");
        Ok(Self { address, stop, places, connections_max: config.connections_max, accepting, threads })
    }

    /// Where it listens; with port 0 in the configuration, the port that was chosen.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes no new clients, lets those that are there have their last answers within a time, and frees the address.
    #[boxed]
    pub async fn stop(self) {
        self.accepting.abort();
        self.stop.begin();
        let all = u32::try_from(self.connections_max).unwrap_or(u32::MAX);
        if timeout(GRACE, self.places.acquire_many(all)).await.is_err() {
            tracing::warn!("some Redis clients were cut off in the midst of a request");
        }
        for thread in self.threads {
            thread.stop();
        }
    }
}

/// What a client passes on its way in.
#[derive(Clone)]
struct Admission {
    backend: Arc<Backend>,
    acceptor: Option<Acceptor>,
    limits: RequestLimits,
    /// One for each client that there may be.
    places: Arc<Semaphore>,
    stopping: ShutdownSignal,
}

impl Admission {
    async fn accept(self, listener: TcpListener, threads: Vec<ArbiterHandle>) {
        for thread in threads.iter().cycle() {
            let (stream, peer) = loop {
                match listener.accept().await {
                    Ok(accepted) => break accepted,
                    Err(error) => {
                        // Without files or memory there is nothing to do but to wait.
                        tracing::warn!(%error, "cannot accept a Redis client");
                        sleep(Duration::from_millis(100)).await;
                    }
                }
            };
            let Ok(place) = self.places.clone().try_acquire_owned() else {
                spawn_boxed(turn_away(stream));
                continue;
            };
            let Ok(stream) = stream.into_std() else { continue };
            let admission = self.clone();
            thread.spawn_fn(move || {
                rt::spawn(async move {
                    admission.backend.connected.fetch_add(1, Ordering::Relaxed);
                    let ended = admission.admit(stream, peer).await;
                    admission.backend.connected.fetch_sub(1, Ordering::Relaxed);
                    if let Err(error) = ended {
                        tracing::debug!(%peer, %error, "a Redis client is gone");
                    }
                    drop(place);
                });
            });
        }
    }

    async fn admit(&self, stream: std::net::TcpStream, peer: SocketAddr) -> io::Result<()> {
        let stream = TcpStream::from_std(stream)?;
        stream.set_nodelay(true)?;
        let id = 1 + self.backend.clients.fetch_add(1, Ordering::Relaxed);
        let client = Handshake::new(id, self.backend.authenticator.clone(), peer, stream.local_addr()?);
        let backlogs = self.backend.backlogs.clone();
        let socket = match &self.acceptor {
            None => Socket::new(stream, backlogs),
            Some(acceptor) => {
                let service = ServiceFactory::<TcpStream>::new_service(acceptor, ()).await;
                let service = service.map_err(|()| io::Error::other("no TLS"))?;
                let sealed =
                    service.call(stream).await.map_err(|error| io::Error::other(format!("{error:?}")))?;
                Socket::new(sealed, backlogs)
            }
        };
        let session = Session::new(self.backend.clone(), client, socket.outbox.clone());
        serve(socket, session, self.limits, self.stopping.clone()).await
    }
}

/// Opens the caches that are databases.
fn caches(config: &RedisConfig, node: &Node) -> Result<Vec<CacheDatabase>, RedisError> {
    let options = CacheOptions {
        capacity_bytes: config.cache_bytes,
        near_bytes: config.cache_bytes / 4,
        staleness: config.cache_staleness,
        ..CacheOptions::default()
    };
    let open = |(number, name): (&usize, &String)| {
        let cache =
            node.byte_cache(name, options.clone()).map_err(|error| RedisError::Cache(error.into()))?;
        Ok(CacheDatabase::new(*number, name.clone(), cache))
    };
    config.caches.iter().map(open).collect()
}

/// Says in clear text why there is no place. A client that expects TLS sees a failed handshake.
async fn turn_away(mut stream: TcpStream) {
    // It may be gone already.
    let _ = timeout(GRACE, stream.write_all(b"-ERR max number of clients reached\r\n")).await;
}

/// The TLS of a port, if it has any. Beyond loopback it must, and clients have to prove themselves.
fn tls_of(config: &RedisConfig) -> Result<Option<Arc<ReloadingTls>>, RedisError> {
    let is_protected = config.tls.is_some() && config.tokens.is_some();
    if !config.address.ip().is_loopback() && !is_protected {
        return Err(RedisError::Unprotected(config.address));
    }
    let Some((certificate, key)) = config.tls.clone() else { return Ok(None) };
    Ok(Some(ReloadingTls::load("redis.certificate", certificate, key)?))
}
