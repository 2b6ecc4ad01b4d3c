//! The caches of a node: how a program opens them, how frames find them, and how they end.

use std::sync::{Arc, OnceLock, Weak};

use bytes::{Buf, Bytes};
use futures_util::future::{BoxFuture, join, ready};
use parking_lot::RwLock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::links::{Inbox, Spoken};
use synod_protocols::coherence::Message;
use synod_protocols::vec_map::VecMap;
use synod_protocols::{NodeId, SessionId};
use synod_transport::{BulkReceiver, PeerName};
use synod_wire::address::stable_hash;
use synod_wire::traced;
use tokio::time::timeout;

use crate::caches::engine::CacheEngine;
use crate::caches::meters::CacheFamilies;
use crate::caches::options::CacheOptions;
use crate::caches::raw::ByteCache;
use crate::caches::roster::{DEADLINE, enrol, withdraw};
use crate::caches::traffic::{PROTOCOL, carry};
use crate::caches::typed::ClusterCache;
use crate::members::Cluster;
use crate::node::{Node, Service};
use crate::service_error::ServiceError;

/// Maximum number of caches on a node.
const CACHES_MAX: usize = 256;

/// The caches of a node, by number.
#[derive(Default)]
struct Caches {
    families: OnceLock<CacheFamilies>,
    open: RwLock<VecMap<u64, ByteCache>>,
}

/// One cache as a service of its node.
struct HostedCache {
    engine: Arc<CacheEngine>,
    cluster: Cluster,
}

struct CacheInbox(Weak<Caches>);

impl Node {
    /// Opens a cache that all nodes share which open this name. This node owns a share of its keys until the node ends.
    ///
    /// # Errors
    /// [`ServiceError`]: the node has no [`Cluster`], name or options are invalid, or the cache is open with other options.
    pub fn cache<K, V>(&self, name: &str, options: CacheOptions) -> Result<ClusterCache<K, V>, ServiceError>
    where
        K: Serialize,
        V: Serialize + DeserializeOwned,
    {
        self.byte_cache(name, options).map(ClusterCache::new)
    }

    /// As [`Node::cache`], with keys and values as Redis clients see them.
    ///
    /// # Errors
    /// As [`Node::cache`].
    pub fn byte_cache(&self, name: &str, options: CacheOptions) -> Result<ByteCache, ServiceError> {
        let refusal =
            |reason: &str| ServiceError::Settings(format!("cannot open the cache {name}: {reason}"));
        PeerName::new(name).ok_or_else(|| ServiceError::Name(name.to_owned()))?;
        options.check().map_err(refusal)?;
        let (cluster, caches) = (self.cluster()?, Caches::of(self));
        let families = caches.families.get_or_init(|| caches.listen(self));
        let mut open = caches.open.write();
        if let Some(cache) = open.get(&stable_hash(name.as_bytes())) {
            let is_same = cache.engine.name == name && cache.engine.options == options;
            return if is_same { Ok(cache.clone()) } else { Err(refusal("it is open with other options")) };
        }
        if open.len() >= CACHES_MAX {
            return Err(refusal(&format!("a node has at most {CACHES_MAX} caches")));
        }
        let engine = Arc::new(CacheEngine::new(self.system(), name, options, families.of(name)));
        let cache = ByteCache { engine: engine.clone(), loads: Arc::default() };
        open.insert(engine.number, cache.clone());
        let place = open.len();
        drop(open);
        self.add_service(Arc::new(HostedCache { engine: engine.clone(), cluster: cluster.clone() }));
        let courier = self.system().courier();
        self.system().core.run(place, async move {
            let hosting = async {
                // The level decides which values this node may read.
                cluster.learn_level().await;
                enrol(&engine, &cluster).await;
            };
            engine.until_end(join(hosting, carry(&engine, &*courier))).await;
        });
        Ok(cache)
    }
}

/// The sorted names of the caches that a node has opened.
pub(crate) fn cache_names(node: &Node) -> Vec<String> {
    let Some(caches) = node.service::<Caches>() else { return Vec::new() };
    let mut names: Vec<String> = caches.open.read().values().map(|cache| cache.engine.name.clone()).collect();
    names.sort();
    names
}

impl Caches {
    fn of(node: &Node) -> Arc<Self> {
        node.service().unwrap_or_else(|| {
            // If two threads add one, both find the first.
            node.add_service(Arc::new(Self::default()));
            node.service().expect("it was added")
        })
    }

    /// Subscribes to frames and registers the metrics.
    fn listen(self: &Arc<Self>, node: &Node) -> CacheFamilies {
        let (spoken, caches) = (Spoken { name: PROTOCOL, shape: traced::<Message>() }, Arc::downgrade(self));
        node.system().courier().subscribe(spoken, Arc::new(CacheInbox(caches.clone())));
        node.metrics().source(move || {
            let open = caches.upgrade().map(|caches| caches.open.read().clone()).unwrap_or_default();
            open.values().for_each(|cache| cache.engine.measure());
            Box::pin(ready(()))
        });
        CacheFamilies::new(node.metrics())
    }
}

impl Service for Caches {}

impl Service for HostedCache {
    fn outlasts_actors(&self) -> bool {
        true
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        // If this fails, the others remove the node when it is down.
        Box::pin(async { timeout(DEADLINE, withdraw(&self.engine, &self.cluster)).await.unwrap_or_default() })
    }

    fn end(&self) {
        self.engine.end();
    }
}

impl Inbox for CacheInbox {
    fn frame(&self, from: NodeId, _session: SessionId, mut body: Bytes) {
        if let Some(caches) = self.0.upgrade()
            && let Ok(number) = body.try_get_u64_le()
            && let Some(ByteCache { engine, .. }) = caches.open.read().get(&number)
            && engine.arrivals.lock().push(from, body.len(), body)
        {
            engine.has_work.notify_one();
        }
    }

    // Caches open no streams, and pings tell them which hosts answer.
    fn bulk(&self, _from: NodeId, _session: SessionId, _header: Bytes, _stream: Box<dyn BulkReceiver>) {}

    fn reachable(&self, _peer: NodeId, _session: SessionId) {}

    fn unreachable(&self, _peer: NodeId, _session: SessionId) {}
}
