//! The environment of a QUIC transport: its socket, clock, randomness and task runtime.
//!
//! In production all of it is the operating system's. The one other environment is that of `crate::simulated`, whose socket leads to a
//! network in memory and nowhere else.

use std::future::Future;
use std::io;
use std::net::UdpSocket;
use std::sync::Arc;

use crate::crypto_provider::crypto_provider;
use crate::quic::platform::local_runtime::LocalRuntime;
use crate::quic::platform::readiness::Readiness;
use crate::quic::platform::socket::OsSocket;
use crate::quic::platform::task::{Part, TaskFuture, TaskOwner, Turn};
use crate::quic::platform::thread_runtime::ThreadRuntime;
use crate::resolver::{Resolver, SystemResolver};
use quinn::{AsyncUdpSocket, ClientConfig, EndpointConfig, Runtime, ServerConfig};
use rustls::crypto::CryptoProvider;
use rustls::time_provider::{DefaultTimeProvider, TimeProvider};
use tokio::task::{AbortHandle, JoinSet, spawn_local};

/// What an endpoint stands on.
pub(crate) struct Environment {
    /// What carries datagrams.
    pub(crate) socket: Arc<dyn AsyncUdpSocket>,
    /// Of that socket, if another thread may be told of what arrives.
    pub(crate) readiness: Option<Arc<Readiness>>,
    /// Where quinn gets its timers from, and where its tasks run.
    pub(crate) runtime: Arc<dyn Runtime>,
    /// Where our tasks run.
    pub(crate) tasks: Tasks,
    /// Knows the addresses of names; `None` where there are none.
    pub(crate) resolver: Option<Arc<dyn Resolver>>,
    /// Settings of an endpoint: connection ids and resets draw on the chance in them.
    pub(crate) endpoint: EndpointConfig,
    /// Makes the settings for those who dial us: address validation has a key and a clock.
    pub(crate) server: Box<dyn FnOnce(Arc<dyn quinn::crypto::ServerConfig>) -> ServerConfig + Send>,
    /// Makes the settings of a dial.
    pub(crate) client: ClientSettings,
}

/// Makes the settings of a dial, with the chance of the first connection id.
pub(crate) type ClientSettings =
    Box<dyn Fn(Arc<dyn quinn::crypto::ClientConfig>) -> ClientConfig + Send + Sync>;

/// What TLS takes from the world.
#[derive(Clone)]
pub(crate) struct TlsEnvironment {
    /// The algorithms, and their chance.
    pub(crate) provider: Arc<CryptoProvider>,
    /// By which the validity of certificates is judged.
    pub(crate) clock: Arc<dyn TimeProvider>,
}

/// Where the tasks of a transport run.
#[derive(Clone, Debug)]
pub(crate) enum Tasks {
    /// On the runtime of the transport's own thread, unless somebody who has the turn carries them on.
    Thread(Turn),
    /// In the local set of the task that starts them, with whatever else runs on that thread.
    Local,
}

impl Environment {
    /// The operating system's socket, clock and chance; within the runtime that is to watch the socket.
    pub(crate) fn real(socket: UdpSocket, tasks: Tasks) -> io::Result<Self> {
        let runtime: Arc<dyn Runtime> = match &tasks {
            Tasks::Thread(turn) => Arc::new(ThreadRuntime(turn.clone())),
            Tasks::Local => Arc::new(LocalRuntime),
        };
        let turn = match &tasks {
            Tasks::Thread(turn) => Some(turn.clone()),
            Tasks::Local => None,
        };
        let shared = turn.is_some();
        let socket = OsSocket::new(socket, turn.unwrap_or_default())?;
        Ok(Self {
            readiness: shared.then(|| socket.readiness.clone()),
            socket: Arc::new(socket),
            runtime,
            tasks,
            resolver: Some(Arc::new(SystemResolver)),
            endpoint: EndpointConfig::default(),
            server: Box::new(ServerConfig::with_crypto),
            client: Box::new(ClientConfig::new),
        })
    }
}

impl TlsEnvironment {
    /// The operating system's clock and chance.
    pub(crate) fn real() -> Self {
        let provider = Arc::new(crypto_provider());
        Self { provider, clock: Arc::new(DefaultTimeProvider) }
    }
}

impl Tasks {
    /// Starts a task.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        match self {
            Self::Thread(turn) => tokio::spawn(TaskOwner::new(turn, Part::Home, task)).abort_handle(),
            Self::Local => spawn_local(Box::pin(task) as TaskFuture).abort_handle(),
        }
    }

    /// Starts a task that ends with `set`.
    pub(crate) fn join(
        &self,
        set: &mut JoinSet<()>,
        part: Part,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        match self {
            Self::Thread(turn) => set.spawn(TaskOwner::new(turn, part, task)),
            Self::Local => set.spawn_local(Box::pin(task) as TaskFuture),
        };
    }
}
