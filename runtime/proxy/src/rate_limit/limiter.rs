//! [`ClientLimiter`]: decides on one request, and keeps track of the gateway's other nodes through the registry.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use ring::digest::{Context, SHA256};
use serde_json::{Value, json};
use synod::Node;
use synod::actor::ActorRef;
use synod::internal::wire::address::stable_hash;
use synod::services::members::{Cluster, MemberState};
use synod::telemetry::{Counter, Gauge};
use synod::transport::PeerName;
use synod_discovery::registry::{Instance, Registry};
use synod_macros::boxed;
use tokio::time::sleep;

use crate::rate_limit::buckets::{ClientKey, DueTimes, Quota, Share};
use crate::rate_limit::peers::{CountRequest, LimiterApi, LimiterServer, LimiterState, ReportReach};
use crate::rate_limit::shares::Shares;

/// The service of the registry under which each node of the gateway stands.
const SERVICE: &str = "synod-proxy";
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// After this time a node decides by itself, from its own share.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);
const EXPIRED_PER_ROUND: usize = 10_000;
/// How long a node remembers a live read after it has last admitted it.
const READS_KEPT: Duration = Duration::from_secs(3_600);

/// The rate limits of one node of the gateway. Clones are the same.
#[derive(Clone)]
pub struct ClientLimiter {
    server: LimiterServer,
    /// The live reads that this node has admitted.
    reads: Arc<Mutex<DueTimes>>,
    unanswered: Counter,
    clients: Gauge,
}

impl ClientLimiter {
    /// Makes this node one of those that share each limit. It does not wait for a majority.
    ///
    /// # Errors
    /// The node has no cluster, shuts down, or has a limiter already.
    #[boxed]
    pub async fn start(node: &Node) -> Result<Self, Box<dyn Error>> {
        let (cluster, registry, name) = (node.cluster()?, Registry::start(node).await?, node.name().clone());
        let state = LimiterState {
            shares: Shares::new(id_of(&name)),
            counts: DueTimes::default(),
            refusals: DueTimes::default(),
            peers: BTreeMap::new(),
        };
        let server = LimiterServer { state: Arc::new(Mutex::new(state)), clock: node.env().clock.clone() };
        let made = server.clone();
        let actor = node.spawn(format!("synod/proxy/{name}"), move || made.clone()).await?;
        let instance = Instance::new(SERVICE, format!("{SERVICE}:{name}"));
        cluster.spawn_task(register(
            registry.clone(),
            instance.bound_to_actor(&actor.reference::<LimiterApi>()),
        ));
        let metrics = node.metrics();
        let limiter = Self {
            server,
            reads: Arc::default(),
            unanswered: metrics
                .counter("synod_proxy_limit_unanswered", "Counts that another node did not answer"),
            clients: metrics.gauge("synod_proxy_limited_clients", "Clients whose requests this node counts"),
        };
        cluster.spawn_task(limiter.clone().report(name, cluster.clone(), registry));
        Ok(limiter)
    }

    /// Counts a request of `client` on `route`. A refused request is not counted.
    ///
    /// # Errors
    /// The time until a request is admitted again.
    pub async fn acquire(&self, route: &str, client: &str, quota: Quota) -> Result<(), Duration> {
        let (LimiterServer { state, clock }, key) = (&self.server, key_of(route, client, quota));
        let (node, counter) = {
            let (mut state, now) = (state.lock(), clock.now());
            let wait = state.refusals.ahead(now, key);
            if !wait.is_zero() {
                return Err(wait);
            }
            let counter = state.shares.counter_of(key);
            match counter.and_then(|node| Some((node, state.peers.get(&node)?.clone()))) {
                Some(found) => found,
                None => return state.count(now, key, quota),
            }
        };
        let asked = clock.now();
        let answer = counter.ask(CountRequest { key, quota }).deadline(ASK_TIMEOUT).await;
        let (mut state, now) = (state.lock(), clock.now());
        match answer {
            Ok(None) => Ok(()),
            Ok(Some(wait)) => {
                state.refusals.set(now, key, asked.after(wait));
                Err(wait)
            }
            Err(_) => {
                self.unanswered.inc();
                state.shares.lose(node);
                state.count(now, key, quota)
            }
        }
    }

    /// The same for a limit that each node has alone, which costs no round trip.
    pub(crate) fn acquire_here(&self, route: &str, client: &str, quota: Quota) -> Result<(), Duration> {
        let (LimiterServer { state, clock }, key) = (&self.server, key_of(route, client, quota));
        state.lock().counts.take(clock.now(), key, quota, Share { held: 1, total: 1 })
    }

    /// Whether this node has admitted a live read lately. `read` names it and its client.
    pub(crate) fn knows_read(&self, route: &str, read: &str) -> bool {
        let (now, key) = (self.server.clock.now(), key_of_read(route, read));
        !self.reads.lock().ahead(now, key).is_zero()
    }

    pub(crate) fn remember_read(&self, route: &str, read: &str) {
        let (now, key) = (self.server.clock.now(), key_of_read(route, read));
        self.reads.lock().set(now, key, now.after(READS_KEPT));
    }

    /// The nodes that share the limits, those in reach, and the clients that this one counts.
    #[must_use]
    pub fn status(&self) -> Value {
        let state = self.server.state.lock();
        json!({ "nodes": state.shares.total(), "reached": state.shares.reached().len(), "clients": state.counts.len() })
    }

    /// Tells each other node of the gateway which ones this node asks, and learns from the answers which are in reach.
    async fn report(self, own: PeerName, cluster: Cluster, registry: Registry) {
        let (LimiterServer { state, clock }, from) = (&self.server, id_of(&own));
        let mut known = BTreeSet::new();
        loop {
            let peers = registered(&registry, &own);
            // The registry drops a node that is down for a minute. It may still serve clients beyond a partition.
            let view = cluster.view();
            known.retain(|name| view.members.get(name).is_some_and(|it| it.state == MemberState::Down));
            known.extend(peers.keys().cloned());
            let peers: BTreeMap<_, _> =
                peers.into_iter().map(|(name, actor)| (id_of(&name), actor)).collect();
            let reached = state.lock().shares.reached().to_vec();
            let asks = peers.iter().map(|(node, actor)| {
                let ask = actor.ask(ReportReach { from, reached: reached.clone() }).deadline(ASK_TIMEOUT);
                let node = *node;
                async move { ask.await.ok().map(|()| node) }
            });
            let answered = join_all(asks.collect::<Vec<_>>()).await.into_iter().flatten().collect();
            let has_changed = {
                let (mut state, now) = (state.lock(), clock.now());
                state.peers = peers;
                state.shares.update(now, known.len() as u64 + 1, answered);
                state.counts.expire(now, EXPIRED_PER_ROUND);
                state.refusals.expire(now, EXPIRED_PER_ROUND);
                self.clients.set(state.counts.len() as i64);
                state.shares.reached() != reached
            };
            sleep(if has_changed { REPORT_INTERVAL / 10 } else { REPORT_INTERVAL }).await;
        }
    }
}

impl fmt::Debug for ClientLimiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientLimiter").finish_non_exhaustive()
    }
}

/// Once is enough: the registry keeps an instance of this process registered.
async fn register(registry: Registry, instance: Instance) {
    while let Err(error) = registry.register(instance.clone()).await {
        tracing::debug!(%error, "this node of the gateway is not registered yet");
        sleep(REPORT_INTERVAL).await;
    }
}

/// The other nodes. A client of the registry cannot add one, because it cannot bind an instance to an actor.
fn registered(registry: &Registry, own: &PeerName) -> BTreeMap<PeerName, ActorRef<LimiterApi>> {
    let list = registry.instances(SERVICE);
    let actors = list.instances.iter().filter_map(|instance| instance.actor::<LimiterApi>());
    actors.filter(|actor| actor.node() != own).map(|actor| (actor.node().clone(), actor)).collect()
}

fn id_of(node: &PeerName) -> u64 {
    stable_hash(node.as_str().as_bytes())
}

fn key_of_read(route: &str, read: &str) -> ClientKey {
    key_of(route, read, Quota::new(1, READS_KEPT, 1))
}

/// A cryptographic hash, so that no client can choose a name that counts against another. A changed quota begins afresh.
fn key_of(route: &str, client: &str, quota: Quota) -> ClientKey {
    let mut context = Context::new(&SHA256);
    for part in [
        &quota.interval_ns.to_le_bytes()[..],
        &quota.burst.to_le_bytes(),
        route.as_bytes(),
        b"/",
        client.as_bytes(),
    ] {
        context.update(part);
    }
    let digest = context.finish();
    let (words, _) = digest.as_ref().as_chunks::<8>();
    ClientKey(u64::from_le_bytes(words[0]), u64::from_le_bytes(words[1]))
}
