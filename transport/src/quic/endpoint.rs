//! The QUIC implementation of the transport contract: a socket, a thread of its own with a current-thread runtime, and the handle
//! that users hold.
//!
//! One thread moves several times more messages than a pool of them (measured), and user code cannot stall it for more than some
//! milliseconds; unless its user says that the transport is to share a thread with what talks most to it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use parking_lot::Mutex;
use quinn::{Endpoint, TransportConfig};
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, LocalSet, spawn_local};

use super::connect::dial::{accept_all, keep};
use super::connect::trial::IdentityTrial;
use super::goodbye::Goodbyes;
use super::handshake_limiter::HandshakeLimiter;
use super::link_table::Table;
use super::platform::environment::{Environment, Tasks, TlsEnvironment};
use super::platform::task::Turn;
use super::platform::thread_runtime;
use super::settings;
use super::shared_state::QuicShared;
use super::shutdown::{drain_and_close, end_all, forget};
use super::tls::renewal::Renewal;
use crate::config::Config;
use crate::contract::{CloseReason, Link, Receiver, RenewError, Transport};
use crate::error::StartError;
use crate::identity::Identity;
use crate::metrics::{Counters, Metrics, add};
use crate::peer::{Address, PeerName, Role};
use crate::session::Sessions;

/// A process's end of all its QUIC links. Dropping the last handle ends everything at once and tells nobody: peers notice after
/// their idle timeout. [`Transport::close`] is the polite way.
pub struct QuicTransport {
    address: SocketAddr,
    counters: Arc<Counters>,
    table: Arc<Table>,
    sessions: Arc<Sessions>,
    tls: Arc<Renewal>,
    orders: mpsc::UnboundedSender<EndpointCommand>,
}

/// What the handle asks of the thread.
enum EndpointCommand {
    Connect(Address),
    Forget(Address),
    Try(IdentityTrial),
    Renew(u64, oneshot::Sender<()>),
    Close(CloseReason, Duration, oneshot::Sender<()>),
}

/// The dialling of one address.
struct Dialling {
    task: AbortHandle,
    peers: Arc<Mutex<BTreeSet<PeerName>>>,
}

impl QuicTransport {
    /// Listens at `config.bind` and starts the transport's thread; does not block, and needs no runtime around it. `incarnation`
    /// must grow from one start of a process to the next. Calls of `receiver` come from that thread, or from one that sends or waits (see
    /// [`crate::FlushThread`]), and never from two at once.
    ///
    /// # Errors
    /// [`StartError`]; nothing runs then and the address is free.
    pub fn start(
        config: Config,
        identity: Identity,
        incarnation: u64,
        seed: u64,
        receiver: Arc<dyn Receiver>,
    ) -> Result<Arc<Self>, StartError> {
        let parts = Parts::new(config, &identity, TlsEnvironment::real(), incarnation, seed, receiver)?;
        let bind = parts.config.bind;
        let failed = |source: io::Error| StartError::Bind { address: bind, source };
        let socket = settings::socket(&parts.config)?;
        let address = socket.local_addr().map_err(failed)?;
        let turn = Turn::default();
        let runtime = thread_runtime::build().map_err(StartError::Thread)?;
        let (transport, inbox) = Self::of(&parts, address);
        let started = {
            let _within = runtime.enter();
            Environment::real(socket, Tasks::Thread(turn.clone()))
                .map_err(failed)
                .and_then(|environment| parts.assemble(environment))
        };
        let shared = match started {
            Ok(started) => started,
            Err(error) => {
                // A runtime must not be dropped where its user may be asynchronous.
                runtime.shutdown_background();
                return Err(error);
            }
        };
        thread::Builder::new()
            .name(format!("quic-{}", identity.name()))
            .spawn(move || run(runtime, &turn, shared, inbox))
            .map_err(StartError::Thread)?;
        Ok(Arc::new(transport))
    }

    /// As [`QuicTransport::start`], on the calling thread instead of one of its own: within a local set on a runtime with time and
    /// network, where it runs as one local task. What blocks that thread blocks the links.
    ///
    /// # Errors
    /// [`StartError`]; nothing runs then and the address is free.
    pub fn start_here(
        config: Config,
        identity: &Identity,
        incarnation: u64,
        seed: u64,
        receiver: Arc<dyn Receiver>,
    ) -> Result<Arc<Self>, StartError> {
        let parts = Parts::new(config, identity, TlsEnvironment::real(), incarnation, seed, receiver)?;
        let bind = parts.config.bind;
        let failed = |source: io::Error| StartError::Bind { address: bind, source };
        let socket = settings::socket(&parts.config)?;
        let address = socket.local_addr().map_err(failed)?;
        let environment = Environment::real(socket, Tasks::Local).map_err(failed)?;
        Ok(Self::start_within(parts, environment, address, |body| drop(spawn_local(body()))))
    }

    /// Starts a transport whose tasks are all of one future, which `spawn` is given to run where it likes; dropping that future is
    /// `kill -9`. Nothing runs before.
    pub(crate) fn start_within(
        parts: Parts,
        environment: Environment,
        address: SocketAddr,
        spawn: impl FnOnce(Box<dyn FnOnce() -> LocalBoxFuture<'static, ()> + Send>),
    ) -> Arc<Self> {
        let (transport, inbox) = Self::of(&parts, address);
        spawn(Box::new(move || Box::pin(live(parts, environment, inbox))));
        Arc::new(transport)
    }

    /// The handle on what these parts will be, and where its orders arrive.
    fn of(parts: &Parts, address: SocketAddr) -> (Self, mpsc::UnboundedReceiver<EndpointCommand>) {
        let (orders, inbox) = mpsc::unbounded_channel();
        let (counters, table, sessions) =
            (parts.counters.clone(), parts.table.clone(), parts.sessions.clone());
        (Self { address, counters, table, sessions, tls: parts.tls.clone(), orders }, inbox)
    }
}

impl Transport for QuicTransport {
    fn local_address(&self) -> SocketAddr {
        self.address
    }

    fn connect(&self, address: Address) {
        self.order(EndpointCommand::Connect(address));
    }

    fn forget(&self, address: &Address) {
        self.order(EndpointCommand::Forget(address.clone()));
    }

    fn link(&self, peer: &PeerName) -> Option<Arc<dyn Link>> {
        self.sessions.living(peer).map(|session| session.handle())
    }

    fn metrics(&self) -> Metrics {
        let mut metrics = self.counters.snapshot();
        for link in self.table.links() {
            let Some(connection) = link.connection() else { continue };
            let stats = connection.stats();
            metrics.packets_lost += stats.path.lost_packets;
            metrics.packets_sent += stats.path.sent_packets;
            metrics.sends += stats.udp_tx.ios;
        }
        metrics
    }

    fn renew(&self, identity: &Identity) -> Result<(), RenewError> {
        let before = self.tls.current();
        self.tls.renew(identity)?;
        add(&self.counters.renewals, 1);
        // With the same trust, a review would only cut off members whose certificates expired, and which renew them next.
        let has_same_trust = self.tls.current().has_trust_of(&before);
        for link in &self.table.links() {
            if !has_same_trust || link.params.peer.role != Role::Member {
                self.tls.review(link);
            }
        }
        Ok(())
    }

    fn try_identity(&self, identity: &Identity) -> BoxFuture<'static, Result<(), RenewError>> {
        IdentityTrial::begin(self.tls.prepare(identity), |trial| self.order(EndpointCommand::Try(trial)))
    }

    fn renew_incarnation(&self, incarnation: u64) -> BoxFuture<'static, ()> {
        self.carry_out(|done| EndpointCommand::Renew(incarnation, done))
    }

    fn close(&self, reason: CloseReason, grace: Duration) -> BoxFuture<'static, ()> {
        self.carry_out(|done| EndpointCommand::Close(reason, grace, done))
    }
}

impl QuicTransport {
    /// Orders to a transport that is closed have nobody to carry them out, as its callers know.
    fn order(&self, order: EndpointCommand) {
        let _ = self.orders.send(order);
    }

    /// Completes when the order has been carried out.
    fn carry_out(
        &self,
        order: impl FnOnce(oneshot::Sender<()>) -> EndpointCommand,
    ) -> BoxFuture<'static, ()> {
        let (done, carried_out) = oneshot::channel();
        self.order(order(done));
        // The sender is dropped without a word when the transport was closed before.
        Box::pin(async move {
            let _ = carried_out.await;
        })
    }
}

/// What a shared state is made of, checked.
pub(crate) struct Parts {
    config: Config,
    name: PeerName,
    seed: u64,
    receiver: Arc<dyn Receiver>,
    tls: Arc<Renewal>,
    connection: Arc<TransportConfig>,
    counters: Arc<Counters>,
    table: Arc<Table>,
    sessions: Arc<Sessions>,
}

impl Parts {
    pub(crate) fn new(
        config: Config,
        identity: &Identity,
        world: TlsEnvironment,
        incarnation: u64,
        seed: u64,
        receiver: Arc<dyn Receiver>,
    ) -> Result<Self, StartError> {
        config.check()?;
        let sessions = Arc::<Sessions>::default();
        Ok(Self {
            name: identity.name().clone(),
            tls: Arc::new(Renewal::new(identity, world)?),
            connection: settings::connection(&config)?,
            table: Table::new(incarnation, config.links_max, sessions.clone()),
            counters: Arc::default(),
            sessions,
            config,
            seed,
            receiver,
        })
    }

    /// Where the endpoint's tasks are to run.
    fn assemble(self, environment: Environment) -> Result<Arc<QuicShared>, StartError> {
        let bind = self.config.bind;
        let failed = |source: io::Error| StartError::Bind { address: bind, source };
        let unusable = |reason| StartError::Identity { name: self.name.to_string(), reason };
        let Environment { socket, readiness, runtime, tasks, resolver, endpoint, server, client } =
            environment;
        let (crypto, _) = self.tls.current().for_dialer().map_err(unusable)?;
        let server = settings::server(server(crypto), &self.config, self.connection.clone());
        let endpoint = settings::endpoint(endpoint, &self.config)?;
        let endpoint = Endpoint::new_with_abstract_socket(endpoint, Some(server.clone()), socket, runtime)
            .map_err(failed)?;
        Ok(Arc::new(QuicShared {
            name: self.name,
            seed: self.seed,
            receiver: self.receiver,
            counters: self.counters,
            table: self.table,
            sessions: self.sessions,
            tls: self.tls,
            endpoint,
            readiness,
            connection: self.connection,
            client,
            server,
            limiter: HandshakeLimiter::new(self.config.handshakes_max),
            goodbyes: Goodbyes::new(tasks.clone()),
            tasks,
            held: Arc::default(),
            resolver,
            config: self.config,
        }))
    }
}

/// The thread.
fn run(
    runtime: Runtime,
    turn: &Turn,
    shared: Arc<QuicShared>,
    inbox: mpsc::UnboundedReceiver<EndpointCommand>,
) {
    let (table, sessions) = (shared.table.clone(), shared.sessions.clone());
    let done = turn.run(&runtime, serve(shared, inbox)).flatten();
    // With the runtime and the connections goes the socket: the address is free.
    drop(runtime);
    over(&table, &sessions, done);
}

/// The same in one future: what it starts runs in a local set of its own, and ends with it.
async fn live(parts: Parts, environment: Environment, inbox: mpsc::UnboundedReceiver<EndpointCommand>) {
    let (table, sessions) = (parts.table.clone(), parts.sessions.clone());
    let local = LocalSet::new();
    let done = local
        .run_until(async move {
            let shared =
                parts.assemble(environment).expect("the settings are checked, the socket has an address");
            serve(shared, inbox).await
        })
        .await;
    drop(local);
    over(&table, &sessions, done);
}

/// Lets go of what users of ended links still hold, and tells the one who closed the transport.
fn over(table: &Table, sessions: &Sessions, done: Option<oneshot::Sender<()>>) {
    table.links().iter().for_each(|link| drop(link.release()));
    for session in sessions.all() {
        session.finish();
    }
    if let Some(done) = done {
        // It may have stopped waiting.
        let _ = done.send(());
    }
}

/// Carries out orders until the transport is closed or its last handle is gone.
async fn serve(
    shared: Arc<QuicShared>,
    mut inbox: mpsc::UnboundedReceiver<EndpointCommand>,
) -> Option<oneshot::Sender<()>> {
    let accepting = shared.tasks.spawn(accept_all(shared.clone()));
    if let Some(readiness) = &shared.readiness {
        shared.tasks.spawn(shared.held.clone().keep_watch());
        shared.tasks.spawn(readiness.clone().supervise());
    }
    let mut dialling: BTreeMap<(String, Option<PeerName>), Dialling> = BTreeMap::new();
    while let Some(order) = inbox.recv().await {
        match order {
            EndpointCommand::Connect(address) => {
                dialling.entry(key(&address)).or_insert_with(|| Dialling::start(&shared, address));
            }
            EndpointCommand::Forget(address) => {
                let mut names = dialling.remove(&key(&address)).map(Dialling::stop).unwrap_or_default();
                names.extend(address.name);
                names.iter().for_each(|name| forget(&shared, name));
            }
            EndpointCommand::Try(trial) => drop(shared.tasks.spawn(trial.run(shared.clone()))),
            EndpointCommand::Renew(incarnation, done) => {
                shared.table.renew(incarnation);
                end_all(&shared, &CloseReason::GivenUp);
                // It may have stopped waiting.
                let _ = done.send(());
            }
            EndpointCommand::Close(reason, grace, done) => {
                accepting.abort();
                dialling.values().for_each(|dialling| dialling.task.abort());
                drain_and_close(&shared, reason, grace).await;
                return Some(done);
            }
        }
    }
    None
}

fn key(address: &Address) -> (String, Option<PeerName>) {
    (address.endpoint.clone(), address.name.clone())
}

impl Dialling {
    fn start(shared: &Arc<QuicShared>, address: Address) -> Self {
        let peers = Arc::<Mutex<BTreeSet<PeerName>>>::default();
        let note = peers.clone();
        let found = move |name: &PeerName| {
            note.lock().insert(name.clone());
        };
        Self { task: shared.tasks.spawn(keep(shared.clone(), address, found)), peers }
    }

    /// Stops dialling; gives who was found at the address.
    fn stop(self) -> BTreeSet<PeerName> {
        self.task.abort();
        self.peers.lock().clone()
    }
}
