//! [`ByteCache`]: a cluster's cache with keys and values as bytes, conditional writes and scans.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::CallRules;
use synod_actors::overload::PossibleEffect;
use synod_macros::boxed;
use synod_protocols::NodeId;
use synod_protocols::coherence::{
    Hit, KEY_BYTES_MAX, Lookup, Mutation, Precondition, Request, Response, RosterEpoch, Route, removal_prefix,
};
use tokio::time::{sleep, timeout};

use crate::caches::engine::{CacheEngine, LocalEntries};
use crate::caches::error::CacheError;
use crate::caches::loading::LoadQueues;
use crate::caches::roster::tag;
use crate::caches::value_format::ValueFormat;

/// The time between two looks at a node that is not ready.
const PAUSE: Duration = Duration::from_millis(10);
/// How often a request to all hosts is made while they change.
const ROUNDS_MAX: usize = 3;

/// A cluster's cache with keys and values as bytes. Clones are the same.
///
/// Keys that have the same `{tag}` have the same owner.
#[derive(Clone)]
pub struct ByteCache {
    pub(super) engine: Arc<CacheEngine>,
    pub(super) loads: Arc<LoadQueues>,
}

/// Where a scan goes on. The default is its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCursor {
    /// The host.
    pub host: NodeId,
    /// The position among its keys.
    pub position: u32,
}

impl ByteCache {
    /// Waits until this node serves its share of the keys. That needs a majority of the cluster's voters.
    ///
    /// # Errors
    /// [`CacheError::Unavailable`] when the node has ended.
    pub async fn ready(&self) -> Result<(), CacheError> {
        let wait = async {
            while !self.engine.step(|machine, now| machine.is_ready(now)) {
                sleep(PAUSE).await;
            }
        };
        self.engine.until_end(wait).await.ok_or(CacheError::Unavailable)
    }

    /// Reads a key, from a near copy if there is one.
    ///
    /// # Errors
    /// [`CacheError`].
    pub async fn get(&self, key: &Bytes) -> Result<Option<Hit>, CacheError> {
        if let Some(found) = self.nearby(key) {
            return Ok(found);
        }
        let options = &self.engine.options;
        let copies = options.near_bytes > 0 && !options.staleness.is_zero();
        let found = self.read(if copies { Request::Get } else { Request::Peek }(key.clone())).await?;
        if found.is_some() { &self.engine.meters.remote_hits } else { &self.engine.meters.misses }.inc();
        Ok(found)
    }

    /// Reads a key at its owner, for a [`Precondition`].
    ///
    /// # Errors
    /// [`CacheError`].
    pub async fn latest(&self, key: &Bytes) -> Result<Option<Hit>, CacheError> {
        self.read(Request::Peek(key.clone())).await
    }

    /// Makes all changes at one moment if all conditions hold. Returns whether they did.
    ///
    /// # Errors
    /// [`CacheError::SeveralOwners`] unless all keys have one owner, or another [`CacheError`].
    pub async fn write(
        &self,
        conditions: Vec<Precondition>,
        mutations: Vec<Mutation>,
    ) -> Result<bool, CacheError> {
        if CallRules::of_reader().is_some() && !mutations.is_empty() {
            // A reader's fill stores nothing, as if it were evicted at once.
            if conditions.is_empty() && self.is_fill(&mutations).await? {
                return Ok(true);
            }
            CallRules::check_write().or(Err(CacheError::ReadOnly))?;
        }
        let effect = PossibleEffect::begin();
        let response = self.engine.call(Route::Owner, Request::Write(conditions, mutations)).await;
        if !matches!(response, Ok(Response::Done) | Err(CacheError::Unknown)) {
            effect.rule_out();
        }
        Ok(response? == Response::Done)
    }

    /// Removes all entries on all nodes. Loads that are under way store nothing.
    ///
    /// # Errors
    /// [`CacheError::Unknown`]: some nodes may still have their entries.
    #[boxed]
    pub async fn clear(&self) -> Result<(), CacheError> {
        CallRules::begin_write().or(Err(CacheError::ReadOnly))?;
        self.ask_all(Request::Clear).await.map(drop).map_err(|_| CacheError::Unknown)
    }

    /// The number of entries on all nodes, without copies. Entries that have just expired may still count.
    ///
    /// # Errors
    /// [`CacheError`].
    #[boxed]
    pub async fn count(&self) -> Result<u64, CacheError> {
        let count = |response| if let Response::Count(count) = response { count } else { 0 };
        Ok(self.ask_all(Request::Count).await?.into_iter().map(count).fold(0, u64::saturating_add))
    }

    /// How many of these entries have a time to live. `None` if a host runs a version that does not tell.
    ///
    /// # Errors
    /// [`CacheError`].
    #[boxed]
    pub async fn count_expiring(&self) -> Result<Option<u64>, CacheError> {
        let count = |response| if let Response::Count(count) = response { Some(count) } else { None };
        Ok(self.ask_all(Request::COUNT_EXPIRING).await?.into_iter().map(count).sum())
    }

    /// A key of the same owner whose stamp changes when `key` is removed, and sometimes when another key is. It is for [`ByteCache::latest`] and a
    /// [`Precondition`], to notice that an absent key was written and removed again. `None` for a key that cannot have one.
    #[must_use]
    pub fn removal_key(key: &[u8]) -> Option<String> {
        let tag = std::str::from_utf8(tag(key)).ok().filter(|tag| !tag.is_empty() && !tag.contains('}'))?;
        Some(format!("{}{{{tag}}}", removal_prefix(key))).filter(|it| it.len() <= KEY_BYTES_MAX)
    }

    /// Up to `limit` keys, and where to go on. A whole scan returns every key that was stored all the while.
    ///
    /// # Errors
    /// [`CacheError`].
    #[boxed]
    pub async fn scan(
        &self,
        from: KeyCursor,
        limit: u32,
    ) -> Result<(Vec<Bytes>, Option<KeyCursor>), CacheError> {
        let mut hosts = self.hosts().await?.1.into_iter().filter(|host| *host >= from.host);
        let Some(host) = hosts.next() else { return Ok((Vec::new(), None)) };
        let position = if host == from.host { from.position } else { 0 };
        let response = self.engine.call(Route::Host(host), Request::Scan(position, limit)).await?;
        let Response::Keys(keys, next) = response else { return Err(CacheError::Unavailable) };
        let next = next.map(|position| KeyCursor { host, position });
        Ok((keys, next.or(hosts.next().map(|host| KeyCursor { host, position: 0 }))))
    }

    /// Reads and writes many keys of this node under one lock. `work` has to be short, and must not use another handle of this cache.
    pub fn locally<T>(&self, work: impl FnOnce(&mut LocalEntries<'_>) -> T) -> T {
        self.engine.locally(work)
    }

    /// Gets a readable value from the owner or the loader. `nearby` is what [`ByteCache::nearby`] has found and counted.
    pub(super) async fn load<V: Serialize + DeserializeOwned>(
        &self,
        key: &Bytes,
        nearby: Option<Option<Hit>>,
        format: ValueFormat,
        loader: impl Future<Output = Result<Bytes, CacheError>>,
    ) -> Result<V, CacheError> {
        let is_counted = nearby.is_some();
        let mut counter = &self.engine.meters.remote_hits;
        let loader = async {
            counter = &self.engine.meters.misses;
            loader.await
        };
        let result = self.loads.fetch(&self.engine, key, format, loader).await;
        if !is_counted {
            if result.is_ok() { counter } else { &self.engine.meters.misses }.inc();
        }
        result
    }

    /// Whether the mutations neither remove nor change a value.
    #[boxed]
    async fn is_fill(&self, mutations: &[Mutation]) -> Result<bool, CacheError> {
        for Mutation { key, value, .. } in mutations {
            if value.is_none() || self.latest(key).await?.is_some_and(|hit| Some(hit.value) != *value) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The result of a read, if it needs no other node.
    pub(super) fn nearby(&self, key: &[u8]) -> Option<Option<Hit>> {
        self.locally(|entries| {
            let now = entries.now();
            match entries.lookup(key) {
                Lookup::Owned(item) => Some(item.map(|item| item.hit(now))),
                Lookup::Copied(item) => Some(Some(item.hit(now))),
                Lookup::Elsewhere => None,
            }
        })
    }

    async fn read(&self, request: Request) -> Result<Option<Hit>, CacheError> {
        let response = self.engine.call(Route::Owner, request).await?;
        Ok(if let Response::Found(hit) = response { Some(hit) } else { None })
    }

    /// The responses of all hosts of one roster.
    async fn ask_all(&self, request: Request) -> Result<Vec<Response>, CacheError> {
        for _ in 0..ROUNDS_MAX {
            let (epoch, hosts) = self.hosts().await?;
            let calls: Vec<_> =
                hosts.iter().map(|host| self.engine.call(Route::Host(*host), request.clone())).collect();
            let responses = try_join_all(calls).await;
            if self.engine.step(|machine, _| machine.roster().epoch) == epoch {
                return responses;
            }
        }
        Err(CacheError::Unavailable)
    }

    async fn hosts(&self) -> Result<(RosterEpoch, Vec<NodeId>), CacheError> {
        timeout(self.engine.options.timeout, self.ready()).await.map_err(|_| CacheError::Unavailable)??;
        Ok(self
            .engine
            .step(|machine, _| (machine.roster().epoch, machine.roster().hosts.keys().copied().collect())))
    }
}
