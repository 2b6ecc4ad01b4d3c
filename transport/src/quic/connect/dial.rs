//! Keeps links to whom one address leads: dials, waits for a link's end, dials again; and takes those who dial us.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::select_all;
use futures_util::stream::FuturesUnordered;
use quinn::{ConnectError, ConnectionError, Incoming};
use tokio::time::{sleep, timeout};

use crate::backoff::{Backoff, seed_for};
use crate::contract::{Refusal, TransportError};
use crate::metrics::add;
use crate::peer::{Address, PeerName};
use crate::quic::close_codes::{handshake_error, is_given_up};
use crate::quic::connect::handshake::{Outcome, accepted, dialled};
use crate::quic::connect::name_lookup::NameLookup;
use crate::quic::connection::open;
use crate::quic::link::QuicLink;
use crate::quic::shared_state::QuicShared;
use crate::quic::tls::verify::PeerVerifier;

/// How long an address may take before the next one of the same name is dialled as well (RFC 8305 §5).
const STAGGER: Duration = Duration::from_millis(250);
/// How often a name of which only the cluster is known is looked up again while all who were found behind it are linked.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(10);

/// One address that is dialled until it is forgotten.
struct DialTarget {
    shared: Arc<QuicShared>,
    address: Address,
    names: NameLookup,
    /// Who was found behind it.
    peers: BTreeMap<SocketAddr, PeerName>,
    /// Whether the receiver was told that it is out of reach.
    is_missed: bool,
}

/// What one round of dials came to.
struct Round {
    found: Vec<(SocketAddr, PeerName)>,
    error: Option<TransportError>,
}

/// Keeps a link to the peer at `address` until the task is aborted, or to all members behind it if none is named; `found` hears who is there.
pub(crate) async fn keep(shared: Arc<QuicShared>, address: Address, found: impl Fn(&PeerName)) {
    let seed = seed_for(shared.seed, &address.endpoint);
    let mut backoff = Backoff::new(shared.config.backoff_min, shared.config.backoff_max, seed);
    let names = NameLookup::new(&shared, &address.endpoint);
    let mut kept = DialTarget { shared, address, names, peers: BTreeMap::new(), is_missed: false };
    loop {
        let links = kept.links();
        if let Some(link) = links.first() {
            kept.is_reached(&link.params.peer.name);
            backoff.reset();
            if !has_lost_one(links, kept.look_again()).await {
                kept.dial(&found).await;
                continue;
            }
        } else if kept.dial(&found).await {
            continue;
        }
        sleep(backoff.next_wait()).await;
    }
}

impl DialTarget {
    /// The links to everybody who is expected here; none when one of them is missing.
    fn links(&self) -> Vec<Arc<QuicLink>> {
        let names: BTreeSet<&PeerName> = self.address.name.iter().chain(self.peers.values()).collect();
        let living = names.into_iter().map(|name| self.shared.table.living(name));
        living.collect::<Option<_>>().unwrap_or_default()
    }

    /// When to look whether there are others.
    fn look_again(&self) -> Option<Duration> {
        (self.address.name.is_none() && self.names.may_change()).then_some(LOOKUP_INTERVAL)
    }

    /// Dials those to whom there is no link; gives whether to look at once how things stand.
    async fn dial(&mut self, found: &impl Fn(&PeerName)) -> bool {
        let (mut targets, trouble) = self.names.look().await;
        if let Some(error) = trouble
            && self.links().is_empty()
        {
            self.refused(error);
        }
        self.peers.retain(|target, _| targets.contains(target));
        let is_linked = |name: &PeerName| self.shared.table.living(name).is_some();
        targets.retain(|target| !self.peers.get(target).is_some_and(is_linked));
        if targets.is_empty() {
            return self.names.is_asking();
        }
        let round = dial(&self.shared, &self.address, targets, self.names.may_change(), found).await;
        self.peers.extend(round.found);
        let is_linked = !self.links().is_empty();
        match round.error {
            Some(error) if !(is_linked && (self.address.name.is_none() || is_overtaken(&error))) => {
                self.refused(error);
                false
            }
            Some(_) | None => is_linked,
        }
    }

    fn refused(&mut self, error: TransportError) {
        self.is_missed = true;
        let Address { endpoint, name: expected } = self.address.clone();
        self.shared.refused(Refusal { endpoint, expected, error });
    }

    fn is_reached(&mut self, peer: &PeerName) {
        if std::mem::take(&mut self.is_missed) {
            self.shared.receiver.reached(&self.address, peer);
        }
    }
}

/// Waits until one of the links is over; `false` when that takes longer than `limit`.
async fn has_lost_one(links: Vec<Arc<QuicLink>>, limit: Option<Duration>) -> bool {
    let over = select_all(links.iter().map(|link| Box::pin(link.until_over())));
    match limit {
        Some(limit) => timeout(limit, over).await.is_ok(),
        None => {
            over.await;
            true
        }
    }
}

/// Whether an attempt may have come to nothing because the peer had dialled us meanwhile: it hangs up on what comes too late.
fn is_overtaken(error: &TransportError) -> bool {
    use TransportError::{Handshake, RefusedByPeer, Unreachable};

    matches!(error, Handshake(_) | RefusedByPeer(_) | Unreachable(_))
}

/// Dials the addresses of one endpoint, each a little after the one before: until the peer is found, or all of them if none is named.
async fn dial(
    shared: &Arc<QuicShared>,
    address: &Address,
    targets: Vec<SocketAddr>,
    by_name: bool,
    found: &impl Fn(&PeerName),
) -> Round {
    let limit = shared.config.connect_timeout;
    let attempt = move |target| async move {
        add(&shared.counters.dials, 1);
        let result = timeout(limit, dial_one(shared, address, target)).await;
        let at = if by_name { format!(" from {target}") } else { String::new() };
        let silent = |_| {
            let why = "nothing listens there, or a firewall drops UDP, or the MTU is below 1,280";
            Err(TransportError::Unreachable(format!("no answer{at} within {limit:?}: {why}")))
        };
        (target, result.unwrap_or_else(silent))
    };
    let mut round = Round { found: Vec::new(), error: None };
    let (mut waiting, mut attempts) = (VecDeque::from(targets), FuturesUnordered::new());
    loop {
        attempts.extend(waiting.pop_front().map(attempt));
        let ended = if waiting.is_empty() {
            attempts.next().await
        } else {
            let Ok(ended) = timeout(STAGGER, attempts.next()).await else { continue };
            ended
        };
        match ended {
            Some((target, Ok(name))) => {
                found(&name);
                round.found.push((target, name));
                if address.name.is_some() {
                    waiting.clear();
                }
            }
            // That one of them is this node says nothing about the others.
            Some((_, Err(TransportError::Myself))) if round.error.is_some() => {}
            Some((_, Err(error))) => round.error = Some(error),
            None => break,
        }
    }
    if !round.found.is_empty() {
        round.error = None;
    }
    round
}

async fn dial_one(
    shared: &Arc<QuicShared>,
    address: &Address,
    target: SocketAddr,
) -> Result<PeerName, TransportError> {
    let name = address.name.as_ref();
    let tls = shared.tls.current();
    let (crypto, verifier) = tls.for_dial(name).map_err(TransportError::BadCertificate)?;
    let mut config = (shared.client)(crypto);
    config.transport_config(shared.connection.clone());
    let connecting = shared
        .endpoint
        .connect_with(config, target, &tls.server_name(name))
        .map_err(|error: ConnectError| TransportError::Unreachable(error.to_string()))?;
    let connection = match connecting.await {
        Ok(connection) => connection,
        Err(error) => return Err(tls_error(&verifier, &error)),
    };
    match dialled(shared, &connection).await? {
        Outcome::Open(link, send, recv) => {
            open(shared, connection, &link, send, recv);
            Ok(link.params.peer.name.clone())
        }
        Outcome::Duplicate(name) => Ok(name),
    }
}

/// The typed reason, when this end refused the peer; else what the connection says.
pub(super) fn tls_error(verifier: &PeerVerifier, error: &ConnectionError) -> TransportError {
    verifier.reason().or_else(|| handshake_error(error)).unwrap_or_else(|| {
        // A peer that says "duplicate" before it knows who we are.
        TransportError::Handshake("the peer hung up".to_owned())
    })
}

/// Takes those who dial us, until the endpoint takes nobody.
pub(crate) async fn accept_all(shared: Arc<QuicShared>) {
    while let Some(incoming) = shared.endpoint.accept().await {
        accept(&shared, incoming);
    }
}

/// Starts the handshake with a stranger, if there is room.
fn accept(shared: &Arc<QuicShared>, incoming: Incoming) {
    let has_shown = incoming.remote_address_validated();
    if !has_shown && shared.limiter.is_crowded() && incoming.may_retry() {
        // It has to show that it receives at its address before it costs anything (RFC 9000 §8.1.2). The error gives the
        // stranger back, which `may_retry` has ruled out; dropping it refuses it.
        let counter = match incoming.retry() {
            Ok(()) => &shared.counters.handshakes_retried,
            Err(_) => &shared.counters.handshakes_shed,
        };
        add(counter, 1);
        return;
    }
    let Some(place) = shared.limiter.enter(has_shown.then(|| incoming.remote_address())) else {
        add(&shared.counters.handshakes_shed, 1);
        incoming.refuse();
        return;
    };
    let (shared, tasks) = (shared.clone(), shared.tasks.clone());
    tasks.spawn(async move {
        let endpoint = incoming.remote_address().to_string();
        let limit: Duration = shared.config.connect_timeout;
        let result = timeout(limit, accept_one(&shared, incoming)).await;
        drop(place);
        let error = match result {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error,
            Err(_) => TransportError::Handshake(format!("no hello within {limit:?}")),
        };
        shared.refused(Refusal { endpoint, expected: None, error });
    });
}

async fn accept_one(shared: &Arc<QuicShared>, incoming: Incoming) -> Result<(), TransportError> {
    let (crypto, verifier) = shared.tls.current().for_dialer().map_err(TransportError::BadCertificate)?;
    let mut config = shared.server.clone();
    config.crypto = crypto;
    let connecting = incoming.accept_with(Arc::new(config)).map_err(|error| tls_error(&verifier, &error))?;
    let connection = match connecting.await {
        Ok(connection) => connection,
        Err(error) if verifier.reason().is_none() && is_given_up(&error) => return Ok(()),
        Err(error) => return Err(tls_error(&verifier, &error)),
    };
    match accepted(shared, &connection).await? {
        Outcome::Open(link, send, recv) => open(shared, connection, &link, send, recv),
        Outcome::Duplicate(_) => {}
    }
    Ok(())
}
